#pragma once
// Writes a node's figures in Prometheus's text format. docs/manual/node/monitoring.md lists the series.
//
// The labels are:
// - `shard`, which is `catalog`, `data` or `data-N`;
// - `user`, which is `(owner)` for the application and the tool;
// - `topic` and `partition` for a topic, and `bridge` and `queue` for a bridge, whose `bridge_state` also has
//   `state`;
// - `peer` for `peer_connected`, and `code` for the `refused_total` series of HTTP and SQS.
//
// `connections_refused_total` covers the listeners other than HTTP, and
// `certificate_expiry_timestamp_seconds` covers `tls://` and `https://`. The limits on queues and users apply
// to those that the login may see. Topics are chosen by name.

#include <string>
#include <vector>

#include "http/refusal_log.hpp"
#include "peerq/bridge_status.hpp"
#include "peerq/metrics.hpp"
#include "peerq/queue_figures.hpp"

namespace peerq::http::monitoring {

std::string topic_exposition(const TopicReport& topics);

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
