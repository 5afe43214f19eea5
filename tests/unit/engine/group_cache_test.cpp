// The reuse of nodes in the cache of message groups.

#include "peerq/engine/queue/state/group_cache.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>

namespace peerq::test {
namespace {

TEST_CASE("group cache: a reused node carries nothing over") {
  engine::detail::GroupCache cache;
  engine::detail::GroupCache::Nodes spares;
  engine::GroupRow former;
  former.name = "a name that is too long for a short string";
  former.ready = 3;
  former.parked = true;
  auto& used = cache.add(1, former.name, true, spares);
  used.row = former;
  used.stored = former;
  used.in_tables = used.purged = true;

  SECTION("after the cache has overflowed") {
    cache.finish(spares, [](std::uint64_t, auto&) { return true; });
    cache.clear(spares);
  }
  SECTION("after a touched group was dropped") { cache.drop(1, spares); }
  REQUIRE(cache.size() == 0);
  REQUIRE_FALSE(cache.is_touched());

  engine::GroupRow row;
  row.name = "new";
  const auto& reused = cache.add(2, row.name, false, spares);
  CHECK(&reused == &used);
  CHECK((reused.row == row));
  CHECK((reused.stored == engine::GroupRow{}));
  CHECK_FALSE(reused.in_tables);
  CHECK_FALSE(reused.purged);
  CHECK(cache.is_touched());
  CHECK(cache.find(1) == nullptr);
  CHECK(cache.peek(2) == &reused);
  CHECK(cache.number_of(former.name) == 0);
  CHECK(cache.number_of("new") == 2);
}

}  // namespace
}  // namespace peerq::test
