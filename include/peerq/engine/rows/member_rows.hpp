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
  /// As a learner, it is promoted when the cluster has too few voters.
  bool is_reserve = false;
  /// The zone that the peer last reported; empty if it has none.
  std::string zone = {};

  /// Whether it has one of the last two fields, which are stored only then.
  bool is_extended() const noexcept { return is_reserve || !zone.empty(); }

  friend bool operator==(const MemberRow&, const MemberRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.peer);
    archive.field(row.votes);
    archive.field(row.drained);
    archive.field(row.replaces);
    if (!archive.more(row.holds_shards || row.is_extended())) return;
    archive.field(row.holds_shards);
    if (!archive.more(row.is_extended())) return;
    archive.field(row.is_reserve);
    archive.text(row.zone);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
