#include "harness/sim/topics/topic_life.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <numeric>
#include <set>
#include <utility>

#include "api/monitoring/monitor.hpp"
#include "harness/sim/spread/spread_life.hpp"
#include "harness/sim/topics/topic_clients.hpp"

namespace peerq::test {

TopicLife::TopicLife(std::uint64_t seed, std::size_t peers)
    : founders_(peers),
      cluster_(SimRig::stopped, spread_cluster_options(seed, peers, /*calendar_error=*/1s)),
      world_(cluster_),
      watch_(world_),
      holders_(world_, watch_, peers),
      faults_(world_, watch_, holders_) {
  watch_.begin();
  faults_.heal();
  cluster_.run_for(2s);  // until a leader knows the versions of all peers
  try {
    Node& node = cluster_.node(0);
    create_topics(node);
    create_unique_queues(node);
    start_clients(node);
  } catch (const BadResult& bad) {
    world_.violation(std::string("the setup fails: ") + bad.what());
  }
}

/// The clients get their last answers while the peers end.
TopicLife::~TopicLife() {
  world_.end_work();
  for (std::size_t peer = 0; peer < cluster_.size(); ++peer) cluster_.lose(peer);
  remote_.reset();
}

void TopicLife::create_topics(Node& node) {
  const std::uint32_t partitions = cluster_.scheduler().once_in(4) ? 1 : 3;
  const TopicOptions spread{.partitions = partitions, .placement = QueuePlacement::spread};
  for (const std::string topic : simulated_topics) {
    const Topic created = node.declare_topic(topic, topic == "spread" ? spread : TopicOptions()).value();
    world_.add(detail::Access::target(created));
    begin_change(topic, topic + ".all", "");
    attempt_change(any_handle(topic), topic + ".all").value();
    begin_change(topic, topic + ".small", "paid.");
    attempt_change(any_handle(topic), topic + ".small", {.max_messages = 12}).value();
  }
}

void TopicLife::create_unique_queues(Node& node) {
  for (const auto& [name, mode] : {std::pair(keep_first_queue, DeduplicationMode::keep_first),
                                   std::pair(keep_last_queue, DeduplicationMode::keep_last)}) {
    QueueOptions options{.visibility_timeout = cluster_lease, .deduplication_mode = mode};
    if (cluster_.scheduler().once_in(2)) options.deduplication_window = 1s;  // shorter than many delays
    if (cluster_.scheduler().once_in(2)) {
      options.placement = QueuePlacement::spread;
      options.partitions = 2;
    }
    add_queue(node.create_queue(name, options).value());
  }
}

/// Of each kind, the last client is remote and the others are embedded in the peers.
void TopicLife::start_clients(Node& node) {
  node.add_user(remote_users[0], {.administrator = true}).value();
  cluster_.run_for(500ms);  // until the followers know the user
  std::vector<std::size_t> machines(cluster_.size());
  std::iota(machines.begin(), machines.end(), std::size_t{0});
  remote_ = cluster_.connect(remote_users[0], machines).value();
  for (std::uint32_t i = 0; i < 3; ++i) {
    Client* const remote = i == 2 ? &*remote_ : nullptr;
    QueueService& service = remote != nullptr ? static_cast<QueueService&>(*remote) : node;
    const auto new_session = [&service] { return service.open_session({.idle = 24h}).value().id(); };
    clients_.push_back(std::make_unique<TopicPublisher>(world_, recorded_, i, new_session(), remote));
    clients_.push_back(std::make_unique<UniqueSender>(world_, recorded_, i, new_session(), remote));
    clients_.push_back(std::make_unique<CopyReader>(world_, recorded_, i, queues_, remote));
  }
  for (const auto& client : clients_) client->start();
}

void TopicLife::add_queue(const Queue& queue) {
  if (std::ranges::contains(queues_, queue.name())) return;
  world_.add(queue);
  queues_.push_back(queue.name());
}

Queue TopicLife::any_handle(const std::string& name) {
  const Milliseconds timeout = world_.is_ending() ? 30s : 2s;
  const std::size_t peer = holders_.peers()[cluster_.scheduler().below(holders_.peers().size())];
  const bool is_available = cluster_.runs(peer) && !cluster_.is_paused(peer);
  if (remote_ && (!is_available || cluster_.scheduler().once_in(3)))
    return world_.queue(*remote_, name, timeout);
  return world_.queue(cluster_.node(peer), name, timeout);
}

void TopicLife::run(std::uint64_t steps) {
  testkit::SimScheduler& scheduler = cluster_.scheduler();
  const std::uint64_t pause_ms = 200 + scheduler.below(2'500);
  for (; steps > 0 && violations().empty(); --steps) {
    if (scheduler.once_in(6)) crash_soon();
    change_subscription(simulated_topics.at(scheduler.below(simulated_topics.size())));
    scheduler.run_for(Milliseconds(20 + scheduler.below(pause_ms)));
    check_holders(scheduler.once_in(2) ? keep_first_queue : keep_last_queue);
    faults_.disturb();
  }
}

/// Cuts the power of the root's leader, often between the entries that a change of a subscription takes.
void TopicLife::crash_soon() {
  cluster_.after(cluster_.scheduler().draw({0ms, 15ms}), [this] {
    if (const auto leader = world_.serving()) cluster_.cut_power(*leader);
  });
}

void TopicLife::begin_change(const std::string& topic, const std::string& queue,
                             std::optional<std::string> prefix) {
  recorded_.subscriptions[topic][queue].push_back({.span = {world_.now_us()}, .prefix = std::move(prefix)});
}

/// Makes the call for the change of `queue` that was begun last.
Result<void> TopicLife::attempt_change(const Queue& topic, const std::string& queue,
                                       QueueDeclaration declaration) {
  SubscriptionChange& change = recorded_.subscriptions.at(topic.name()).at(queue).back();
  const Topic handle = detail::Access::topic(topic);
  if (change.prefix) {
    declaration.visibility_timeout = cluster_lease;
    SubscribeOptions options{.queue = std::move(declaration), .resubscribe = Resubscribe::replace};
    if (!change.prefix->empty()) options.subjects = {*change.prefix};
    const Result<Queue> subscribed = handle.subscribe(queue, options);
    if (!subscribed) return subscribed.error();
    add_queue(*subscribed);
  } else if (const Result<bool> ended = handle.unsubscribe(queue); !ended) {
    return ended.error();
  }
  change.span.end_us = world_.now_us();
  return {};
}

/// A failed attempt may still take effect at any time. The change is therefore repeated until it succeeds,
/// and is then the last of its queue, so that the subscription is known again.
void TopicLife::change_subscription(const std::string& topic) {
  constexpr std::array prefixes{"", "paid", "paid.e", "sent."};
  ChangingSubscriber& subscriber = changing_[topic];
  if (subscriber.unready_peer) await_unready_peer(topic);
  if (subscriber.unready_peer) return;
  if (!subscriber.is_unfinished) {
    std::optional<std::string> prefix = prefixes.at(cluster_.scheduler().below(prefixes.size()));
    if (subscriber.queue.empty()) {
      subscriber.queue = fmt::format("{}.{}", topic, recorded_.subscriptions.at(topic).size());
    } else if (cluster_.scheduler().once_in(3)) {
      prefix.reset();
    }
    begin_change(topic, subscriber.queue, prefix);
  }
  const Queue handle = any_handle(topic);
  const std::shared_ptr<detail::NodeState>& caller = detail::Access::handle(handle)->node;
  const Result<void> changed = attempt_change(handle, subscriber.queue);
  SubscriptionChange& change = recorded_.subscriptions.at(topic).at(subscriber.queue).back();
  if (!changed) {
    subscriber.is_unfinished = true;
    if (world_.is_ending() || !is_of_failover(changed.error()))
      world_.violation(fmt::format("a change of {} fails: {}", subscriber.queue, changed.error().text()));
  } else if (change.prefix && caller->monitor() != nullptr && !detail::readiness_of_node(*caller).ready) {
    change.span = {change.span.start_us};
    subscriber.is_unfinished = true;
    subscriber.unready_peer = caller;
  } else if (subscriber.is_unfinished) {
    world_.meet(Sometimes::subscription_change_repeated);
    subscriber = {};
  }
}

/// The change ends when the peer is ready. If the peer has stopped before that, the change is repeated, as a
/// restarted service would do.
void TopicLife::await_unready_peer(const std::string& topic) {
  ChangingSubscriber& subscriber = changing_.at(topic);
  const auto peer = subscriber.unready_peer->lock();
  const Readiness readiness = peer != nullptr ? detail::readiness_of_node(*peer) : Readiness();
  if (readiness.ready) {
    recorded_.subscriptions.at(topic).at(subscriber.queue).back().span.end_us = world_.now_us();
    subscriber = {};
  } else if (!readiness.alive || world_.is_ending()) {
    subscriber.unready_peer.reset();
  }
}

/// I24. The queue is short, so each of its parts is read in one step.
void TopicLife::check_holders(const std::string& queue) {
  const auto page = any_handle(queue).within(300ms).list({.max_messages = limits::page_max});
  if (!page) return;
  std::set<std::string> held;
  for (const MessageSummary& message : page->messages) {
    if (message.attempt != 0) continue;
    world_.meet(Sometimes::holder_listed);
    if (!held.insert(message.correlation_id).second)
      return world_.violation(fmt::format("I24: id {} has two holders in {}", message.correlation_id, queue));
  }
}

void TopicLife::prove() {
  if (!violations().empty()) return;
  faults_.heal();
  cluster_.run_for(2s);
  world_.end_work();
  holders_.await_whole_shards();
  if (violations().empty()) await_end_of_work();
  if (!violations().empty()) return;
  cluster_.run_for(8s);  // leases and delays end
  try {
    for (const char* queue : {keep_first_queue, keep_last_queue}) check_holders(queue);
    for (const char* topic : simulated_topics) change_subscription(topic);
    drain_queues();
    for (const char* topic : simulated_topics) check_progress(topic);
    drain_queues();
    check_topic_history(recorded_, world_);
  } catch (const BadResult& bad) {
    world_.violation(std::string("I16: a call fails after the repair: ") + bad.what());
  }
}

void TopicLife::await_end_of_work() {
  const auto has_ended = [this] { return std::ranges::all_of(clients_, &ClusterClient::has_ended); };
  if (cluster_.run_until(has_ended)) return;
  const auto stuck = std::ranges::find_if_not(clients_, &ClusterClient::has_ended);
  world_.violation("I16: a call never ends: " + (*stuck)->doing());
}

void TopicLife::drain_queues() {
  const SteadyTime deadline = cluster_.now() + 60s;
  for (const std::string& name : queues_) {
    const Queue queue = any_handle(name);
    while (queue.statistics().value().bytes != 0) {
      if (cluster_.now() > deadline) return world_.violation("I16: cannot drain " + name);
      const auto deliveries = queue.receive({.max_messages = 500, .wait = 1s}).value();
      recorded_.record(deliveries, world_.now_us());
      if (!deliveries.empty()) queue.erase(deliveries).value();
    }
  }
}

/// I16: every subject can be published again. The topic must also have counted each publish once.
void TopicLife::check_progress(const std::string& topic) {
  const Topic handle = detail::Access::topic(any_handle(topic));
  for (const char* subject : simulated_subjects) {
    const std::string body = fmt::format("last publish to {} of {}", topic, subject);
    RecordedPublish publish{.span = {world_.now_us()}, .topic = topic, .subject = subject};
    publish.queues = handle.publish(body, {.group_id = subject, .subject = subject}).value().queues;
    publish.span.end_us = world_.now_us();
    publish.outcome = history::Outcome::ok;
    recorded_.publishes[body] = publish;
  }
  const std::uint64_t counted = handle.statistics().value().published;
  const std::uint64_t stored = any_handle(topic + ".all").statistics().value().sent;
  if (counted != stored)
    world_.violation(fmt::format("I23: {0} counts {1} publishes, and {0}.all {2}", topic, counted, stored));
}

ClusterFacts TopicLife::facts() const {
  ClusterFacts out{.crashes = faults_.crashes(), .steps = world_.steps(), .met = world_.met()};
  for (const auto& [body, publish] : recorded_.publishes) {
    if (publish.outcome == history::Outcome::ok) ++out.acknowledged;
  }
  for (const auto& [body, queues] : recorded_.copies) out.deliveries += queues.size();
  out.count_peer_events(cluster_);
  out.node_seconds = static_cast<std::uint64_t>(world_.now_us() / 1'000'000) * founders_;
  return out;
}

}  // namespace peerq::test
