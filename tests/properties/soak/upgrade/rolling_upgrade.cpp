#include "rolling_upgrade.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <signal.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <list>
#include <mutex>
#include <optional>
#include <random>
#include <sstream>
#include <stdexcept>
#include <thread>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/storage/rebuilt.hpp"
#include "keyed_load.hpp"
#include "rule_trial.hpp"
#include "spread_queue.hpp"
#include "support/net/local_peers.hpp"
#include "topics.hpp"

namespace peerq::upgrade {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t peer_count = 3;
/// How long the load runs with each choice of leader.
constexpr auto time_per_leader = 2s;
/// A leader writes a checkpoint, and trims its log, after 64 MiB at the latest.
constexpr int ballast_mebibytes = 80;

std::string name_of_peer(std::size_t peer) { return fmt::format("peer{}", peer + 1); }

/// The cluster, and what its operator does to it.
class Cluster {
 public:
  Cluster(const Stage& stage, const Version& version, Counts& counts) : stage_(stage), counts_(counts) {
    for (std::size_t peer = 0; peer < peer_count; ++peer)
      addresses_.push_back("tcp://127.0.0.1:" + test::free_port());
    for (std::size_t peer = 0; peer < peer_count; ++peer) launch(peer, version);
    stage.add_admin(name_of_peer(0));
    for (const std::string& address : addresses_) {
      wait_until(
          address + " knows the user", [&] { return stage.connect_as_admin({address}).has_value(); }, 2min,
          costly_pause);
    }
    admin_ = stage.connect_as_admin(addresses_).value();
  }

  const std::vector<std::string>& addresses() const noexcept { return addresses_; }

  /// A client that knows only this peer.
  Client connect(std::size_t peer) const { return stage_.connect_as_admin({addresses_.at(peer)}).value(); }

  void lead_with(std::size_t peer) {
    const std::uint64_t id = status_of(peer).id;
    wait_until(
        name_of_peer(peer) + " leads", [&] { return admin_->transfer_leadership(id).has_value(); }, 2min,
        costly_pause);
  }

  void take_down(std::size_t peer) {
    const std::uint64_t id = status_of(peer).id;
    wait_until(
        name_of_peer(peer) + " is drained", [&] { return admin_->drain_peer(id).has_value(); }, 2min,
        costly_pause);
    wait_until(
        "another peer leads",
        [&] {
          const auto peers = admin_->cluster_status().value().peers;
          return std::any_of(peers.begin(), peers.end(),
                             [id](const PeerStatus& one) { return one.serves && one.id != id; });
        },
        2min, costly_pause);
    processes_.at(peer)->stop();
  }

  void bring_up(std::size_t peer, const Version& version) {
    const std::uint64_t target = admin_->cluster_status().value().applied;
    launch(peer, version);
    admin_->drain_peer(status_of(peer).id, false).value();
    wait_until(
        name_of_peer(peer) + " has caught up", [&] { return status_of(peer).applied > target; }, 2min,
        costly_pause);
  }

  /// Writes so much that a peer that is down will need a snapshot. Part of it stays, and so is in the
  /// snapshot.
  void outrun_absent_peer() {
    const Queue ballast =
        admin_->create_queue("ballast", {.max_messages = 40, .overflow = Overflow::drop_oldest}).value();
    const std::string body(std::size_t{128} * 1024, 'b');
    for (int i = 0; i < ballast_mebibytes * 8; ++i) ballast.send(body).value();
  }

  /// Each installed snapshot raises the generation of the shard's tables.
  std::uint64_t snapshots_installed(std::size_t peer) const {
    Result<storage::InspectedStore> found = errc::data_dir_locked;
    wait_until(
        name_of_peer(peer) + " can be inspected",
        [&] {
          found = storage::inspect_store(directory_of(peer), {});
          return found.has_value();
        },
        2min, costly_pause);
    return found->shard[data_shard.value].log.snapshot.generation;
  }

  /// Needs a cluster without load.
  void check_that_peers_agree() {
    std::vector<PeerStatus> peers;
    wait_until(
        "all peers have applied the same entries",
        [&] {
          peers = admin_->cluster_status().value().peers;
          return std::all_of(peers.begin(), peers.end(), [&](const PeerStatus& one) {
            return one.applied && one.digest && one.applied == peers.front().applied;
          });
        },
        2min, costly_pause);
    if (peers.size() != peer_count || peers.front().digest->find_first_not_of('0') == std::string::npos)
      throw std::runtime_error("the cluster does not report a digest for each peer");
    for (const PeerStatus& one : peers) {
      if (one.digest != peers.front().digest || one.stage != PeerStage::member)
        throw std::runtime_error(
            fmt::format("{} differs from {} at entry {}", one.address, peers.front().address, *one.applied));
    }
    // A peer that found itself differing has been rebuilt by now, and has left a copy of its files.
    for (std::size_t peer = 0; peer < peer_count; ++peer) {
      if (test::has_rebuilt_a_shard(directory_of(peer)))
        throw std::runtime_error(name_of_peer(peer) + " had to be rebuilt");
    }
    ++counts_.digest_checks;
  }

  void stop_and_check_files() {
    admin_->close().value();
    for (auto& process : processes_) process->stop();
    for (std::size_t peer = 0; peer < peer_count; ++peer) {
      if (inspect(directory_of(peer), {.check = true}).value().damage_count != 0)
        throw std::runtime_error(directory_of(peer) + " is corrupt");
    }
  }

 private:
  std::string directory_of(std::size_t peer) const { return stage_.directory() + "/" + name_of_peer(peer); }

  void launch(std::size_t peer, const Version& version) {
    auto command = stage_.serve_command(version, name_of_peer(peer), addresses_[peer]);
    command.insert(command.end(), {"--peer", fmt::to_string(fmt::join(addresses_, ",")), "--cluster-key-file",
                                   "cluster.key"});
    processes_.at(peer).emplace(stage_.directory(), name_of_peer(peer), std::move(command));
  }

  PeerStatus status_of(std::size_t peer) {
    for (const PeerStatus& one : admin_->cluster_status().value().peers) {
      if (one.address == addresses_[peer]) return one;
    }
    throw std::runtime_error(name_of_peer(peer) + " is not a member");
  }

  const Stage& stage_;
  Counts& counts_;
  std::vector<std::string> addresses_;
  std::array<std::optional<Child>, peer_count> processes_;
  std::optional<Client> admin_;
};

/// Reads a load client's last line, "calls N repeated N failed N lost N duplicates N reordered N".
void add_summary(const std::string& output, Counts& counts) {
  std::istringstream line(output.substr(output.rfind('\n', output.size() - 2) + 1));
  for (std::uint64_t* count : {&counts.calls, &counts.repeated, &counts.failed, &counts.lost,
                               &counts.duplicates, &counts.reordered}) {
    std::string word;
    std::uint64_t value = 0;
    if (!(line >> word >> value)) throw std::runtime_error("a load client printed no summary: " + output);
    *count += value;
  }
}

/// What keeps the cluster busy.
struct Clients {
  Clients(const Stage& stage, const Version& released, const Version& current, const Cluster& cluster) {
    for (const Version* version : {&released, &current}) {
      std::vector<std::string> command{version->client, "load", version->name + "."};
      command.insert(command.end(), cluster.addresses().begin(), cluster.addresses().end());
      processes.emplace_back(stage.directory(), version->name + "_client", std::move(command));
    }
  }

  std::list<Child> processes;
  std::optional<KeyedLoad> keyed;
};

/// Lets each peer lead under load, and then compares the peers while the clients are frozen.
void exercise(Cluster& cluster, RuleTrial& rules, Clients& clients) {
  for (std::size_t peer = 0; peer < peer_count; ++peer) {
    cluster.lead_with(peer);
    std::this_thread::sleep_for(time_per_leader);
    rules.check();
  }
  const auto paused = clients.keyed ? clients.keyed->pause() : std::unique_lock<std::mutex>();
  for (const Child& client : clients.processes) client.signal(SIGSTOP);
  cluster.check_that_peers_agree();
  for (const Child& client : clients.processes) client.signal(SIGCONT);
}

/// Restarts `peer` so far behind `leader` that it needs a snapshot.
void restart_behind(Cluster& cluster, std::size_t peer, const Version& version, std::size_t leader) {
  cluster.lead_with(leader);
  cluster.take_down(peer);
  const std::uint64_t before = cluster.snapshots_installed(peer);
  cluster.outrun_absent_peer();
  cluster.bring_up(peer, version);
  if (cluster.snapshots_installed(peer) == before)
    throw std::runtime_error(name_of_peer(peer) + " caught up without a snapshot");
}

/// Each peer returns to the release with its directory. It is taken down while it leads. The first one then
/// installs a snapshot of this version.
void roll_back(Cluster& cluster, RuleTrial& rules, Clients& clients, const Version& released,
               const std::array<std::size_t, peer_count>& order, Counts& counts) {
  for (const std::size_t peer : order) {
    cluster.lead_with(peer);
    cluster.take_down(peer);
    cluster.bring_up(peer, released);
    ++counts.rolled_back_peers;
    if (peer == order.front()) {
      restart_behind(cluster, peer, released, order.back());
      ++counts.snapshots;
    }
    exercise(cluster, rules, clients);
    check_spread_queue(cluster.connect(peer));
    fill_spread_queue(cluster.connect(peer));
  }
}

}  // namespace

void run_rolling_upgrade(const Stage& stage, const Version& released, const Version& current,
                         std::uint64_t seed, Counts& counts) {
  std::array<std::size_t, peer_count> order{0, 1, 2};
  std::shuffle(order.begin(), order.end(), std::mt19937_64(seed));
  const auto [first, second, third] = order;

  Cluster cluster(stage, released, counts);
  RuleTrial rules(stage, released, current, cluster.addresses());
  Clients clients(stage, released, current, cluster);
  exercise(cluster, rules, clients);
  clients.keyed.emplace(stage.connect_as_admin(cluster.addresses()).value());
  // A spread queue holds messages during each step. They are checked through `peer`.
  const auto renew_spread_queue = [&](std::size_t peer) {
    check_spread_queue(cluster.connect(peer));
    fill_spread_queue(cluster.connect(peer));
  };
  fill_spread_queue(cluster.connect(first));
  fill_topic(cluster.connect(first));

  // The first peer is upgraded with a snapshot of the release, and then sends one to a peer of the release.
  restart_behind(cluster, first, current, third);
  ++counts.upgraded_peers;
  restart_behind(cluster, second, released, first);
  counts.snapshots += 2;
  exercise(cluster, rules, clients);
  for (const std::size_t peer : order) renew_spread_queue(peer);

  // The others are taken down while they lead.
  for (const std::size_t peer : {second, third}) {
    cluster.lead_with(peer);
    cluster.take_down(peer);
    cluster.bring_up(peer, current);
    ++counts.upgraded_peers;
    exercise(cluster, rules, clients);
    renew_spread_queue(peer);
  }

  // The spread queue and the topic keep their messages through a rolling restart.
  for (const std::size_t peer : order) {
    cluster.take_down(peer);
    cluster.bring_up(peer, current);
  }
  roll_back(cluster, rules, clients, released, order, counts);
  check_spread_queue(cluster.connect(third));
  check_topic_with_release(stage, released, stage.local_address(name_of_peer(second)));
  check_topic(cluster.connect(third));

  std::ofstream(stage.directory() + "/stop").close();
  for (Child& client : clients.processes) add_summary(client.finish(), counts);
  if (clients.keyed) counts.keyed_messages += clients.keyed->finish();
  cluster.check_that_peers_agree();
  cluster.stop_and_check_files();
}

}  // namespace peerq::upgrade
