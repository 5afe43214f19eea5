#include "peerq/testkit/cluster.hpp"

#include <algorithm>
#include <limits>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <utility>

#include "adapters/replication/configuration.hpp"
#include "api/calls.hpp"
#include "api/node_service.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/open/identification.hpp"
#include "api/open/node_dependencies.hpp"
#include "api/open/peer.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"
#include "remote/peer/peer_certificate.hpp"
#include "testkit/machine_of.hpp"
#include "testkit/sim_network.hpp"
#include "testkit/sim_replicas.hpp"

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

/// Counts the work of a simulated process, for benchmarks that compare peers without timing them.
///
/// Adds one to an observer's counter for each task that is posted and each timer that fires. It does not
/// change the order of the simulation.
class CountingExecutor final : public port::Executor {
 public:
  /// `counter` must be a string literal.
  CountingExecutor(std::shared_ptr<port::Executor> inner, std::shared_ptr<Observer> observer,
                   std::string_view counter)
      : inner_(std::move(inner)), observer_(std::move(observer)), counter_(counter) {}

  void post(port::Lane lane, Task task) override {
    observer_->counter(counter_, 1);
    inner_->post(lane, std::move(task));
  }
  void set_timer(const void* timer_owner, SteadyTime at, Task task) override {
    if (!task) return inner_->cancel_timer(timer_owner);
    inner_->set_timer(timer_owner, at,
                      [observer = observer_, counter = counter_, task = std::move(task)]() mutable {
                        observer->counter(counter, 1);
                        task();
                      });
  }
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    inner_->wait(word, old, deadline);
  }
  void wake(std::atomic<std::uint32_t>& word) override { inner_->wake(word); }
  bool callers_may_run() const noexcept override { return inner_->callers_may_run(); }
  bool runs_caller() const noexcept override { return inner_->runs_caller(); }
  const port::Executor& owner() const noexcept override { return inner_->owner(); }
  void stop() override { inner_->stop(); }

 private:
  const std::shared_ptr<port::Executor> inner_;
  const std::shared_ptr<Observer> observer_;
  const std::string_view counter_;
};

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

/// Simulated clients log in by certificate, so no peer needs threads that check passwords.
class CertificatesOnly final : public port::Authenticator {
 public:
  void identify(std::shared_ptr<const port::User>, const port::Login&, const port::LoginContext&,
                Answer answer) override {
    answer(errc::auth_failed);
  }
};

port::PeerIdentity certificate_of(std::string name, std::optional<PeerId> peer = {}) {
  port::PeerIdentity out;
  out.certificate_name = std::move(name);
  if (peer) out.certificate_uris = {remote::uri_of(*peer)};
  return out;
}

/// Counts the tasks of the root's executor as `tasks.root`, and those of the replicas and their management as
/// `tasks.spread`.
void count_tasks(detail::NodeDependencies& parts) {
  parts.executor = std::make_shared<CountingExecutor>(parts.executor, parts.observer, "tasks.root");
  parts.replicas->make_executor = [make = parts.replicas->make_executor, observer = parts.observer] {
    return std::make_shared<CountingExecutor>(make(), observer, "tasks.spread");
  };
}

/// The steps of `Node::open` after the store is open. `decorate` may wrap the parts of a peer.
Result<Node> open_full_stack(detail::NodeDependencies parts, std::size_t peer,
                             std::shared_ptr<SimTransport> transport, port::BootstrapStatus entrance,
                             const std::function<void(detail::NodeDependencies&)>& decorate) {
  const std::string address = SimCluster::address(peer);
  auto opening = detail::PeerOpening::begin({.address = address,
                                             .peers = {address},
                                             .transports = {std::move(transport)},
                                             .make_transports = nullptr,
                                             .zone = parts.zone});
  if (!opening) return std::move(opening).error();
  if (!entrance.members.empty()) opening->set_join_reply(std::move(entrance));
  if (auto joined = opening->join(parts); !joined) return joined.error();
  decorate(parts);
  auto node = detail::assemble(std::move(parts));
  if (!node) return node;
  if (auto serving = opening->serve(*node, std::make_unique<CertificatesOnly>()); !serving)
    return serving.error();
  return node;
}

}  // namespace

struct SimCluster::Machine {
  std::size_t number = 0;
  std::shared_ptr<MachineClock> clock;
  std::unique_ptr<SimDisk> disk;
  std::shared_ptr<SeededEntropy> entropy;
  std::shared_ptr<RecordingObserver> observer = std::make_shared<RecordingObserver>();
  std::shared_ptr<SimExecutor> executor;
  /// Stays empty without `spread`.
  std::shared_ptr<SimReplicas> replicas;
  /// Null without `full_stack`.
  std::shared_ptr<SimTransport> transport;
  std::optional<Node> node;
  /// Valid while there is a `node`.
  const node::StoreRunner* root = nullptr;
  /// Of the process that ended: something of it may stand still on the stack until the next one starts.
  std::optional<Node> ended;
  std::weak_ptr<port::PeerListener> listener;
  engine::EntryVersions versions;
  /// What the peer has saved beside its store.
  node::PeerRecord::Contents record;
  /// Stands for the UPGRADE file, which a peer of an old version lacks.
  std::optional<WallTime> upgrade_time = WallTime();
  std::string zone;
  /// Raised when a process ends: what was said to it is lost.
  std::uint64_t life = 0;

  /// Destroys what is left of the process that ended.
  void release() {
    ended.reset();
    transport.reset();
    replicas->release_executors();
  }
};

/// Observes, alters and repeats what one peer sends. Then passes it to the production links or, if there are
/// none, delivers it itself.
class SimCluster::Network final : public port::PeerNetwork {
 public:
  Network(SimCluster& cluster, std::size_t from, std::shared_ptr<port::PeerNetwork> links)
      : cluster_(&cluster), from_(from), links_(std::move(links)) {}

  void connect(const port::Membership& members, const std::vector<port::Server>& coming) override {
    if (links_) links_->connect(members, coming);
  }
  Error check(const std::string& address) const override { return links_ ? links_->check(address) : Error(); }
  void expect(const std::vector<std::string>& addresses) override {
    if (links_) links_->expect(addresses);
  }
  std::optional<std::size_t> unsent_bytes(PeerId peer) const override {
    return links_ ? links_->unsent_bytes(peer) : 0;
  }

  void send(PeerId peer, std::vector<port::PeerEnvelope>&& words) override {
    const std::size_t to = peer.value - 1;
    const auto is_lost = [&](const port::PeerEnvelope& word) { return cluster_->is_lost_(from_, to, word); };
    if (cluster_->is_lost_ && std::erase_if(words, is_lost) != 0 && words.empty()) return;
    if (!links_) return send_directly(to, std::move(words));
    cluster_->chunk_bytes_ -= inspect(to, words);
    links_->send(peer, std::move(words));
  }

 private:
  struct Connection {
    std::uint64_t number = 0;
    SteadyTime last;
  };

  /// Returns the bytes of snapshot chunks among the words.
  std::uint64_t inspect(std::size_t to, std::vector<port::PeerEnvelope>& words) {
    const auto& alter = cluster_->options_.links.alter;
    for (auto& word : words) {
      if (cluster_->ear_) cluster_->ear_(from_, word);
      if (alter) alter(to, word);
    }
    if (cluster_->scheduler_.once_in(cluster_->options_.links.repeats)) repeat(to, words);
    return cluster_->carry_chunks(words);
  }

  void send_directly(std::size_t to, std::vector<port::PeerEnvelope> words) {
    SimScheduler& scheduler = cluster_->scheduler_;
    Connection& connection = connections_[to];
    if (scheduler.once_in(cluster_->options_.links.breaks)) ++connection.number;
    connection.last =
        std::max(connection.last, scheduler.now() + scheduler.draw(cluster_->options_.links.delay));
    const std::uint64_t chunk_bytes = inspect(to, words);
    const std::uint64_t life = cluster_->machines_.at(to)->life;
    scheduler.at(connection.last, [this, cluster = cluster_, chunk_bytes, alive = std::weak_ptr<int>(alive_),
                                   to, life, words = std::move(words), number = connection.number]() mutable {
      cluster->chunk_bytes_ -= chunk_bytes;
      if (alive.expired() || number != connections_[to].number) return;
      deliver(to, life, std::move(words));
    });
  }

  void repeat(std::size_t to, std::vector<port::PeerEnvelope> words) {
    std::erase_if(words,
                  [](const auto& word) { return !std::holds_alternative<port::PeerMessage>(word.what); });
    SimScheduler& scheduler = cluster_->scheduler_;
    scheduler.after(scheduler.draw(cluster_->options_.links.repeat_delay),
                    [this, alive = std::weak_ptr<int>(alive_), to, words = std::move(words)]() mutable {
                      // Healed links resend nothing: late heartbeats from a dead leader would delay
                      // elections.
                      if (alive.expired() || cluster_->options_.links.repeats == 0) return;
                      deliver(to, cluster_->machines_.at(to)->life, std::move(words));
                    });
  }

  void deliver(std::size_t to, std::uint64_t life, std::vector<port::PeerEnvelope>&& words) {
    const Machine& machine = *cluster_->machines_.at(to);
    if (machine.life != life || cluster_->network_->is_broken(from_, to)) return;
    if (const auto listener = machine.listener.lock())
      listener->on_messages(PeerId(from_ + 1), std::move(words));
  }

  SimCluster* cluster_;
  std::size_t from_;
  std::shared_ptr<port::PeerNetwork> links_;
  std::map<std::size_t, Connection> connections_;
  /// Gone with the process that spoke.
  std::shared_ptr<int> alive_ = std::make_shared<int>();
};

namespace {

Error wrong_peer_state(std::size_t peer, const char* state) {
  return {errc::invalid_argument, "simulated peer " + std::to_string(peer) + " is " + state};
}

Error needs_full_stack(const std::string& feature) {
  return {errc::invalid_argument, feature + " needs SimClusterOptions::full_stack"};
}

}  // namespace

SimCluster::SimCluster(const SimClusterOptions& options)
    : options_(options),
      scheduler_(options.seed),
      network_(std::make_unique<SimNetwork>(scheduler_, options_.links)) {
  if (options.spread && !options.full_stack) throw BadResult(needs_full_stack("spread"));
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
    machine->replicas =
        std::make_shared<SimReplicas>(scheduler_, options, machine->clock->time(), machine->entropy);
  }
}

SimCluster::~SimCluster() {
  for (const auto& machine : machines_) {
    if (machine->node) kill(machine->number);
    machine->release();
  }
}

/// They are on their way from now on.
std::uint64_t SimCluster::carry_chunks(std::vector<port::PeerEnvelope>& words) {
  std::uint64_t bytes = 0;
  for (auto& word : words) {
    auto* chunk = std::get_if<port::SnapshotChunk>(&word.what);
    if (chunk == nullptr || chunk->bytes.empty()) continue;
    if (scheduler_.once_in(options_.links.damages)) chunk->bytes = damaged(chunk->bytes);
    ++states_.chunks;
    bytes += chunk->bytes.size();
  }
  chunk_bytes_ += bytes;
  if (!options_.full_stack) states_.bytes_max = std::max(states_.bytes_max, chunk_bytes_);
  return bytes;
}

SharedBytes SimCluster::damaged(const SharedBytes& chunk) {
  std::string bytes(as_text(chunk.bytes()));
  bytes[scheduler_.below(bytes.size())] ^= 1;
  return SharedBytes::copy(as_bytes(bytes));
}

Result<std::unique_ptr<port::Store>> SimCluster::open_store(Machine& machine) {
  std::vector<port::Server> initial_members;
  const std::size_t count = options_.founders == 0 ? machines_.size() : options_.founders;
  for (std::size_t i = 0; i < count; ++i)
    initial_members.push_back({PeerId(i + 1), address(i), port::ServerRole::voter});
  const bool is_founder = machine.number < count;
  SeededEntropy shared(options_.seed);
  port::Identity identity = port::new_identity(shared);
  identity.peer = PeerId(machine.number + 1);
  return machine.disk->open(
      {.directory = "simulated",
       .memory_budget = options_.node.memory_budget,
       .opens_damaged = true,
       .initial_configuration =
           is_founder ? replication::encode_configuration(initial_members) : SharedBytes(),
       .identity = identity},
      *machine.entropy);
}

Result<void> SimCluster::start(std::size_t peer) {
  Machine& machine = *machines_.at(peer);
  if (machine.node) return wrong_peer_state(peer, "already running");
  machine.release();
  auto store = open_store(machine);
  if (!store) return std::move(store).error();
  machine.executor = std::make_shared<SimExecutor>(scheduler_, options_.executor, machine.clock->time());
  detail::NodeDependencies parts;
  parts.clock = machine.clock;
  parts.executor = machine.executor;
  parts.observer = machine.observer;
  parts.entropy = machine.entropy;
  parts.store = std::move(*store);
  parts.max_waiting_bytes = options_.node.max_waiting_bytes;
  parts.call_timeout = options_.node.call_timeout;
  parts.log_cache_bytes = options_.log_cache_bytes;
  parts.entry_versions = machine.versions;
  if (!engine::EntryRules{machine.versions.newest}.stores_requesters()) {
    machine.upgrade_time.reset();
  } else if (!machine.upgrade_time) {
    machine.upgrade_time = detail::last_catalog_time(*parts.store);
  }
  parts.upgrade_time = machine.upgrade_time.value_or(WallTime{std::numeric_limits<std::int64_t>::max()});
  parts.peer_record = std::make_shared<node::PeerRecord>(machine.record, [&machine](const auto& contents) {
    machine.record = contents;
    return Result<void>();
  });
  parts.zone = machine.zone;
  if (options_.spread) {
    parts.replicas = machine.replicas->start_process();
    count_tasks(parts);
  }
  const auto decorate = [&](detail::NodeDependencies& own) {
    own.network = std::make_shared<Network>(*this, peer, std::move(own.network));
  };
  const auto open = [&] {
    if (!options_.full_stack) {
      decorate(parts);
      return detail::assemble(std::move(parts));
    }
    machine.transport = network_->attach(peer, certificate_of(std::to_string(peer), PeerId(peer + 1)));
    const bool is_new = machine.disk->synced(catalog_shard) == LogIndex(0);
    return open_full_stack(std::move(parts), peer, machine.transport,
                           is_new ? entrance() : port::BootstrapStatus(), decorate);
  };
  auto node = open();
  if (!node) return std::move(node).error();
  const auto service = std::static_pointer_cast<detail::NodeService>(detail::Access::state(*node)->service());
  machine.listener = service;
  machine.root = service->local_node().root().get();
  machine.node = std::move(*node);
  return {};
}

/// What a cluster tells a new peer: its members, according to the newest log. Before any peer has a log, all
/// machines.
port::BootstrapStatus SimCluster::entrance() const {
  port::BootstrapStatus out{.peer = PeerId(1)};
  for (std::size_t i = 0; i < size(); ++i)
    out.members.push_back({PeerId(i + 1), address(i), port::ServerRole::voter});
  std::pair<Term, LogIndex> newest;
  for (const auto& machine : machines_) {
    const auto state = machine->disk->log().state(catalog_shard);
    if (!state || std::pair(state->last_term, state->last) <= newest) continue;
    auto members = detail::members_of(machine->disk->log());
    if (!members || members->peers.empty()) continue;
    newest = {state->last_term, state->last};
    out.peer = PeerId(machine->number + 1);
    out.members = std::move(members->peers);
  }
  return out;
}

Result<Client> SimCluster::connect(const std::string& user, const std::vector<std::size_t>& peers) {
  if (!options_.full_stack) return Error(errc::not_supported, "clients need SimClusterOptions::full_stack");
  const std::size_t host = size() + clients_++;
  std::mt19937_64 random(options_.seed ^ host);
  const MachineTime time = any_time(random, options_.drift_thousandths);
  std::vector<std::string> addresses;
  for (const std::size_t peer : peers) addresses.push_back(address(peer));
  return detail::assemble_client(
      {.clock = std::make_shared<MachineClock>(scheduler_.shared_clock(), time, Milliseconds(0)),
       .executor = std::make_shared<SimExecutor>(scheduler_, options_.executor, time),
       .entropy = std::make_shared<SeededEntropy>(random()),
       .identification = detail::make_identification({}).value()},
      addresses,
      {.call_timeout = options_.node.call_timeout,
       .transports = {network_->attach(host, certificate_of(user))}});
}

void SimCluster::cut(std::size_t from, std::size_t to) { network_->cut(from, to); }
void SimCluster::heal() { network_->heal(); }

void SimCluster::set_rate(std::size_t peer, std::uint64_t bytes_per_second) {
  if (!options_.full_stack) throw BadResult(needs_full_stack("set_rate"));
  network_->set_rate(peer, bytes_per_second);
}

void SimCluster::set_client_rate(std::size_t client, std::uint64_t bytes_per_second) {
  if (!options_.full_stack) throw BadResult(needs_full_stack("set_client_rate"));
  network_->set_rate(size() + client, bytes_per_second);
}

std::uint64_t SimCluster::received_bytes(std::size_t peer) const { return network_->received_bytes(peer); }

std::uint64_t SimCluster::accepted_connections() const { return network_->accepted_connections(); }

std::vector<port::ReplicaName> SimCluster::replicas(std::size_t peer) const {
  return machines_.at(peer)->replicas->names();
}

SimDisk* SimCluster::replica_disk(std::size_t peer, port::ReplicaName replica) const {
  return machines_.at(peer)->replicas->disk(replica);
}

void SimCluster::lose_replica(std::size_t peer, port::ReplicaName replica) {
  if (runs(peer)) throw BadResult(wrong_peer_state(peer, "still running"));
  machines_[peer]->release();
  machines_[peer]->replicas->lose(replica);
}

void SimCluster::set_versions(std::size_t peer, const engine::EntryVersions& versions) {
  machines_.at(peer)->versions = versions;
}

void SimCluster::set_zone(std::size_t peer, std::string zone) { machines_.at(peer)->zone = std::move(zone); }

bool SimCluster::runs(std::size_t peer) const noexcept { return machines_[peer]->node.has_value(); }

Node& SimCluster::node(std::size_t peer) {
  if (!runs(peer)) throw BadResult(wrong_peer_state(peer, "not running"));
  return *machines_[peer]->node;
}

RecordingObserver& SimCluster::observer(std::size_t peer) const { return *machines_.at(peer)->observer; }
const MachineTime& SimCluster::time(std::size_t peer) const { return machines_.at(peer)->clock->time(); }
SimDisk& SimCluster::disk(std::size_t peer) const { return *machines_.at(peer)->disk; }

void SimCluster::cut_power(std::size_t peer) {
  machines_.at(peer)->disk->cut_power();
  end(*machines_[peer], true);
}

void SimCluster::kill(std::size_t peer) {
  machines_.at(peer)->disk->kill();
  end(*machines_[peer]);
}

/// No restart will release the last process, so callers that still wait for its replies are notified now.
void SimCluster::lose(std::size_t peer) {
  if (runs(peer)) kill(peer);
  machines_.at(peer)->release();
}

void SimCluster::end(Machine& machine, bool loses_power) {
  // First, so that the calls that fail with the process are not answered over the network.
  if (machine.transport) machine.transport->crash(loses_power);
  machine.replicas->end_process(loses_power);
  machine.executor->stop();
  ++machine.life;
  machine.ended = std::exchange(machine.node, std::nullopt);
  // Nothing else would end the calls that the process had forwarded.
  if (machine.transport && machine.ended) detail::Access::state(*machine.ended)->core().abandon();
}

void SimCluster::set_paused(std::size_t peer, bool paused) {
  if (!runs(peer)) return;
  machines_[peer]->executor->set_paused(paused);
  machines_[peer]->replicas->set_paused(paused);
  if (machines_[peer]->transport) machines_[peer]->transport->set_frozen(paused);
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
  if (runs(peer)) return wrong_peer_state(peer, "still running");
  machines_[peer]->release();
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
  return machine.node && machine.root->serves_queues();
}

SimPeerProgress SimCluster::progress(std::size_t peer, ShardId shard) const {
  const auto& machine = *machines_.at(peer);
  if (!machine.node) throw BadResult(wrong_peer_state(peer, "not running"));
  port::Store& store = machine.root->store();
  const auto log = store.log().state(shard).value();
  return {machine_of(store, shard).applied(), log.first, log.last};
}

port::Store* SimCluster::store(std::size_t peer) const {
  const auto& machine = *machines_.at(peer);
  // A kill runs the handlers of the calls that fail with the process, when the store may be gone already.
  const bool is_open =
      machine.node && !machine.executor->stopped() && !detail::Access::state(*machine.node)->ended();
  return is_open ? &machine.root->store() : nullptr;
}

Result<void> SimCluster::admit(std::size_t peer) {
  const auto leader = this->leader();
  if (!leader) return errc::no_quorum;
  const std::string at = address(peer);
  const engine::ChangeMembers claim{
      .verb = engine::MemberVerb::claim, .peer = PeerId(peer + 1), .address = at};
  return detail::without_reply(detail::execute(*detail::Access::state(node(*leader)), claim));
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
