// A shard caches its last search in the on-disk tables. A new snapshot must invalidate the cache, even if it
// is allocated at the address of an earlier snapshot.
#include <catch2/catch_test_macros.hpp>

#include "adapters/storage/machines/shard_delta.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "harness/storage/memory_state.hpp"

namespace peerq::search_cache_test {
namespace {

engine::ReadyRow::Key key_of(std::uint64_t number) { return {QueueId(1), Sequence{number}}; }

void insert_and_checkpoint(storage::ShardDelta& shard, std::uint64_t number) {
  shard.tables().insert<engine::ReadyRow>(key_of(number), {});
  shard.applied(next(shard.applied()), Term(1), {LeaseTime{1}, WallTime{1}}, 10);
  REQUIRE(shard.freeze(shard.applied()));
  REQUIRE(shard.write().has_value());
  REQUIRE(shard.finish().has_value());
}

TEST_CASE("a row of a checkpoint is found after checkpoints of other shards") {
  test::MemoryState state;
  storage::DeltaBudget budget({}, {});
  storage::ShardDelta shard(data_shard, state.store(), budget);
  REQUIRE(shard.open().has_value());
  const auto first = [&] { return shard.tables().first<engine::ReadyRow>(key_of(0), key_of(100)); };
  insert_and_checkpoint(shard, 9);
  for (std::uint64_t number = 8; number > 0; --number) {
    REQUIRE(first().has_value());
    CHECK(first()->key == key_of(number + 1));
    insert_and_checkpoint(shard, number);
    REQUIRE(state.store().refresh(data_shard).has_value());  // as after another shard's checkpoint
  }
  REQUIRE(first().has_value());
  CHECK(first()->key == key_of(1));
}

}  // namespace
}  // namespace peerq::search_cache_test
