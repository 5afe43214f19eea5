#pragma once
// Converts between the times of callers, who read the wall clock, and a shard's wall time (stamper.hpp). The
// two differ after a step of the clock. Wall time is ahead if the clock was set back (S4), and behind if the
// clock made a large step forward (S64).

#include <list>
#include <span>
#include <string>
#include <vector>

#include "call/request.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::port {
struct Answer;
}  // namespace peerq::port

namespace peerq::node {

/// The difference between a shard's wall time and the wall clock at one moment.
struct ClockOffset {
  /// The reading of the wall clock, minus `lag`.
  WallTime clock;
  /// The amount by which wall time is ahead of `clock`.
  Milliseconds lead{0};
  /// True if `lead` is permanent. Otherwise wall time runs at half speed until the clock has caught up.
  bool is_lasting = false;
  /// The sum of the clock's large steps forward that wall time has not followed.
  Milliseconds lag{0};

  /// Returns the amount by which wall time is permanently ahead of the wall clock, or a negative amount if it
  /// is behind. Schedules, delivery windows and all times that are reported to callers are shifted by this
  /// amount.
  Milliseconds lasting() const noexcept { return (is_lasting ? lead : Milliseconds(0)) - lag; }
  /// Returns the wall time that the shard will have when the clock reaches `time`.
  WallTime wall_at(WallTime time) const noexcept;
  /// Returns how much wall time passes while `delay` passes on the clock.
  Milliseconds wall_during(Milliseconds delay) const noexcept;
};

/// Converts the times in commands to the shard's wall time. The converter copies the items of a command,
/// converts the copies, and points the command at them. The requests' own items stay unchanged, because a
/// request may be proposed again or forwarded.
class TimerConverter {
 public:
  /// Converts the due times of sends, the delays of nacks and releases, and the times in the history of moved
  /// and imported messages. The copies are valid until the next call.
  void convert(std::span<engine::Command> commands, const ClockOffset& offset) {
    if (has_copies_ || offset.lead.count() != 0 || offset.lag.count() != 0) replace_copies(commands, offset);
  }

 private:
  void replace_copies(std::span<engine::Command> commands, const ClockOffset& offset);
  std::span<const engine::SendItem> converted(std::span<const engine::SendItem> items,
                                              const ClockOffset& offset);
  /// Returns a copy of the encoded `Row` with `lag` subtracted from its times. Returns `row` itself if it
  /// cannot be decoded.
  template <class Row>
  Bytes without_lag(Bytes row, Milliseconds lag);

  /// While this is false, the lists below are empty.
  bool has_copies_ = false;
  std::list<std::string> rows_;
  std::vector<std::vector<engine::SendItem>> sends_;
  std::vector<std::vector<engine::SettleItem>> nacks_;
  std::vector<std::vector<engine::Transact::Part>> parts_;
};

/// Converts the wall times in a result to the caller's clock, by subtracting `lead` from each of them. For a
/// result that goes to a caller, `lead` is `ClockOffset::lasting`, which may be negative.
void show_by_clock(QueryRequest& query, Milliseconds lead);
void show_by_clock(std::span<engine::Grant> grants, Milliseconds lead);
void show_by_clock(engine::NoteRow& note, Milliseconds lead);

}  // namespace peerq::node
