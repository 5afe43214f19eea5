// Spreading a queue that is in use, with real threads and files.

#include <catch2/catch_test_macros.hpp>
#include <set>
#include <string>
#include <vector>

#include "integration/spread/group_sender.hpp"
#include "integration/spread/spread.hpp"
#include "integration/support/clustered.hpp"
#include "peerq/backup.hpp"

namespace peerq::test {

namespace {

bool spreading_reaches(QueueService& service, SpreadStage stage) {
  return eventually([&] {
    const auto described = service.describe_queue("jobs");
    return described && described->spreading && described->spreading->stage >= stage;
  });
}

}  // namespace

TEST_CASE("a FIFO queue is spread while a client sends to it (S86)", "[cluster]") {
  OpenedCluster cluster;
  cluster.admit_client();
  const Queue queue = cluster.node(0).create_queue("jobs", {.type = QueueType::fifo}).value();
  Client client = cluster.connect({1, 2}).value();
  GroupSender sender(client.open_queue("jobs").value());
  REQUIRE(client.spread_queue("jobs", {.shards = 4, .deduplicate_by_group = true}));
  REQUIRE(spreading_reaches(client, SpreadStage::draining));
  cluster.abandon(1);
  CHECK(cluster.node(0).cluster_status().value().spreading.size() == 1);
  sender.check(queue);
  CHECK(spreading_reaches(client, SpreadStage::complete));
  CHECK(parts_among(send_all(queue, one_per_group(40))) > 1);
}

TEST_CASE("a restart and a restored backup continue the spreading of a queue (S58, S86)", "[backup]") {
  const TemporaryDirectory directory;
  const std::vector<Message> all = one_per_group(40);
  {
    Node node = Node::open({.data_dir = directory.inside("data")}).value();
    send_all(node.create_queue("jobs").value(), {all.begin(), all.begin() + 20});
    REQUIRE(node.spread_queue("jobs", {.shards = 3, .deduplicate_by_group = true}));
    REQUIRE(node.close());
  }
  {
    Node node = Node::open({.data_dir = directory.inside("data")}).value();
    REQUIRE(spreading_reaches(node, SpreadStage::draining));
    CHECK(parts_among(send_all(node.open_queue("jobs").value(), {all.begin() + 20, all.end()})) == 3);
    REQUIRE(node.backup(directory.inside("backup")));
  }
  CHECK(inspect(directory.inside("backup"), {.check = true}).value().damage_count == 0);
  REQUIRE(restore(directory.inside("backup"), directory.inside("restored")));
  Node restored = Node::open({.data_dir = directory.inside("restored")}).value();
  const Queue queue = restored.open_queue("jobs").value();
  CHECK(listed_bodies(queue) == numbers_below(40));
  CHECK(queue.statistics().value().ready == 40);
  std::multiset<std::string> drained;
  CHECK(eventually([&] {
    for (const std::string& body : drain_bodies(queue)) drained.insert(body);
    return drained.size() >= 40;
  }));
  CHECK(drained == numbers_below(40));
  CHECK(spreading_reaches(restored, SpreadStage::complete));
}

}  // namespace peerq::test
