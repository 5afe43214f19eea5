#pragma once
// The status that a shard publishes about itself. Other shards can read nothing else of the shard, and a
// status is immutable once it is published.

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

#include "node/shard/queue_places.hpp"
#include "node/shard/shared_map.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/permissions.hpp"

namespace peerq::node {

/// The fields of a status that change rarely. Every change wakes all shards.
struct Role {
  /// This peer is the shard's active leader (`Replica::serves`).
  bool serves = false;
  errc stopped = errc::ok;
  bool clock_suspect = false;
  /// Only the interval shard sets this. It is true after a restart, while the shard's durable log still ends
  /// with the `CloseMark` of the last clean close. That mark states how far the replicated shards have
  /// applied their logs. They must apply no entry while the flag is set, or the mark would become wrong.
  bool keeps_close_mark = false;

  // Only a replicated shard sets the fields below. A field that any shard can set belongs above, and must be
  // compared in `NodeView::has_new_local_role`.

  /// The shard has seen that this peer is the active leader of both the catalog and the data shard.
  bool serves_both = false;
  /// `covers_state` is true once the shard has reapplied every change that it may have applied before a
  /// restart. `covers_access` is the same for the changes of users, rights and members (`RestartHorizon`).
  bool covers_state = true;
  bool covers_access = true;
  PeerId leader = {};
  Term term = {};
  bool is_raft_leader = false;
  /// These four fields summarise the shard's `RepairState`. `is_old_copy` means that the replica has lost
  /// entries that it had acknowledged.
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

/// The information that a shard has about the other peers.
struct PeerTable {
  /// Returns the peer's last report, however old it is, or null if there is none.
  const PeerReport* report_of(PeerId peer) const {
    const auto found = reports.find(peer);
    return found == reports.end() ? nullptr : &found->second;
  }

  std::map<PeerId, PeerReport> reports;
  /// The followers that are receiving a snapshot and have not installed it yet, each with an estimate of the
  /// bytes that it still lacks. Only the leader fills this map.
  std::map<PeerId, std::uint64_t> receiving;
};

/// The state of a shard's Raft group, as of the last heartbeat, status report, or change of role or members.
struct RaftStatus {
  /// Returns the last entry that `peer` is known to have. The result is meaningful only on the leader.
  LogIndex match_of(PeerId peer) const {
    const auto found = match.find(peer);
    return found == match.end() ? LogIndex() : found->second;
  }

  /// The members according to the newest configuration, and according to the newest committed configuration.
  std::vector<port::Server> members;
  std::vector<port::Server> committed_members;
  std::map<PeerId, LogIndex> match;
  PeerTable peers;
  /// This peer is the leader and is not transferring leadership.
  bool takes_entries = false;
  LogIndex last;
  /// The entry at which the peers compare their digests (`DigestCheck`). The leader chooses an entry
  /// that it has just applied.
  LogIndex compared_at;
  SteadyTime led_at;
};

/// The queues, users and desired members, as of one entry of the catalog.
struct CatalogView {
  /// Returns the id of the queue to which `part` belongs. Each part of a spread queue has an id of its own.
  /// `part` may also be the id of the queue itself.
  QueueId queue_of(QueueId part) const noexcept {
    const QueueId* const queue = engine::is_spread(part) ? part_blocks.find(engine::queue_of(part)) : nullptr;
    return queue != nullptr ? *queue : engine::queue_of(part);
  }
  const QueuePlace* find_part(QueueId part) const { return queues.find(queue_of(part)); }
  /// Returns whether the queue was created and has since been deleted. `queue` may also be the id of a part.
  bool has_deleted(QueueId queue) const {
    return engine::is_assigned(queue, next_queue) && find_part(queue) == nullptr && !queues.has_failed();
  }

  QueuePlaces queues;
  /// The ids in `queues` that are topics. The set is complete only if `ShardStatus::has_all_queues` is true.
  SharedMap<QueueId, std::monostate> topics;
  /// Finds the queue of a part, if the queue was created unspread and was spread later. The new parts of such
  /// a queue take their ids from a separate block of ids (`engine::Spreading::part_block`). The key is the id
  /// of that block, and the value is the id of the queue.
  SharedMap<QueueId, QueueId> part_blocks;
  /// Set when `part_blocks` gets its first element, and never reset.
  bool has_part_blocks = false;
  /// The queues that are being spread (S86).
  std::map<QueueId, SpreadStatus> spreading;
  /// Rises whenever a queue may have got more parts.
  std::uint64_t parts_version = 0;
  /// The catalog's counter of queue ids, which tells whether an id has been assigned (`engine::is_assigned`).
  QueueId next_queue;
  std::shared_ptr<const port::Permissions> permissions = std::make_shared<port::Permissions>();
  /// Rises whenever a user may have lost a right.
  std::uint64_t users_version = 0;
  /// The desired members. The list is empty if the membership was never changed.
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

/// What the catalog's leader has found out about *takeovers*. In a takeover, a newly joined peer gets the
/// vote and the replicas of an unreachable member (cluster/takeover.hpp).
struct Takeovers {
  /// The term in which the leader made these findings.
  Term term;
  /// The members that are not going to take over any vote or replica.
  std::set<PeerId> ruled_out = {};
  /// The members that have never been ready since they joined, or have not sent a status report yet.
  std::set<PeerId> new_peers = {};
  /// The standbys that have been silent for so long that nothing counts on their return.
  std::set<PeerId> gone_standbys = {};

  friend bool operator==(const Takeovers&, const Takeovers&) = default;
};

struct ShardStatus {
  Role role;
  /// The full error whose code is `Role::stopped`.
  Error stopped;
  /// The number of times that `Role::serves_both` has become true. A reader can tell from it that leadership
  /// was lost and regained between two reads.
  std::uint64_t activations = 0;
  /// The number of terms in which this replica has seen a leader, and the last of these terms.
  std::uint64_t elections = 0;
  Term led_term;
  /// The time at which this replica first had nearly all entries that its leader had committed. It is never
  /// reset.
  std::optional<SteadyTime> caught_up_at;
  /// The state of the Raft group, or null if the shard is not replicated.
  std::shared_ptr<const RaftStatus> raft;
  /// The catalog's contents. Only the catalog shard fills this field.
  std::shared_ptr<const CatalogView> catalog = std::make_shared<const CatalogView>();
  /// The peers whose reported zone is recorded in the catalog. Only the catalog's leader fills this set, and
  /// only if there are spread shards.
  std::set<PeerId> peers_with_known_zone;
  Takeovers takeovers;
  /// The queues that this shard stores, and the total number of their schedules. The catalog leaves both
  /// fields empty.
  SharedMap<QueueId, std::monostate> queues;
  std::uint64_t schedules = 0;
  /// The open sessions. Only the data shard fills this map, because it decides how long a session lives.
  SharedMap<SessionId, SessionInfo> sessions;
  /// False until a scan has read all queues into `queues`, or into `catalog`.
  bool has_all_queues = true;
  /// True while a scan is still reading `catalog` or `sessions` from the tables.
  /// - A replicated shard applies no entry meanwhile. To the other shards, it looks as if it had not caught
  ///   up with its leader yet.
  /// - A single node keeps applying entries. The sessions in `sessions` are up to date, but those that the
  ///   scan has not reached may be missing.
  bool is_loading = false;
  /// As in `ClusterStatus`. Only the data shard of the main store fills this field.
  std::uint32_t tolerated_failures = 0;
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
  /// Sets the function that is called on a shard's strand after the shard has published a change. A change of
  /// the `RaftStatus` alone does not count. The function must do no more than post a task. Set it before the
  /// node starts.
  void observe(std::function<void()> observer) { observer_ = std::move(observer); }
  void notify() const {
    if (observer_) observer_();
  }
  std::shared_ptr<const ShardStatus> get(ShardId shard) const {
    const std::lock_guard lock(mutex_);
    return statuses_[shard.value];
  }
  /// Returns a number that starts at 1 and rises with every `publish`.
  std::uint64_t version() const noexcept { return version_.load(std::memory_order_acquire); }
  /// Returns all statuses, by shard id.
  Statuses all() const {
    const std::lock_guard lock(mutex_);
    return statuses_;
  }

  /// Records which replicas of spread shards have stopped, on any peer. On the main store's leader, the
  /// `Balancer` calls this each time it plans where replicas live. The set is unknown (`nullopt`) before the
  /// first call, and while the `Balancer` pauses.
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
