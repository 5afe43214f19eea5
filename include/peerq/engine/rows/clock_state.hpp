#pragma once
// What a shard stores about steps of the clock that its wall time has not followed (S64).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <type_traits>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::engine {
inline namespace v1 {

/// By how much a shard's wall time is behind the clock.
struct ClockLag {
  std::int64_t total_ms = 0;
  /// The part that is known to be time that has passed. It never decreases, and is at most `total_ms`.
  std::int64_t confirmed_ms = 0;

  friend bool operator==(const ClockLag&, const ClockLag&) = default;
  static void fields(auto& self, auto visit) { visit(self.total_ms, self.confirmed_ms); }
};

/// A range of wall time in which the lag was constant. It begins where the previous period ends.
struct LagPeriod {
  WallTime end;
  std::int64_t lag_ms = 0;

  friend bool operator==(const LagPeriod&, const LagPeriod&) = default;
};

struct ClockState {
  ClockLag lag;
  /// The periods before the last step, oldest first. A confirmation consumes them.
  std::vector<LagPeriod> periods;
  /// The confirmed lag for which aging was last started.
  std::int64_t aged_ms = 0;
  /// While messages are being aged: the periods of that confirmation, and the next message to examine.
  std::vector<LagPeriod> aging;
  QueueId next_queue;
  Sequence next_sequence;

  friend bool operator==(const ClockState&, const ClockState&) = default;
  static void layout(auto& archive, auto& state) {
    archive.field(state.lag.total_ms);
    archive.field(state.lag.confirmed_ms);
    layout_periods(archive, state.periods);
    archive.field(state.aged_ms);
    layout_periods(archive, state.aging);
    archive.field(state.next_queue);
    archive.field(state.next_sequence);
  }

 private:
  static void layout_periods(auto& archive, auto& list) {
    auto count = static_cast<std::uint8_t>(list.size());
    archive.field(count);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) list.resize(count);
    for (auto& period : list) {
      archive.field(period.end);
      archive.field(period.lag_ms);
    }
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
