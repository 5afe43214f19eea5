// Who may read the outcome of a request (S77).

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>

#include "integration/support/acting_user.hpp"
#include "integration/support/awaited.hpp"
#include "integration/support/clustered.hpp"
#include "integration/support/opened.hpp"
#include "peerq/backup.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test::outcome_rights {
namespace {

Queue queue_of_user(Node& node, const std::string& name, Rights rights) {
  const NodeAccess access(node);
  return access.as(enrol_user(node, access, name, "work", rights)).open_queue("work").value();
}

TEST_CASE("S77 only the requester, or a user with the look right, reads an outcome", "[api]") {
  OpenedNode opened;
  const Queue work = opened.create("work");
  const Queue ann = queue_of_user(opened.node, "ann", Right::send);
  const Queue bob = queue_of_user(opened.node, "bob", Right::send);
  const Queue eye = queue_of_user(opened.node, "eye", Right::look);
  const MessageId owners = work.send_request("1", {.timeout = 1h}).value().id;
  const MessageId hers =
      ann.send_request("2", {.message = {.deduplication_id = "guessed"}, .timeout = 1h}).value().id;
  const MessageId his = bob.send_request("3", {.timeout = 1h}).value().id;
  const MessageId failed = ann.send_request("4", {.timeout = 1h}).value().id;
  CHECK(bob.outcome(hers).error() == errc::permission_denied);  // while it is open
  for (const char* result : {"owner's", "hers", "his"}) await_delivery(work).done(result).value();
  await_delivery(work).reject().value();

  CHECK(ann.outcome(hers).value().result == "hers");
  CHECK(ann.outcome(failed).value().kind == OutcomeKind::failed);
  CHECK(bob.outcome(his).value().result == "his");
  for (const MessageId id : {owners, hers, failed}) CHECK(bob.outcome(id).error() == errc::permission_denied);
  CHECK(bob.request("5", {.message = {.deduplication_id = "guessed"}}).error() == errc::permission_denied);
  CHECK(ann.request("2", {.message = {.deduplication_id = "guessed"}}).value().result == "hers");
  CHECK(work.outcome(hers).value().result == "hers");
  CHECK(eye.outcome(owners).error() == errc::ok);
  CHECK(queue_of_user(opened.node, "worker", Right::receive).outcome(hers).error() ==
        errc::permission_denied);

  opened.node.remove_user("ann").value();
  CHECK(queue_of_user(opened.node, "ann", Right::send).outcome(hers).error() == errc::permission_denied);
}

TEST_CASE("S77 an outcome stays private after earlier ones have been dropped", "[api]") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue work = make_queue(node, "work");
  const Queue ann = queue_of_user(node, "ann", Right::send);
  const Queue bob = queue_of_user(node, "bob", Right::send);
  const MessageId his = bob.send_request("1", {.timeout = 1h}).value().id;
  const MessageId brief = ann.send_request("2", {.timeout = 500ms}).value().id;
  const MessageId hers = ann.send_request("3", {.timeout = 1h}).value().id;
  work.cancel(his).value();
  work.cancel(hers).value();
  simulation.run_for(5s);
  REQUIRE(work.outcome(brief).error() == errc::message_not_found);
  CHECK(bob.outcome(hers).error() == errc::permission_denied);
  CHECK(ann.outcome(hers).value().kind == OutcomeKind::cancelled);
  CHECK(bob.outcome(his).value().kind == OutcomeKind::cancelled);
}

TEST_CASE("S77 outcomes stay private across a restart", "[api]") {
  const TemporaryDirectory directory("outcomes");
  const NodeOptions options{.data_dir = directory.inside("data")};
  Node node = Node::open(options).value();
  const Queue work = node.create_queue("work").value();
  const Queue ann = queue_of_user(node, "ann", Right::send);
  const MessageId owners = work.send_request("2", {.timeout = 1h}).value().id;
  const MessageId hers = ann.send_request("3", {.timeout = 1h}).value().id;
  for (const char* result : {"owner's", "hers"}) await_delivery(work).done(result).value();
  node.close().value();

  Node again = Node::open(options).value();
  const NodeAccess access(again);
  const Queue ann_again = access.as(access.find_access_key("ann").value().user).open_queue("work").value();
  CHECK(ann_again.outcome(hers).value().result == "hers");
  CHECK(queue_of_user(again, "bob", Right::send).outcome(hers).error() == errc::permission_denied);
  CHECK(ann_again.outcome(owners).error() == errc::permission_denied);
  CHECK(again.open_queue("work").value().outcome(owners).value().result == "owner's");
}

TEST_CASE("S77 the first user cannot read the owner's earlier outcomes", "[api]") {
  const TemporaryDirectory directory("outcomes");
  const NodeOptions options{.data_dir = directory.inside("data")};
  const auto answered_request = [](Node& node) {
    const Queue work = node.create_queue("work").value();
    const MessageId id = work.send_request("?", {.timeout = 1h}).value().id;
    await_delivery(work).done("owner's").value();
    return id;
  };
  Node node = Node::open(options).value();
  const MessageId before_restart = answered_request(node);
  node.close().value();

  Node again = Node::open(options).value();
  const MessageId after_restart = answered_request(again);
  const Queue ann = queue_of_user(again, "ann", Right::send);
  CHECK(ann.outcome(before_restart).error() == errc::permission_denied);
  CHECK(ann.outcome(after_restart).error() == errc::permission_denied);
}

TEST_CASE("S77 the owner's earlier outcome stays private from the first user after a restart or a restore",
          "[api]") {
  const TemporaryDirectory directory("outcomes");
  NodeOptions options{.data_dir = directory.inside("data")};
  Node node = Node::open(options).value();
  const Queue work = node.create_queue("work").value();
  const MessageId id = work.send_request("?", {.timeout = 1h}).value().id;
  await_delivery(work).done("owner's").value();
  queue_of_user(node, "ann", Right::send).send("newer than the user").value();
  node.close().value();
  if (GENERATE(false, true)) {
    backup(options.data_dir, directory.inside("backup")).value();
    options.data_dir = directory.inside("restored");
    restore(directory.inside("backup"), options.data_dir).value();
  }

  Node again = Node::open(options).value();
  const NodeAccess access(again);
  const Queue ann = access.as(access.find_access_key("ann").value().user).open_queue("work").value();
  CHECK(ann.outcome(id).error() == errc::permission_denied);
  CHECK(again.open_queue("work").value().outcome(id).value().result == "owner's");
}

TEST_CASE("S77 a waiting requester whose right is revoked gets no outcome", "[api]") {
  OpenedNode opened;
  const Queue work = opened.create("work");
  const Queue ann = queue_of_user(opened.node, "ann", Right::send);
  const Awaited<RequestOutcome> answer;
  ann.outcome_async(ann.send_request("1", {.timeout = 1h}).value().id, {}, answer);
  const Delivery request = await_delivery(work);
  opened.node.revoke("ann", "work", Right::send).value();
  request.done("hers").value();
  CHECK(answer.get().error() == errc::permission_denied);
}

TEST_CASE("S77 an outcome stays private through a forwarding peer, and under a new leader", "[api]") {
  OpenedCluster cluster(3, 0, "inproc");
  const std::size_t leader = cluster.leader();
  Node& follower = cluster.node(cluster.follower());
  const bool is_spread = GENERATE(false, true);
  QueueOptions options;
  if (is_spread) options.partitions = 2;
  if (is_spread) options.placement = QueuePlacement::spread;
  const Queue work = follower.create_queue("work", options).value();
  const Queue ann = queue_of_user(follower, "ann", Right::send);
  const Queue bob = queue_of_user(follower, "bob", Right::send);
  const MessageId hers = ann.send_request("1", {.timeout = 10min}).value().id;
  await_delivery(work).done("hers").value();
  CHECK(bob.outcome(hers).error() == errc::permission_denied);
  cluster.close(leader);
  CHECK(ann.outcome(hers).value().result == "hers");
  CHECK(bob.outcome(hers).error() == errc::permission_denied);
}

}  // namespace
}  // namespace peerq::test::outcome_rights
