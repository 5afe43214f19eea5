// Catalog changes that are retried after a lost reply, in virtual time.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "api/node_state.hpp"
#include "call/request.hpp"
#include "node/shard/change_guard.hpp"
#include "sim/scenario.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

/// A change, how another caller reverts it, and whether it is in effect.
struct Revertible {
  std::string name;
  std::shared_ptr<node::Request> request;
  std::function<Result<void>(Node&)> revert;
  std::function<bool(Node&)> is_in_effect;
};

std::vector<Revertible> revertible_queue_changes() {
  const auto update =
      node::make_command(engine::UpdateQueue{.name = "orders", .queue = {}, .options = {.max_receives = 7}});
  const auto pause = node::make_command(engine::PauseQueue{.name = "orders", .queue = {}, .paused = true});
  return {{"update", update,
           [](Node& node) { return node.update_queue("orders", QueueOptions{.max_receives = 8}); },
           [](Node& node) { return node.list_queues().value().at(0).options.max_receives == 7; }},
          {"pause", pause, [](Node& node) { return node.open_queue("orders").value().resume(); },
           [](Node& node) { return node.list_queues().value().at(0).paused; }},
          {"delete by name", node::make_command(engine::DeleteQueue{.name = "orders", .queue = {}}),
           [](Node& node) {
             node.create_queue("orders").value();
             return Result<void>();
           },
           [](Node& node) { return node.list_queues().value().empty(); }}};
}

std::vector<Revertible> revertible_user_changes() {
  const auto add = node::make_command(engine::PutUser{.name = "bob", .create = true});
  const auto promote = node::make_command(engine::PutUser{.name = "ann", .administrator = true});
  const auto grant = node::make_command(engine::GrantRights{"ann", "secrets", Right::receive});
  const auto revoke = node::make_command(engine::RevokeRights{"ann", "orders", Right::send});
  return {
      {"add user", add, [](Node& node) { return node.remove_user("bob"); },
       [](Node& node) { return node.list_users().value().size() == 2; }},
      {"update user", promote, [](Node& node) { return node.update_user("ann", {.administrator = false}); },
       [](Node& node) { return node.list_users().value().at(0).administrator; }},
      {"remove user", node::make_command(engine::RemoveUser{"ann"}),
       [](Node& node) { return node.add_user("ann"); },
       [](Node& node) { return node.list_users().value().empty(); }},
      {"grant", grant, [](Node& node) { return node.revoke("ann", "secrets", Right::receive); },
       [](Node& node) { return node.list_users().value().at(0).rights.contains("secrets"); }},
      {"revoke", revoke, [](Node& node) { return node.grant("ann", "orders", Right::send); },
       [](Node& node) { return node.list_users().value().at(0).rights.empty(); }}};
}

Revertible revertible_change(std::size_t index) {
  const auto queues = revertible_queue_changes();
  return index < queues.size() ? queues.at(index) : revertible_user_changes().at(index - queues.size());
}

void prepare_for(SimulatedServer& served, const Revertible& change) {
  REQUIRE(served.node.create_queue("orders"));
  REQUIRE(served.node.add_user("ann"));
  REQUIRE(served.node.grant("ann", "orders", Right::send));
  REQUIRE_FALSE(change.is_in_effect(served.node));
}

/// The server applies the change, but the client does not get the answer.
void apply_unanswered(SimulatedServer& served, const Revertible& change) {
  prepare_for(served, change);
  served.wire->silent.insert(first_address);
  detail::Access::state(served.client)->service()->submit(change.request);
  served.run_for(1s);
  REQUIRE(change.is_in_effect(served.node));
}

void let_client_repeat(SimulatedServer& served, const Revertible& change) {
  served.wire->cut();
  served.run_for(2s);
  REQUIRE(change.request->finished());
}

TEST_CASE("a repeated catalog change does not undo a later one") {
  const Revertible change = revertible_change(GENERATE(0U, 1U, 2U, 3U, 4U, 5U, 6U, 7U));
  INFO(change.name);
  SimulatedServer served;
  apply_unanswered(served, change);
  REQUIRE(change.revert(served.node));
  let_client_repeat(served, change);
  CHECK(change.request->error.code == errc::outcome_unknown);
  CHECK_FALSE(change.is_in_effect(served.node));
}

TEST_CASE("a repeated addition of an access key succeeds, but does not bring back a removed key") {
  const Revertible change{"add access key",
                          node::make_command(engine::AddAccessKey{"ann", "id", "a-long-enough-secret"}),
                          [](Node& node) { return node.remove_access_key("ann", "id"); },
                          [](Node& node) { return !node.list_users().value().at(0).access_keys.empty(); }};
  const bool is_removed = GENERATE(false, true);
  SimulatedServer served;
  apply_unanswered(served, change);
  if (is_removed) REQUIRE(change.revert(served.node));
  let_client_repeat(served, change);
  CHECK(change.request->error.code == (is_removed ? errc::outcome_unknown : errc::ok));
  CHECK(change.is_in_effect(served.node) == !is_removed);
}

TEST_CASE("a repeated catalog change succeeds if it is still in effect") {
  // Adding a user and revoking fail when they are repeated, so their outcome is unknown.
  const Revertible change = revertible_change(GENERATE(0U, 1U, 2U, 4U, 5U, 6U));
  INFO(change.name);
  SimulatedServer served;
  apply_unanswered(served, change);
  let_client_repeat(served, change);
  CHECK(change.request->error.code == errc::ok);
  CHECK(change.is_in_effect(served.node));
}

TEST_CASE("a catalog change whose first attempt is delayed is applied once, by the second attempt") {
  const Revertible change = revertible_change(GENERATE(0U, 1U, 2U, 3U, 4U, 5U, 6U, 7U));
  INFO(change.name);
  SimulatedServer served({first_address, second_address});
  prepare_for(served, change);
  served.wire->frozen.insert(first_address);
  detail::Access::state(served.client)->service()->submit(change.request);
  served.run_for(20s);
  REQUIRE(change.request->finished());
  CHECK(change.request->error.code == errc::ok);
  CHECK(change.is_in_effect(served.node));

  REQUIRE(change.revert(served.node));
  served.wire->thaw();
  served.run_for(2s);
  CHECK_FALSE(change.is_in_effect(served.node));
}

TEST_CASE("a repeated creation does not bring back a queue that was deleted meanwhile") {
  const Revertible create{"create", node::make_command(engine::CreateQueue{.name = "jobs", .options = {}}),
                          [](Node& node) { return node.delete_queue("jobs"); },
                          [](Node& node) { return node.open_queue("jobs").has_value(); }};
  SimulatedServer served;
  apply_unanswered(served, create);
  REQUIRE(create.revert(served.node));
  let_client_repeat(served, create);
  CHECK(create.request->error.code == errc::outcome_unknown);
  CHECK_FALSE(create.is_in_effect(served.node));
}

TEST_CASE("a repeated catalog change that is older than what the server remembers is not applied") {
  const Revertible grant = revertible_change(6);
  SimulatedServer served;
  prepare_for(served, grant);
  served.run_for(1s);
  grant.request->condition.change_id = 7;
  grant.request->condition.repeated = true;
  grant.request->condition.first_sent_at = served.simulation.clock()->steady();
  const auto core = detail::Access::state(served.node)->service();
  for (std::size_t i = 0; i <= node::AppliedChanges::capacity; ++i) {
    const auto other = revertible_queue_changes().at(1).request;
    other->condition.change_id = 100 + i;
    core->submit(other);
  }
  served.run_for(5s);
  core->call(grant.request);
  CHECK(grant.request->error.code == errc::in_use);
  CHECK_FALSE(grant.is_in_effect(served.node));
}

TEST_CASE("a repeated catalog change does not undo a later one that is not applied yet") {
  const Revertible grant = revertible_change(6);
  SimulatedServer served;
  apply_unanswered(served, grant);
  served.simulation.disk().set_log_sync({1s, 1s});
  // With the disk busy, the revoke and the repeated grant share an entry.
  if (GENERATE(false, true)) {
    detail::Access::state(served.node)->service()->submit(revertible_change(0).request);
    served.run_for(10ms);
  }
  const auto revoke = node::make_command(engine::RevokeRights{"ann", "secrets", Right::receive});
  detail::Access::state(served.node)->service()->submit(revoke);
  served.wire->cut();
  served.run_for(10s);
  CHECK(revoke->error.code == errc::ok);
  CHECK(grant.request->error.code == errc::outcome_unknown);
  CHECK_FALSE(grant.is_in_effect(served.node));
}

TEST_CASE("a forwarded membership change that is retried at a new leader does not undo a later one") {
  SimRig rig;
  Node& node = rig.node(rig.first);
  rig.run_for(1s);
  const std::uint64_t drained = rig.follower + 1;
  const std::string joining_peer = rig.address(7);
  const auto repeat = [&](engine::MemberVerb verb) {
    engine::ChangeMembers change{.verb = verb};
    if (verb == engine::MemberVerb::drain) change.peer = PeerId(drained);
    if (verb == engine::MemberVerb::add) change.address = joining_peer;
    const auto request = node::make_command(change);
    request->may_have_happened = true;
    detail::Access::state(node)->service()->call(request);
    return request->error.code;
  };
  REQUIRE(node.drain_peer(drained));
  CHECK(repeat(engine::MemberVerb::drain) == errc::ok);
  REQUIRE(node.drain_peer(drained, false));
  CHECK(repeat(engine::MemberVerb::drain) == errc::outcome_unknown);
  REQUIRE(node.add_peer(joining_peer));
  CHECK(repeat(engine::MemberVerb::add) == errc::ok);
  REQUIRE(node.remove_peer(joining_peer));
  CHECK(repeat(engine::MemberVerb::add) == errc::outcome_unknown);
  const ClusterStatus status = node.cluster_status().value();
  CHECK(status.peers.size() == 3);
  for (const PeerStatus& peer : status.peers) CHECK_FALSE(peer.drained);
}

TEST_CASE("the removal of the leader succeeds although the change of leader overtakes its answer") {
  SimRig rig({.full_stack = true});
  rig.run_for(2s);
  Node& node = rig.node(rig.follower);
  REQUIRE(node.create_queue("jobs"));  // opens the connection for forwarding
  rig.cut(rig.first, rig.follower);
  const auto removed = node.remove_peer(rig.first + 1);
  INFO(removed.error().text());
  CHECK(removed);
  rig.heal();
  rig.run_for(5s);
  CHECK(node.cluster_status().value().peers.size() == 2);
  CHECK(node.remove_peer(rig.first + 1).error() == errc::invalid_argument);
}

TEST_CASE("a repeated removal of the last voter does not succeed") {
  SimRig rig({.peers = 1});
  const auto request =
      node::make_command(engine::ChangeMembers{.verb = engine::MemberVerb::remove, .peer = PeerId(1)});
  request->may_have_happened = true;
  rig.service(0)->call(request);
  CHECK(request->error.code == errc::outcome_unknown);
}

}  // namespace
}  // namespace peerq::test
