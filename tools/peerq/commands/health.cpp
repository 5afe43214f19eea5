// peerq health: whether each server can take requests, for monitoring and for scripts that wait for one.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "tools/peerq/commands/cluster_status.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

struct ServerHealth {
  Error problem;
  std::optional<double> latency_ms;
  /// Only administrators may see it.
  std::optional<NodeStatistics> disk;
};

/// Empty if this user may not see it.
template <class T>
std::optional<T> if_permitted(Result<T> result) {
  if (!result && result.error() == errc::permission_denied) return std::nullopt;
  return need(std::move(result));
}

void probe_server(QueueService& service, ServerHealth& health) {
  if (const auto cluster = if_permitted(settled_status(service))) {
    if (!is_available(cluster->status)) throw Failure{{errc::no_quorum, why_no_quorum(cluster->status)}};
    for (const PeerStatus& peer : cluster->status.peers) {
      if (!peer.is_this || trouble_of(peer).empty()) continue;
      const bool is_full = peer.problem == PeerProblem::disk_full;
      health.problem = {is_full ? errc::storage_full : errc::unreachable, trouble_of(peer)};
    }
  }
  // Every user may ask this, and in a cluster only a leader with a quorum answers it.
  const auto began = std::chrono::steady_clock::now();
  need(service.list_queues({.max_queues = 1}));
  const auto took = std::chrono::steady_clock::now() - began;
  health.latency_ms = static_cast<double>(took / std::chrono::microseconds(1)) / 1'000;
  health.disk = if_permitted(service.statistics());
  if (health.disk && !health.disk->accepts_sends)
    health.problem = {errc::storage_full, "the disk or --max-disk is full, so sends are refused"};
}

ServerHealth health_of_server(const Common& common) {
  ServerHealth health;
  try {
    Reached service = reach(common);
    probe_server(service, health);
  } catch (const Failure& failure) {
    if (failure.error == errc::invalid_argument) throw;
    health.problem = failure.error;
  }
  return health;
}

Json health_row(const Common& common, const std::string& server, const ServerHealth& health) {
  const Json none = common.json ? Json() : Json("-");
  const bool healthy = health.problem == errc::ok;
  return {{"server", server},
          {"healthy", healthy},
          {"latency_ms", health.latency_ms ? Json(*health.latency_ms) : none},
          {"log_bytes", health.disk ? Json(health.disk->log_bytes) : none},
          {"state_bytes", health.disk ? Json(health.disk->state_bytes) : none},
          {"problem", healthy ? none : Json(health.problem.text())}};
}

void check_health(Common common) {
  if (!common.timeout) common.timeout = std::chrono::seconds(5);
  const bool uses_servers = common.directory.empty() && !common.servers.empty();
  const std::vector<std::string> servers = uses_servers ? common.servers : std::vector{common.directory};
  std::vector<Json> rows;
  std::vector<std::string> unhealthy;
  errc first_problem = errc::ok;
  for (const std::string& server : servers) {
    if (uses_servers) common.servers = {server};
    const ServerHealth health = health_of_server(common);
    rows.push_back(health_row(common, server, health));
    if (health.problem == errc::ok) continue;
    if (unhealthy.empty()) first_problem = health.problem.code;
    unhealthy.push_back(server);
  }
  print(common, rows);
  if (unhealthy.empty()) return;
  fail_with(first_problem, fmt::format("unhealthy: {}", fmt::join(unhealthy, ", ")));
}

}  // namespace

void add_health(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand(
      "health",
      "Check that each server answers requests. Waits for each for up to --timeout, by default 5s. For the "
      "owner or an administrator it also checks the disk. The exit status is 0 only if all are healthy");
  examples(command, {"peerq health", "peerq health --timeout 1m   # wait for a server that is starting"});
  command->callback([&common] { check_health(common); });
}

}  // namespace peerq::tool
