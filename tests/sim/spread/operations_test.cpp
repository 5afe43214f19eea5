// Every kind of call against a dead shard, a cut link and a degraded peer. The callers are embedded in a
// peer, or are clients that have connected before the fault or during it. Simulated disks have no backups;
// integration/spread/dead_shard.cpp tests those.

#include <chrono>
#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "sim/spread/outage_cluster.hpp"

namespace peerq::test {
namespace {

struct OperationCaller {
  OutageCluster& rig;
  QueueService& service;
  /// The peer that it runs in or is connected to.
  std::size_t peer;
  /// For the queues and users that it creates.
  std::string name;
  Queue wide = service.open_queue("wide").value();

  Sent send_healthy() const { return wide.send("job", {.group_id = rig.healthy_group}).value(); }
  Delivery receive_one() const {
    send_healthy();
    return wide.receive({.wait = 20s}).value().at(0);
  }
};

/// `run` throws `BadResult` if the operation fails.
struct OperationCase {
  const char* name;
  /// Its result while a shard of "wide" is dead. With any other fault it succeeds.
  errc with_dead_shard;
  std::function<void(const OperationCaller&)> run;
};
using OperationCases = std::vector<OperationCase>;

OperationCases message_operations() {
  using Caller = const OperationCaller&;
  return {
      {"send without a key", errc::ok,
       [](Caller by) {
         for (int i = 0; i < 10; ++i) by.wide.send("job").value();
       }},
      {"send a large batch without keys", errc::ok,
       [](Caller by) { all_succeeded(by.wide.send_each(std::vector<Message>(80, Message{"job"}))).value(); }},
      {"send to a healthy group", errc::ok, [](Caller by) { by.send_healthy(); }},
      {"send to an affected group", errc::no_quorum,
       [](Caller by) { by.wide.send("job", {.group_id = by.rig.dead_group}).value(); }},
      {"receive and settle", errc::ok,
       [](Caller by) {
         const Delivery delivery = by.receive_one();
         by.wide.extend(delivery.receipt(), 1min).value();
         by.wide.nack(delivery.receipt()).value();
         by.wide.erase(by.receive_one().receipt()).value();
       }},
      {"receive and delete", errc::ok,
       [](Caller by) { CHECK(by.wide.receive_and_delete({.wait = 20s}).value().size() == 1); }},
      {"transact", errc::ok,
       [](Caller by) {
         by.service.transact(Transaction().erase(by.receive_one()).send(by.wide, "next")).value();
       }},
      {"send in a session", errc::ok,
       [](Caller by) {
         const Session session = by.service.open_session().value();
         by.wide.in(session.request(1)).send("job", {.group_id = by.rig.healthy_group}).value();
         session.keep_alive().value();
         session.close().value();
       }},
      {"receive in a session", errc::no_quorum, [](Caller by) {
         by.wide.receive({.request = by.service.open_session().value().request(1)}).value();
       }}};
}

OperationCases inspecting_operations() {
  using Caller = const OperationCaller&;
  return {{"statistics", errc::no_quorum, [](Caller by) { by.wide.statistics().value(); }},
          {"list all, as an export does", errc::no_quorum,
           [](Caller by) { by.wide.list({.max_messages = 1'000, .with_body = false}).value(); }},
          {"list groups", errc::no_quorum, [](Caller by) { by.wide.list_groups().value(); }},
          {"partial statistics", errc::ok,
           [](Caller by) {
             const QueueStatistics counters = by.wide.allow_partial().statistics().value();
             CHECK(counters.missing_shards == by.rig.dead_shards);
             CHECK(counters.ready >= 80);
           }},
          {"partial listings", errc::ok,
           [](Caller by) {
             const Queue partial = by.wide.allow_partial();
             const ListPage page = partial.peek({.max_messages = 1'000, .with_body = false}).value();
             CHECK(page.missing_shards == by.rig.dead_shards);
             CHECK(page.messages.size() == partial.statistics().value().ready);
             CHECK(partial.list_groups().value().missing_shards == by.rig.dead_shards);
           }},
          {"get and explain", errc::ok,
           [](Caller by) {
             const MessageId id = by.send_healthy().id;
             by.wide.get(id).value();
             by.wide.explain(id).value();
           }},
          {"list schedules", errc::no_quorum, [](Caller by) { by.wide.schedules().value(); }},
          {"redrive status", errc::no_quorum, [](Caller by) { by.wide.redrive_status().value(); }}};
}

OperationCases managing_operations() {
  using Caller = const OperationCaller&;
  return {{"resume a healthy group", errc::ok,
           [](Caller by) { by.wide.resume_group(by.rig.healthy_group).value(); }},
          {"resume an affected group", errc::no_quorum,
           [](Caller by) { by.wide.resume_group(by.rig.dead_group).value(); }},
          {"put a schedule", errc::outcome_unknown,
           [](Caller by) {
             by.wide
                 .put_schedule("daily",
                               {.specification = "every 24h", .message = {.group_id = by.rig.healthy_group}})
                 .value();
           }},
          {"remove a schedule", errc::outcome_unknown,
           [](Caller by) { by.wide.remove_schedule("daily").value(); }},
          {"kick", errc::outcome_unknown, [](Caller by) { by.wide.kick_all().value(); }},
          {"cancel", errc::outcome_unknown, [](Caller by) { by.wide.cancel(by.send_healthy().id).value(); }},
          {"redrive", errc::no_quorum, [](Caller by) { by.wide.redrive().value(); }},
          {"purge", errc::outcome_unknown, [](Caller by) { by.wide.purge().value(); }},
          {"pause", errc::outcome_unknown, [](Caller by) { by.wide.pause().value(); }},
          {"resume", errc::outcome_unknown, [](Caller by) { by.wide.resume().value(); }},
          {"update", errc::outcome_unknown,
           [](Caller by) {
             by.service.edit_queue("wide", [](QueueOptions& options) { options.visibility_timeout += 1s; })
                 .value();
           }},
          {"open after an update", errc::ok, [](Caller by) {
             by.service.open_queue("wide").value();
             by.service.declare_queue("wide").value();
             by.service.create_queue("wide", by.service.describe_queue("wide").value().options).value();
             CHECK_FALSE(by.service.list_queues().value().empty());
           }}};
}

void use_new_queue(const OperationCaller& by, QueueOptions options) {
  const Queue queue = by.service.create_queue(by.name, options).value();
  all_succeeded(queue.send_each(one_per_group(20))).value();
  CHECK(queue.statistics().value().ready == 20);
  options.visibility_timeout = 1min;
  by.service.update_queue(by.name, options).value();
  by.service.delete_queue(by.name).value();
}

OperationCases cluster_operations() {
  using Caller = const OperationCaller&;
  return {{"use a new spread queue", errc::ok, [](Caller by) { use_new_queue(by, spread_over(64)); }},
          {"use a new shared queue", errc::ok, [](Caller by) { use_new_queue(by, {}); }},
          {"change users and rights", errc::ok,
           [](Caller by) {
             by.service.add_user(by.name).value();
             by.service.grant(by.name, "wide", Right::send).value();
             by.rig.connect(by.name, {by.peer}).value().open_queue("wide").value().send("job").value();
             if (by.rig.has_full_peer) return;  // that test checks the revocation itself
             by.service.revoke(by.name, "wide", Right::send).value();
             by.service.remove_user(by.name).value();
           }},
          {"change the members", errc::ok,
           [](Caller by) {
             const std::string address = SimRig::address(99);
             by.service.add_peer(address, {.votes = false}).value();
             by.service.remove_peer(address).value();
           }},
          {"read the status", errc::ok, [](Caller by) {
             CHECK(by.service.cluster_status().value().shards.size() == by.rig.parts);
             by.service.statistics().value();
           }}};
}

/// Each operation must end as expected within `limit`.
void check_operations(const OperationCaller& caller, std::chrono::seconds limit) {
  OutageCluster& rig = caller.rig;
  for (const auto table :
       {message_operations, inspecting_operations, managing_operations, cluster_operations}) {
    for (const OperationCase& operation : table()) {
      const SteadyTime began = rig.now();
      Error error;
      try {
        operation.run(caller);
      } catch (const BadResult& bad) {
        error = bad.error();
      }
      CAPTURE(caller.name, operation.name, error.text());
      CHECK(error.code == (rig.dead_shards.empty() ? errc::ok : operation.with_dead_shard));
      CHECK((error == errc::ok || rig.names_dead_shard(error)));
      CHECK(std::chrono::duration_cast<Milliseconds>(rig.now() - began) < limit);
    }
  }
}

/// Injects the fault, and then checks three callers at the peer.
void check_callers_at(OutageCluster& rig, std::size_t peer, std::chrono::seconds limit,
                      const std::function<void()>& fault) {
  Client& early = rig.add_client({peer});
  const OperationCaller old_client{rig, early, peer, "old-client"};
  old_client.send_healthy();
  fault();
  check_operations(old_client, limit);
  Client& late = rig.add_client({peer});
  check_operations({rig, late, peer, "new-client"}, limit);
  check_operations({rig, rig.node(peer), peer, "embedded"}, limit);
}

TEST_CASE("while shards are dead, every call works or fails at once and names one (S84, S85)", "[heavy]") {
  OutageCluster rig;
  rig.choose_victims();
  const std::size_t peer = rig.survivors().at(GENERATE(0U, 1U, 2U));
  CAPTURE(peer, rig.victims, rig.dead_shards);
  rig.create("doomed", rig.wide_options());
  check_callers_at(rig, peer, 2s, [&rig] {
    rig.kill_victims();
    rig.run_for(10s);
  });

  Client& client = rig.add_client({peer});
  const SteadyTime began = rig.now();
  const Error deletion = client.delete_queue("doomed").error();
  CAPTURE(deletion.text());
  CHECK((deletion == errc::outcome_unknown && rig.names_dead_shard(deletion)));
  CHECK(client.open_queue("doomed").error() == errc::queue_not_found);
  CHECK(rig.now() - began < 2s);

  rig.revive_victims();
  rig.run_for(10s);
  rig.dead_shards.clear();
  check_operations({rig, client, peer, "afterwards"}, 2s);
}

TEST_CASE("while any one link is cut, no call fails (S49, S85)", "[heavy]") {
  // With four peers, each shard has a peer without a replica. Peer 0 leads the root.
  OutageCluster rig(4);
  const std::size_t peer = GENERATE(0U, 1U, 2U, 3U);
  const std::size_t other = (peer + GENERATE(1U, 2U, 3U)) % 4;
  CAPTURE(peer, other);
  check_callers_at(rig, peer, 15s, [&] { rig.cut_link(peer, other); });
}

TEST_CASE("a cut link to the root's leader fails no call at a third peer (S49, S85)", "[heavy]") {
  OutageCluster rig(3);
  check_callers_at(rig, 1, 15s, [&] { rig.cut_link(0, 2); });
}

TEST_CASE("while one peer's disk is slow or full, only a revocation can fail (S85)", "[heavy]") {
  // A simulated sync holds up those in progress, so a healthy disk must take no time.
  OutageCluster rig(3, {.log_sync = {0ms, 0ms}});
  const bool is_full = GENERATE(false, true);
  const std::size_t degraded = GENERATE(0U, 1U);
  CAPTURE(is_full, degraded);
  rig.has_full_peer = is_full;
  check_callers_at(rig, 2, 15s, [&] {
    for (testkit::SimDisk* disk : rig.disks(degraded)) {
      if (is_full) {
        disk->set_full(true);
      } else {
        disk->set_log_sync({500ms, 500ms});
      }
    }
    // A full disk refuses sends until it has been noticed.
    if (is_full) (void)rig.queue_at(0, "wide").send_each(one_per_group(40));
    if (is_full) rig.run_for(10s);
  });
  if (!is_full) return;
  // The full peer cannot apply it, and would go on granting the right.
  const Error error = rig.node(2).revoke("embedded", "wide", Right::send).error();
  CAPTURE(error.text());
  CHECK(error == errc::outcome_unknown);
  CHECK(error.detail.contains("peer " + std::to_string(degraded + 1) + " has not applied"));
}

}  // namespace
}  // namespace peerq::test
