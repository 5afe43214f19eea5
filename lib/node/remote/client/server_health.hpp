#pragma once
// Tracks the signs of life of a client's current server. The server is stalled when it has not reacted, or
// has had no leader, for longer than an election takes. The client should then look for another one.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class ServerHealth {
 public:
  /// The client has dialled, and expects a reaction.
  void dialled(SteadyTime now) noexcept {
    received_at_ = now;
    received_bytes_ = 0;
    silent_since_ = std::min(silent_since_, now);
    suspect_since_ = SteadyTime::never();
  }
  /// The client has pinged. Call `sample` first, or a slow transfer counts as a stall.
  void pinged(SteadyTime now) noexcept {
    pinged_at_ = now;
    silent_since_ = std::min(silent_since_, now);
    if (now < stalls_at(false)) return;
    suspect_since_ = std::min(suspect_since_, stalls_at(false));
    awaited_ping_ = now;
  }
  /// The answer to the ping of `sent_at` has arrived.
  void ping_answered(SteadyTime sent_at, SteadyTime now) noexcept {
    received(now, true);
    if (sent_at >= awaited_ping_) suspect_since_ = SteadyTime::never();
  }
  /// The client has logged in on a new connection.
  void connected(SteadyTime now) noexcept {
    received_at_ = pinged_at_ = now;
    received_bytes_ = 0;
    silent_since_ = leaderless_since_ = suspect_since_ = SteadyTime::never();
  }
  /// Something has arrived. It counts as a reaction only after the login.
  void received(SteadyTime now, bool is_logged_in) noexcept {
    received_at_ = now;
    if (is_logged_in) silent_since_ = SteadyTime::never();
  }
  /// Takes the connection's byte counters. Progress in either direction is a reaction, because pings and
  /// pongs wait behind a large frame.
  void sample(std::uint64_t received_bytes, std::size_t unsent_bytes, SteadyTime now,
              bool is_logged_in) noexcept {
    if (std::exchange(received_bytes_, received_bytes) != received_bytes) received(now, is_logged_in);
    const bool has_sent = unsent_bytes < std::exchange(unsent_bytes_, unsent_bytes);
    if (has_sent && is_logged_in) silent_since_ = SteadyTime::never();
  }
  void reported(bool has_leader, SteadyTime now) noexcept {
    leaderless_since_ = has_leader ? SteadyTime::never() : std::min(leaderless_since_, now);
  }

  /// Each move to another server doubles the patience until a call is answered. Otherwise a call that takes
  /// long on a slow link would be sent to one server after another and never complete.
  void moved() noexcept { moves_ = std::min(moves_ + 1, moves_max); }
  void call_answered() noexcept { moves_ = 0; }

  /// When something last arrived, and when the last ping was sent. A new connection resets both.
  SteadyTime received_at() const noexcept { return received_at_; }
  SteadyTime pinged_at() const noexcept { return pinged_at_; }
  /// From this time on the server counts as stalled, unless something changes. A missing leader matters only
  /// to calls that need one.
  SteadyTime stalls_at(bool needs_leader) const noexcept {
    const SteadyTime since = needs_leader ? std::min(silent_since_, leaderless_since_) : silent_since_;
    return since + patience * (1 << moves_);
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

  SteadyTime received_at_;
  SteadyTime pinged_at_;
  /// The counters of the last `sample`.
  std::uint64_t received_bytes_ = 0;
  std::size_t unsent_bytes_ = 0;
  /// The oldest dial or ping without a reaction; never if there is none.
  SteadyTime silent_since_ = SteadyTime::never();
  SteadyTime leaderless_since_ = SteadyTime::never();
  SteadyTime suspect_since_ = SteadyTime::never();
  /// When the latest ping during a stall was sent.
  SteadyTime awaited_ping_;
  int moves_ = 0;
};

}  // namespace peerq::remote
