#include "harness/sim/spread/spread_life.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <numeric>
#include <random>
#include <utility>

#include "harness/sim/cluster_checks.hpp"

namespace peerq::test {

namespace {

/// Machines for the peers that join later.
constexpr std::size_t spare_machines = 3;
/// The process number of the sends before the upgrade.
constexpr std::uint32_t early_producer = 30;

QueueOptions with_partitions(std::uint32_t partitions, QueueOptions options = {}) {
  options.placement = QueuePlacement::spread;
  options.partitions = partitions;
  options.visibility_timeout = cluster_lease;
  options.deduplication_window = 24h;
  if (options.type == QueueType::fifo) options.deduplication_scope = DeduplicationScope::group;
  return options;
}

}  // namespace

testkit::SimClusterOptions spread_cluster_options(std::uint64_t seed, std::size_t peers,
                                                  Milliseconds calendar_error) {
  std::mt19937_64 random(seed ^ 0x5b'4ead);
  testkit::SimClusterOptions out{.seed = seed, .peers = peers + spare_machines, .founders = peers};
  if (random() % 2 == 0) out.calendar_error = calendar_error;
  if (random() % 2 == 0) out.drift_thousandths = 10;
  if (random() % 2 == 0) out.log_cache_bytes = 16 * 1024;  // so that followers need snapshots
  out.node.memory_budget = 2 * 1024 * 1024;
  out.node.call_timeout = 2s;
  out.full_stack = out.spread = true;
  return out;
}

SpreadLife::SpreadLife(std::uint64_t seed, std::size_t peers)
    : spreads_later_(seed % 5 >= 2),
      // The stage `forwarding` lasts for a deduplication window, which must be well above this error.
      options_(spread_cluster_options(seed, peers, /*calendar_error=*/spreads_later_ ? 1s : 5s)),
      cluster_(SimRig::stopped, options_),
      world_(cluster_),
      watch_(world_),
      holders_(world_, watch_, peers),
      faults_(world_, watch_, holders_),
      late_caller_(world_, 31),
      progress_(world_, watch_, holders_, 32),
      growth_(world_, watch_, holders_, faults_, pipeliners_, 50) {
  watch_.begin();
  try {
    const bool upgrades = cluster_.scheduler().once_in(3);
    if (upgrades) {
      start_and_upgrade();
    } else {
      faults_.heal();
    }
    create_queues(upgrades);
    start_clients();
  } catch (const BadResult& bad) {
    world_.violation(std::string("the setup fails: ") + bad.what());
  }
}

/// The clients get their last answers while the peers end, and release their handles before the cluster goes.
SpreadLife::~SpreadLife() {
  world_.end_work();
  for (std::size_t peer = 0; peer < cluster_.size(); ++peer) cluster_.lose(peer);
  connections_.clear();
}

/// The previous version stores messages in the shared queue "dead".
void SpreadLife::start_and_upgrade() {
  for (const std::size_t peer : holders_.peers())
    cluster_.set_versions(peer, {.newest = engine::entry_version_floor});
  faults_.heal();
  create("dead", {.visibility_timeout = cluster_lease});
  for (const std::size_t peer : holders_.peers()) {
    history::Operation send{.process = early_producer,
                            .number = peer + 1,
                            .outcome = history::Outcome::ok,
                            .start_us = world_.now_us(),
                            .queue = "dead",
                            .body = history::BodyTag{early_producer, peer}};
    const Queue dead = world_.queue(cluster_.leading(), "dead", 10s);
    const MessageId id = dead.send(history::make_body(*send.body)).value().id;
    send.message = to_string(id);
    send.end_us = world_.now_us();
    world_.record(std::move(send));
    if (cluster_.scheduler().once_in(2)) {
      cluster_.kill(peer);
    } else {
      cluster_.close(peer).value();
    }
    cluster_.set_versions(peer, {});
    holders_.start(peer);
    cluster_.run_for(2s);
  }
}

void SpreadLife::create(const std::string& name, const QueueOptions& options) {
  world_.add(cluster_.leading().create_queue(name, options).value());
}

void SpreadLife::create_queues(bool has_dead_letter_queue) {
  testkit::SimScheduler& scheduler = cluster_.scheduler();
  scheduler.run_for(1s);  // until the leader knows the versions of all peers
  const bool has_five = options_.founders >= 5 && scheduler.once_in(3);
  const auto per_peer = static_cast<std::uint32_t>(2 + scheduler.below(3));
  cluster_.leading()
      .configure_shards({.replicas = has_five ? 5U : 3U, .replicas_per_peer = per_peer})
      .value();
  if (spreads_later_) {
    if (!has_dead_letter_queue) create("dead", with_partitions(1));
    create_small_queue("work", {.max_receives = 4, .dead_letter_queue = "dead"}, true);
    create_small_queue("line", {.type = QueueType::fifo}, true);
    // The clients allow for spread shards only if some queue was created with them.
    return create_small_queue(ClusterPipeliner::target, {.type = QueueType::fifo},
                              world_.has_spread_queues());
  }
  QueueOptions work =
      with_partitions(scheduler.once_in(4) ? 1 : 8, {.max_receives = 4, .dead_letter_queue = "dead"});
  if (!has_dead_letter_queue) {
    is_dead_letter_queue_apart_ = !scheduler.once_in(3);
    create("dead", with_partitions(is_dead_letter_queue_apart_ ? 1 : work.partitions));
    if (!is_dead_letter_queue_apart_) work.beside = "dead";
  }
  create("work", work);
  create("line", with_partitions(scheduler.once_in(3) ? 1 : 6, {.type = QueueType::fifo}));
  create(ClusterPipeliner::target, with_partitions(scheduler.once_in(3) ? 1 : 4, {.type = QueueType::fifo}));
}

/// A queue that has room to grow.
void SpreadLife::create_small_queue(const std::string& name, QueueOptions options, bool may_be_shared) {
  testkit::SimScheduler& scheduler = cluster_.scheduler();
  options = with_partitions(scheduler.once_in(3) ? 2 : 1, std::move(options));
  options.deduplication_window = Milliseconds(short_window().length_us / 1'000);
  if (may_be_shared && scheduler.once_in(2)) options.placement = QueuePlacement::shared;
  if (options.partitions == 1 && scheduler.once_in(2))
    options.deduplication_scope = DeduplicationScope::queue;
  create(name, options);
}

/// Short enough for a queue to be spread twice in a run. The error is as in `ClusterLife`.
history::DeduplicationWindow SpreadLife::short_window() const {
  const Milliseconds length = 5s + 3 * options_.calendar_error;
  const Milliseconds drift = length * options_.drift_thousandths / 1'000;
  return {.length_us = Microseconds(length).count(),
          .error_us = Microseconds(1s + 2 * options_.calendar_error + drift).count()};
}

/// The first two of each kind are embedded in the peers, and the third is remote.
void SpreadLife::start_clients() {
  for (const char* user : remote_users) {
    cluster_.leading().add_user(user).value();
    cluster_.leading().grant(user, "*", Right::send | Right::receive).value();
  }
  cluster_.run_for(500ms);  // until the followers know the users
  std::vector<std::size_t> machines(cluster_.size());
  std::iota(machines.begin(), machines.end(), std::size_t{0});
  for (const char* user : remote_users) {
    const Client& client = connections_.emplace_back(cluster_.connect(user, machines).value());
    pipeliners_.emplace_back(world_, static_cast<std::uint32_t>(40 + connections_.size()), client);
    std::ranges::rotate(machines, machines.begin() + 1);
  }
  for (std::uint32_t i = 1; i <= 3; ++i) {
    Client* const remote = i == 3 ? &connections_.front() : nullptr;
    const SessionId session =
        (remote != nullptr ? remote->open_session() : cluster_.leading().open_session()).value().id();
    if (spreads_later_) {
      auto producer = std::make_unique<SessionProducer>(world_, watch_, i, session, remote);
      session_producers_.push_back(producer.get());
      clients_.push_back(std::move(producer));
    } else {
      clients_.push_back(std::make_unique<ClusterProducer>(world_, i, session, remote));
    }
    clients_.push_back(
        std::make_unique<ClusterConsumer>(world_, 10 + i, i == 3 ? &connections_.back() : nullptr));
    if (i != 1) clients_.push_back(std::make_unique<BatchProducer>(world_, 20 + i, remote));
  }
  for (const auto& client : clients_) client->start();
}

void SpreadLife::run(std::uint64_t steps) {
  testkit::SimScheduler& scheduler = cluster_.scheduler();
  const std::uint64_t pause_ms = 200 + scheduler.below(2'500);
  // The check waits for elections, so the other runs leave it out and let the next fault interrupt them.
  const bool checks_progress = options_.seed % 3 != 2;
  for (; steps > 0 && violations().empty(); --steps) {
    const Milliseconds pause(scheduler.below(pause_ms));
    if (spreads_later_) {
      growth_.run_for(pause);
    } else {
      scheduler.run_for(pause);
    }
    late_caller_.act(holders_.peers());
    if (scheduler.once_in(3)) {
      for (ClusterPipeliner& one : pipeliners_) one.send_for(Milliseconds(500 + scheduler.below(2'000)));
    }
    faults_.disturb();
    if (checks_progress && violations().empty()) progress_.run(faults_.spared_peers());
  }
}

void SpreadLife::prove() {
  if (!violations().empty()) return;
  faults_.heal();
  cluster_.run_for(2s);
  world_.end_work();
  holders_.await_whole_shards();
  if (violations().empty()) await_end_of_work();
  cluster_.run_for(8s);  // leases and delays end, and dead letters arrive
  for (const char* name : {"work", "line", "dead"}) {
    growth_.await_complete(name);
    if (violations().empty()) drain_queue(world_, name);
  }
  if (violations().empty()) holders_.await_whole_shards();
  if (violations().empty()) check();
  growth_.await_complete(ClusterPipeliner::target);
}

void SpreadLife::await_end_of_work() {
  const auto has_ended = [this] {
    return std::ranges::all_of(clients_, &ClusterClient::has_ended) &&
           std::ranges::all_of(pipeliners_, &ClusterPipeliner::is_idle) && growth_.is_idle();
  };
  if (cluster_.run_until(has_ended)) return;
  const auto stuck = std::ranges::find_if_not(clients_, &ClusterClient::has_ended);
  world_.violation("I16: a call never ends: " +
                   (stuck != clients_.end() ? (*stuck)->doing() : "a pipelined send"));
}

void SpreadLife::check() {
  for (auto& receive : world_.unseen_receives().find()) world_.record(std::move(receive));
  check_messages(world_, options_.drift_thousandths);
  check_groups(world_);
  const auto peer = cluster_.leader();
  if (!peer) return world_.violation("I16: there is no leader at the end");
  for (ClusterPipeliner& one : pipeliners_) one.check(*peer);
  growth_.check(*peer);
  for (SessionProducer* one : session_producers_) one->check(short_window());
  const auto is_dead_letter = [](const history::Operation& one) { return !one.source.empty(); };
  if (is_dead_letter_queue_apart_ && std::ranges::any_of(world_.history().operations, is_dead_letter))
    world_.meet(Sometimes::dead_letter_crossed_shards);
}

ClusterFacts SpreadLife::facts() const {
  ClusterFacts out{.crashes = faults_.crashes(),
                   .steps = world_.steps(),
                   .met = world_.met(),
                   .tallies = world_.tallies()};
  for (const history::Operation& one : world_.history().operations) {
    out.acknowledged += one.kind == history::Kind::send && one.outcome == history::Outcome::ok ? 1 : 0;
    out.deliveries += history::is_grant(one) ? 1 : 0;
  }
  out.count_peer_events(cluster_);
  out.node_seconds = static_cast<std::uint64_t>(world_.now_us() / 1'000'000) * options_.founders;
  return out;
}

}  // namespace peerq::test
