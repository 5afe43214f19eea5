#pragma once
// The calls with which a client monitors a node and confirms its clock. No peer forwards them.

#include <cstdint>
#include <memory>

#include "peerq/bridge_status.hpp"

namespace peerq::detail {

class NodeService;
class NodeState;

/// Lets `service` answer these calls. `state` owns it. Call this before the first request.
void serve_monitor_calls(const NodeService& service, const std::shared_ptr<NodeState>& state);

/// How long a node takes the report of a bridge to be current.
enum class ReportValidity : std::uint8_t {
  none,        ///< The call has failed.
  brief,       ///< For 15 s.
  connection,  ///< For as long as the connection of the remote client lasts.
};

/// Gives the status of a bridge to the node of its source, for `list_bridges`. Blocks.
ReportValidity report_bridge(NodeState& source, const BridgeStatus& status, Milliseconds timeout);

}  // namespace peerq::detail
