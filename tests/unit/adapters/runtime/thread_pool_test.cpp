// The pool on which spread shards run.

#include "adapters/runtime/thread_pool.hpp"

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("thread pool: blocked tasks hold up no others, and their threads end when they are idle") {
  constexpr int blocked = 12;
  Latch together(blocked + 2);
  const auto pool = runtime::make_thread_pool(nullptr, 20ms);
  CHECK(pool->threads() == 0);
  for (int i = 0; i < blocked; ++i) pool->post_blocking([&together] { together.arrive_and_wait(); });
  pool->post([&together] { together.count_down(); });
  together.arrive_and_wait();
  CHECK(eventually([&] { return pool->threads() == 0; }));
}

TEST_CASE("thread pool: timers fire while a task blocks, and after the idle time") {
  Latch release(1);
  std::atomic<int> fired = 0;
  const auto pool = runtime::make_thread_pool(nullptr, 5ms);
  pool->post_after(1h, [&fired] { fired += 100; });
  pool->post_after(60ms, [&fired] { ++fired; });
  pool->post_blocking([&release] { release.wait(); });
  pool->post_after(1ms, [&fired] { ++fired; });
  CHECK(eventually([&] { return fired == 2; }));
  release.count_down();
  CHECK(eventually([&] { return pool->threads() == 1; }));
  pool->stop();
  pool->post([&fired] { ++fired; });
  CHECK(pool->threads() == 0);
  CHECK(fired == 2);
}

}  // namespace
}  // namespace peerq::test
