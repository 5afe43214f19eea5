#include "cluster_scenario.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>

#include "monitor.hpp"
#include "peers.hpp"
#include "process.hpp"
#include "roles.hpp"
#include "settings.hpp"

namespace demo {

namespace {

using namespace std::chrono_literals;

/// The time limit for an election or a membership change.
constexpr auto change_timeout = 30s;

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

/// The steps of the scenario. Each returns a description of what it did.
class ClusterSteps {
 public:
  ClusterSteps(ClusterProcesses& processes, peerq::Client& client) : processes_(processes), client_(client) {}

  std::string kill_leader() {
    const std::size_t leader = processes_.number_at(find_peer(true).address);
    processes_.kill(leader);
    processes_.start(leader);
    return fmt::format("kill -9: killed and restarted the leader, peer {}; the others continue", leader);
  }

  std::string add_peer() {
    const std::size_t number = initial_peers + 1;
    client_.add_peer(processes_.address(number)).value();
    processes_.start(number);
    return fmt::format("added peer {}; it catches up while the others continue", number);
  }

  std::string remove_peer() {
    await_settled(initial_peers + 1);
    const peerq::PeerStatus follower = find_peer(false);
    const std::size_t number = processes_.number_at(follower.address);
    const auto process = processes_.detach(number);
    client_.remove_peer(follower.id).value();
    process->kill();  // its status is now stale, and the client may be connected to it
    await_settled(initial_peers);
    return fmt::format("removed peer {} and stopped its process", number);
  }

 private:
  void await_settled(std::size_t peers) {
    await_status(client_, fmt::format("{} settled peers", peers), [&](const peerq::ClusterStatus& status) {
      return status.is_settled() && status.peers.size() == peers;
    });
  }

  /// Returns the leader, or an initial member that is a follower.
  peerq::PeerStatus find_peer(bool leader) {
    const auto is_wanted = [&](const peerq::PeerStatus& peer) {
      return peer.serves == leader && (leader || processes_.number_at(peer.address) <= initial_peers);
    };
    const auto status = await_status(client_, "a leader", [](const peerq::ClusterStatus& now) {
      return std::ranges::any_of(now.peers, &peerq::PeerStatus::serves);
    });
    return *std::ranges::find_if(status.peers, is_wanted);
  }

  ClusterProcesses& processes_;
  peerq::Client& client_;
};

}  // namespace

ScenarioResult run_cluster_scenario(const Workspace& workspace, std::size_t records) {
  prepare_peers(workspace);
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
    print_step((steps.*step)(), counts);
  }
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
