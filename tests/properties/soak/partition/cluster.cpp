#include "cluster.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <set>
#include <span>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "harness/partition/waiting.hpp"
#include "harness/storage/rebuilt.hpp"
#include "peerq/cluster.hpp"
#include "support/certificates.hpp"
#include "support/paths.hpp"
#include "support/raw_socket.hpp"

namespace peerq::partition {

namespace {

/// On each server's own loopback interface.
constexpr const char* probe_address = "http://127.0.0.1:9400";

std::string server_name(Host server) { return fmt::format("server{}", server + 1); }

}  // namespace

Cluster::Cluster(const Network& network, Processes& processes, std::string directory, ClusterShape shape)
    : network_(network), processes_(processes), directory_(std::move(directory)), shape_(std::move(shape)) {
  create_login_key(directory_ + "/cluster.key").value();
  const test::Authority authority(directory_, "authority");
  std::vector<std::string> all_names;
  for (Host server = 0; server < shape_.host_count(); ++server) {
    if (server < shape_.servers) members_.insert(server);
    std::filesystem::create_directory(disk_of(directory_, server));
    const std::string ip = Network::ip_of(server);
    all_names.push_back("IP:" + ip);
    if (shape_.auto_join) continue;
    ids_[server] = peer_id_of(disk_of(directory_, server) + "/data").value();
    authority.issue(server_name(server), {ip, fmt::format("IP:{},URI:urn:peerq:peer:{}", ip, ids_[server])});
  }
  if (shape_.auto_join) authority.issue("shared", {"peerq", fmt::to_string(fmt::join(all_names, ","))});
}

std::string Cluster::disk_of(const std::string& directory, Host server) {
  return directory + "/" + server_name(server);
}

std::string Cluster::address_of(Host server) const {
  return fmt::format("{}://{}:7400", shape_.scheme, Network::ip_of(server));
}

std::string Cluster::socket_of(Host server) const {
  return "shm://" + disk_of(directory_, server) + ".socket";
}

Hosts Cluster::running() {
  Hosts servers = members_;
  std::erase_if(servers, [this](Host server) { return !processes_.is_running(server); });
  return servers;
}

void Cluster::form() {
  for (const Host server : members_) start(server);
  for (const Host server : members_) {
    if (shape_.auto_join) {
      await_ready(server);
    } else {
      (void)owner_of(server);
    }
  }
  if (!shape_.has_zones) return;
  wait_until("all members and their zones are recorded", [&] {
    const ClusterStatus status = status_of(coordinator()).value_or(ClusterStatus());
    return has_members(status) &&
           std::ranges::none_of(status.peers, [](const PeerStatus& peer) { return peer.zone.empty(); });
  });
}

std::vector<std::string> Cluster::command_for(Host server) const {
  const std::string name = server_name(server);
  std::vector<std::string> peers;
  for (Host listed = 0; listed < (shape_.auto_join ? 3 : shape_.servers); ++listed)
    peers.push_back(address_of(listed));
  std::vector<std::string> command{"/usr/bin/env", "LD_PRELOAD=" + test::program_dir() + "libpreload_slow.so",
                                   "PEERQ_SLOW_WHILE=" + name + ".slow"};
  command.insert(command.end(),
                 {test::program_dir() + "peerq", "serve", name + "/data", "--listen", address_of(server),
                  "--listen", socket_of(server), "--peer", fmt::to_string(fmt::join(peers, ","))});
  if (shape_.scheme == "tls") {
    const std::string stem = shape_.auto_join ? "shared" : name;
    command.insert(command.end(), {"--cert-file", stem + ".crt", "--cert-key-file", stem + ".key",
                                   "--client-ca-file", "authority.crt"});
  } else {
    command.insert(command.end(), {"--plain-tcp", "--cluster-key-file", "cluster.key"});
  }
  if (shape_.auto_join)
    command.insert(command.end(),
                   {"--auto-join", "--cluster-key-file", "cluster.key", "--http", probe_address});
  if (shape_.has_zones) command.push_back(fmt::format("--zone=zone{}", server / servers_per_zone + 1));
  return command;
}

void Cluster::start(Host server) { processes_.start(server, server_name(server), command_for(server)); }

void Cluster::stop(Host server) {
  owners_.erase(server);
  processes_.stop({server});
}

void Cluster::kill(Host server) {
  processes_.kill(server);
  owners_.erase(server);
}

void Cluster::wipe(Host server) {
  kill(server);
  std::filesystem::remove_all(disk_of(directory_, server) + "/data");
}

void Cluster::set_slow_disk(Host server, bool is_slow) const {
  const std::string marker = disk_of(directory_, server) + ".slow";
  if (is_slow) {
    std::ofstream(marker).close();
  } else {
    (void)std::filesystem::remove(marker);
  }
}

void Cluster::make_leader(Host server) {
  wait_until(server_name(server) + " leads",
             [&] { return owner_of(server).transfer_leadership(ids_.at(server)).has_value(); });
}

void Cluster::replace(Host member, Host through) {
  wait_until("the replacement is accepted", [&] {
    return owner_of(through).replace_peer(ids_.at(member), address_of(spare())).has_value();
  });
  start(spare());
  members_.erase(member);
  members_.insert(spare());
  wait_until(server_name(member) + " is replaced", [&] {
    const auto status = status_of(through);
    const auto is_old = [&](const PeerStatus& peer) { return peer.id == ids_.at(member); };
    return status && status->is_settled() && std::ranges::none_of(status->peers, is_old);
  });
}

void Cluster::add_spare(bool votes) {
  wait_until("the new server is accepted", [&] {
    return owner_of(coordinator())
        .add_peer(address_of(spare()), {.votes = votes, .holds_shards = !votes})
        .has_value();
  });
  start(spare());
  members_.insert(spare());
}

void Cluster::remove(Host member) {
  members_.erase(member);
  wait_until("the removal is accepted",
             [&] { return owner_of(coordinator()).remove_peer(ids_.at(member)).has_value(); });
}

void Cluster::await_ready(Host server) {
  wait_until(server_name(server) + " is ready", [&] { return is_ready(server); });
  owner_of(server);
  ids_[server] = peer_id_of(disk_of(directory_, server) + "/data").value();
  members_.insert(server);
}

bool Cluster::is_ready(Host server) {
  if (!processes_.is_running(server)) throw std::runtime_error(server_name(server) + " is not running");
  std::optional<test::RawSocket> socket;
  try {
    network_.on(server, [&] { socket.emplace(probe_address); });
  } catch (const std::runtime_error&) {
    return false;  // it does not listen yet
  }
  constexpr std::string_view request = "GET /readyz HTTP/1.1\r\nHost: 127.0.0.1:9400\r\n\r\n";
  std::array<char, 512> answer{};
  socket->write(std::as_bytes(std::span(request)));
  const std::size_t size = socket->read(std::as_writable_bytes(std::span(answer)));
  return std::string_view(answer.data(), size).starts_with("HTTP/1.1 200");
}

void Cluster::leave(const Hosts& servers) {
  std::map<Host, test::Child> commands;
  for (const Host server : servers) {
    commands.try_emplace(server, directory_, server_name(server) + ".leave",
                         std::vector<std::string>{test::program_dir() + "peerq", "--yes", "--server",
                                                  socket_of(server), "cluster", "leave"});
  }
  wait_until("the servers have left", [&] {
    for (auto& [server, command] : commands) {
      if (!members_.contains(server) || !command.ended()) continue;
      command.finish();
      stop(server);
      members_.erase(server);
    }
    return std::ranges::none_of(servers, [this](Host server) { return members_.contains(server); });
  });
}

void Cluster::await_move() {
  wait_until("a replica moves", [&] {
    return std::ranges::any_of(status_of(coordinator()).value_or(ClusterStatus()).shards,
                               &ShardSummary::is_moving);
  });
}

void Cluster::await_settled() {
  wait_until("the shards have settled",
             [&] { return is_settled(status_of(coordinator()).value_or(ClusterStatus())); });
}

bool Cluster::is_settled(const ClusterStatus& status) const {
  std::set<std::uint64_t> holders;
  for (const ShardSummary& shard : status.shards) {
    if (shard.replicas.size() != status.shard_options.replicas) return false;
    for (const ReplicaSummary& replica : shard.replicas) {
      if (replica.is_lost) throw std::runtime_error(fmt::format("replica {} is lost", replica.id));
      if (replica.reachable != true) return false;
      holders.insert(replica.peer);
    }
  }
  std::set<std::uint64_t> expected;
  for (const Host server : members_) expected.insert(ids_.at(server));
  return holders == expected && has_members(status) && zone_risks(status).empty();
}

bool Cluster::has_members(const ClusterStatus& status) const {
  return status.peers.size() == members_.size() && status.is_settled();
}

Client& Cluster::owner_of(Host server) {
  wait_until(server_name(server) + " accepts its owner", [&] {
    if (!processes_.is_running(server)) throw std::runtime_error(server_name(server) + " is not running");
    return connect(server);
  });
  return owners_.at(server);
}

ShardLayout Cluster::layout() {
  const ClusterStatus status = owner_of(coordinator()).cluster_status().value();
  std::map<std::uint64_t, Host> hosts;
  for (const auto& [host, id] : ids_) hosts[id] = host;
  ShardLayout layout;
  for (const PeerStatus& peer : status.peers) {
    if (peer.votes) layout.root_voters.insert(hosts.at(peer.id));
  }
  for (const ShardSummary& shard : status.shards) {
    for (const ReplicaSummary& replica : shard.replicas)
      layout.spread[shard.id].insert(hosts.at(replica.peer));
  }
  return layout;
}

PeerStatus Cluster::report_about(Host server, Host observer) {
  const ClusterStatus status = owner_of(observer).cluster_status().value();
  const auto peer = std::ranges::find(status.peers, ids_.at(server), &PeerStatus::id);
  if (peer == status.peers.end()) throw std::runtime_error(server_name(server) + " is not a member");
  return *peer;
}

std::uint64_t Cluster::applied_by(Host server) { return status_of(server).value_or(ClusterStatus()).applied; }

std::uint64_t Cluster::latest_applied() {
  std::uint64_t applied = 0;
  for (const Host server : members_) applied = std::max(applied, applied_by(server));
  return applied;
}

std::uint64_t Cluster::latest_term() {
  std::uint64_t term = 0;
  for (const Host server : members_) term = std::max(term, owner_of(server).cluster_status().value().term);
  return term;
}

void Cluster::check_agreement() {
  std::set<std::string> digests;
  wait_until("all members have applied the same entries", [&] {
    std::set<std::uint64_t> applied;
    digests.clear();
    for (const Host server : members_) {
      const ClusterStatus status = owner_of(server).cluster_status().value();
      applied.insert(status.applied);
      digests.insert(status.digest);
    }
    return applied.size() == 1;
  });
  if (digests.size() != 1) throw std::runtime_error("the members differ at the same log entry");
  // A member that found itself differing has been rebuilt by now, and has left a copy of its files.
  for (const Host server : members_) {
    if (test::has_rebuilt_a_shard(disk_of(directory_, server) + "/data"))
      throw std::runtime_error(server_name(server) + " had to be rebuilt");
  }
}

bool Cluster::connect(Host server) {
  if (owners_.contains(server)) return true;
  auto owner = Client::connect({socket_of(server)}, {.call_timeout = std::chrono::seconds(10)});
  if (owner) owners_.emplace(server, *std::move(owner));
  return owners_.contains(server);
}

std::optional<ClusterStatus> Cluster::status_of(Host server) {
  if (!processes_.is_running(server) || !connect(server)) return std::nullopt;
  auto status = owners_.at(server).cluster_status();
  return status ? std::optional(*std::move(status)) : std::nullopt;
}

}  // namespace peerq::partition
