#pragma once
// The `peerq serve` processes of one trial, and their operator.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "harness/partition/network.hpp"
#include "harness/partition/processes.hpp"
#include "peerq/client.hpp"
#include "reachability.hpp"

namespace peerq::partition {

inline constexpr std::size_t servers_per_zone = 2;

struct ClusterShape {
  /// The members when the load begins.
  std::size_t servers = 3;
  /// "tcp" or "tls".
  std::string scheme = "tcp";
  /// The servers that can join later.
  std::size_t spares = 1;
  /// All servers share one certificate, list only the first three, and answer readiness probes.
  bool auto_join = false;
  /// The first `servers_per_zone` servers are one zone, and so on.
  bool has_zones = false;

  std::size_t host_count() const noexcept { return servers + spares; }
};

/// The initial members run on the first hosts, and the spare servers on the next ones. The operator reaches
/// each server over shared memory, which network faults do not affect.
class Cluster {
 public:
  /// Creates keys, certificates and data directories.
  Cluster(const Network& network, Processes& processes, std::string directory, ClusterShape shape);

  /// The directory that contains the server's data directory. It may be a mount point.
  static std::string disk_of(const std::string& directory, Host server);

  const ClusterShape& shape() const noexcept { return shape_; }
  const Hosts& members() const noexcept { return members_; }
  Hosts running();
  Host spare() const noexcept { return shape_.servers; }
  std::string address_of(Host server) const;

  /// Starts the members, and waits until all have joined.
  void form();
  void start(Host server);
  void stop(Host server);
  void kill(Host server);
  /// Kills the server and deletes its data directory.
  void wipe(Host server);
  /// While it is set, each sync of the server takes 500 ms.
  void set_slow_disk(Host server, bool is_slow) const;
  void make_leader(Host server);
  /// Replaces a member by the spare server, and waits until the change is complete on `through`.
  void replace(Host member, Host through);
  /// Starts the spare server as a new member that stores replicas. It has not joined yet on return.
  void add_spare(bool votes);
  /// Returns when the removal is committed. The server keeps running.
  void remove(Host member);
  /// With `auto_join`: waits until the server's readiness probe succeeds. It is a member from then on.
  void await_ready(Host server);
  /// Runs `peerq cluster leave` for all these servers at once, and stops each when its command has returned.
  void leave(const Hosts& servers);
  /// Waits until a member shows a replica that is joining or leaving.
  void await_move();
  /// Waits until exactly the members are peers, each has a replica, nothing moves, every shard has a
  /// leader that reaches its three replicas, and no zone is a risk.
  void await_settled();

  /// A connection as the server's owner. Waits until the server accepts it.
  Client& owner_of(Host server);
  /// Where the replicas are. Call it before the fault.
  ShardLayout layout();
  /// What `observer` reports about `server`.
  PeerStatus report_about(Host server, Host observer);
  /// The last log entry that the server has applied; 0 while it does not answer.
  std::uint64_t applied_by(Host server);
  /// The last log entry that any running member has applied.
  std::uint64_t latest_applied();
  std::uint64_t latest_term();
  /// Waits until all members have applied the same entries, and throws if their states differ. Needs a
  /// cluster without load.
  void check_agreement();

 private:
  std::string socket_of(Host server) const;
  std::vector<std::string> command_for(Host server) const;
  bool is_ready(Host server);
  bool connect(Host server);
  std::optional<ClusterStatus> status_of(Host server);
  /// The member through which the cluster is changed and watched.
  Host coordinator() const { return *members_.begin(); }
  bool has_members(const ClusterStatus& status) const;
  bool is_settled(const ClusterStatus& status) const;

  const Network& network_;
  Processes& processes_;
  const std::string directory_;
  const ClusterShape shape_;
  Hosts members_;
  std::map<Host, std::uint64_t> ids_;
  std::map<Host, Client> owners_;
};

}  // namespace peerq::partition
