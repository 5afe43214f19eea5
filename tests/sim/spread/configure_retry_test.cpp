// A change of a spread queue while one of its shards has no leader.
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <variant>

#include "node/loop/local_node.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("the retries for a part that is down write nothing to the other parts (S84)") {
  using namespace std::chrono_literals;
  std::size_t entries = 0;
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  Node& node = cluster.node(cluster.leader().value());
  QueueOptions options{.partitions = 2, .placement = QueuePlacement::spread};
  const Queue queue = node.create_queue("events", options).value();
  cluster.scheduler().run_for(5s);
  const ShardId down(node.cluster_status().value().shards.at(0).id);
  cluster.drop_messages([down](std::size_t, std::size_t, const port::PeerEnvelope& message) {
    return !node::is_root_message(message) && message.shard == down;
  });
  options.visibility_timeout = 1min;
  REQUIRE_FALSE(node.update_queue("events", options));

  cluster.overhear([&entries, down](std::size_t, const port::PeerEnvelope& message) {
    const auto* raft = std::get_if<port::PeerMessage>(&message.what);
    const auto* append = raft == nullptr ? nullptr : std::get_if<port::AppendEntries>(&raft->body);
    if (append != nullptr && !node::is_root_message(message) && message.shard != down)
      entries += append->records.size();
  });
  cluster.scheduler().run_for(15s);
  CHECK(entries == 0);

  cluster.drop_messages({});
  CHECK(node.open_queue("events").value().options().value().visibility_timeout == 1min);
}

}  // namespace peerq::test
