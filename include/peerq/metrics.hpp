#pragma once
// Figures for monitoring a node; see `metrics` and `readiness` of `Node` and `Client`.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/base/time.hpp"
#include "peerq/queue_views.hpp"

namespace peerq {

struct MetricsOptions {
  /// The most queues that are reported one by one. If the peer stores more, those with the most messages are
  /// chosen. A chosen queue stays until another has twice its peak, which halves every five minutes.
  std::size_t max_queues = 200;
  /// The most users that are reported one by one: those with the most requests.
  std::size_t max_users = 200;
};

/// This peer's copy of a queue, or of one partition of a spread queue.
struct QueueMetrics {
  std::string name = {};
  /// 0 unless the queue is spread.
  std::uint32_t partition = 0;
  /// This peer serves the copy, so the figures are current. A follower's may lag.
  bool is_leader = true;
  QueueStatistics statistics = {};
};

/// Sums over all queues that this peer stores. One call reads at most 4,096 queues besides those that it
/// reports; the others count as they were when a call last read them. With 100,000 queues and a call every
/// 15 s, the sums are therefore up to about six minutes old.
struct QueueTotals {
  /// Each partition counts as a queue.
  std::uint64_t queues = 0;
  std::uint64_t ready = 0;
  std::uint64_t delayed = 0;
  std::uint64_t in_flight = 0;
  std::uint64_t parked = 0;
  std::uint64_t bytes = 0;
  /// The highest `QueueStatistics::oldest_age`.
  Milliseconds oldest_age{0};
};

/// Finished requests since the node was opened, over all protocols. A request counts at the peer that the
/// caller talks to, wherever it is served.
struct UsageMetrics {
  /// A batch is one request. An SQS action can take several.
  std::uint64_t requests = 0;
  /// The encoded size of the messages in sends and transactions, and of those that were received.
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;
};

struct UserMetrics {
  /// As `UserIdentity::id`. The node's owner has id 0 and an empty name.
  std::uint64_t id = 0;
  std::string name = {};
  UsageMetrics usage = {};
};

/// Durations since the node was opened.
struct LatencyHistogram {
  /// The inclusive upper bounds of the buckets, in microseconds.
  static constexpr std::array<std::int64_t, 16> bounds_us{
      100,    250,     500,     1'000,   2'500,     5'000,     10'000,    25'000,
      50'000, 100'000, 250'000, 500'000, 1'000'000, 2'500'000, 5'000'000, 10'000'000};

  /// Not cumulative. The last bucket has what exceeds all bounds.
  std::array<std::uint64_t, bounds_us.size() + 1> buckets{};
  std::uint64_t count = 0;
  Microseconds sum{0};
};

struct DiskMetrics {
  /// The size of the data files, including those of spread shards.
  std::uint64_t used_bytes = 0;
  /// What the file system has available; empty if unknown.
  std::optional<std::uint64_t> free_bytes = {};
  /// `NodeOptions::max_disk_bytes`; 0 = no limit.
  std::uint64_t limit_bytes = 0;
  /// About how many bytes of messages fit before sends get `storage_full`.
  std::uint64_t send_room_bytes = 0;
  /// As `PeerStatus::is_disk_slow` and `PeerStatus::is_disk_low`.
  bool is_slow = false;
  bool is_low = false;
  /// The requests that this peer has refused because their data did not fit on its disk.
  std::uint64_t refusals = 0;
};

struct MemoryMetrics {
  /// Of the whole process, without mapped files and shared memory; empty if unknown.
  std::optional<std::uint64_t> resident_bytes = {};
  /// `NodeOptions::memory_budget`, and the changes that wait in memory for a checkpoint.
  std::uint64_t budget_bytes = 0;
  std::uint64_t unsaved_bytes = 0;
  /// Requests that wait to be written, or for space in a full queue.
  std::uint64_t waiting_bytes = 0;
};

/// This peer's replica of the catalog, the data shard or a spread shard.
struct ShardMetrics {
  /// "catalog", "data", or "data-N" for the spread shard N.
  std::string name = {};
  /// The id of the peer that leads the shard; 0 if this peer hears from none.
  std::uint64_t leader = 0;
  bool is_leader = false;
  /// The replica serves nothing, usually because it is corrupt.
  bool is_stopped = false;
  /// The Raft term, and how many elections with a winner this replica has seen since it was opened. Both are
  /// 0 on a single node.
  std::uint64_t term = 0;
  std::uint64_t elections = 0;
  /// The last entry that this replica has applied, and how many later ones it knows of.
  std::uint64_t applied = 0;
  std::uint64_t lag = 0;
  /// On the leader: how many entries the replica that is furthest behind lacks. A standby that has been
  /// silent for 10 minutes is left out.
  std::uint64_t follower_lag = 0;
};

/// This peer's connection to another member of the cluster.
struct LinkMetrics {
  std::uint64_t peer = 0;
  bool is_connected = false;
};

/// What one peer knows. The parts are read one after another, not at one instant.
struct Metrics {
  /// Sorted by name and partition. System queues are left out, also of the totals. So are topics, whose
  /// counters `Topic::statistics` returns.
  std::vector<QueueMetrics> queues = {};
  std::uint64_t queues_omitted = 0;
  QueueTotals totals = {};

  /// The users that have made a request, sorted by name.
  std::vector<UserMetrics> users = {};
  std::uint64_t users_omitted = 0;
  /// Of all users, including omitted and removed ones.
  UsageMetrics usage = {};

  /// Of successful send requests: from their arrival at this peer until they are committed.
  LatencyHistogram send_latency = {};
  /// Send requests that ended with an error.
  std::uint64_t failed_sends = 0;
  /// Of the log entries that this peer has proposed as leader: until a majority has them on disk.
  LatencyHistogram commit_latency = {};

  DiskMetrics disk = {};
  MemoryMetrics memory = {};
  std::vector<ShardMetrics> shards = {};
  /// The spread shards of the whole cluster, including those without a replica on this peer.
  std::uint64_t spread_shards = 0;
  /// Empty on a single node.
  std::vector<LinkMetrics> links = {};
  /// Of this peer's checkpoints. Under load, calls wait for a slow one.
  LatencyHistogram checkpoint_latency = {};
  /// As in `ClusterStatus`, and up to a second old. Empty on a single node, and from a server of 0.6.0.
  std::optional<std::uint64_t> tolerated_failures = {};
};

/// Whether a node can serve requests now. `HttpServer` shows it at `/healthz` and `/readyz`, which take GET
/// and HEAD, and answer `ok` or the reason in one line.
struct Readiness {
  /// The node is open and has not failed.
  bool alive = false;
  /// It is alive, can commit requests, and has disk space for sends. A peer has also caught up with the
  /// leaders of all its shards since it was opened.
  ///
  /// A shard has caught up when it has all that its leader had committed a second ago. A spread shard without
  /// a leader delays that by at most 10 s. Any peer also waits until it has repeated the declarations that it
  /// accepted without a quorum. A new peer waits until every shard has all its voters, so a replacement first
  /// takes over the vote and the replicas of the departed peer. Its calls work meanwhile. A restarted peer
  /// waits up to 10 minutes for such a repair, which for a shard without a majority ends only with
  /// `recover_shard`. Load, the move of a replica, and a slow or nearly full disk do not make a ready peer
  /// unready.
  bool ready = false;
  /// Why it is not ready.
  std::string reason = {};
  /// Set while a peer has no quorum: for at least this long it has had no leader.
  std::optional<Milliseconds> without_quorum = {};
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
