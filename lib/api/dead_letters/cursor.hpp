#pragma once
// All that a search or a bulk action remembers between its steps. The caller keeps it, as text.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"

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

  bool is_oldest_first() const noexcept { return use == Use::retry || use == Use::erase; }
  /// Returns a cursor at the start of the same messages.
  ScanCursor restarted(Use new_use) const;
  /// Numbers in base 36, separated by dots. The last is a checksum.
  std::string text() const;
  static std::optional<ScanCursor> parse(std::string_view text);
};

}  // namespace peerq::detail
