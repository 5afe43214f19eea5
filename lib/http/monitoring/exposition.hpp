#pragma once
// Writes a node's figures in Prometheus's text format. docs/manual/node/monitoring.md lists the series.

#include <string>
#include <vector>

#include "http/refusal_log.hpp"
#include "peerq/bridge_status.hpp"
#include "peerq/detail/tool_support.hpp"
#include "peerq/metrics.hpp"

namespace peerq::http::monitoring {

std::string topic_exposition(const peerq::detail::TopicReport& topics);

/// The series of the node's native listeners, from `NodeAccess`.
std::string listener_exposition(WallTime expiry, std::uint64_t refused_connections);

/// The series of the bridges that the reader may see.
std::string bridge_exposition(const std::vector<BridgeStatus>& bridges);

/// Which sums the reader may see.
struct Totals {
  bool of_queues = false;
  bool of_users = false;
};

std::string exposition_of(const Metrics& metrics, const Readiness& readiness, Totals totals,
                          const RefusalLog::Counts& http_refusals, const RefusalLog::Counts& sqs_refusals);

}  // namespace peerq::http::monitoring
