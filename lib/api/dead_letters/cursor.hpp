#pragma once
// All that a search or a bulk action remembers between its steps. The caller keeps it, as text.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::detail {

struct ScanCursor {
  /// Which function can continue from the cursor. Any can start from a snapshot.
  enum class Use : std::uint8_t { snapshot, search, count, retry, erase };

  /// A lane that had messages at the first step. Its sequences only grow, so later arrivals are beyond `end`.
  struct Lane {
    std::uint8_t part = 0;
    Sequence end = {};
    /// Oldest first, the messages from this number on are left to examine. Newest first, those below it are.
    std::uint64_t position = 0;
    /// The latest parking that a search or count has seen. A message keeps its sequence when it is parked, so
    /// only this tells a bulk action which messages were parked afterwards.
    WallTime last_parked = {};
  };

  /// A `Lane::position` for each lane.
  using Positions = std::vector<std::uint64_t>;

  /// A source that had no room. The main pass of a retry skips its dead letters, which get a pass of their
  /// own.
  struct Deferred {
    QueueId source = {};
    Positions positions = {};
  };

  Use use = Use::snapshot;
  QueueId queue = {};
  std::uint64_t total = 0;
  std::uint64_t examined = 0;
  /// Of a bulk action: see `engine::ResolveDeadLetters` and `DeadLetterChanges`.
  std::uint64_t action = 0;
  std::uint64_t done = 0;
  std::uint64_t failed = 0;
  errc last_error = errc::ok;
  std::vector<Lane> lanes = {};
  /// As `DeadLetterFilter::parked` was at the first step.
  bool is_parked = false;
  /// In the order of their next turns.
  std::vector<Deferred> deferred = {};

  Positions positions() const;
  void set_positions(const Positions& positions);
  /// Whether a pass that is at these positions has nothing left to examine.
  bool is_at_end(const Positions& positions) const;
  std::uint64_t final_position(const Lane& lane) const noexcept {
    return is_oldest_first() ? lane.end.number() : 0;
  }
  /// The limit on `deferred`, which keeps the text short enough for a request of the dashboard.
  std::size_t deferred_max() const noexcept;
  bool is_oldest_first() const noexcept { return use == Use::retry || use == Use::erase; }
  /// Returns a cursor at the start of the same messages.
  ScanCursor restarted(Use new_use) const;
  /// Numbers in base 36, separated by dots. The last is a checksum. Those that only parked messages and
  /// deferred sources need end in underscores instead, and are otherwise left out.
  std::string text() const;
  static std::optional<ScanCursor> parse(std::string_view text);
};

}  // namespace peerq::detail
