#pragma once
// Keeps a restarted peer from answering from an older state than it had before the restart.
//
// The log does not record which entries are committed, so a restarted peer begins at its last checkpoint and
// reapplies the later entries once a leader confirms them. Until then, the peer's tables may lack changes
// that it had already applied, and the peer must not answer from these tables.
//
// The peer answers stale reads once both the catalog and the data shard have reapplied every entry that they
// may have applied before the restart. To check a login or a user's rights, the peer needs only the entries
// that change users, rights or members. The catalog writes a checkpoint after each such change, so after most
// crashes these checks need not wait at all.
//
// After a crash, the peer must assume that it had applied every entry in its log, except those that a leader
// later truncates. After a clean close it knows better, because the close writes a `CloseMark` that names the
// last applied entries. The mark is stored in the interval shard's log, and is valid only while it is the
// last entry there. Applying further entries would make the mark wrong. After the next open, the peer
// therefore first invalidates the mark by writing another entry to that log.

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::node {

/// The index up to which a replicated shard must have applied its log before this peer answers from its own
/// tables.
class RestartHorizon {
 public:
  /// Records that the entry may have been applied before the restart. Call it in log order.
  void include(LogIndex index, bool changes_access) noexcept {
    state_ = index;
    if (changes_access) access_ = index;
  }
  /// Records that the entries from index `from` on conflict with the leader's log, and so were never applied.
  void truncate(LogIndex from) noexcept {
    const LogIndex kept(from.value - 1);
    state_ = std::min(state_, kept);
    access_ = std::min(access_, kept);
  }
  /// Blocks all answers until a snapshot is installed. Call it if the log cannot tell which entries were
  /// applied.
  void await_snapshot() noexcept { state_ = access_ = unreachable; }
  void snapshot_installed() noexcept { state_ = access_ = LogIndex(); }

  /// Blocks all answers until the Raft configuration that adds this peer is applied. Before that point, a new
  /// peer replays the cluster's history, and could accept the login of a user who was removed long ago.
  void await_membership() noexcept { member_from_ = unreachable; }
  void became_member(LogIndex configuration) noexcept {
    member_from_ = std::min(member_from_, configuration);
  }

  /// Returns whether the tables, applied up to `applied`, have every change that this peer has ever applied.
  bool covers_state(LogIndex applied) const noexcept { return applied >= std::max(state_, member_from_); }
  /// Like `covers_state`, but considers only changes of users, rights and members.
  bool covers_access(LogIndex applied) const noexcept { return applied >= std::max(access_, member_from_); }
  /// Returns the last entry that this peer may have applied, before or after the restart.
  LogIndex highest(LogIndex committed) const noexcept { return std::max(committed, state_); }

 private:
  static constexpr LogIndex unreachable{std::numeric_limits<std::uint64_t>::max()};

  LogIndex state_;
  LogIndex access_;
  LogIndex member_from_;
};

/// The content of the log entry that marks a clean close of a peer. The peer has never applied an entry of
/// the catalog beyond the index `catalog`, nor an entry of the data shard beyond `data`. The log entry has
/// the type `barrier`, and encodes each index as 8 little-endian bytes.
struct CloseMark {
  LogIndex catalog;
  LogIndex data;

  SharedBytes encode() const;
  /// Returns nothing for the empty entry that a single node or an older version writes.
  static std::optional<CloseMark> decode(Bytes body) noexcept;
};

}  // namespace peerq::node
