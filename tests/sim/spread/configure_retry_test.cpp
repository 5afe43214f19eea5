// A change of a spread queue while one of its shards has no leader.
#include <cstddef>

#include "node/loop/local_node.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("the retries for a part that is down write nothing to the other parts (S84)") {
  std::size_t entries = 0;
  SimRig rig({.full_stack = true, .spread = true});
  rig.run_for(2s);
  Node& node = rig.leading();
  QueueOptions options{.partitions = 2, .placement = QueuePlacement::spread};
  const Queue queue = node.create_queue("events", options).value();
  rig.run_for(5s);
  const ShardId down(node.cluster_status().value().shards.at(0).id);
  rig.drop_messages_of(down);
  options.visibility_timeout = 1min;
  REQUIRE_FALSE(node.update_queue("events", options));

  rig.overhear([&entries, down](std::size_t, const port::PeerEnvelope& message) {
    const auto* append = raft_message<port::AppendEntries>(message);
    if (append != nullptr && !node::is_root_message(message) && message.shard != down)
      entries += append->records.size();
  });
  rig.run_for(15s);
  CHECK(entries == 0);

  rig.drop_messages({});
  CHECK(node.open_queue("events").value().options().value().visibility_timeout == 1min);
}

}  // namespace peerq::test
