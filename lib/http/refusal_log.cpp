#include "http/refusal_log.hpp"

#include <fmt/format.h>

#include "os/escapes.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::http {

std::string RefusalLog::count(const RefusalReport& report) {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  std::unique_lock lock(mutex_);
  Tally& tally = tallies_[std::string(report.code)];
  ++tally.total;
  const std::uint64_t unlogged = tally.lines.end_interval_if_due(now);
  if (!tally.lines.admit(now)) return {};
  lock.unlock();

  std::string line = fmt::format("{}: refused {}", subject_, report.what);
  if (const std::string_view user = report.user.substr(0, limits::queue_name_size_max); !user.empty())
    line += fmt::format(" by user \"{}\"", os::escape_bytes(user, "\""));
  line += fmt::format(" from {}: {}: {}", report.address, report.code, report.cause);
  if (line.ends_with('\n')) line.pop_back();  // the cause may be the body of a plain response
  if (unlogged > 0) line += fmt::format(" ({} more with this code since the last such line)", unlogged);
  return os::escape_bytes(line);  // errors quote the client's input
}

RefusalLog::Counts RefusalLog::counts() const {
  Counts totals;
  const std::lock_guard lock(mutex_);
  for (const auto& [code, tally] : tallies_) totals.emplace(code, tally.total);
  return totals;
}

}  // namespace peerq::http
