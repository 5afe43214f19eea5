#pragma once
// The node as one shard sees it: its own status, which it edits, and those that the others have published.
//
// A shard publishes at the end of a step, before its messages are delivered and its requests are completed.
// It reads the others' after it has emptied its mailbox. So a request or a message never meets a status that
// is older than what caused it.
//
// A spread shard sees the catalog of its peer's root in place of one of its own.

#include <array>
#include <cstdint>
#include <span>

#include "call/inline.hpp"
#include "shard/replica.hpp"
#include "shard/scans.hpp"

namespace peerq::node {

/// One peer leads these shards, because creating a queue takes both. In a cluster they are replicated.
inline constexpr std::array leader_shards{catalog_shard, data_shard};

/// **Thread** the shard's strand.
class NodeView {
 public:
  NodeView(const Context& context, StatusBoard& board, Replica& replica)
      : context_(context), board_(board), replica_(replica) {}

  /// Reads the others' newest statuses. Returns whether anything was published since the last call.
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

  /// For a change of this shard's status. `publish` then wakes all shards.
  ShardStatus& edit() noexcept {
    is_edited_ = true;
    return own_;
  }
  /// Brings this shard's `RaftStatus` up to date. Earlier results of `raft` become invalid.
  void update_raft();
  /// For a shard of queues: starts to read all its queues and sessions.
  void load_queues(Scans& scans);
  /// Reads the queues and sessions that the last entry has changed.
  void note_applied(std::span<const engine::Command> commands);

  /// See `ShardStatus::is_loading`.
  bool is_loading() const noexcept { return own_.is_loading; }
  std::size_t shards() const noexcept { return others_.size(); }
  /// `role` and `stopped` of this shard's own status are those of its last step.
  const ShardStatus& operator[](ShardId shard) const noexcept {
    return shard == replica_.id ? own_ : *others_[shard.value];
  }
  Role role(ShardId shard) const { return shard == replica_.id ? own_role() : (*this)[shard].role; }
  const RaftStatus& raft(ShardId shard) const noexcept { return *(*this)[shard].raft; }
  const CatalogView& catalog() const noexcept { return *(*this)[catalog_shard].catalog; }
  /// The data shard of the root, which has the open sessions.
  const ShardStatus& root_data() const noexcept {
    return context_.is_spread() ? *root_data_ : (*this)[data_shard];
  }
  const SharedMap<SessionId, SessionInfo>& sessions() const noexcept { return root_data().sessions; }
  /// For a spread shard: its row in the shard map, or null.
  const engine::ShardPlace* place() const noexcept { return catalog().shards->find(context_.spread->shard); }
  /// The replicated shards that have one leader, including this one.
  std::span<const ShardId> led_together() const noexcept {
    return std::span(leader_shards).last(context_.is_spread() ? 1 : leader_shards.size());
  }

  bool serves(ShardId shard) const noexcept {
    return shard == replica_.id ? replica_.serves : (*this)[shard].role.serves;
  }
  bool is_stopped(ShardId shard) const noexcept {
    return shard == replica_.id ? replica_.is_stopped() : (*this)[shard].role.is_stopped();
  }
  /// Whether this peer serves all shards of `led_together`.
  bool serves_both() const noexcept {
    return (context_.is_spread() || serves(catalog_shard)) && serves(data_shard);
  }
  bool can_lead() const noexcept { return !is_stopped(catalog_shard) && !is_stopped(data_shard); }
  /// Whether logins and rights can be checked here.
  bool knows_access() const { return role(catalog_shard).covers_access; }
  /// In a cluster: the peer that serves requests as far as is known here; 0 = none.
  PeerId active_leader() const;

 private:
  void read_statuses(const StatusBoard* root);
  void publish_changes();
  bool keeps_close_mark() const noexcept {
    return replica_.opening.follows_close_mark && replica_.is_opening();
  }
  /// Compares all fields of `own_role` that can change in a shard that is not replicated.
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
  /// By shard id, and the version of the board that they have at least.
  StatusBoard::Statuses others_ = board_.all();
  std::shared_ptr<const ShardStatus> root_data_ = std::make_shared<const ShardStatus>();
  std::uint64_t version_ = 0;
  bool is_edited_ = true;
  bool has_new_raft_ = false;
};

}  // namespace peerq::node
