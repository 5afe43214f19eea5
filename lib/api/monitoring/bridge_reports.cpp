#include "api/monitoring/bridge_reports.hpp"

#include <algorithm>
#include <chrono>

#include "os/escapes.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail {
namespace {

constexpr auto bridge_silence = std::chrono::seconds(15);
constexpr std::chrono::seconds silent_bridge_memory = std::chrono::hours(24);

const char* cause_of_stall(const QueueStatistics& source, bool is_holding) {
  if (is_holding) return "a batch has not been confirmed and deleted yet";
  if (source.paused) return "the source is paused";
  if (source.window_closed) return "the source's delivery window is closed";
  if (source.at_rate_limit) return "the source is at its rate limit";
  if (source.parked_groups + source.paused_groups > 0) return "groups of the source are parked or paused";
  if (source.in_flight > 0) return "another receiver, or a bridge that was killed, holds their leases";
  return "the source delivers none";
}

/// Messages in flight may be on their way to the bridge over a slow link.
void correct_idle_status(BridgeStatus& status, const QueueStatistics& source) {
  if (source.ready + source.in_flight == 0) return;
  status.backlog = source.ready + source.in_flight;
  status.oldest_age = source.oldest_age.value_or(Milliseconds(0));
  status.state = BridgeState::forwarding;
  if (source.in_flight > 0 || status.oldest_age < bridge_stall_time) return;
  status.state = BridgeState::stalled;
  status.last_error = stall_error(source, false);
  status.last_error_at = std::chrono::system_clock::now();
}

}  // namespace

Error stall_error(const QueueStatistics& source, bool is_holding) {
  return {errc::timeout, std::string("messages are waiting, but ") + cause_of_stall(source, is_holding)};
}

Error BridgeReports::put(BridgeStatus status, SteadyTime now, bool may_move,
                         std::weak_ptr<const void> connection) {
  if (Error error = engine::validate_name(status.source); error != errc::ok) return error;
  if (Error error = engine::validate_name(status.name); error != errc::ok) return error;
  for (std::string* text : {&status.target, &status.last_error.detail})
    *text = os::escape_bytes(text->substr(0, limits::reason_size_max));
  const std::pair key(status.source, status.name);
  const std::lock_guard lock(mutex_);
  reports_.erase(key);
  if (status.state == BridgeState::stopped) return {};
  if (reports_.size() == limits::bridges_max) {
    note_connected(now);
    std::erase_if(reports_,
                  [now](const auto& entry) { return now - entry.second.seen_at >= bridge_silence; });
  }
  if (reports_.size() == limits::bridges_max) return engine::limit_reached(limits::bridges_max, "bridges");
  reports_.emplace(key, Report{std::move(status), now, may_move, std::move(connection)});
  return {};
}

void BridgeReports::note_connected(SteadyTime now) {
  for (auto& [key, report] : reports_) {
    const bool had_connection = std::weak_ptr<const void>().owner_before(report.connection);
    if (!report.connection.expired()) {
      report.seen_at = now;
    } else if (had_connection) {
      // It is unknown when the connection ended, so the bridge is listed as silent for a day from now.
      report.seen_at =
          std::max(report.seen_at, SteadyTime{now.ns - std::chrono::nanoseconds(bridge_silence).count()});
      report.connection.reset();
    }
  }
}

std::vector<BridgeStatus> BridgeReports::list(SteadyTime now) {
  const std::lock_guard lock(mutex_);
  note_connected(now);
  std::erase_if(reports_, [now](const auto& entry) {
    const Report& report = entry.second;
    return now - report.seen_at >= (report.may_move ? bridge_silence : silent_bridge_memory);
  });
  std::vector<BridgeStatus> out;
  for (const auto& [key, report] : reports_) {
    BridgeStatus& status = out.emplace_back(report.status);
    correct_idle_status(status, report.source);
    if (now - report.seen_at < bridge_silence) continue;
    status.state = BridgeState::silent;
    status.last_error = {errc::unreachable, "the bridge has stopped reporting; its process may have died"};
    status.backlog.reset();
    status.oldest_age = {};
  }
  return out;
}

std::vector<std::string> BridgeReports::unwatched_sources() {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> sources;
  for (const auto& [key, report] : reports_) {
    if (report.is_quiet() && (sources.empty() || sources.back() != key.first)) sources.push_back(key.first);
  }
  return sources;
}

void BridgeReports::note_statistics(const std::string& source, const QueueStatistics& statistics) {
  const std::lock_guard lock(mutex_);
  for (auto at = reports_.lower_bound({source, ""}); at != reports_.end() && at->first.first == source;
       ++at) {
    if (at->second.is_quiet()) at->second.source = statistics;
  }
}

}  // namespace peerq::detail
