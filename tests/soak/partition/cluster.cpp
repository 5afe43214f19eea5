#include "cluster.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <stdexcept>
#include <utility>

#include "harness/storage/rebuilt.hpp"
#include "peerq/cluster.hpp"
#include "support/certificates.hpp"
#include "support/paths.hpp"
#include "waiting.hpp"
#include "workload.hpp"

namespace peerq::partition {

namespace {

std::string server_name(Host server) { return fmt::format("server{}", server + 1); }

}  // namespace

Cluster::Cluster(Processes& processes, std::string directory, ClusterShape shape)
    : processes_(processes), directory_(std::move(directory)), shape_(std::move(shape)) {
  create_login_key(directory_ + "/cluster.key").value();
  const test::Authority authority(directory_, "authority");
  for (Host server = 0; server <= spare(); ++server) {
    if (server != spare()) members_.insert(server);
    std::filesystem::create_directory(disk_of(directory_, server));
    ids_[server] = peer_id_of(disk_of(directory_, server) + "/data").value();
    const std::string ip = Network::ip_of(server);
    authority.issue(server_name(server), {ip, fmt::format("IP:{},URI:urn:peerq:peer:{}", ip, ids_[server])});
  }
}

std::string Cluster::disk_of(const std::string& directory, Host server) {
  return directory + "/" + server_name(server);
}

std::string Cluster::address_of(Host server) const {
  return fmt::format("{}://{}:7400", shape_.scheme, Network::ip_of(server));
}

void Cluster::form() {
  for (const Host server : members_) start(server);
  for (const Host server : members_) owner_of(server);
  prepare_workload(owner_of(0), directory_);
  await_settled();
}

void Cluster::start(Host server) {
  const std::string name = server_name(server);
  std::vector<std::string> peers;
  for (Host initial = 0; initial < shape_.servers; ++initial) peers.push_back(address_of(initial));
  std::vector<std::string> command{test::program_dir() + "peerq", "serve", name + "/data"};
  command.insert(command.end(), {"--listen", address_of(server), "--listen",
                                 "shm://" + disk_of(directory_, server) + ".socket", "--peer",
                                 fmt::to_string(fmt::join(peers, ","))});
  if (shape_.scheme == "tls") {
    command.insert(command.end(), {"--cert-file", name + ".crt", "--cert-key-file", name + ".key",
                                   "--client-ca-file", "authority.crt"});
  } else {
    command.insert(command.end(), {"--plain-tcp", "--cluster-key-file", "cluster.key"});
  }
  processes_.start(server, name, std::move(command));
}

void Cluster::stop(Host server) {
  owners_.erase(server);
  processes_.stop({server});
}

void Cluster::kill(Host server) {
  processes_.kill(server);
  owners_.erase(server);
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
  return holders == expected && status.peers.size() == members_.size() && status.is_settled();
}

Client& Cluster::owner_of(Host server) {
  wait_until(server_name(server) + " accepts its owner", [&] {
    if (!processes_.is_running(server)) throw std::runtime_error(server_name(server) + " is not running");
    return connect(server);
  });
  return owners_.at(server);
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
  auto owner = Client::connect({"shm://" + disk_of(directory_, server) + ".socket"},
                               {.call_timeout = std::chrono::seconds(10)});
  if (owner) owners_.emplace(server, *std::move(owner));
  return owners_.contains(server);
}

std::optional<ClusterStatus> Cluster::status_of(Host server) {
  if (!processes_.is_running(server) || !connect(server)) return std::nullopt;
  auto status = owners_.at(server).cluster_status();
  return status ? std::optional(*std::move(status)) : std::nullopt;
}

}  // namespace peerq::partition
