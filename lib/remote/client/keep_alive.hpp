#pragma once
// The longer a client is idle, the less often it pings and dials (S122).

#include <algorithm>
#include <chrono>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::remote {

/// Delays a repeated attempt, such as a dial or a ping. The delay grows with the time since the client's last
/// activity, up to `delay_max`.
struct Slowdown {
  /// The time of the last activity. The value `never` turns the slowdown off.
  SteadyTime since = SteadyTime::never();
  std::chrono::nanoseconds delay_max{0};

  /// Returns the time of the next attempt. `due` is the time that the attempt would have without the
  /// slowdown.
  SteadyTime operator()(SteadyTime due) const noexcept {
    const SteadyTime start = since + std::chrono::seconds(3);
    if (due <= start || due == SteadyTime::never()) return due;
    return due + std::min((due - start) / 2, delay_max);
  }
};

/// Tracks the longest allowed interval between a client's pings. Also tracks the time of the client's last
/// activity, from which the slowdown of its pings and dials is counted.
/// **Thread** one at a time.
class KeepAlive {
 public:
  /// See `ClientOptions::keep_alive`.
  explicit KeepAlive(Milliseconds option) noexcept : option_(option) {}

  bool is_automatic() const noexcept { return option_ == Milliseconds(0); }
  Milliseconds wanted() const noexcept { return is_automatic() ? limits::keep_alive_default : option_; }
  /// Returns the longest ping interval that the client wants and the current server allows.
  Milliseconds interval_max() const noexcept {
    return std::min(wanted(), std::max(granted_, always_allowed));
  }

  void connected(SteadyTime now) noexcept {
    connected_at_ = changed_at_ = now;
    granted_ = {};
  }
  SteadyTime connected_at() const noexcept { return connected_at_; }
  /// Returns whether the next ping should ask the server for a *grant*, which is permission to leave as much
  /// as `wanted()` between pings. The client asks only once the connection is `negotiation_age` old.
  bool needs_grant(SteadyTime now) const noexcept {
    return granted_ == Milliseconds(0) && now >= connected_at_ + negotiation_age;
  }
  void grant(Milliseconds interval) noexcept { granted_ = interval; }

  /// Records activity, such as a new call, after which the next ping or dial must not be slowed down. Returns
  /// whether this is the first activity since the last `date_change`. To stay cheap, this method does not
  /// read the clock; the next call of `date_change` records the time instead.
  bool note_change() noexcept { return !std::exchange(has_changed_, true); }
  bool has_changed() const noexcept { return has_changed_; }
  /// If `note_change` has recorded activity, sets `now` as the time of that activity. The client calls this
  /// method whenever it pings or dials.
  void date_change(SteadyTime now) noexcept {
    if (std::exchange(has_changed_, false)) changed_at_ = now;
  }
  /// Returns the time of the last activity. Returns `never`, which turns a `Slowdown` off, if `note_change`
  /// has been called since the last `date_change`.
  SteadyTime unchanged_since() const noexcept { return has_changed_ ? SteadyTime::never() : changed_at_; }

 private:
  /// The longest ping interval that needs no grant. Without a grant, the server closes a connection after a
  /// minute of silence, so this interval leaves a safe margin.
  static constexpr Milliseconds always_allowed{29'000};
  /// The client asks for a grant once its connection is this old. Besides allowing rare pings, a grant makes
  /// both sides postpone TCP's own keep-alive probes, which would add traffic. A younger connection needs no
  /// grant, because it is still pinged so often that TCP sends no probes. (The ping interval never exceeds
  /// the connection's age.)
  static constexpr Milliseconds negotiation_age{10'000};

  const Milliseconds option_;
  /// The interval that the current server has granted, or 0 if it has not granted one yet.
  Milliseconds granted_{0};
  SteadyTime connected_at_;
  SteadyTime changed_at_;
  bool has_changed_ = false;
};

}  // namespace peerq::remote
