#include "peerq/testkit/cluster.hpp"

#include <algorithm>
#include <map>
#include <random>
#include <string>

#include "api/node_state.hpp"
#include "api/open_parts.hpp"
#include "node/core.hpp"
#include "peerq/base/assert.hpp"
#include "replication/configuration.hpp"
#include "testkit/machine_of.hpp"

namespace peerq::testkit {

/// Of one machine: its monotonic clock is like no other, and its calendar is not quite right.
class MachineClock final : public port::Clock {
 public:
  MachineClock(std::shared_ptr<SimClock> clock, const MachineTime& time, Milliseconds error)
      : clock_(std::move(clock)), time_(time), error_(error) {}
  const MachineTime& time() const noexcept { return time_; }
  SteadyTime steady() const noexcept override { return time_.to_machine(clock_->steady()); }
  WallTime wall() const noexcept override { return clock_->wall() + error_; }
  void set_error(Milliseconds error) noexcept { error_ = error; }

 private:
  std::shared_ptr<SimClock> clock_;
  MachineTime time_;
  Milliseconds error_;
};

namespace {

/// Machines began up to so long before the simulation.
constexpr Milliseconds longest_uptime = std::chrono::hours(7 * 24);

MachineTime any_time(std::mt19937_64& random, std::int64_t drift_thousandths) {
  const std::int64_t most_ppm = drift_thousandths * 1'000;
  const auto below = [&random](std::int64_t end) {
    return static_cast<std::int64_t>(random() % static_cast<std::uint64_t>(end));
  };
  const Milliseconds start(below(longest_uptime.count()));
  return {.start = start, .fast_ppm = below(2 * most_ppm + 1) - most_ppm};
}

const node::Core& core_of(const Node& node) {
  return static_cast<const node::Core&>(*detail::Access::state(node)->service());
}

}  // namespace

struct SimCluster::Machine {
  std::size_t number = 0;
  std::shared_ptr<MachineClock> clock;
  std::unique_ptr<SimDisk> disk;
  std::shared_ptr<SeededEntropy> entropy;
  std::shared_ptr<RecordingObserver> observer = std::make_shared<RecordingObserver>();
  std::shared_ptr<SimExecutor> executor;
  std::optional<Node> node;
  /// Of the process that ended: something of it may stand still on the stack until the next one starts.
  std::optional<Node> ended;
  std::weak_ptr<port::PeerListener> listener;
  engine::EntryVersions versions;
  /// Raised when a process ends: what was said to it is lost.
  std::uint64_t life = 0;
};

/// What one peer says to the others.
class SimCluster::Network final : public port::PeerNetwork {
 public:
  Network(SimCluster& cluster, std::size_t from) : cluster_(&cluster), from_(from) {}

  void connect(const port::Membership&, const std::vector<port::Server>&) override {}

  void send(PeerId peer, std::vector<port::PeerWord>&& words) override {
    const std::size_t to = peer.value - 1;
    SimScheduler& scheduler = cluster_->scheduler_;
    Connection& connection = connections_[to];
    if (scheduler.once_in(cluster_->options_.links.breaks)) ++connection.number;
    connection.last =
        std::max(connection.last, scheduler.now() + scheduler.draw(cluster_->options_.links.delay));
    auto carried = std::make_shared<std::vector<port::PeerWord>>(std::move(words));
    const auto& alter = cluster_->options_.links.alter;
    for (auto& word : *carried) {
      if (cluster_->ear_) cluster_->ear_(from_, word);
      if (alter) alter(to, word);
    }
    if (scheduler.once_in(cluster_->options_.links.repeats)) repeat(to, *carried);
    const std::uint64_t life = cluster_->machines_.at(to)->life;
    const std::uint64_t chunk_bytes = cluster_->carry_chunks(*carried);
    scheduler.at(connection.last, [this, cluster = cluster_, chunk_bytes, alive = std::weak_ptr<int>(alive_),
                                   to, life, carried, number = connection.number] {
      cluster->chunk_bytes_ -= chunk_bytes;
      if (alive.expired() || number != connections_[to].number) return;
      deliver(to, life, std::move(*carried));
    });
  }

  std::optional<std::size_t> unsent_bytes(PeerId) const override { return 0; }

 private:
  struct Connection {
    std::uint64_t number = 0;
    SteadyTime last;
  };

  void repeat(std::size_t to, std::vector<port::PeerWord> words) {
    std::erase_if(words,
                  [](const auto& word) { return !std::holds_alternative<port::PeerMessage>(word.what); });
    SimScheduler& scheduler = cluster_->scheduler_;
    scheduler.after(scheduler.draw(cluster_->options_.links.repeat_delay),
                    [this, alive = std::weak_ptr<int>(alive_), to, words = std::move(words)]() mutable {
                      // Links that are mended repeat nothing: late beats of a dead leader put off elections.
                      if (alive.expired() || cluster_->options_.links.repeats == 0) return;
                      deliver(to, cluster_->machines_.at(to)->life, std::move(words));
                    });
  }

  void deliver(std::size_t to, std::uint64_t life, std::vector<port::PeerWord>&& words) {
    const Machine& machine = *cluster_->machines_.at(to);
    if (machine.life != life || cluster_->cuts_.contains({from_, to})) return;
    if (const auto listener = machine.listener.lock()) listener->heard(PeerId(from_ + 1), std::move(words));
  }

  SimCluster* cluster_;
  std::size_t from_;
  std::map<std::size_t, Connection> connections_;
  /// Gone with the process that spoke.
  std::shared_ptr<int> alive_ = std::make_shared<int>();
};

SimCluster::SimCluster(const SimClusterOptions& options) : options_(options), scheduler_(options.seed) {
  // Of its own, so that what else the seed decides does not depend on these clocks.
  std::mt19937_64 random(options.seed ^ 0xc10c'c10c);
  for (std::size_t i = 0; i < options.peers; ++i) {
    auto& machine = machines_.emplace_back(std::make_unique<Machine>());
    machine->number = i;
    const auto most = static_cast<std::uint64_t>(options.calendar_error.count());
    const auto drawn = static_cast<std::int64_t>(most == 0 ? 0 : scheduler_.below(2 * most + 1));
    machine->clock =
        std::make_shared<MachineClock>(scheduler_.shared_clock(), any_time(random, options.drift_thousandths),
                                       Milliseconds(drawn) - options.calendar_error);
    machine->disk = std::make_unique<SimDisk>(scheduler_, options.disk);
    machine->entropy = std::make_shared<SeededEntropy>(options.seed * 31 + i);
  }
}

SimCluster::~SimCluster() {
  for (const auto& machine : machines_) {
    if (machine->node) kill(machine->number);
    machine->ended.reset();
  }
}

/// They are on their way from now on.
std::uint64_t SimCluster::carry_chunks(std::vector<port::PeerWord>& words) {
  std::uint64_t bytes = 0;
  for (auto& word : words) {
    auto* chunk = std::get_if<port::StateChunk>(&word.what);
    if (chunk == nullptr || chunk->bytes.empty()) continue;
    if (scheduler_.once_in(options_.links.damages)) chunk->bytes = damaged(chunk->bytes);
    ++states_.chunks;
    bytes += chunk->bytes.size();
  }
  chunk_bytes_ += bytes;
  states_.bytes_max = std::max(states_.bytes_max, chunk_bytes_);
  return bytes;
}

SharedBytes SimCluster::damaged(const SharedBytes& chunk) {
  std::string bytes(as_text(chunk.bytes()));
  bytes[scheduler_.below(bytes.size())] ^= 1;
  return SharedBytes::copy(as_bytes(bytes));
}

Result<std::unique_ptr<port::Store>> SimCluster::open_store(Machine& machine) {
  std::vector<port::Server> founders;
  const std::size_t count = options_.founders == 0 ? machines_.size() : options_.founders;
  for (std::size_t i = 0; i < count; ++i)
    founders.push_back({PeerId(i + 1), address(i), port::ServerRole::voter});
  const bool is_founder = machine.number < count;
  SeededEntropy shared(options_.seed);
  port::Identity identity = port::new_identity(shared);
  identity.peer = PeerId(machine.number + 1);
  return machine.disk->open(
      {.directory = "simulated",
       .memory_budget = options_.node.memory_budget,
       .opens_damaged = true,
       .initial_configuration = is_founder ? replication::encode_configuration(founders) : SharedBytes(),
       .identity = identity},
      *machine.entropy);
}

Result<void> SimCluster::start(std::size_t peer) {
  Machine& machine = *machines_.at(peer);
  PEERQ_ASSERT(!machine.node);
  machine.ended.reset();
  auto store = open_store(machine);
  if (!store) return std::move(store).error();
  machine.executor = std::make_shared<SimExecutor>(scheduler_, options_.executor, machine.clock->time());
  detail::OpenParts parts;
  parts.clock = machine.clock;
  parts.executor = machine.executor;
  parts.observer = machine.observer;
  parts.entropy = machine.entropy;
  parts.store = std::move(*store);
  parts.max_waiting_bytes = options_.node.max_waiting_bytes;
  parts.call_timeout = options_.node.call_timeout;
  parts.network = std::make_shared<Network>(*this, peer);
  parts.log_cache_bytes = options_.log_cache_bytes;
  parts.entry_versions = machine.versions;
  parts.introduce = [&machine](const std::shared_ptr<node::Core>& core) -> std::shared_ptr<node::Service> {
    machine.listener = core;
    return core;
  };
  auto node = detail::assemble(std::move(parts));
  if (!node) return std::move(node).error();
  machine.node = std::move(*node);
  return {};
}

void SimCluster::set_versions(std::size_t peer, const engine::EntryVersions& versions) {
  machines_.at(peer)->versions = versions;
}

bool SimCluster::runs(std::size_t peer) const noexcept { return machines_[peer]->node.has_value(); }

Node& SimCluster::node(std::size_t peer) {
  PEERQ_ASSERT(runs(peer));
  return *machines_[peer]->node;
}

RecordingObserver& SimCluster::observer(std::size_t peer) const { return *machines_.at(peer)->observer; }
const MachineTime& SimCluster::time(std::size_t peer) const { return machines_.at(peer)->clock->time(); }
SimDisk& SimCluster::disk(std::size_t peer) const { return *machines_.at(peer)->disk; }

void SimCluster::cut_power(std::size_t peer) {
  machines_.at(peer)->disk->cut_power();
  end(*machines_[peer]);
}

void SimCluster::kill(std::size_t peer) {
  machines_.at(peer)->disk->kill();
  end(*machines_[peer]);
}

/// No next process lets go of the last one: who still waits for its answers learns it now.
void SimCluster::lose(std::size_t peer) {
  if (runs(peer)) kill(peer);
  machines_.at(peer)->ended.reset();
}

void SimCluster::end(Machine& machine) {
  machine.executor->stop();
  ++machine.life;
  machine.ended = std::exchange(machine.node, std::nullopt);
}

void SimCluster::set_paused(std::size_t peer, bool paused) {
  if (runs(peer)) machines_[peer]->executor->set_paused(paused);
}

bool SimCluster::is_paused(std::size_t peer) const noexcept {
  return runs(peer) && machines_[peer]->executor->paused();
}

void SimCluster::set_calendar(std::size_t peer, Milliseconds error) {
  machines_.at(peer)->clock->set_error(error);
}

Result<void> SimCluster::close(std::size_t peer, Milliseconds deadline) {
  Machine& machine = *machines_.at(peer);
  set_paused(peer, false);
  auto closed = node(peer).close(deadline);
  if (machine.node) end(machine);  // it can be killed meanwhile
  return closed;
}

Result<std::string> SimCluster::state(std::size_t peer, ShardId shard) {
  PEERQ_ASSERT(!runs(peer));
  machines_[peer]->ended.reset();
  auto store = open_store(*machines_[peer]);
  if (!store) return std::move(store).error();
  port::StateMachine& state = machine_of(**store, shard);
  if (state.damage().code != errc::ok) return state.damage();
  if (shard == memory_shard) return std::string();  // nothing of it outlives the peer
  const auto stream = state.stream(64 * 1024);
  std::string out;
  for (;;) {
    auto chunk = stream->next();
    if (!chunk) return std::move(chunk).error();
    if (chunk->size() == 0) return out;
    out += as_text(chunk->bytes());
  }
}

bool SimCluster::serves(std::size_t peer) const {
  const auto& machine = *machines_.at(peer);
  return machine.node && core_of(*machine.node).serves_queues();
}

SimPeerProgress SimCluster::progress(std::size_t peer, ShardId shard) const {
  const auto& machine = *machines_.at(peer);
  PEERQ_ASSERT(machine.node);
  port::Store& store = core_of(*machine.node).store();
  const auto log = store.log().state(shard);
  PEERQ_ASSERT(log.has_value());
  return {machine_of(store, shard).applied(), log->first, log->last};
}

port::Store* SimCluster::store(std::size_t peer) const {
  const auto& machine = *machines_.at(peer);
  const bool is_open = machine.node && !detail::Access::state(*machine.node)->ended();
  return is_open ? &core_of(*machine.node).store() : nullptr;
}

Result<void> SimCluster::admit(std::size_t peer) {
  const auto leader = this->leader();
  if (!leader) return errc::no_quorum;
  auto request = std::make_shared<node::MembersRequest>();
  request->verb = engine::MemberVerb::claim;
  request->peer = PeerId(peer + 1);
  request->address = address(peer);
  detail::NodeState& state = *detail::Access::state(node(*leader));
  state.call(request, state.call_timeout());
  return request->error.code == errc::ok ? Result<void>() : Result<void>(request->error);
}

std::optional<std::size_t> SimCluster::leader(std::chrono::nanoseconds give_up) {
  const auto found = [this] {
    return std::find_if(machines_.begin(), machines_.end(), [this](const auto& machine) {
      return serves(machine->number) && !is_paused(machine->number);
    });
  };
  scheduler_.run_until([&] { return found() != machines_.end(); }, scheduler_.now() + give_up);
  const auto machine = found();
  if (machine == machines_.end()) return std::nullopt;
  return (*machine)->number;
}

}  // namespace peerq::testkit
