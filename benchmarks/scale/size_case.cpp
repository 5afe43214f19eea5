// How the work of the busiest peer falls from 3 to 24 peers under the same load. It is counted in the
// simulator, because one machine cannot time that many peers.

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "api/node_state.hpp"
#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/ledger.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::bench::scale {

namespace {

/// What one peer has done.
struct PeerCounts {
  double tasks = 0;
  /// The part of `tasks` that ran on the root's executor.
  double root_tasks = 0;
  double received_bytes = 0;
  double log_bytes = 0;
};

/// A simulated cluster whose queues each have one waiting consumer. An error in any call fails the case.
class SimulatedLoad {
 public:
  /// Syncs take no time. A simulated sync blocks on the one stack, so with many busy disks the first to block
  /// would return last, seconds later, and the offered rate could not be kept.
  SimulatedLoad(std::size_t peers, std::size_t queues)
      : ledger_(queues, 1'024),
        cluster_({.peers = peers,
                  .founders = voters,
                  .disk = {.log_sync = {}, .checkpoint = {}},
                  .full_stack = true,
                  .spread = true}) {
    form_cluster();
    cluster_.node(0).add_user("bench", {.administrator = true}).value();
    const auto configs = create_queues(queues);
    wait_until_settled();
    cluster_.scheduler().run_for(std::chrono::seconds(10));  // the shards move to their preferred leaders
    // A client must use its queues at once: one that has not used a spread queue moves to the root's leader.
    for (std::size_t client = 0; client < client_count; ++client) {
      clients_.push_back(cluster_.connect("bench", {client % peers}).value());
      while (queues_.size() < queues * (client + 1) / client_count) {
        queues_.push_back(detail::handle_of(detail::Access::state(clients_.back()), configs[queues_.size()]));
        receive(queues_.size() - 1);
      }
    }
  }

  /// Sends to random queues at a constant rate, and runs until all these messages are deleted.
  void run(std::size_t messages) {
    testkit::SimScheduler& scheduler = cluster_.scheduler();
    for (std::size_t i = 0; i < messages && !failure_; ++i) {
      send(scheduler.below(queues_.size()));
      scheduler.run_for(send_interval);
    }
    const auto has_ended = [this] { return failure_ || (acknowledged_ == sent_ && deleted_ == sent_); };
    if (!scheduler.run_until(has_ended, scheduler.now() + std::chrono::seconds(30)))
      throw CannotMeasure(fmt::format("only {} of {} messages were deleted", deleted_, sent_));
    if (failure_) throw CannotMeasure(*failure_);
    ledger_.check_complete();
  }

  std::vector<PeerCounts> counts() const {
    std::vector<PeerCounts> out;
    for (std::size_t peer = 0; peer < cluster_.size(); ++peer) {
      const auto counter = [&](const char* name) {
        return static_cast<double>(cluster_.observer(peer).counter(name));
      };
      out.push_back({.tasks = counter("tasks.root") + counter("tasks.spread"),
                     .root_tasks = counter("tasks.root"),
                     .received_bytes = static_cast<double>(cluster_.received_bytes(peer)),
                     .log_bytes = counter("log.bytes")});
    }
    return out;
  }

 private:
  static constexpr std::size_t client_count = 24;
  static constexpr std::chrono::microseconds send_interval{100};

  void form_cluster() {
    for (std::size_t peer = 0; peer < voters; ++peer) cluster_.start(peer).value();
    // Long enough for an election, and for the peers to report that they support spread shards.
    cluster_.scheduler().run_for(std::chrono::seconds(2));
    for (std::size_t peer = voters; peer < cluster_.size(); ++peer) {
      const AddPeerOptions learner{.votes = false, .holds_shards = true};
      cluster_.node(0).add_peer(testkit::SimCluster::address(peer), learner).value();
      cluster_.start(peer).value();
      cluster_.admit(peer).value();
      wait_until_settled();
    }
  }

  /// Uses internal calls, because the public ones block and would take minutes to simulate one by one.
  std::vector<engine::QueueConfig> create_queues(std::size_t count) {
    constexpr std::size_t at_once = 500;
    std::vector<engine::QueueConfig> configs;
    detail::NodeState& state = *detail::Access::state(cluster_.node(0));
    while (configs.size() < count) {
      std::vector<std::shared_ptr<node::CommandRequest>> requests;
      const auto answered = std::make_shared<std::size_t>(0);
      for (std::size_t i = configs.size(); i < std::min(count, configs.size() + at_once); ++i) {
        requests.push_back(node::make_command(engine::CreateQueue{fmt::format("q{}", i), spread_queue()}));
        requests.back()->on_done = [answered](node::Request&) { ++*answered; };
        state.submit(requests.back(), state.call_timeout(), RunOn::any_thread);
      }
      cluster_.scheduler().run_until([&] { return *answered == requests.size(); }, SteadyTime::never());
      for (const auto& request : requests) {
        if (request->error != errc::ok) throw CannotMeasure(request->error.text());
        configs.push_back(*request->reply.config);
      }
    }
    return configs;
  }

  void wait_until_settled() {
    for (int tries = 0; tries < 600; ++tries) {
      cluster_.scheduler().run_for(std::chrono::milliseconds(100));
      if (cluster_.node(0).cluster_status().value().is_settled()) return;
    }
    throw CannotMeasure("the simulated cluster did not settle within a minute");
  }

  /// Wraps a completion handler so that its first error is kept for `run`. An exception must not pass through
  /// the simulation.
  template <class Handler>
  auto checked(Handler handler) {
    return [this, handler = std::move(handler)](auto result) {
      if (failure_) return;
      try {
        handler(std::move(result).value());
      } catch (const std::exception& error) {
        failure_ = error.what();
      }
    };
  }

  void send(std::size_t queue) {
    const Message message = ledger_.next(queue);
    ++sent_;
    queues_[queue].send_async(message.body, {}, checked([this, message](const Sent&) {
                                ledger_.acknowledge(message);
                                ++acknowledged_;
                              }));
  }

  void receive(std::size_t queue) {
    const auto consume = [this, queue](const std::vector<Delivery>& deliveries) {
      if (deliveries.empty()) return receive(queue);
      ledger_.receive(deliveries);
      queues_[queue].erase_async(deliveries.front(), checked([this, queue](const Deleted&) {
                                   ++deleted_;
                                   receive(queue);
                                 }));
    };
    queues_[queue].receive_async({.wait = std::chrono::seconds(20)}, checked(consume));
  }

  // The handlers use these until the clients and the cluster are destroyed.
  Ledger ledger_;
  std::optional<std::string> failure_;
  std::size_t sent_ = 0;
  std::size_t acknowledged_ = 0;
  std::size_t deleted_ = 0;

  testkit::SimCluster cluster_;
  std::vector<Client> clients_;
  std::vector<Queue> queues_;
};

/// Returns each peer's counts per message of the whole cluster.
std::vector<PeerCounts> counts_per_message(const Session& session, std::size_t peers) {
  const std::size_t messages = session.settings().scaled(5'000, 10'000);
  SimulatedLoad load(peers, session.settings().scaled(1'000, 10'000));
  load.run(messages / 2);
  const auto before = load.counts();
  load.run(messages);
  auto counts = load.counts();
  for (std::size_t peer = 0; peer < peers; ++peer) {
    for (const auto field :
         {&PeerCounts::tasks, &PeerCounts::root_tasks, &PeerCounts::received_bytes, &PeerCounts::log_bytes})
      counts[peer].*field = (counts[peer].*field - before[peer].*field) / static_cast<double>(messages);
  }
  return counts;
}

double highest_count(const std::vector<PeerCounts>& peers, double PeerCounts::* field) {
  return std::ranges::max(peers, {}, field).*field;
}

double mean_count(const std::vector<PeerCounts>& peers, double PeerCounts::* field) {
  double sum = 0;
  for (const PeerCounts& peer : peers) sum += peer.*field;
  return sum / static_cast<double>(peers.size());
}

double highest_root_percent(const std::vector<PeerCounts>& peers) {
  double highest = 0;
  for (const PeerCounts& peer : peers) highest = std::max(highest, 100 * peer.root_tasks / peer.tasks);
  return highest;
}

}  // namespace

/// Reports the busiest peer's tasks and timers, the bytes that it receives from peers and clients, and those
/// that it logs. What a transport does on receiving a frame is not a task. The root's executor also runs the
/// timers of the connections. There is little group commit, because syncs take no time.
void run_size(Session& session) {
  const auto few = counts_per_message(session, voters);
  const auto many = counts_per_message(session, 24);
  const auto report = [&](const char* name, const char* unit, double PeerCounts::* field) {
    report_once(session, scale_case(name, unit, "3 peers", 6), Kind::latency, highest_count(many, field),
                highest_count(few, field),
                {{"mean", mean_count(many, field)}, {"floor_mean", mean_count(few, field)}});
  };
  report("size/tasks", "tasks/message", &PeerCounts::tasks);
  report("size/received", "bytes/message", &PeerCounts::received_bytes);
  report("size/log", "bytes/message", &PeerCounts::log_bytes);
  const double root_of_few = highest_root_percent(few);
  const double root_of_many = highest_root_percent(many);
  report_once(session, scale_case("size/root-tasks", "% of a peer's", "limit"), Kind::latency,
              std::max(root_of_few, root_of_many), 10,
              {{"with_3_peers", root_of_few},
               {"with_24_peers", root_of_many},
               {"mean_with_24_peers",
                100 * mean_count(many, &PeerCounts::root_tasks) / mean_count(many, &PeerCounts::tasks)}});
}

}  // namespace peerq::bench::scale
