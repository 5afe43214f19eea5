#pragma once
// Tracks the health of a client's current server. The server counts as stalled when it has not responded, or
// has had no leader, for longer than an election takes. The client should then look for another server.

#include <algorithm>
#include <chrono>

#include "peerq/base/time.hpp"
#include "remote/progress_monitor.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class ServerHealth {
 public:
  /// Records that the client has dialled and now expects a response.
  void dialled(SteadyTime now) noexcept {
    dialling_since_ = std::min(silent_since(), now);
    progress_.restart(now);
    suspect_since_ = SteadyTime::never();
  }
  /// Records that the client has sent a ping. Call `sample` first, so that the latest progress is known.
  /// Otherwise a slow transfer could count as a stall.
  void pinged(SteadyTime now) noexcept {
    pinged_at_ = now;
    progress_.expect_answer(now);
    if (now < stalls_at(false)) return;
    suspect_since_ = std::min(suspect_since_, stalls_at(false));
    awaited_ping_ = now;
  }
  /// Records the answer to the ping that was sent at `sent_at`.
  void ping_answered(SteadyTime sent_at, SteadyTime now) noexcept {
    received(now);
    if (sent_at > SteadyTime() && sent_at <= now) progress_.add_exchange(now - sent_at);
    if (sent_at >= awaited_ping_) suspect_since_ = SteadyTime::never();
  }
  /// Records that the client has logged in on a new connection. `greeting_time` is how long the server took
  /// to answer the hello.
  void connected(SteadyTime now, std::chrono::nanoseconds greeting_time = {}) noexcept {
    progress_.restart(now);
    progress_.add_exchange(greeting_time);
    pinged_at_ = now;
    dialling_since_ = leaderless_since_ = suspect_since_ = SteadyTime::never();
  }
  /// Records that input has arrived. Before the login has succeeded, input does not end a stall.
  void received(SteadyTime now) noexcept { progress_.received(now); }
  /// Records a reading of the connection's counters. Progress in either direction counts as a response,
  /// because a ping or pong may be queued behind a large frame.
  void sample(const LinkSample& counters, SteadyTime now) noexcept { progress_.sample(counters, now); }
  void reported(bool has_leader, SteadyTime now) noexcept {
    leaderless_since_ = has_leader ? SteadyTime::never() : std::min(leaderless_since_, now);
  }

  /// Records that the client has moved to another server. Each move doubles the time after which a server
  /// counts as stalled, and the next answered call resets that time. Without the doubling, a call that takes
  /// long on a slow link would be sent to one server after another and never complete.
  void moved() noexcept { moves_ = std::min(moves_ + 1, moves_max); }
  void call_answered() noexcept { moves_ = 0; }

  const ProgressMonitor& progress() const noexcept { return progress_; }
  /// Returns how often to call `sample` while a ping is unanswered. This is also the shortest useful ping
  /// interval, because more frequent pings would detect a stall no sooner.
  std::chrono::nanoseconds sample_interval() const noexcept {
    return os::stall_time(patience, progress_.round_trip()) / 3;
  }
  /// Returns when the server began to report that it has no leader, or `never` if it has a leader.
  SteadyTime leaderless_since() const noexcept { return leaderless_since_; }
  /// Returns the time at which the server will have had no leader for longer than an election takes.
  SteadyTime lacks_leader_at() const noexcept { return leaderless_since_ + patience * (1 << moves_); }
  /// Returns when the last ping was sent, or when the client logged in if it has not pinged since.
  SteadyTime pinged_at() const noexcept { return pinged_at_; }
  /// Returns the time from which the server counts as stalled, unless something changes before then. A
  /// missing leader counts as a stall only if `needs_leader` is set.
  SteadyTime stalls_at(bool needs_leader) const noexcept {
    // `stall_time` allows four round trips. While dialling, allow eight, because the login alone takes four.
    const auto round_trip = progress_.round_trip() * (dialling_since_ == SteadyTime::never() ? 1 : 2);
    const SteadyTime silent_at = silent_since() + os::stall_time(patience, round_trip) * (1 << moves_);
    return needs_leader ? std::min(silent_at, lacks_leader_at()) : silent_at;
  }
  /// Returns when the connection became suspect, or `never` if it is not suspect. A connection is suspect
  /// from the start of a stall until all pings that were sent during the stall are answered. Only those pongs
  /// prove that the client's data reaches the server again. Other input does not: after a network partition,
  /// old answers may arrive seconds before TCP retransmits the client's data.
  SteadyTime suspect_since() const noexcept { return suspect_since_; }
  bool works_both_ways(SteadyTime now) const noexcept {
    return now < std::min(stalls_at(false), suspect_since_);
  }

 private:
  static constexpr Milliseconds patience{750};
  static constexpr int moves_max = 5;

  /// Returns when the server's silence after a dial or ping began, or `never` if no response is outstanding.
  SteadyTime silent_since() const noexcept {
    return std::min(dialling_since_, std::max(progress_.asked_at(), progress_.progress_at()));
  }

  ProgressMonitor progress_;
  SteadyTime pinged_at_;
  /// When the server's silence began, if the client is dialling. Further dials do not reset this time. A
  /// successful login sets it to `never`.
  SteadyTime dialling_since_ = SteadyTime::never();
  SteadyTime leaderless_since_ = SteadyTime::never();
  SteadyTime suspect_since_ = SteadyTime::never();
  /// When the client last sent a ping during a stall. The answer to this ping clears `suspect_since_`.
  SteadyTime awaited_ping_;
  int moves_ = 0;
};

}  // namespace peerq::remote
