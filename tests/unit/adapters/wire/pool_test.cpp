// Room that a decoder keeps from one entry to the next.

#include "adapters/wire/pool.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstddef>

namespace peerq::wire {

namespace {

struct Counted {
  static inline std::size_t alive = 0;
  Counted() noexcept { ++alive; }
  Counted(const Counted&) = delete;
  Counted& operator=(const Counted&) = delete;
  ~Counted() { --alive; }
};

}  // namespace

TEST_CASE("a pool keeps the room of usual entries, and gives back that of an unusual one") {
  Pool<Counted> pool;
  pool.take(100);
  pool.take(1'000);
  pool.reset();
  const std::size_t kept = Counted::alive;
  CHECK(kept >= 1'100);
  pool.take(1'100);
  CHECK(Counted::alive == kept);
  for (int i = 0; i < 1'000; ++i) pool.take(1'000);
  pool.reset();
  CHECK(Counted::alive == 0);
  pool.take(1'000'000);  // the first of all
  pool.reset();
  CHECK(Counted::alive == 0);
}

}  // namespace peerq::wire
