#pragma once
// The log does not record which of its entries are committed, so a restarted peer begins at its last
// checkpoint and reapplies the rest when a leader confirms it. Until then its tables may lack changes that it
// had already applied, and it must not answer from them.
//
// It answers stale reads once it has applied every entry that it may have applied before, in both shards.
// Logins and the requests of users wait only for the last such entry that changes users, rights or members.
// The catalog gets a checkpoint after each change of those, so most crashes leave none in doubt.
//
// After a crash, any entry in the log may have been applied, until a leader truncates it. A clean close
// records the real bound in the barrier that ends the interval shard's log, and the next run applies nothing
// before it has written beyond that barrier.

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::node {

/// How far a replicated shard must have applied its log before this peer answers from its own tables.
class RestartHorizon {
 public:
  /// The entry may have been applied before the restart. Called in log order.
  void include(LogIndex index, bool changes_access) noexcept {
    state_ = index;
    if (changes_access) access_ = index;
  }
  /// The entries from `from` on conflict with the leader's log, so they were never applied.
  void truncate(LogIndex from) noexcept {
    const LogIndex kept(from.value - 1);
    state_ = std::min(state_, kept);
    access_ = std::min(access_, kept);
  }
  /// The log cannot tell what was applied. Only a snapshot helps.
  void await_snapshot() noexcept { state_ = access_ = unreachable; }
  void snapshot_installed() noexcept { state_ = access_ = LogIndex(); }

  /// A new peer replays the cluster's history, including users that were removed long ago. It answers nothing
  /// before the configuration that adds it.
  void await_membership() noexcept { member_from_ = unreachable; }
  void became_member(LogIndex configuration) noexcept {
    member_from_ = std::min(member_from_, configuration);
  }

  /// Whether tables as of `applied` have every change that this peer ever applied.
  bool covers_state(LogIndex applied) const noexcept { return applied >= std::max(state_, member_from_); }
  /// The same for changes of users, rights and members only.
  bool covers_access(LogIndex applied) const noexcept { return applied >= std::max(access_, member_from_); }
  /// The last entry that this run or an earlier one may have applied.
  LogIndex highest(LogIndex committed) const noexcept { return std::max(committed, state_); }

 private:
  static constexpr LogIndex unreachable{std::numeric_limits<std::uint64_t>::max()};

  LogIndex state_;
  LogIndex access_;
  LogIndex member_from_;
};

/// What a peer writes into the barrier that marks a clean close: no later entry was ever applied here.
/// The body of the barrier is these two indices, of 8 little-endian bytes each.
struct CloseMark {
  LogIndex catalog;
  LogIndex data;

  SharedBytes encode() const;
  /// None for the empty barrier that a single node or an older version writes.
  static std::optional<CloseMark> decode(Bytes body) noexcept;
};

}  // namespace peerq::node
