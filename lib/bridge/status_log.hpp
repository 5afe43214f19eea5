#pragma once
// Writes the changes of a bridge's status to the log, without flooding it during an outage.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/bridge_status.hpp"
#include "peerq/observer.hpp"

namespace peerq::detail::bridging {

class StatusLog {
 public:
  StatusLog(std::shared_ptr<Observer> observer, const BridgeStatus& names);

  /// Writes a line that begins with the bridge's name. **Thread** any.
  void write(LogLevel level, std::string_view text) const;
  /// Logs what has changed since the last call. **Thread** one at a time.
  void update(const BridgeStatus& status);

 private:
  using Condition = std::pair<BridgeState, errc>;

  void update_state(const BridgeStatus& status, SteadyTime now);
  void update_counts(const BridgeStatus& status, SteadyTime now);

  const std::shared_ptr<Observer> observer_;
  const std::string prefix_;
  /// What the log says at present. Both healthy states count as `forwarding`.
  Condition logged_{BridgeState::connecting, errc::ok};
  /// When each unhealthy condition may be logged again.
  std::map<Condition, SteadyTime> quiet_until_;
  /// The totals that have been logged, and when the next increase may be.
  std::uint64_t rejected_ = 0;
  std::uint64_t possible_repeats_ = 0;
  SteadyTime counts_quiet_until_;
};

}  // namespace peerq::detail::bridging
