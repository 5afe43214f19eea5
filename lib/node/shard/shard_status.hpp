#pragma once
// What a shard publishes about itself. It is all that the other shards can read of it, and it is immutable
// once published.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "peerq/port/peer_network.hpp"
#include "peerq/port/permissions.hpp"
#include "shard/queue_places.hpp"
#include "shard/shared_map.hpp"

namespace peerq::node {

/// The part of a status that changes rarely. Every change wakes all shards.
struct Role {
  /// See `Replica::serves`.
  bool serves = false;
  errc stopped = errc::ok;
  bool clock_suspect = false;
  /// Of the interval shard: the mark of a clean close says how far this peer has applied, and is not
  /// superseded on disk yet. The replicated shards must not apply anything.
  bool keeps_close_mark = false;

  // `NodeView::has_new_local_role` compares the fields above. The rest is only for a replicated shard.

  /// It has seen that this peer serves both the catalog and the data shard.
  bool serves_both = false;
  /// See `RestartHorizon`.
  bool covers_state = true;
  bool covers_access = true;
  PeerId leader = {};
  Term term = {};
  bool is_raft_leader = false;
  /// See `RaftState`.
  bool is_old_copy = false;
  bool is_receiving = false;
  bool lacks_space = false;
  bool needs_quarantine = false;
  /// See `Replica::is_beyond_repair`.
  bool is_beyond_repair = false;

  bool is_stopped() const noexcept { return stopped != errc::ok; }
  friend bool operator==(const Role&, const Role&) = default;
};

/// The last status report of a peer about one shard.
struct PeerReport {
  port::StatusReport status;
  SteadyTime at;
};

/// What a shard knows of the other peers.
struct PeerTable {
  /// The last report of any age, or null.
  const PeerReport* report_of(PeerId peer) const {
    const auto found = reports.find(peer);
    return found == reports.end() ? nullptr : &found->second;
  }

  std::map<PeerId, PeerReport> reports;
  /// On the leader: the followers that are receiving a snapshot and have not installed it yet, with an
  /// estimate of the bytes that each lacks.
  std::map<PeerId, std::uint64_t> receiving;
};

/// A shard's Raft group, as of its last heartbeat, status report, or change of role or members.
struct RaftStatus {
  /// On the leader: the last entry that the peer is known to have.
  LogIndex match_of(PeerId peer) const {
    const auto found = match.find(peer);
    return found == match.end() ? LogIndex() : found->second;
  }

  /// By the newest configuration, and by the newest committed one.
  std::vector<port::Server> members;
  std::vector<port::Server> committed_members;
  std::map<PeerId, LogIndex> match;
  PeerTable peers;
  /// This peer is the leader and is not transferring leadership.
  bool takes_entries = false;
  LogIndex last;
  /// The entry of the `DigestCheck`, which the leader had applied a moment ago.
  LogIndex compared_at;
  SteadyTime led_at;
};

/// The queues, users and desired members, as of one entry of the catalog.
struct CatalogView {
  /// The queue that has this id, or a part with it.
  QueueId queue_of(QueueId part) const noexcept {
    const QueueId* const queue = engine::is_spread(part) ? part_blocks.find(engine::queue_of(part)) : nullptr;
    return queue != nullptr ? *queue : engine::queue_of(part);
  }
  const QueuePlace* find_part(QueueId part) const { return queues.find(queue_of(part)); }
  /// Whether the queue, or that of which it is a part, has been created and deleted.
  bool has_deleted(QueueId queue) const {
    return engine::is_assigned(queue, next_queue) && find_part(queue) == nullptr && !queues.has_failed();
  }

  QueuePlaces queues;
  /// Those of `queues` that are topics; see `ShardStatus::has_all_queues`.
  SharedMap<QueueId, std::monostate> topics;
  /// The queues that were created shared and spread later, by `engine::Spreading::part_block`.
  SharedMap<QueueId, QueueId> part_blocks;
  /// Set with the first of those, and never reset.
  bool has_part_blocks = false;
  /// Set with the first topic, and never reset.
  bool has_topics = false;
  /// The queues that are being spread (S86).
  std::map<QueueId, SpreadStatus> spreading;
  /// Rises whenever a queue may have got more parts.
  std::uint64_t parts_version = 0;
  /// See `engine::is_assigned`.
  QueueId next_queue;
  std::shared_ptr<const port::Permissions> permissions = std::make_shared<port::Permissions>();
  /// Rises whenever a user may have lost a right.
  std::uint64_t users_version = 0;
  /// Empty if the membership was never changed.
  std::vector<engine::MemberInfo> members;
  /// Rises whenever the desired or the actual members may have changed.
  std::uint64_t members_version = 0;
  std::shared_ptr<const engine::ShardMap> shards = std::make_shared<engine::ShardMap>();
};

/// An open session (S18).
struct SessionInfo {
  PrincipalId principal;
  Milliseconds idle;
};

/// What the catalog's leader has found out about takeovers (cluster/takeover.hpp).
struct Takeovers {
  /// The term in which this was found.
  Term term;
  /// The members to which no vote and no replica is going to move.
  std::set<PeerId> ruled_out = {};
  /// The members that are new, or have not reported yet.
  std::set<PeerId> new_peers = {};

  friend bool operator==(const Takeovers&, const Takeovers&) = default;
};

struct ShardStatus {
  Role role;
  /// The error of `Role::stopped`.
  Error stopped;
  /// How often `Role::serves_both` has become true, for a reader that has missed its being false.
  std::uint64_t activations = 0;
  /// In how many terms this replica has seen a leader, and the last of them.
  std::uint64_t elections = 0;
  Term led_term;
  /// When this replica first had nearly all that its leader has committed. It is never reset.
  std::optional<SteadyTime> caught_up_at;
  /// Null if no other peer has the shard.
  std::shared_ptr<const RaftStatus> raft;
  /// Of the catalog.
  std::shared_ptr<const CatalogView> catalog = std::make_shared<const CatalogView>();
  /// Of the catalog's leader, if there are spread shards: the peers that report the zone that `catalog` has.
  std::set<PeerId> peers_with_known_zone;
  Takeovers takeovers;
  /// Of a shard of queues: those that it knows, and the number of their schedules.
  SharedMap<QueueId, std::monostate> queues;
  std::uint64_t schedules = 0;
  /// Of the data shard, which decides how long a session lives.
  SharedMap<SessionId, SessionInfo> sessions;
  /// False until a scan has read all queues into `queues`, or into `catalog`.
  bool has_all_queues = true;
  /// `catalog` or `sessions` does not match the tables yet, which a scan is reading. A replicated shard
  /// applies no entry meanwhile, so to the others it looks like one that has not caught up. A single node
  /// does, and its `sessions` only lacks those that the scan has not reached.
  bool is_loading = false;
};

/// The newest status of every shard. **Thread** any.
class StatusBoard {
 public:
  using Statuses = std::vector<std::shared_ptr<const ShardStatus>>;

  explicit StatusBoard(std::size_t shards) : statuses_(shards, std::make_shared<const ShardStatus>()) {}

  void publish(ShardId shard, const ShardStatus& status) {
    auto published = std::make_shared<const ShardStatus>(status);
    const std::lock_guard lock(mutex_);
    statuses_[shard.value].swap(published);
    version_.fetch_add(1, std::memory_order_release);
  }
  /// `observer` is called on a shard's strand after it has published a change other than of its `RaftStatus`.
  /// It must only post. Set it before the node starts.
  void observe(std::function<void()> observer) { observer_ = std::move(observer); }
  void notify() const {
    if (observer_) observer_();
  }
  std::shared_ptr<const ShardStatus> get(ShardId shard) const {
    const std::lock_guard lock(mutex_);
    return statuses_[shard.value];
  }
  /// Rises with every `publish`. It starts at 1.
  std::uint64_t version() const noexcept { return version_.load(std::memory_order_acquire); }
  /// By shard id.
  Statuses all() const {
    const std::lock_guard lock(mutex_);
    return statuses_;
  }

  /// On the root's leader: the stopped replicas of spread shards on all peers, as of the planner's last
  /// round. They are unknown before its first one.
  void set_stopped_replicas(std::optional<std::set<ReplicaId>> replicas) {
    const std::lock_guard lock(mutex_);
    stopped_replicas_ = std::move(replicas);
  }
  bool is_replica_stopped(ReplicaId replica) const {
    const std::lock_guard lock(mutex_);
    return stopped_replicas_ && stopped_replicas_->contains(replica);
  }
  bool knows_stopped_replicas() const {
    const std::lock_guard lock(mutex_);
    return stopped_replicas_.has_value();
  }

 private:
  mutable std::mutex mutex_;
  Statuses statuses_;
  std::optional<std::set<ReplicaId>> stopped_replicas_;
  std::function<void()> observer_;
  std::atomic<std::uint64_t> version_{1};
};

}  // namespace peerq::node
