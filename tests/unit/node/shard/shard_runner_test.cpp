// One shard runner and the services below it, without a node or any other shard.

#include "node/shard/shard_runner.hpp"

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <vector>

#include "adapters/replication/configuration.hpp"
#include "adapters/replication/single_replicator.hpp"
#include "adapters/wire/codec.hpp"
#include "node/cluster/cluster_members.hpp"
#include "node/loop/shared_parts.hpp"
#include "peerq/testkit/simulation.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

/// A memory shard with one queue that holds one message and then blocks its senders.
class LoneRunner final : public Stepper {
 public:
  static constexpr QueueId queue{7};

  LoneRunner() {
    context.now = context.clock->steady();
    runner.begin_serving();
    engine::QueueConfig config;
    config.id = queue;
    config.version = 1;
    config.name = "q";
    config.options = {.durability = Durability::memory, .max_messages = 1, .overflow = Overflow::block};
    runner.intake.push(make_command(engine::Configure{config, false}));
    run();
    REQUIRE(runner.replica.queues->config(queue) != nullptr);
  }

  void step(Round&) override {}

  /// Returns the number of entries.
  int run() {
    int entries = 0;
    for (runner.senders.poll(); runner.batcher.may_propose() && runner.batcher.propose(); ++entries) {
      runner.apply_next();
      runner.senders.poll();
    }
    return entries;
  }

  std::shared_ptr<SendRequest> send() {
    auto request = std::make_shared<SendRequest>();
    request->queue = queue;
    const SharedBytes& bytes = request->payloads.emplace_back(SharedBytes::copy(as_bytes("body")));
    request->items.push_back({.payload = bytes.bytes(), .own = &bytes, .counted_bytes = 4});
    runner.senders.admit(request, runner.replica.queues->config(queue)->options);
    return request;
  }

  std::shared_ptr<ReceiveRequest> take(Milliseconds wait) {
    auto request = std::make_shared<ReceiveRequest>();
    request->queue = queue;
    request->erase = true;
    request->wait_until = context.now + wait;
    REQUIRE_FALSE(runner.receivers.admit(request));
    return request;
  }

  testkit::Simulation simulation;
  NodeResources own = resources();
  Scheduler scheduler{own};
  SharedParts shared{scheduler, own, 4};
  Context context{shared.resources, shared.life};
  Strand strand{shared.strands, *this, memory_shard};
  std::vector<ShardRunner*> runners;
  ShardRunner runner{
      memory_shard,
      {"memory", Persistence::memory, replication::make_single_replicator({}, {memory_shard, false, true})},
      {context, strand, shared.writer, shared.storage, shared.tables, shared.board},
      runners,
      nullptr};

 private:
  NodeResources resources() {
    port::StoreOptions options;
    options.initial_configuration = replication::encode_configuration({{PeerId(1), "alone"}});
    NodeResources out;
    out.clock = simulation.clock();
    out.executor = simulation.executor();
    out.observer = simulation.observer();
    out.codec = wire::make_codec();
    out.store = simulation.disk().open(options, *simulation.entropy()).value();
    return out;
  }
};

TEST_CASE("a runner delivers a message to a waiting receive in the entry of its send (S22)") {
  LoneRunner lone;
  const auto receive = lone.take(10s);
  CHECK(receive->stage == Stage::waiting);
  CHECK(lone.runner.next_deadline() == receive->wait_until);
  const auto send = lone.send();
  CHECK(lone.run() == 1);
  CHECK(send->stage == Stage::finished);
  REQUIRE(receive->reply.grants.size() == 1);
  CHECK(receive->reply.grants[0].id == send->reply.items[0].id);
}

TEST_CASE("a runner lets blocked sends in one at a time, and skips one that was cancelled (S15)") {
  LoneRunner lone;
  const auto first = lone.send();
  const auto cancelled = lone.send();
  const auto last = lone.send();
  lone.run();
  CHECK(first->stage == Stage::finished);
  CHECK(last->stage == Stage::waiting);
  lone.runner.cancel(cancelled);
  CHECK(cancelled->error == errc::cancelled);
  lone.take(0s);
  lone.run();
  CHECK(last->stage == Stage::finished);
  CHECK(last->error == errc::ok);
}

TEST_CASE("a runner that stops serving hands its requests back in order, and one that stops ends them") {
  LoneRunner lone;
  const auto pending = lone.send();
  const auto blocked = lone.send();
  SECTION("it stops serving") {
    lone.runner.stop_serving();
    CHECK(lone.context.results.take_handed_back().value().request == pending);
    CHECK(lone.context.results.take_handed_back().value().request == blocked);
  }
  SECTION("it stops") {
    lone.runner.stop(errc::corrupt);
    CHECK(pending->error == errc::corrupt);
    CHECK(blocked->error == errc::corrupt);
  }
  CHECK_FALSE(lone.context.results.take_handed_back());
  CHECK(lone.runner.idle());
}

TEST_CASE("the storage monitor refuses data while the disk is full, and asks once for a checkpoint (S54)") {
  LoneRunner lone;
  lone.simulation.disk().set_full(true);
  lone.shared.storage.refresh();
  CHECK(lone.shared.storage.check_room(100) == errc::storage_full);
  CHECK(lone.runner.replica.check_room(100) == errc::ok);
  CHECK(lone.shared.storage.shortages() == 1);
  lone.simulation.disk().set_full(false);
  CHECK(lone.shared.storage.check_room(100) == errc::ok);
}

TEST_CASE("a peer's report stops being recent after three election timeouts") {
  LoneRunner lone;
  const ClusterMembers members(lone.context, lone.runner.view, lone.shared.contacts);
  RaftStatus raft;
  ShardStatus status;
  status.raft = std::make_shared<const RaftStatus>(raft);
  lone.shared.board.publish(catalog_shard, status);
  raft.peers.reports[PeerId(2)].status.may_lead = true;
  raft.peers.reports[PeerId(2)].at = lone.context.now;
  status.raft = std::make_shared<const RaftStatus>(raft);
  lone.shared.board.publish(data_shard, status);
  lone.runner.view.refresh();
  lone.shared.contacts.note_heard(PeerId(2), lone.context.now);
  CHECK(members.recent_report(catalog_shard, PeerId(2)) == nullptr);
  lone.context.now = lone.context.now + (3 * lone.context.election_timeout - 1ms);
  CHECK(members.is_heard(PeerId(2)));
  CHECK(members.recent_report(data_shard, PeerId(2)) != nullptr);
  lone.context.now = lone.context.now + 1ms;
  CHECK_FALSE(members.is_heard(PeerId(2)));
  CHECK(members.recent_report(data_shard, PeerId(2)) == nullptr);
  CHECK(lone.runner.view.raft(data_shard).peers.report_of(PeerId(2))->status.may_lead);
}

}  // namespace
}  // namespace peerq::node
