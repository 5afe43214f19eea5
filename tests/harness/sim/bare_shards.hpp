#pragma once
// The runners of four shards and the parts that they share, without a node. Their steps only run messages and
// publish statuses, and their Raft groups are fakes, so a test sets a state and asks one component about it.

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/replication/single_replicator.hpp"
#include "adapters/wire/codec.hpp"
#include "node/loop/shared_parts.hpp"
#include "node/shard/shard_runner.hpp"
#include "peerq/testkit/simulation.hpp"

namespace peerq::test {

inline port::Server server_of(std::uint64_t id, port::ServerRole role = port::ServerRole::voter) {
  return {PeerId(id), "sim://" + std::to_string(id), role};
}

/// The group of peer 1. It commits each entry at once, and changes in no other way unless the test does it.
struct FakeGroup final : port::Consensus {
  bool takes_entries() const noexcept override { return leading(); }
  Term term() const noexcept override { return Term(1); }
  LogIndex last() const noexcept override { return last_index; }
  Result<LogIndex> propose(SteadyTime, port::EntryType, SharedBytes,
                           port::ReplicatorUpdate& update) override {
    update.committed = last_index = next(last_index);
    return last_index;
  }
  bool leading() const noexcept override { return leader_id == PeerId(1); }
  PeerId leader() const noexcept override { return leader_id; }
  const Error& stopped() const noexcept override { return error; }
  std::vector<port::Server> members() const override { return servers; }
  port::Membership settled_members() const override { return {servers}; }
  LogIndex match(PeerId peer) const noexcept override {
    const auto found = matches.find(peer);
    return found == matches.end() ? LogIndex() : found->second;
  }
  Result<port::MemberStep> reconcile_members(SteadyTime, const std::vector<port::Server>& wanted,
                                             port::ReplicatorUpdate&) override {
    pursued.push_back(wanted);
    return member_step;
  }
  Result<void> transfer(SteadyTime, PeerId peer, port::ReplicatorUpdate&) override {
    transfers.push_back(peer.value);
    return {};
  }

  void persisted(SteadyTime, port::ReplicatorUpdate&) override {}
  void drop_cache(LogIndex) override {}
  void trim(SteadyTime, const port::SnapshotMeta&, port::ReplicatorUpdate&) override {}
  Result<void> receive(SteadyTime, port::PeerMessage&&, port::ReplicatorUpdate&) override { return {}; }
  void provide(SteadyTime, const port::RecordsWanted&, std::vector<port::LogRecord>&&,
               port::ReplicatorUpdate&) override {}
  SteadyTime wake_at() const noexcept override { return SteadyTime::never(); }
  void wake(SteadyTime, port::ReplicatorUpdate&) override {}
  void send_heartbeats(SteadyTime, port::ReplicatorUpdate&) override {}
  port::SnapshotMeta describe(LogIndex) const override { return {}; }
  void install(SteadyTime, PeerId, Term, const port::SnapshotMeta&, port::ReplicatorUpdate&) override {}
  void rebuild_from(const port::SnapshotMeta&, port::ReplicatorUpdate&) override {}
  std::uint64_t bytes_behind(LogIndex) const noexcept override { return 0; }

  PeerId leader_id{1};
  LogIndex last_index;
  Error error;
  std::vector<port::Server> servers{server_of(1), server_of(2), server_of(3)};
  std::map<PeerId, LogIndex> matches;
  port::MemberStep member_step = port::MemberStep::done;
  /// The arguments of all calls of `reconcile_members` and `transfer`.
  std::vector<std::vector<port::Server>> pursued;
  std::vector<std::uint64_t> transfers;
};

/// A simulated store whose free space and quarantine the test decides.
struct FakeStore final : port::Store {
  explicit FakeStore(std::unique_ptr<port::Store> store) : inner(std::move(store)) {}

  const port::Identity& identity() const noexcept override { return inner->identity(); }
  port::Log& log() noexcept override { return inner->log(); }
  port::CatalogMachine& catalog() noexcept override { return inner->catalog(); }
  port::QueueMachine& queues(ShardId shard) noexcept override { return inner->queues(shard); }
  port::StoreUsage usage() override { return space; }
  std::string capacity_limit() override { return limit; }
  Result<std::string> set_aside(port::Look) override {
    ++quarantines;
    return quarantine_result;
  }

  std::unique_ptr<port::Store> inner;
  port::StoreUsage space;
  std::string limit;
  Result<std::string> quarantine_result = std::string("quarantine/1");
  int quarantines = 0;
};

/// Records what is sent. It can reach only `sim://` addresses.
struct FakeNetwork final : port::PeerNetwork {
  void connect(const port::Membership&, const std::vector<port::Server>&) override {}
  Error check(const std::string& address) const override {
    return address.starts_with("sim://") ? Error() : Error(errc::invalid_argument, "unknown scheme");
  }
  void expect(const std::vector<std::string>& addresses) override { expected = addresses; }
  void send(PeerId peer, std::vector<port::PeerEnvelope>&& messages) override {
    frames.emplace_back(peer, std::move(messages));
  }
  std::optional<std::size_t> unsent_bytes(PeerId) const override { return 0; }

  std::vector<std::string> expected;
  std::vector<std::pair<PeerId, std::vector<port::PeerEnvelope>>> frames;
};

/// The test's thread stands in for every strand.
class BareShards {
 public:
  enum class Mode : std::uint8_t { single, clustered };

  struct Shard final : node::Stepper {
    Shard(ShardId id, node::ShardParts&& parts, BareShards& all)
        : context(all.shared.resources, all.shared.life),
          strand(all.shared.strands, *this, id),
          guard(context),
          runner(
              id, std::move(parts),
              {context, strand, all.shared.writer, all.shared.storage, all.shared.tables, all.shared.board},
              all.runners, id == catalog_shard ? &guard : nullptr) {}

    void step(node::Round&) override {
      node::Mailbox::Taken mail = strand.mailbox().take();
      view.refresh();
      node::Mailbox::handle(std::move(mail), [](const node::RequestPointer&) {}, [](Task& task) { task(); });
      if (poll) poll();
      view.publish();
    }
    /// Only for a replicated shard.
    FakeGroup& group() const { return static_cast<FakeGroup&>(*replica.group); }
    /// Proposes the request in an entry of its own, and applies that.
    void apply(const node::RequestPointer& request) {
      runner.intake.push(request);
      runner.batcher.propose();
      runner.apply_next();
    }

    node::Context context;
    node::Strand strand;
    node::ChangeGuard guard;
    node::ShardRunner runner;
    node::Replica& replica = runner.replica;
    node::NodeView& view = runner.view;
    /// If set, each step calls it after the messages.
    std::function<void()> poll;
  };

  /// All shards are served here. In a cluster, this is peer 1 of three voters.
  explicit BareShards(Mode mode = Mode::clustered)
      : scheduler(make_resources(mode)), shared(scheduler, make_resources(mode), shard_count) {
    for (Shard* shard : all_) {
      runners.push_back(&shard->runner);
      shard->context.now = simulation.clock()->steady();
      shard->runner.begin_serving();
    }
    shared.storage.refresh();
    settle();
  }

  /// Publishes what the test has changed, delivers all messages, and lets offloaded work end. Afterwards
  /// every view is up to date.
  void settle() {
    std::vector<node::Strand*> strands;
    for (Shard* shard : all_) {
      shard->replica.raft.has_news = true;
      shard->view.publish();
      strands.push_back(&shard->strand);
    }
    scheduler.poke(strands);
    simulation.scheduler().run_until([this] { return simulation.executor()->waiting() == 0; },
                                     SteadyTime::never());
    for (Shard* shard : all_) shard->view.refresh();
  }
  /// The time that the components see. Only `advance` changes it.
  SteadyTime now() const { return catalog.context.now; }
  void advance(std::chrono::nanoseconds by) {
    for (Shard* shard : all_) shard->context.now = shard->context.now + by;
  }
  /// Queues a write of one record for the data shard.
  void enqueue_write(std::size_t bytes, SteadyTime due) {
    std::vector<port::LogWrite> writes(1);
    writes[0].shard = data_shard;
    writes[0].records.push_back({LogIndex(1), Term(1), port::EntryType::command,
                                 SharedBytes::copy(as_bytes(std::string(bytes, 'x')))});
    shared.writer.enqueue(std::move(writes), due);
  }
  std::vector<std::string> logged(LogLevel level) const { return simulation.observer()->lines(level); }

  testkit::Simulation simulation{{.executor = {.callers_may_run = true}}};
  const std::shared_ptr<FakeStore> store =
      std::make_shared<FakeStore>(simulation.disk().open({}, *simulation.entropy()).value());
  const std::shared_ptr<FakeNetwork> network = std::make_shared<FakeNetwork>();
  node::Scheduler scheduler;
  node::SharedParts shared;
  std::vector<node::ShardRunner*> runners;
  Shard catalog{catalog_shard, make_parts(catalog_shard, "catalog", node::Persistence::durable), *this};
  Shard data{data_shard, make_parts(data_shard, "data", node::Persistence::durable), *this};
  Shard interval{interval_shard, make_parts(interval_shard, "interval", node::Persistence::interval), *this};
  Shard memory{memory_shard, make_parts(memory_shard, "memory", node::Persistence::memory), *this};

 private:
  node::NodeResources make_resources(Mode mode) {
    node::NodeResources out;
    out.clock = simulation.clock();
    out.executor = simulation.executor();
    out.observer = simulation.observer();
    out.codec = wire::make_codec();
    out.store = store;
    if (mode == Mode::clustered) out.network = network;
    return out;
  }

  /// No shard writes its entries to the log.
  node::ShardParts make_parts(ShardId id, const char* name, node::Persistence persistence) const {
    if (shared.resources.network == nullptr || persistence != node::Persistence::durable)
      return {name, persistence, replication::make_single_replicator({}, {id, false, true})};
    auto group = std::make_unique<FakeGroup>();
    port::Consensus* const consensus = group.get();
    return {name, persistence, std::move(group), consensus};
  }

  const std::vector<Shard*> all_{&catalog, &data, &interval, &memory};
};

}  // namespace peerq::test
