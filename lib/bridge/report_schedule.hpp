#pragma once
// Decides when a bridge reads the statistics of a remote source and reports its status there (S106).

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "api/monitoring/monitor_calls.hpp"
#include "peerq/bridge_status.hpp"

namespace peerq::detail::bridging {

/// **Thread** the watcher's.
class ReportSchedule {
 public:
  /// `connection` identifies the connection to the source, and is 0 without one.
  bool is_due(const BridgeStatus& status, std::uint64_t connection, Milliseconds round_trip,
              SteadyTime now) const {
    if (connection != connection_ || condition_of(status) != condition_of(reported_)) return true;
    if (validity_ == ReportValidity::brief && now - reported_at_ >= brief_report_interval) return true;
    const bool has_news = status.state != reported_.state || status.forwarded != reported_.forwarded ||
                          status.rejected != reported_.rejected;
    if (!has_news && status.state == BridgeState::idle && validity_ != ReportValidity::none) return false;
    std::chrono::nanoseconds interval = 10 * round_trip;
    if (!has_news) interval = std::max(interval, (now - changed_at_) / 5);
    return now - reported_at_ >= std::min<std::chrono::nanoseconds>(interval, interval_max);
  }

  void note_report(const BridgeStatus& status, std::uint64_t connection, ReportValidity validity,
                   SteadyTime now) {
    if (connection != connection_ || status.state != reported_.state ||
        status.forwarded != reported_.forwarded)
      changed_at_ = now;
    reported_ = status;
    reported_at_ = now;
    connection_ = connection;
    validity_ = validity;
  }

 private:
  static constexpr std::chrono::seconds brief_report_interval{10};
  static constexpr std::chrono::minutes interval_max{5};

  /// A change between the two healthy states is not urgent.
  static BridgeState condition_of(const BridgeStatus& status) noexcept {
    return status.is_healthy() ? BridgeState::forwarding : status.state;
  }

  /// No bridge is `silent` by its own account, so the first report is due at once.
  BridgeStatus reported_{.state = BridgeState::silent};
  SteadyTime reported_at_;
  /// When a report last differed from the one before it.
  SteadyTime changed_at_;
  std::uint64_t connection_ = 0;
  ReportValidity validity_ = ReportValidity::none;
};

}  // namespace peerq::detail::bridging
