#pragma once
// The `peerq serve` processes of one trial, and their operator.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "network.hpp"
#include "peerq/client.hpp"
#include "processes.hpp"

namespace peerq::partition {

struct ClusterShape {
  std::size_t servers = 3;
  /// "tcp" or "tls".
  std::string scheme = "tcp";
};

/// The initial members run on the first hosts, and a spare server can join on the next one. The operator
/// reaches each server over shared memory, which network faults do not affect.
class Cluster {
 public:
  /// Creates keys, certificates and data directories.
  Cluster(Processes& processes, std::string directory, ClusterShape shape);

  /// The directory that contains the server's data directory. It may be a mount point.
  static std::string disk_of(const std::string& directory, Host server);

  const Hosts& members() const noexcept { return members_; }
  Host spare() const noexcept { return shape_.servers; }
  std::string address_of(Host server) const;

  /// Starts the members, and creates the user and the queues of the workload.
  void form();
  void start(Host server);
  void stop(Host server);
  void kill(Host server);
  void make_leader(Host server);
  /// Replaces a member by the spare server, and waits until the change is complete on `through`.
  void replace(Host member, Host through);
  /// Starts the spare server as a new member that stores replicas. It has not joined yet on return.
  void add_spare(bool votes);
  /// Returns when the removal is committed. The server keeps running.
  void remove(Host member);
  /// Waits until a member shows a replica that is joining or leaving.
  void await_move();
  /// Waits until exactly the members are peers, each has a replica, nothing moves, and every shard has a
  /// leader that reaches its three replicas.
  void await_settled();

  /// A connection as the server's owner. Waits until the server accepts it.
  Client& owner_of(Host server);
  /// The last log entry that the server has applied; 0 while it does not answer.
  std::uint64_t applied_by(Host server);
  /// The last log entry that any running member has applied.
  std::uint64_t latest_applied();
  std::uint64_t latest_term();
  /// Waits until all members have applied the same entries, and throws if their states differ. Needs a
  /// cluster without load.
  void check_agreement();

 private:
  bool connect(Host server);
  std::optional<ClusterStatus> status_of(Host server);
  /// The member through which the cluster is changed and watched.
  Host coordinator() const { return *members_.begin(); }
  bool is_settled(const ClusterStatus& status) const;

  Processes& processes_;
  const std::string directory_;
  const ClusterShape shape_;
  Hosts members_;
  std::map<Host, std::uint64_t> ids_;
  std::map<Host, Client> owners_;
};

}  // namespace peerq::partition
