// Errors that the caller's library words itself, from what a shard has reported.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

void check_worded_errors(QueueService& service, bool is_spread) {
  // The batch below must fit into an empty part, or it would be refused without waiting (S15).
  QueueOptions options{.max_messages = 16, .overflow = Overflow::block};
  options.placement = is_spread ? QueuePlacement::spread : QueuePlacement::shared;
  options.partitions = 2;
  const Queue full = service.create_queue("full", options).value();
  const Queue gone = service.create_queue("gone").value();
  REQUIRE(service.delete_queue("gone"));
  CHECK(service.transact(Transaction().send(full, "x").send(gone, "y")).error().detail ==
        "queue \"gone\" was deleted");

  constexpr std::chrono::milliseconds timeout{300};
  std::vector<Message> batch;
  for (int group = 0; group < 8; ++group) batch.push_back({"x", {.group_id = std::to_string(group)}});
  int stored = 0;
  for (const Message& message : batch) {
    SendOptions in_group = message.options;
    in_group.timeout = timeout;
    while (stored < 16 && full.send("x", in_group)) ++stored;
  }
  REQUIRE(stored == 16);
  const std::string expected =
      is_spread ? "a part of queue \"full\" has reached its share of the queue's limits; `max_messages` is 16"
                : "queue \"full\" is full; `max_messages` is 16";
  CHECK(full.send("x", {.timeout = timeout}).error().detail == expected);
  CHECK(full.send_each(batch, {.timeout = timeout}).error().detail == expected);
  REQUIRE(service.delete_queue("full"));
}

TEST_CASE("a deleted queue of a transaction and a queue that stays full are named at every peer and client") {
  const bool is_spread = GENERATE(false, true);
  testkit::SimCluster cluster({.peers = 3, .full_stack = true, .spread = is_spread});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.node(0).add_user("admin", {.administrator = true}));
  cluster.scheduler().run_for(std::chrono::seconds(1));
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    CAPTURE(is_spread, peer);
    check_worded_errors(cluster.node(peer), is_spread);
    Client client = cluster.connect("admin", {peer}).value();
    check_worded_errors(client, is_spread);
  }
}

}  // namespace
}  // namespace peerq::test
