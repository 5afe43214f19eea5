#pragma once
// Who is wanted in the cluster, as the catalog keeps it. Who is there, the configurations of the logs say.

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

  /// 0: it has yet to come.
  PeerId peer;
  /// Its vote is to count; else it only follows.
  bool votes = true;
  /// Leads only when nobody else can.
  bool drained = false;
  /// Leaves when this one has come; 0 = nobody.
  PeerId replaces;

  friend bool operator==(const MemberRow&, const MemberRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.peer);
    archive.field(row.votes);
    archive.field(row.drained);
    archive.field(row.replaces);
  }
};

}  // namespace v1
}  // namespace peerq::engine
