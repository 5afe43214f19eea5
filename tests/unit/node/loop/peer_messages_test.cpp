// A burst from one peer connection is split by Raft group.

#include "node/loop/local_node.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <vector>

namespace peerq::test {
namespace {

port::PeerEnvelope word_between(ShardId shard, std::uint32_t sender, std::uint32_t receiver) {
  return {shard, port::StatusReport{}, ReplicaId(sender), ReplicaId(receiver)};
}

TEST_CASE("messages of different Raft groups are never delivered together", "[spread]") {
  const auto runs = node::split_by_group({word_between(ShardId(4), 1, 2), word_between(ShardId(4), 1, 2),
                                          word_between(ShardId(5), 1, 2), word_between(catalog_shard, 0, 0),
                                          word_between(data_shard, 0, 0), word_between(ShardId(5), 1, 2),
                                          word_between(ShardId(5), 7, 2), word_between(ShardId(5), 7, 8)});
  std::vector<std::size_t> sizes;
  sizes.reserve(runs.size());
  for (const auto& run : runs) sizes.push_back(run.size());
  REQUIRE(sizes == std::vector<std::size_t>{2, 1, 2, 1, 1, 1});
  CHECK(runs[1].front().shard == ShardId(5));
  CHECK(runs[2].back().shard == data_shard);
  CHECK(runs[5].front().receiver == ReplicaId(8));
}

}  // namespace
}  // namespace peerq::test
