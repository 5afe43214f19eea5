#pragma once
// Tracks the signs of life of a client's current server. The server is stalled when it has not reacted, or
// has had no leader, for longer than an election takes. The client should then look for another one.

#include <algorithm>
#include <chrono>

#include "peerq/base/time.hpp"
#include "remote/progress_monitor.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class ServerHealth {
 public:
  /// The client has dialled, and expects a reaction.
  void dialled(SteadyTime now) noexcept {
    dialling_since_ = std::min(silent_since(), now);
    progress_.restart(now);
    suspect_since_ = SteadyTime::never();
  }
  /// The client has pinged. Call `sample` first, or a slow transfer counts as a stall.
  void pinged(SteadyTime now) noexcept {
    pinged_at_ = now;
    progress_.expect_answer(now);
    if (now < stalls_at(false)) return;
    suspect_since_ = std::min(suspect_since_, stalls_at(false));
    awaited_ping_ = now;
  }
  /// The answer to the ping of `sent_at` has arrived.
  void ping_answered(SteadyTime sent_at, SteadyTime now) noexcept {
    received(now);
    if (sent_at > SteadyTime() && sent_at <= now) progress_.add_exchange(now - sent_at);
    if (sent_at >= awaited_ping_) suspect_since_ = SteadyTime::never();
  }
  /// The client has logged in on a new connection, whose server took `greeting_time` to answer the hello.
  void connected(SteadyTime now, std::chrono::nanoseconds greeting_time = {}) noexcept {
    progress_.restart(now);
    progress_.add_exchange(greeting_time);
    pinged_at_ = now;
    dialling_since_ = leaderless_since_ = suspect_since_ = SteadyTime::never();
  }
  /// Something has arrived. It counts as a reaction only after the login.
  void received(SteadyTime now) noexcept { progress_.received(now); }
  /// Progress in either direction is a reaction, because pings and pongs wait behind a large frame.
  void sample(const LinkSample& counters, SteadyTime now) noexcept { progress_.sample(counters, now); }
  void reported(bool has_leader, SteadyTime now) noexcept {
    leaderless_since_ = has_leader ? SteadyTime::never() : std::min(leaderless_since_, now);
  }

  /// Each move to another server doubles the patience until a call is answered. Otherwise a call that takes
  /// long on a slow link would be sent to one server after another and never complete.
  void moved() noexcept { moves_ = std::min(moves_ + 1, moves_max); }
  void call_answered() noexcept { moves_ = 0; }

  const ProgressMonitor& progress() const noexcept { return progress_; }
  /// How often to `sample` while an answer is owed. More frequent pings would detect a stall no sooner.
  std::chrono::nanoseconds sample_interval() const noexcept {
    return os::stall_time(patience, progress_.round_trip()) / 3;
  }
  /// Never if the server has a leader.
  SteadyTime leaderless_since() const noexcept { return leaderless_since_; }
  /// From this time on, the server has had no leader for longer than an election takes.
  SteadyTime lacks_leader_at() const noexcept { return leaderless_since_ + patience * (1 << moves_); }
  /// When the last ping was sent, or the client logged in.
  SteadyTime pinged_at() const noexcept { return pinged_at_; }
  /// From this time on the server counts as stalled, unless something changes. A missing leader matters only
  /// to calls that need one.
  SteadyTime stalls_at(bool needs_leader) const noexcept {
    // A login takes four round trips itself.
    const auto round_trip = progress_.round_trip() * (dialling_since_ == SteadyTime::never() ? 1 : 2);
    const SteadyTime silent_at = silent_since() + os::stall_time(patience, round_trip) * (1 << moves_);
    return needs_leader ? std::min(silent_at, lacks_leader_at()) : silent_at;
  }
  /// The start of a stall whose pings are not all answered yet; never if there is none. Other input proves
  /// nothing: after a partition, old answers may arrive seconds before TCP retransmits in the other
  /// direction.
  SteadyTime suspect_since() const noexcept { return suspect_since_; }
  bool works_both_ways(SteadyTime now) const noexcept {
    return now < std::min(stalls_at(false), suspect_since_);
  }

 private:
  static constexpr Milliseconds patience{750};
  static constexpr int moves_max = 5;

  /// Since when a dial or ping has had no reaction; never if there is none.
  SteadyTime silent_since() const noexcept {
    return std::min(dialling_since_, std::max(progress_.asked_at(), progress_.progress_at()));
  }

  ProgressMonitor progress_;
  SteadyTime pinged_at_;
  /// The start of the silence that the dials since the last login continue; never once logged in.
  SteadyTime dialling_since_ = SteadyTime::never();
  SteadyTime leaderless_since_ = SteadyTime::never();
  SteadyTime suspect_since_ = SteadyTime::never();
  /// When the latest ping during a stall was sent.
  SteadyTime awaited_ping_;
  int moves_ = 0;
};

}  // namespace peerq::remote
