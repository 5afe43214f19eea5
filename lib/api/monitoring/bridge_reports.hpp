#pragma once
// The latest status of each bridge that receives through this node (S106). It is kept only in memory.

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "peerq/bridge_status.hpp"

namespace peerq::detail {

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

 private:
  struct Report {
    BridgeStatus status;
    /// When the bridge was last known to run.
    SteadyTime seen_at;
    bool may_move = false;
    std::weak_ptr<const void> connection;
  };

  /// Requires the lock.
  void note_connected(SteadyTime now);

  std::mutex mutex_;
  std::map<std::pair<std::string, std::string>, Report> reports_;
};

}  // namespace peerq::detail
