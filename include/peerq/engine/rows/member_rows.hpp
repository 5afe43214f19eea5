#pragma once
// The desired cluster membership, stored in the catalog. The actual membership is in the Raft configurations.
#include "peerq/base/header_begin.ipp"

#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// A member, by its address.
struct MemberRow {
  using Key = TextKey;
  static constexpr TableId table = TableId::members;
  static constexpr bool dense = false;

  /// 0 until the peer has joined.
  PeerId peer;
  /// Whether it is to be a voter or a learner.
  bool votes = true;
  /// It leads only if no other peer can.
  bool drained = false;
  /// The peer that is removed once this one has joined; 0 = none.
  PeerId replaces;
  /// As a learner, it stores replicas of spread shards. A voter always does.
  bool holds_shards = false;

  friend bool operator==(const MemberRow&, const MemberRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.peer);
    archive.field(row.votes);
    archive.field(row.drained);
    archive.field(row.replaces);
    if (archive.more(row.holds_shards)) archive.field(row.holds_shards);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
