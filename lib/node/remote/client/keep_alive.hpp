#pragma once
// How a client's pings and dials slow down while nothing changes (S122).

#include <algorithm>
#include <chrono>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::remote {

/// Lengthens the pauses of a repeated attempt, the longer its situation has lasted.
struct Slowdown {
  /// When something last changed; never for no slowdown.
  SteadyTime since = SteadyTime::never();
  std::chrono::nanoseconds delay_max{0};

  /// When to make an attempt that would otherwise be made at `due`.
  SteadyTime operator()(SteadyTime due) const noexcept {
    const SteadyTime start = since + std::chrono::seconds(3);
    if (due <= start || due == SteadyTime::never()) return due;
    return due + std::min((due - start) / 2, delay_max);
  }
};

/// The longest interval between a client's pings, and the activity from which shorter ones are counted.
/// **Thread** one at a time.
class KeepAlive {
 public:
  /// See `ClientOptions::keep_alive`.
  explicit KeepAlive(Milliseconds option) noexcept : option_(option) {}

  bool is_automatic() const noexcept { return option_ == Milliseconds(0); }
  Milliseconds wanted() const noexcept { return is_automatic() ? limits::keep_alive_default : option_; }
  /// What the current server allows.
  Milliseconds interval_max() const noexcept {
    return std::min(wanted(), std::max(granted_, always_allowed));
  }

  void connected(SteadyTime now) noexcept {
    connected_at_ = changed_at_ = now;
    granted_ = {};
  }
  SteadyTime connected_at() const noexcept { return connected_at_; }
  /// Whether the next ping should ask for `wanted`. A connection that is used only briefly never does.
  bool needs_grant(SteadyTime now) const noexcept {
    return granted_ == Milliseconds(0) && now >= connected_at_ + negotiation_age;
  }
  void grant(Milliseconds interval) noexcept { granted_ = interval; }

  /// Something has happened that the next ping or dial should not be delayed for, such as a call. Returns
  /// whether it is the first such event since `date_change`. It is cheap, because it needs no time.
  bool note_change() noexcept { return !std::exchange(has_changed_, true); }
  bool has_changed() const noexcept { return has_changed_; }
  /// The client pings or dials.
  void date_change(SteadyTime now) noexcept {
    if (std::exchange(has_changed_, false)) changed_at_ = now;
  }
  /// Never while a change is undated.
  SteadyTime unchanged_since() const noexcept { return has_changed_ ? SteadyTime::never() : changed_at_; }

 private:
  /// A server that has granted nothing closes a connection after a minute of silence.
  static constexpr Milliseconds always_allowed{29'000};
  /// Intervals are at most the age of the connection, and up to here they stay below TCP's own probes.
  static constexpr Milliseconds negotiation_age{10'000};

  const Milliseconds option_;
  /// 0 until the current server has answered the request.
  Milliseconds granted_{0};
  SteadyTime connected_at_;
  SteadyTime changed_at_;
  bool has_changed_ = false;
};

}  // namespace peerq::remote
