#include "harness/sim/cluster_life.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>

#include "harness/sim/cluster_checks.hpp"

namespace peerq::test {

using history::Kind;
using history::Operation;
using history::Outcome;

namespace {

constexpr auto election_timeout = 300ms;
/// Long enough to deduplicate retried sends although wall clocks jump by an hour.
constexpr Milliseconds long_window = 24h;
/// One run in seven is replayed, because a replay takes longer than the run. A prime, since the seed also
/// selects the number of peers.
constexpr std::uint64_t replayed_lives = 7;
/// Machines for peers that join later.
constexpr std::size_t joining_peer_count = 3;

}  // namespace

void ClusterFacts::count_peer_events(const SimRig& cluster) {
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    leaders += cluster.times(peer, NodeEvent::leading);
    states += cluster.times(peer, NodeEvent::state_received);
    checkpoints += cluster.disk(peer).facts().checkpoints;
  }
}

void ClusterFacts::add(const ClusterFacts& other) {
  acknowledged += other.acknowledged;
  deliveries += other.deliveries;
  crashes += other.crashes;
  leaders += other.leaders;
  checkpoints += other.checkpoints;
  violations += other.violations;
  states += other.states;
  node_seconds += other.node_seconds;
  steps += other.steps;
  for (std::size_t i = 0; i < met.size(); ++i) met[i] += other.met[i];
  for (std::size_t i = 0; i < tallies.size(); ++i) {
    tallies[i].checked += other.tallies[i].checked;
    tallies[i].undecided += other.tallies[i].undecided;
  }
}

testkit::SimClusterOptions ClusterLife::options_for(std::uint64_t seed, std::size_t peers,
                                                    const Swarm& swarm) {
  testkit::SimClusterOptions out;
  out.seed = seed;
  out.founders = peers;
  const bool others_come = swarm.has(Fault::lost_disk) || swarm.has(Fault::new_peer);
  out.peers = others_come ? peers + joining_peer_count : peers;
  out.calendar_error = swarm.clock_error;
  out.drift_thousandths = swarm.drift_thousandths;
  out.node.memory_budget = 2 * 1024 * 1024;  // a checkpoint every few hundred messages
  out.node.call_timeout = 2s;
  out.full_stack = true;
  // Less than a follower misses in the drill, yet more than a slow link carries between two heartbeats.
  if (swarm.has(Fault::slow_catch_up) && seed % 3 != 0) out.log_cache_bytes = 1024 * 1024;
  if (swarm.forgets) out.log_cache_bytes = 16 * 1024;
  return out;
}

ClusterLife::ClusterLife(std::uint64_t seed, std::size_t peers)
    : seed_(seed),
      founders_(peers),
      swarm_(seed),
      cluster_(SimRig::stopped, options_for(seed, peers, swarm_)),
      world_(cluster_),
      watch_(world_, peers),
      members_(world_, watch_, peers),
      faults_(world_, watch_, members_, pipeliners_, swarm_) {
  settle_in();
}

/// The clients must outlive the peers to get their last answers, and release their handles before the
/// scheduler is destroyed.
ClusterLife::~ClusterLife() {
  world_.end_work();
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.lose(i);
  clients_.clear();
  producers_.clear();
  consumers_.clear();
  repeater_.reset();
}

/// Longer than any wall clock jump between two sends. Where the queue ignores the wall clock, its time
/// advances with a monotonic clock.
history::DeduplicationWindow ClusterLife::window() const {
  const Milliseconds error = swarm_.calendar_error();
  const Milliseconds length = 10s + 3 * error;
  const Milliseconds drift = length * swarm_.drift_thousandths / 1'000;
  return {.length_us = Microseconds(length).count(),
          .error_us = Microseconds(1s + 2 * error + drift).count()};
}

void ClusterLife::make_queues(Node& node) {
  const auto create = [&](const char* name, const QueueOptions& options) {
    const auto made = node.create_queue(name, options);
    if (!made) return world_.violation(fmt::format("{}: {}", name, made.error().text()));
    world_.add(*made);
  };
  create("dead", {.visibility_timeout = cluster_lease});
  create("work", {.visibility_timeout = cluster_lease,
                  .max_receives = 4,
                  .dead_letter_queue = "dead",
                  .deduplication_window = long_window});
  create("line",
         {.type = QueueType::fifo, .visibility_timeout = cluster_lease, .deduplication_window = long_window});
  create(ClusterPipeliner::target, {.type = QueueType::fifo});
  create(ClusterDrills::backlog, {});
  create(
      ClusterRepeater::target,
      {.deduplication_window = std::chrono::duration_cast<Milliseconds>(Microseconds(window().length_us))});
}

/// Each client knows all machines and tries a random one first.
void ClusterLife::connect_clients(Node& node) {
  std::vector<std::size_t> peers(cluster_.size());
  std::iota(peers.begin(), peers.end(), std::size_t{0});
  try {
    for (const char* user : remote_users) {
      node.add_user(user).value();
      node.grant(user, "*", Right::send | Right::receive).value();
    }
    cluster_.run_for(500ms);  // until the followers know the users
    for (const char* user : remote_users) {
      const auto first = static_cast<std::ptrdiff_t>(cluster_.scheduler().below(peers.size()));
      std::rotate(peers.begin(), peers.begin() + first, peers.end());
      const Client& client = clients_.emplace_back(cluster_.connect(user, peers).value());
      pipeliners_.emplace_back(world_, static_cast<std::uint32_t>(40 + clients_.size()), client);
    }
  } catch (const BadResult& bad) {
    world_.violation(std::string("a client cannot connect: ") + bad.what());
  }
}

void ClusterLife::settle_in() {
  faults_.begin();
  for (const std::size_t peer : members_.here()) watch_.start(peer);
  const auto leader = cluster_.leader();
  if (!leader) return world_.violation("no initial leader was elected");
  Node& node = cluster_.node(*leader);
  make_queues(node);
  if (swarm_.is_operated) {
    operator_.emplace(world_).begin(node);
    faults_.disturb_work([this] { operator_->act(); });
  }
  connect_clients(node);
  for (std::uint32_t i = 1; i <= 3 && world_.violations().empty(); ++i) {
    const bool is_remote = i == 3;
    const auto session = is_remote ? clients_.front().open_session() : node.open_session();
    if (!session) return world_.violation("no session: " + session.error().text());
    producers_.push_back(
        std::make_unique<ClusterProducer>(world_, i, session->id(), is_remote ? &clients_.front() : nullptr));
    consumers_.push_back(
        std::make_unique<ClusterConsumer>(world_, 10 + i, is_remote ? &clients_.back() : nullptr));
  }
  repeater_ = std::make_unique<ClusterRepeater>(world_, 21);
  for (const auto& producer : producers_) producer->start();
  for (const auto& consumer : consumers_) consumer->start();
  repeater_->start();
  watch_.begin();
}

void ClusterLife::run(std::uint64_t steps) {
  auto& scheduler = cluster_.scheduler();
  for (; steps > 0 && world_.violations().empty(); --steps) {
    scheduler.run_for(Milliseconds(scheduler.below(swarm_.pause_ms)));
    if (operator_) operator_->act();
    faults_.disturb();
  }
}

void ClusterLife::prove() {
  if (!world_.violations().empty()) return;
  if (!members_.is_changing() && cluster_.scheduler().once_in(2)) see_majority_serve();
  faults_.heal();
  see_first_commit();
  if (!members_.settle(60s))
    world_.violation("the members do not become as they are wanted: " + members_.doing());
  if (operator_) operator_->finish();
  see_work_end();
  cluster_.run_for(15s);  // leases and delays end
  for (const char* name : {"work", "line", "dead"}) {
    if (world_.violations().empty()) drain_queue(world_, name);
  }
  if (world_.violations().empty()) see_equal_logs();
  check();
}

/// I16 with a bare majority: any majority must suffice, whatever faults its peers have had.
void ClusterLife::see_majority_serve() {
  faults_.heal_majority();
  see_first_commit();
  world_.meet(Sometimes::majority_alone_served);
}

/// I16
void ClusterLife::see_first_commit() {
  auto& scheduler = cluster_.scheduler();
  const SteadyTime begun = scheduler.now();
  const Milliseconds timeouts = 10 * election_timeout;  // by the clocks of the peers
  const SteadyTime until = begun + timeouts + timeouts * swarm_.drift_thousandths / 1'000;
  while (scheduler.now() < until) {
    const auto leader = cluster_.leader(until - scheduler.now());
    if (!leader) break;
    const auto queue = world_.queue(*leader, "work", 500ms);
    Operation probe{.process = drainer, .kind = Kind::send, .start_us = world_.now_us(), .queue = "work"};
    probe.number = static_cast<std::uint64_t>(probe.start_us);
    probe.body = history::BodyTag{drainer, probe.number};
    const auto sent = queue->send(history::make_body(*probe.body));
    probe.outcome = sent ? Outcome::ok : Outcome::info;
    if (sent) probe.message = to_string(sent->id);
    if (sent) probe.end_us = world_.now_us();
    world_.record(probe);
    if (sent) return;
    scheduler.run_for(1ms);
  }
  world_.violation("in peace, nothing was committed within ten election timeouts");
}

void ClusterLife::see_work_end() {
  world_.end_work();
  std::vector<const ClusterClient*> clients{repeater_.get()};
  for (const auto& producer : producers_) clients.push_back(producer.get());
  for (const auto& consumer : consumers_) clients.push_back(consumer.get());
  const auto ended = [&] {
    return std::all_of(clients.begin(), clients.end(), std::mem_fn(&ClusterClient::has_ended)) &&
           std::all_of(pipeliners_.begin(), pipeliners_.end(), std::mem_fn(&ClusterPipeliner::is_idle));
  };
  if (cluster_.run_until(ended)) return;
  for (const auto* client : clients) {
    if (!client->has_ended()) world_.violation("does not end: " + client->doing());
  }
  for (const ClusterPipeliner& one : pipeliners_) {
    if (!one.is_idle()) world_.violation("a pipelined send is never answered");
  }
}

bool ClusterLife::has_caught_up() {
  for (const ShardId shard : replicated_shards) {
    const auto first = cluster_.progress(members_.here().front(), shard);
    for (const std::size_t peer : members_.here()) {
      const auto at = cluster_.progress(peer, shard);
      if (at.applied != first.applied || at.last != first.applied) return false;
    }
  }
  return true;
}

void ClusterLife::see_equal_logs() {
  auto& scheduler = cluster_.scheduler();
  if (scheduler.run_until([this] { return has_caught_up(); }, scheduler.now() + 30s)) return;
  std::string places;
  for (const std::size_t peer : members_.here()) {
    for (const ShardId shard : replicated_shards) {
      const auto at = cluster_.progress(peer, shard);
      places += fmt::format(" [peer {} shard {}: {} of {} to {}]", peer, shard.value, at.applied.value,
                            at.first.value, at.last.value);
    }
  }
  world_.violation("peers do not catch up:" + places);
}

void ClusterLife::check() {
  watch_.look();
  watch_.check_places();
  watch_.note_leases();
  watch_.log().record_late_receives();
  check_messages(world_, swarm_.drift_thousandths);
  check_groups(world_);
  if (seed_ % replayed_lives == 0) watch_.log().check();
  if (const auto leader = cluster_.leader()) {
    repeater_->check(*leader, window());
    for (ClusterPipeliner& one : pipeliners_) one.check(*leader);
  }
  if (operator_) operator_->check();
  if (!world_.violations().empty()) return;
  // Isolate the peers, so that their states cannot change while they close.
  for (const std::size_t peer : members_.here()) faults_.cut_off(peer, true);
  check_states(world_, members_.here());
}

ClusterFacts ClusterLife::facts() const {
  ClusterFacts out;
  for (const auto& producer : producers_) out.acknowledged += producer->acknowledged();
  for (const auto& consumer : consumers_) out.deliveries += consumer->deliveries();
  out.count_peer_events(cluster_);
  out.crashes = faults_.crashes();
  out.node_seconds = static_cast<std::uint64_t>(world_.now_us() / 1'000'000) * founders_;
  out.steps = world_.steps();
  out.tallies = world_.tallies();
  out.met = world_.met();
  out.met[static_cast<std::size_t>(Sometimes::state_received)] = out.states;
  return out;
}

}  // namespace peerq::test
