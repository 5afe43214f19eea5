#pragma once
// The latest status of each bridge that receives through this node (S106). It is kept only in memory.

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "peerq/bridge_status.hpp"
#include "peerq/queue.hpp"

namespace peerq::detail {

/// A bridge is stalled if messages have waited for this long, and none has left.
inline constexpr Milliseconds bridge_stall_time{10'000};

/// Says why a bridge is stalled. `is_holding` means that it has messages that are not settled yet.
Error stall_error(const QueueStatistics& source, bool is_holding);

/// **Thread** any.
class BridgeReports {
 public:
  /// Replaces the status of the bridge with this source and name, or removes it if it has stopped. A bridge
  /// that `may_move` to another peer is forgotten when its reports end, instead of being shown as silent.
  /// It needs no further reports while its `connection` exists.
  /// **Errors** invalid_name, limit_exceeded.
  Error put(BridgeStatus status, SteadyTime now, bool may_move, std::weak_ptr<const void> connection = {});
  /// Sorted by source and name.
  std::vector<BridgeStatus> list(SteadyTime now);

  /// The sources of the idle remote bridges, each once. Such a bridge does not read its source's statistics,
  /// so it is unaware of messages that the source withholds.
  std::vector<std::string> unwatched_sources();
  /// Corrects the status of these bridges of the source, until they report again.
  void note_statistics(const std::string& source, const QueueStatistics& statistics);

 private:
  struct Report {
    BridgeStatus status;
    /// When the bridge was last known to run.
    SteadyTime seen_at;
    bool may_move = false;
    std::weak_ptr<const void> connection;
    /// From `note_statistics`.
    QueueStatistics source = {};

    bool is_quiet() const noexcept { return status.state == BridgeState::idle && !connection.expired(); }
  };

  /// Requires the lock.
  void note_connected(SteadyTime now);

  std::mutex mutex_;
  std::map<std::pair<std::string, std::string>, Report> reports_;
};

}  // namespace peerq::detail
