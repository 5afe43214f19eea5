#pragma once
// Decides when a client should look for another server: its server has not reacted, or has had no leader, for
// longer than an election takes.

#include <algorithm>
#include <chrono>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// **Thread** one.
class ServerHealth {
 public:
  /// The client has dialled or pinged, and expects a reaction.
  void asked(SteadyTime now) noexcept { silent_since_ = std::min(silent_since_, now); }
  /// Bytes have moved on a connection that is logged in.
  void reacted() noexcept { silent_since_ = SteadyTime::never(); }
  void reported(bool has_leader, SteadyTime now) noexcept {
    leaderless_since_ = has_leader ? SteadyTime::never() : std::min(leaderless_since_, now);
  }
  /// The client has logged in on a new connection.
  void connected() noexcept { silent_since_ = leaderless_since_ = SteadyTime::never(); }

  /// Each move to another server doubles the patience until a call is answered. Otherwise a call that takes
  /// long on a slow link would be sent to one server after another and never complete.
  void moved() noexcept { moves_ = std::min(moves_ + 1, moves_max); }
  void call_answered() noexcept { moves_ = 0; }

  /// From this time on the server counts as stalled, unless something changes. A missing leader matters only
  /// to calls that need one.
  SteadyTime stalls_at(bool needs_leader) const noexcept {
    const SteadyTime since = needs_leader ? std::min(silent_since_, leaderless_since_) : silent_since_;
    return since + patience * (1 << moves_);
  }

 private:
  static constexpr Milliseconds patience{750};
  static constexpr int moves_max = 5;

  SteadyTime silent_since_ = SteadyTime::never();
  SteadyTime leaderless_since_ = SteadyTime::never();
  int moves_ = 0;
};

}  // namespace peerq::remote
