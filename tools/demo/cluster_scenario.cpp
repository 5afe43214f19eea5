#include "cluster_scenario.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <thread>

#include "monitor.hpp"
#include "peers.hpp"
#include "process.hpp"
#include "retry.hpp"
#include "roles.hpp"
#include "settings.hpp"

namespace demo {

namespace {

using namespace std::chrono_literals;

/// The time limit for an election, or for a membership change with its moves.
constexpr auto change_timeout = 90s;

/// The peer processes, by number, and the producer.
class ClusterProcesses {
 public:
  explicit ClusterProcesses(const Workspace& workspace)
      : workspace_(workspace), addresses_(peer_addresses(workspace)) {
    for (std::size_t number = 1; number <= initial_peers; ++number) start(number);
    producer_ = start_role(role_cluster_producer);
  }

  void start(std::size_t number) { peers_[number] = start_role(fmt::format("{}{}", role_peer, number)); }
  void kill(std::size_t number) {
    if (!peers_.at(number)->kill())
      throw std::runtime_error(fmt::format("peer {} had already ended", number));
  }
  /// Stops monitoring a peer, so that its exit is not an error.
  std::unique_ptr<ChildProcess> detach(std::size_t number) {
    auto process = std::move(peers_.at(number));
    peers_.erase(number);
    return process;
  }

  /// Returns whether the producer, and thus the work, has finished. Throws if a process failed.
  bool has_ended() {
    for (const auto& [number, process] : peers_) {
      if (const auto status = process->ended())
        throw std::runtime_error(fmt::format("peer {} ended with status {}", number, *status));
    }
    const auto status = producer_->ended();
    if (status.value_or(0) != 0)
      throw std::runtime_error(fmt::format("the producer ended with status {}", *status));
    return status.has_value();
  }

  const std::string& address(std::size_t number) const { return addresses_.at(number - 1); }
  std::size_t number_at(const std::string& address) const {
    return static_cast<std::size_t>(std::ranges::find(addresses_, address) - addresses_.begin()) + 1;
  }

 private:
  std::unique_ptr<ChildProcess> start_role(const std::string& role) const {
    return std::make_unique<ChildProcess>(
        std::vector<std::string>{"--role", role, "--data-dir", workspace_.root});
  }

  Workspace workspace_;
  std::vector<std::string> addresses_;
  std::map<std::size_t, std::unique_ptr<ChildProcess>> peers_;
  std::unique_ptr<ChildProcess> producer_;
};

/// Polls the cluster status until `condition` holds. Calls may fail during an election.
peerq::ClusterStatus await_status(peerq::Client& client, const std::string& what,
                                  const std::function<bool(const peerq::ClusterStatus&)>& condition) {
  const auto until = std::chrono::steady_clock::now() + change_timeout;
  for (;; std::this_thread::sleep_for(20ms)) {
    auto status = client.cluster_status();
    if (status && condition(*status)) return std::move(*status);
    if (std::chrono::steady_clock::now() >= until) throw std::runtime_error("timed out waiting for " + what);
  }
}

bool has_replica(const peerq::ShardSummary& shard, std::uint64_t peer) {
  return std::ranges::contains(shard.replicas, peer, &peerq::ReplicaSummary::peer);
}

bool stores_replicas(const peerq::ClusterStatus& status, std::uint64_t peer) {
  return std::ranges::any_of(status.shards, [peer](const auto& shard) { return has_replica(shard, peer); });
}

/// The steps of the scenario. Each prints what it does, with the progress at its start.
class ClusterSteps {
 public:
  ClusterSteps(ClusterProcesses& processes, peerq::Client& client) : processes_(processes), client_(client) {}

  void kill_leader(const Counts& counts) {
    const std::size_t leader = processes_.number_at(find_peer(true).address);
    print_step(
        fmt::format("kill -9: killing and restarting the leader, peer {}; the others continue", leader),
        counts);
    processes_.kill(leader);
    processes_.start(leader);
  }

  void add_peer(const Counts& counts) {
    const std::size_t number = initial_peers + 1;
    print_step(fmt::format("adding peer {}, which takes over a share of the replicas", number), counts);
    with_retries([&] { return client_.add_peer(processes_.address(number)); }).value();
    processes_.start(number);
    print_placement(watch_moves("replicas on the new peer", [&](const peerq::ClusterStatus& status) {
      const auto added =
          std::ranges::find(status.peers, processes_.address(number), &peerq::PeerStatus::address);
      return status.is_settled() && added != status.peers.end() && stores_replicas(status, added->id);
    }));
  }

  void remove_peer(const Counts& counts) {
    const peerq::PeerStatus follower = find_peer(false);
    const std::size_t number = processes_.number_at(follower.address);
    print_step(fmt::format("removing peer {}, whose process is stopped when its replicas have moved", number),
               counts);
    const auto process = processes_.detach(number);
    const auto removed = with_retries([&] { return client_.remove_peer(follower.id); });
    // A retry finds no such peer if an earlier attempt has removed it.
    if (removed.error() != peerq::errc::invalid_argument) removed.value();
    watch_moves("the replicas of the removed peer to move",
                [&](const peerq::ClusterStatus& status) { return !stores_replicas(status, follower.id); });
    process->kill();  // its status is now stale, and the client may be connected to it
    print_placement(watch_moves("the removed peer to leave", [](const peerq::ClusterStatus& status) {
      return status.is_settled() && status.peers.size() == initial_peers;
    }));
  }

 private:
  /// Like `await_status`, and prints each move that it sees.
  peerq::ClusterStatus watch_moves(const std::string& what,
                                   const std::function<bool(const peerq::ClusterStatus&)>& condition) {
    return await_status(client_, what, [&](const peerq::ClusterStatus& status) {
      for (const peerq::PeerStatus& peer : status.peers)
        numbers_[peer.id] = processes_.number_at(peer.address);
      for (const peerq::ShardSummary& shard : status.shards) print_move(shard);
      return condition(status);
    });
  }

  void print_move(const peerq::ShardSummary& shard) {
    const auto& replicas = shard.replicas;
    const auto from =
        std::ranges::find(replicas, peerq::ReplicaStage::leaving, &peerq::ReplicaSummary::stage);
    const auto to = std::ranges::find(replicas, peerq::ReplicaStage::joining, &peerq::ReplicaSummary::stage);
    if (from == replicas.end() || to == replicas.end() || !printed_.insert(to->id).second) return;
    print_detail(fmt::format("shard {}: a replica moves from peer {} to peer {}", shard.id,
                             numbers_[from->peer], numbers_[to->peer]));
  }

  void print_placement(const peerq::ClusterStatus& status) {
    std::map<std::size_t, std::string> lines;
    for (const peerq::ShardSummary& shard : status.shards) {
      for (const peerq::ReplicaSummary& replica : shard.replicas) {
        lines[numbers_[replica.peer]] +=
            fmt::format(" {}{}", shard.id, replica.peer == shard.leader ? " (leader)" : "");
      }
    }
    for (const auto& [number, shards] : lines)
      print_detail(fmt::format("peer {} stores shards{}", number, shards));
  }

  /// Returns the leader, or an initial member that is a follower.
  peerq::PeerStatus find_peer(bool leader) {
    const auto is_wanted = [&](const peerq::PeerStatus& peer) {
      return peer.serves == leader && (leader || processes_.number_at(peer.address) <= initial_peers);
    };
    const auto status = await_status(client_, "a leader", [&](const peerq::ClusterStatus& now) {
      return now.has_leader && std::ranges::any_of(now.peers, is_wanted);
    });
    return *std::ranges::find_if(status.peers, is_wanted);
  }

  ClusterProcesses& processes_;
  peerq::Client& client_;
  /// The peers' numbers by their ids.
  std::map<std::uint64_t, std::size_t> numbers_;
  /// The new replicas whose moves have been printed.
  std::set<std::uint64_t> printed_;
};

}  // namespace

ScenarioResult run_cluster_scenario(const Workspace& workspace, std::size_t records) {
  prepare_peers(workspace);
  std::ofstream(workspace.changes_pending()).close();
  ScenarioResult result{.scenario = Scenario::clustered, .run = {}, .audit = {}};
  Monitor monitor(workspace, records);
  const auto begin = std::chrono::steady_clock::now();
  ClusterProcesses processes(workspace);
  peerq::Client client = connect_to_peers(workspace);
  ClusterSteps steps(processes, client);
  const auto has_ended = [&] { return processes.has_ended(); };
  std::size_t part = 0;
  for (const auto step : {&ClusterSteps::kill_leader, &ClusterSteps::add_peer, &ClusterSteps::remove_peer,
                          &ClusterSteps::kill_leader}) {
    const bool in_progress = monitor.until(records * ++part / 5, has_ended);
    monitor.pause();
    if (!in_progress) throw std::runtime_error("the work finished before the membership changes");
    const Counts counts = monitor.counts();
    if (step == &ClusterSteps::kill_leader) result.run.kills.push_back(counts);
    (steps.*step)(counts);
  }
  std::filesystem::remove(workspace.changes_pending());
  monitor.until(records + 1, has_ended);
  monitor.pause();
  result.run.time = std::chrono::steady_clock::now() - begin;
  std::int64_t longest_gap = 0;
  std::ifstream(workspace.longest_gap()) >> longest_gap;
  result.run.longest_gap = std::chrono::milliseconds(longest_gap);
  result.audit = run_audit(workspace, records, client);
  return result;
}

}  // namespace demo
