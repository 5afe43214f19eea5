#pragma once
// Gives one shard its view of the node: the shard's own status, which it edits, and the statuses that the
// other shards have published.
//
// A shard publishes its status at the end of a step. Only afterwards are its messages to other shards
// delivered and its requests completed. In turn, a shard reads the other statuses only after it has taken new
// work from its mailbox. So if shard A changes its status and then sends a message to shard B, B sees the new
// status when it handles that message. Likewise, if A answers a caller and that caller then sends a request
// to B, B sees the status that A had when it answered.
//
// A spread shard has no catalog of its own. It sees the catalog of its peer's main store (`root` in the
// code).

#include <array>
#include <cstdint>
#include <span>

#include "call/inline.hpp"
#include "node/shard/replica.hpp"
#include "node/shard/scans.hpp"

namespace peerq::node {

/// The shards of the main store that a cluster replicates. The same peer leads both, because creating a queue
/// changes both.
inline constexpr std::array leader_shards{catalog_shard, data_shard};

/// **Thread** the shard's strand.
class NodeView {
 public:
  NodeView(const Context& context, StatusBoard& board, Replica& replica)
      : context_(context), board_(board), replica_(replica) {}

  /// Reads the newest statuses of the other shards. Returns whether any status was published since the last
  /// call.
  PEERQ_INLINE bool refresh() {
    const StatusBoard* const root = context_.is_spread() ? context_.spread->root.get() : nullptr;
    const std::uint64_t version = board_.version() + (root != nullptr ? root->version() : 0);
    if (version == version_) return false;
    version_ = version;
    read_statuses(root);
    return true;
  }
  /// Publishes this shard's status if it has changed.
  PEERQ_INLINE void publish() {
    if (is_edited_ || replica_.group != nullptr || has_new_local_role()) publish_changes();
  }

  /// Returns this shard's status for modification. The next `publish` then wakes all shards.
  ShardStatus& edit() noexcept {
    is_edited_ = true;
    return own_;
  }
  /// Brings this shard's `RaftStatus` up to date. References that `raft` returned earlier become invalid.
  void update_raft();
  /// Starts the scans that read all queues and sessions into this shard's status. The shard must not be the
  /// catalog.
  void load_queues(Scans& scans);
  /// Updates this shard's status with the queues and sessions that the last applied entry has changed.
  void note_applied(std::span<const engine::Command> commands);

  /// See `ShardStatus::is_loading`.
  bool is_loading() const noexcept { return own_.is_loading; }
  std::size_t shards() const noexcept { return others_.size(); }
  /// Returns a shard's status. In this shard's own status, `role` and `stopped` are as of the end of the
  /// previous step.
  const ShardStatus& operator[](ShardId shard) const noexcept {
    return shard == replica_.id ? own_ : *others_[shard.value];
  }
  Role role(ShardId shard) const { return shard == replica_.id ? own_role() : (*this)[shard].role; }
  const RaftStatus& raft(ShardId shard) const noexcept { return *(*this)[shard].raft; }
  const CatalogView& catalog() const noexcept { return *(*this)[catalog_shard].catalog; }
  /// Returns the status of the main store's data shard, which lists the open sessions.
  const ShardStatus& root_data() const noexcept {
    return context_.is_spread() ? *root_data_ : (*this)[data_shard];
  }
  const SharedMap<SessionId, SessionInfo>& sessions() const noexcept { return root_data().sessions; }
  /// Returns this shard's row in the shard map, or null if it has none. The shard must be a spread shard.
  const engine::ShardPlace* place() const noexcept { return catalog().shards->find(context_.spread->shard); }
  /// Returns the replicated shards of this store, which must all have the same leader. In the main store they
  /// are the catalog and the data shard. The store of a spread shard has only that shard.
  std::span<const ShardId> led_together() const noexcept {
    return std::span(leader_shards).last(context_.is_spread() ? 1 : leader_shards.size());
  }

  bool serves(ShardId shard) const noexcept {
    return shard == replica_.id ? replica_.serves : (*this)[shard].role.serves;
  }
  bool is_stopped(ShardId shard) const noexcept {
    return shard == replica_.id ? replica_.is_stopped() : (*this)[shard].role.is_stopped();
  }
  /// Returns whether this peer is the active leader of all shards in `led_together`.
  bool serves_both() const noexcept {
    return (context_.is_spread() || serves(catalog_shard)) && serves(data_shard);
  }
  bool can_lead() const noexcept { return !is_stopped(catalog_shard) && !is_stopped(data_shard); }
  /// Returns whether this peer's catalog is recent enough to check logins and rights (`RestartHorizon`).
  bool knows_access() const { return role(catalog_shard).covers_access; }
  /// Returns the cluster's active leader as far as this peer knows, or 0 if it knows none.
  PeerId active_leader() const;

 private:
  void read_statuses(const StatusBoard* root);
  void publish_changes();
  bool keeps_close_mark() const noexcept {
    return replica_.opening.follows_close_mark && replica_.is_opening();
  }
  /// Returns whether the role differs from the published role. Compares only the fields that an unreplicated
  /// shard can change.
  PEERQ_INLINE bool has_new_local_role() const noexcept {
    const Role& role = own_.role;
    return role.serves != replica_.serves || role.stopped != replica_.stopped.code ||
           role.clock_suspect != context_.clock_suspect || role.keeps_close_mark != keeps_close_mark();
  }
  Role own_role() const;
  ScanProgress load_queue_slice(QueueId& after);
  ScanProgress load_session_slice(SessionId& after, SharedMap<SessionId, SessionInfo>& loaded);
  void update_queue(QueueId queue);
  void update_session(SessionId session);

  const Context& context_;
  StatusBoard& board_;
  Replica& replica_;
  ShardStatus own_;
  /// The published statuses, by shard id. They are at least as new as the board version `version_`.
  StatusBoard::Statuses others_ = board_.all();
  std::shared_ptr<const ShardStatus> root_data_ = std::make_shared<const ShardStatus>();
  std::uint64_t version_ = 0;
  bool is_edited_ = true;
  bool has_new_raft_ = false;
};

}  // namespace peerq::node
