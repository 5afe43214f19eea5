#include "bridge/status_log.hpp"

#include <fmt/format.h>

#include <chrono>

#include "adapters/runtime/system_clock.hpp"
#include "os/escapes.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail::bridging {
namespace {

constexpr auto repeated_line_pause = std::chrono::minutes(1);

std::string backlog_text(const BridgeStatus& status) {
  if (status.backlog.value_or(0) == 0) return {};
  return fmt::format(" (backlog {}, oldest {})", *status.backlog, engine::duration_text(status.oldest_age));
}

}  // namespace

StatusLog::StatusLog(std::shared_ptr<Observer> observer, const BridgeStatus& names)
    : observer_(std::move(observer)),
      prefix_(fmt::format("bridge \"{}\" of queue \"{}\" ", names.name, names.source)) {}

/// A reason may come from a server or from a message.
void StatusLog::write(LogLevel level, std::string_view text) const {
  if (observer_ != nullptr) observer_->log(level, os::escape_bytes(prefix_ + std::string(text)));
}

void StatusLog::update(const BridgeStatus& status) {
  const SteadyTime now = runtime::steady_now();
  if (now >= counts_quiet_until_ || status.state == BridgeState::stopped) update_counts(status, now);
  update_state(status, now);
}

void StatusLog::update_state(const BridgeStatus& status, SteadyTime now) {
  Condition condition{status.state, status.last_error.code};
  if (status.is_healthy()) condition = {BridgeState::forwarding, errc::ok};
  if (condition == logged_ || status.state == BridgeState::connecting) return;
  if (status.is_healthy()) {
    write(LogLevel::info, "is forwarding to " + status.target + backlog_text(status));
  } else if (status.state == BridgeState::stopped) {
    write(LogLevel::info,
          fmt::format("has stopped; it forwarded {}{}", status.forwarded, backlog_text(status)));
  } else if (status.state == BridgeState::failed) {
    write(LogLevel::error, "has failed: " + status.last_error.text());
  } else {
    if (now < quiet_until_[condition]) return;
    quiet_until_[condition] = now + repeated_line_pause;
    write(status.state == BridgeState::refused ? LogLevel::error : LogLevel::warning,
          fmt::format("is {}{}: {}", name_of(status.state), backlog_text(status), status.last_error.text()));
  }
  logged_ = condition;
}

void StatusLog::update_counts(const BridgeStatus& status, SteadyTime now) {
  const std::uint64_t rejected = status.rejected - std::exchange(rejected_, status.rejected);
  const std::uint64_t repeats =
      status.possible_repeats - std::exchange(possible_repeats_, status.possible_repeats);
  if (rejected > 0) {
    write(LogLevel::warning,
          fmt::format("has dead-lettered or parked {} of its messages; the last error is {}", rejected,
                      status.last_error.text()));
  }
  if (repeats > 0) {
    write(LogLevel::warning,
          fmt::format("may have repeated {} of its messages, whose earlier attempts were not confirmed",
                      repeats));
  }
  if (rejected + repeats > 0) counts_quiet_until_ = now + repeated_line_pause;
}

}  // namespace peerq::detail::bridging
