#pragma once
// The outcomes of messages whose sender waits for a result (S77).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

enum class Fate : std::uint8_t {
  open = 0,
  done = 1,       ///< deleted; `result` is what the consumer passed with the delete
  failed = 2,     ///< dead-lettered or parked: `cause`, `error`
  expired = 3,    ///< expired without being dead-lettered
  cancelled = 4,  ///< cancelled, purged, dropped, or its queue deleted
};

struct OutcomeRow {
  struct Key {
    MessageId id;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.id.incarnation);
      archive.field(key.id.sequence);
    }
  };
  static constexpr TableId table = TableId::outcomes;

  Fate fate = Fate::open;
  Cause cause = Cause::none;
  /// The requester's deadline, at which the row is erased.
  WallTime until;
  std::string error;
  /// An encoded message, or empty.
  std::string result;
  /// Who made the request. An entry before version 11 stores none.
  std::optional<PrincipalId> requester = {};

  friend bool operator==(const OutcomeRow&, const OutcomeRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.fate);
    archive.field(row.cause);
    archive.field(row.until);
    archive.text(row.error);
    archive.text(row.result);
    if (!archive.more(row.requester.has_value())) return;
    PrincipalId principal = row.requester.value_or(PrincipalId());
    archive.field(principal);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) row.requester = principal;
  }
};

/// Indexes outcomes by their deadline.
struct OutcomeDueRow : KeyOnlyRow {
  struct Key {
    WallTime until;
    MessageId id;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.until);
      archive.field(key.id.incarnation);
      archive.field(key.id.sequence);
    }
  };
  static constexpr TableId table = TableId::outcome_due;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
