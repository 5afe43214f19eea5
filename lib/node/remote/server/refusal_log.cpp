#include "remote/server/refusal_log.hpp"

#include <fmt/format.h>

#include <chrono>
#include <string>

#include "call/meters.hpp"
#include "os/escapes.hpp"

namespace peerq::remote {

namespace {

constexpr std::size_t text_max = 200;
constexpr auto streak_warning_after = std::chrono::seconds(60);
/// Longer than any pause between the dials of a rejected peer.
constexpr auto streak_gap_max = std::chrono::seconds(30);
constexpr std::size_t streaks_max = 64;

}  // namespace

void RefusalLog::record(std::string_view address, std::string_view user, const Error& why, RefusalKind kind) {
  std::optional<LogLevel> level = LogLevel::warning;
  if (kind == RefusalKind::transient) level = note_transient(why.detail);
  const auto& meters = service_->environment().meters;
  if (level == LogLevel::warning && meters != nullptr) ++meters->refused_connections;
  if (!level || !may_write()) return;
  std::string line = address.empty() ? "a client" : "client " + os::escape_excerpt(address, text_max);
  if (!user.empty()) line += fmt::format(", user \"{}\"", os::escape_excerpt(user, text_max));
  line += fmt::format(": {}", name_of(why.code));
  if (!why.detail.empty()) line += ": " + os::escape_excerpt(why.detail, text_max);
  service_->observer().log(*level, line);
}

/// Returns the level at which to log the refusal, or nothing for an early repeat.
std::optional<LogLevel> RefusalLog::note_transient(const std::string& detail) {
  const SteadyTime now = service_->clock().steady();
  const std::lock_guard lock(mutex_);
  std::erase_if(streaks_, [now](const auto& one) { return one.second.last + streak_gap_max < now; });
  if (streaks_.size() == streaks_max && !streaks_.contains(detail)) return LogLevel::warning;
  const auto [streak, is_new] = streaks_.try_emplace(detail, Streak{now, now});
  if (is_new) return LogLevel::info;
  streak->second.last = now;
  if (now < streak->second.first + streak_warning_after) return std::nullopt;
  return LogLevel::warning;
}

bool RefusalLog::may_write() {
  const std::lock_guard lock(mutex_);
  return lines_.admit(service_->clock().steady() - SteadyTime());
}

void RefusalLog::poll() {
  std::uint64_t suppressed = 0;
  {
    const std::lock_guard lock(mutex_);
    suppressed = lines_.end_interval_if_due(service_->clock().steady() - SteadyTime());
  }
  if (suppressed != 0)
    service_->observer().log(LogLevel::warning,
                             fmt::format("{} more clients were rejected or disconnected", suppressed));
}

}  // namespace peerq::remote
