// Who reads the outcomes that are stored without a requester, in a cluster that was upgraded (S77).

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <string>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test::private_outcomes {
namespace {

using namespace std::chrono_literals;

struct Stage {
  /// Stops all peers, so that none remembers what it has applied.
  void run_version(const engine::EntryVersions& versions) {
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
      if (cluster.runs(peer)) REQUIRE(cluster.close(peer));
    }
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
      cluster.set_versions(peer, versions);
      REQUIRE(cluster.start(peer));
    }
    cluster.scheduler().run_for(10s);
  }
  Node& owner() { return cluster.node(cluster.leader().value()); }
  void add_sender(const std::string& name) {
    owner().add_user(name).value();
    owner().grant(name, "work", Right::send).value();
  }
  Client connect(const std::string& name) { return cluster.connect(name, {0, 1, 2}).value(); }

  MessageId answered_request(QueueService& requester) {
    const MessageId id = requester.open_queue("work").value().send_request("?", {.timeout = 1h}).value().id;
    owner().open_queue("work").value().receive({.wait = 10s}).value().at(0).done("result").value();
    return id;
  }
  errc read_as(const std::string& name, MessageId id) {
    return connect(name).open_queue("work").value().outcome(id).error().code;
  }

  testkit::SimCluster cluster{{.full_stack = true, .spread = true}};
};

TEST_CASE("S77 after an upgrade, a user reads the own open request, and none of the owner's new ones") {
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  Stage stage;
  stage.run_version({.newest = 10});
  stage.owner().create_queue("work", {.partitions = 2, .placement = placement}).value();
  stage.add_sender("old");
  const MessageId before = [&] {
    Client old = stage.connect("old");
    return stage.answered_request(old);
  }();

  stage.run_version({});
  const MessageId owners = stage.answered_request(stage.owner());
  stage.add_sender("new");
  CHECK(stage.read_as("new", before) == errc::permission_denied);
  stage.run_version({});
  REQUIRE(stage.cluster.close(stage.cluster.leader().value()));
  stage.cluster.scheduler().run_for(10s);

  CHECK(stage.read_as("old", before) == errc::ok);
  CHECK(stage.read_as("old", owners) == errc::permission_denied);
  CHECK(stage.read_as("new", owners) == errc::permission_denied);
}

TEST_CASE("S77 a first user who is added after an upgrade reads no earlier outcome after a restart") {
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  Stage stage;
  stage.run_version({.newest = 10});
  stage.owner().create_queue("work", {.partitions = 2, .placement = placement}).value();
  const MessageId before = stage.answered_request(stage.owner());

  stage.run_version({});
  const MessageId after = stage.answered_request(stage.owner());
  stage.add_sender("first");
  stage.cluster.scheduler().run_for(10s);
  stage.owner().open_queue("work").value().send("newer than the user").value();
  stage.run_version({});

  CHECK(stage.read_as("first", before) == errc::permission_denied);
  CHECK(stage.read_as("first", after) == errc::permission_denied);
}

}  // namespace
}  // namespace peerq::test::private_outcomes
