#pragma once
// What the dashboard and the tool show beyond `ClusterStatus`. It is not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/queue_service.hpp"

namespace peerq::detail {

using port::DiskUsage;

struct ClusterDetails {
  ClusterStatus status = {};
  /// By peer id, up to about two seconds old. The figures travel through the leader, so another peer's are
  /// missing if it or the leader is unreachable.
  std::map<std::uint64_t, DiskUsage> disks = {};
};

/// As `QueueService::cluster_status`.
PEERQ_API Result<ClusterDetails> cluster_details(QueueService& service);

/// A shard, and how many of its replicas can be counted on.
struct CountedShard {
  /// Where the shard's leader does not know whether a replica is reachable, its peer's status stands in.
  ShardSummary shard = {};
  /// Replicas that are complete, reachable and free of problems.
  std::size_t working = 0;
  /// Replicas that would count as working if they were known to be reachable.
  std::size_t unknown = 0;
  /// How many the shard should have with the present members.
  std::size_t wanted = 0;

  bool is_short() const noexcept { return working + unknown < wanted; }
};

/// For one of `status.shards`.
PEERQ_API CountedShard count_spread_shard(const ClusterStatus& status, const ShardSummary& shard);

/// For the catalog and the queues that are not spread, which every voter and learner stores, and which
/// `status.shards` leaves out. Its summary has only a leader and replicas, and neither on a single node.
PEERQ_API CountedShard count_main_store(const ClusterStatus& status);

/// What one peer stores and leads, including the main store.
struct PeerShare {
  /// Without those that are lost or still being copied.
  std::size_t replicas = 0;
  std::size_t led_shards = 0;
};

PEERQ_API PeerShare share_of_peer(const ClusterStatus& status, std::uint64_t peer);

/// Returns the peer's address, or its id if that does not identify it: on a single node, after its removal,
/// or while it is being replaced at the same address.
PEERQ_API std::string peer_label(const ClusterStatus& status, std::uint64_t peer);

/// As `warnings_of`, but other peers are named by `peer_label`.
PEERQ_API std::vector<std::string> labeled_warnings(const ClusterStatus& status, const PeerStatus& peer);

/// One attempt to have the removal of `peer`, which answers `service` and has reported `status`, recorded.
/// `obstacle` is what has prevented that so far, and becomes ok once it is recorded.
/// **Errors** those that would not pass.
PEERQ_API Result<void> try_to_leave(QueueService& service, std::uint64_t peer, const ClusterStatus& status,
                                    Error& obstacle, Milliseconds timeout);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
