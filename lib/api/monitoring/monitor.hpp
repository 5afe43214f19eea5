#pragma once
// Collects the metrics and the readiness of a peer from its root and its replicas of spread shards.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "api/monitoring/bridge_reports.hpp"
#include "api/monitoring/queue_survey.hpp"
#include "call/peer_record.hpp"

namespace peerq::detail {

class NodeState;

struct MonitorDependencies {
  std::shared_ptr<node::LocalNode> node;
  /// See `NodeDependencies::measure_host`.
  std::function<void(Metrics&)> measure_host = nullptr;
  node::SharedTotal waiting_bytes = nullptr;
  /// See `NodeDependencies::check_directory`.
  std::function<Result<void>()> check_directory = nullptr;
  std::shared_ptr<node::PeerRecord> peer_record;
  /// The peer is joining the cluster in this run, perhaps in place of another.
  bool started_without_log = false;
};

/// **Thread** any.
class NodeMonitor {
 public:
  explicit NodeMonitor(MonitorDependencies parts) noexcept : parts_(std::move(parts)) {}

  /// Returns what `viewer` may see. **Errors** closed, timeout.
  Result<Metrics> collect(const MetricsOptions& options, PrincipalId viewer, SteadyTime deadline);
  /// Never blocks.
  node::Health health();
  /// Returns whether the data directory was replaced, and then makes the node fail in the background. An idle
  /// node would otherwise notice only at its next commit (S89).
  bool fail_if_directory_replaced() const;
  /// Why the peer's start is not complete although it has caught up, or null. Once it has returned null, it
  /// always does. Call it only after `health` has been good.
  const char* obstacle_to_start();
  node::PeerRecord& peer_record() const noexcept { return *parts_.peer_record; }
  const node::LocalNode& local_node() const noexcept { return *parts_.node; }
  BridgeReports& bridges() noexcept { return bridges_; }
  /// Gives `bridges` the statistics of its unwatched sources, as far as this peer stores them. After a
  /// timeout it keeps the former ones. `collect` calls it too, for the lists that must not block.
  void read_bridge_sources(SteadyTime deadline);

 private:
  const MonitorDependencies parts_;
  BridgeReports bridges_;
  /// Held while `survey_` runs.
  std::mutex mutex_;
  QueueSurvey survey_;
  /// These are never reset, so that neither load nor the move of a replica makes a ready peer unready.
  std::atomic<bool> has_caught_up_{false};
  std::atomic<bool> has_started_{false};
};

/// Never blocks. The reasons are shown without a login, so they name no paths or addresses.
Readiness readiness_of_node(const NodeState& state);

/// Checks the readiness regularly until the peer is first ready. That ends its time as a new peer, even if
/// the application never asks.
void watch_first_readiness(NodeState& state);

/// Whether this is an embedded peer whose catalog has not caught up with a leader since it was opened.
bool is_starting_peer(const NodeState& state);

}  // namespace peerq::detail
