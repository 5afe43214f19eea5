#pragma once
// The reasons why a message cannot be delivered now.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/queue_views.hpp"

namespace peerq {

enum class HoldKind : std::uint8_t {
  queue_paused,
  window_closed,  ///< The queue is outside its delivery windows.
  in_flight_cap,  ///< The queue's `max_in_flight` is reached.
  rate,           ///< The queue's rate limit is reached.
  delayed,
  in_flight,
  parked,
  expired,        ///< The message has expired; the next log entry removes it.
  group_leased,   ///< FIFO: a message of its group is in flight.
  group_delayed,  ///< FIFO: the first message of its group is in a retry delay.
  group_cap,      ///< `max_in_flight_per_group` is reached.
  group_rate,     ///< The group's rate limit is reached.
  group_paused,
  group_parked,
  group_order,  ///< FIFO: earlier messages of its group come first.
};

/// One reason why a message cannot be delivered.
struct Hold {
  HoldKind kind = HoldKind::delayed;
  /// When the hold is expected to end, if known. A lease can be extended or end early.
  std::optional<std::chrono::system_clock::time_point> until = {};
  /// For `in_flight` and `group_leased`: the receipt of the lease. Anyone who has it can settle the message.
  std::string receipt = {};

  friend bool operator==(const Hold&, const Hold&) = default;
};

/// A message's state and all its holds. With no holds, it waits only for the messages ahead of it.
struct Explanation {
  MessageStatus status = MessageStatus::ready;
  std::string group_id = {};
  std::vector<Hold> holds = {};
};

/// Returns one sentence, with times in UTC: "delayed until 2026-01-31 12:00:00.000; its group 'a' is paused".
PEERQ_API std::string to_string(const Explanation& explanation);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
