// What shards cost and gain without a throttle: on one node, on three peers, and per peer as a cluster grows.

#include <algorithm>
#include <initializer_list>
#include <string>
#include <thread>

#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::scale {

namespace {

double short_run(const std::vector<Queue>& handles, const WorkloadOptions& options) {
  Workload workload(handles, options);
  std::this_thread::sleep_for(std::chrono::milliseconds(100));
  const double rate = workload.rate(std::chrono::milliseconds(800));
  workload.finish();
  return rate;
}

std::vector<Queue> two_fifo_queues(Node& node, std::uint32_t shards) {
  node.configure_shards({.replicas_per_peer = shards}).value();
  std::vector<Queue> queues;
  for (const char* name : {"a", "b"})
    queues.push_back(node.create_queue(name, spread_queue(1, QueueType::fifo)).value());
  if (node.cluster_status().value().shards.size() != shards)
    throw CannotMeasure("the node does not have the configured number of shards");
  return queues;
}

/// Too few workers leave the processors idle and too many slow a shard down, so each side gets the number
/// that suits it.
double best_rate(const std::vector<Queue>& queues, std::initializer_list<std::size_t> workers_per_handle,
                 const WorkloadOptions& options) {
  double best = 0;
  for (const std::size_t workers : workers_per_handle) {
    std::vector<Queue> handles;
    for (const Queue& queue : queues) handles.insert(handles.end(), workers, queue);
    best = std::max(best, short_run(handles, options));
  }
  return best;
}

double best_fifo_rate(const std::vector<Queue>& queues) {
  return best_rate(queues, {4, 8, 16}, {.batch = 128, .body_bytes = 100, .groups = 2'000});
}

struct Cost {
  double rate_per_peer = 0;
  /// Per second.
  std::vector<PeerUsage> used = {};

  /// Divided by the rate, so that a cluster that falls behind the offered load does not look cheaper.
  double per_message(double PeerUsage::* field) const { return busiest(used, field) / rate_per_peer; }
};

/// Each peer has 100 clients, which together send, receive and delete `rate_per_peer` messages a second.
Cost cost_of(const Session& session, std::size_t peers, std::size_t rate_per_peer) {
  constexpr std::size_t clients_per_peer = 100;
  PeerGroup group(session.settings().data, peers, {.is_metered = true});
  const auto names = group.create_queues("q", 72, spread_queue());
  std::vector<Client> clients;
  std::vector<Queue> handles;
  for (std::size_t i = 0; i < peers * clients_per_peer; ++i) {
    clients.push_back(group.connect(i / clients_per_peer));
    handles.push_back(clients.back().open_queue(names[i % names.size()]).value());
  }
  const std::chrono::milliseconds period(1'000 * clients_per_peer / rate_per_peer);
  Workload workload(handles, {.batch = 1, .period = period});
  std::this_thread::sleep_for(std::chrono::seconds(2));
  const auto begin = Clock::now();
  const auto before = group.usage();
  Cost cost{.rate_per_peer = workload.rate(scaled_seconds(session, 2, 5)) / static_cast<double>(peers)};
  cost.used = usage_rates(before, group.usage(), seconds_since(begin));
  workload.finish();
  return cost;
}

void compare_costs(Session& session, std::size_t rate_per_peer) {
  const Cost three = cost_of(session, voters, rate_per_peer);
  const Cost nine = cost_of(session, 9, rate_per_peer);
  const std::string prefix = "real-cost/" + std::to_string(rate_per_peer) + "/";
  const auto report = [&](const char* name, const char* unit, double PeerUsage::* field, double factor,
                          const Extras& extras) {
    report_once(session, scale_case(prefix + name, unit, "at most 1.4 times 3 peers"), Kind::latency,
                factor * nine.per_message(field), 1.4 * factor * three.per_message(field), extras);
  };
  // The costs are comparable only if the machine can carry the offered load.
  report_once(session, scale_case(prefix + "rate-per-peer", "messages/s", "offered", 0.95), Kind::rate,
              nine.rate_per_peer, static_cast<double>(rate_per_peer),
              {{"rate_of_3_peers", three.rate_per_peer}});
  report("cpu", "us/message", &PeerUsage::cpu_seconds, 1e6,
         {{"peer_cores", total(nine.used, &PeerUsage::cpu_seconds)},
          {"floor_peer_cores", total(three.used, &PeerUsage::cpu_seconds)}});
  report("log", "bytes/message", &PeerUsage::log_bytes, 1, {});
  report("network", "bytes/message", &PeerUsage::network_bytes, 1, {});
}

/// Queue i is on the i-th shard, because each has created the next one.
std::vector<Queue> open_at_leaders(PeerGroup& group, const std::vector<std::string>& names,
                                   std::size_t count) {
  const ClusterStatus status = group.status();
  std::vector<Queue> queues;
  while (queues.size() < count) {
    const std::size_t i = queues.size() % names.size();
    const auto leader = std::ranges::find(status.peers, status.shards.at(i).leader, &PeerStatus::id);
    if (leader == status.peers.end()) throw CannotMeasure("a shard has no leader");
    queues.push_back(group.open_at(group.number_of(*leader), {names[i]}).front());
  }
  return queues;
}

}  // namespace

/// Two FIFO queues of an embedded node on two shards, against the same on one shard.
void run_cores(Session& session) {
  const ScratchFolder folder(session.settings().data, "scale");
  Node two = Node::open({.data_dir = (folder / "two").string()}).value();
  Node one = Node::open({.data_dir = (folder / "one").string()}).value();
  const auto on_two = two_fifo_queues(two, 2);
  const auto on_one = two_fifo_queues(one, 1);
  Rounds rounds(Kind::rate);
  while (rounds.count() < session.settings().scaled(3, 5)) {
    const double rate = best_fifo_rate(on_two);
    rounds.add(rate, best_fifo_rate(on_one));
  }
  session.report(scale_case("cores/2-shards", "messages/s", "1 shard", 1.3), rounds);
  two.close().value();
  one.close().value();
}

/// Six spread queues against six shared ones, on three peers. A third of the workers is at each peer; for
/// `at-leaders`, each is at its queue's leader; for `at-peak`, each side gets its best number of workers. The
/// client of the shared queues connects to their leader, where any client would move after a while.
void run_no_regression(Session& session) {
  constexpr std::size_t queues = 6;
  constexpr std::size_t workers = 4 * queues;
  PeerGroup group(session.settings().data, voters);
  const auto spread_names = group.create_queues("spread", queues, spread_queue());
  const auto shared_names = group.create_queues("shared", queues, {});
  const ClusterStatus status = group.status();
  const auto leader = std::ranges::find_if(status.peers, &PeerStatus::serves);
  if (leader == status.peers.end()) throw CannotMeasure("the cluster has no leader");
  Client client = group.connect(group.number_of(*leader));
  std::vector<Queue> shared;
  while (shared.size() < workers)
    shared.push_back(client.open_queue(shared_names[shared.size() % queues]).value());
  const auto compare = [&](const char* name, const std::vector<Queue>& spread,
                           std::initializer_list<std::size_t> loads) {
    Rounds rounds(Kind::rate);
    while (rounds.count() < session.settings().scaled(3, 5)) {
      const double rate = best_rate(spread, loads, {.batch = 32});
      rounds.add(rate, best_rate(shared, loads, {.batch = 32}));
    }
    session.report(scale_case(name, "messages/s", "shared queues", 0.85), rounds);
  };
  const auto everywhere = group.open_everywhere(spread_names, workers);
  compare("no-regression/6-shards", everywhere, {1});
  compare("no-regression/6-shards-at-leaders", open_at_leaders(group, spread_names, workers), {1});
  compare("no-regression/6-shards-at-peak", everywhere, {1, 3, 6});
}

/// The busiest peer's processor time, log bytes and sent bytes per message, on nine peers against three. Two
/// cores carry nine peers only at the lower rate.
void run_real_cost(Session& session) {
  for (const std::size_t rate_per_peer : {500U, 100U}) compare_costs(session, rate_per_peer);
}

}  // namespace peerq::bench::scale
