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

}  // namespace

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
    if (now - report.seen_at < bridge_silence) continue;
    status.state = BridgeState::silent;
    status.last_error = {errc::unreachable, "the bridge has stopped reporting; its process may have died"};
    status.backlog.reset();
    status.oldest_age = {};
  }
  return out;
}

}  // namespace peerq::detail
