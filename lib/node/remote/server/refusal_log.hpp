#pragma once
// Logs why clients were rejected or disconnected. The host needs this, because clients that have not logged
// in are told only an error code.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "call/service.hpp"
#include "os/log_limit.hpp"

namespace peerq::remote {

/// A `transient` refusal is a normal part of bootstrap, a join or a removal. It is logged once as
/// information, and as a warning only if it persists.
enum class RefusalKind : std::uint8_t { fault, transient };

/// Anyone who can reach the server can cause log lines. They are therefore rate-limited, the rest is counted,
/// and text from a client is escaped and truncated.
/// **Thread** any.
class RefusalLog {
 public:
  explicit RefusalLog(std::shared_ptr<node::Service> service) noexcept : service_(std::move(service)) {}

  /// `address` and `user`, the name that the client has claimed, are empty if unknown.
  void record(std::string_view address, std::string_view user, const Error& why, RefusalKind kind);
  /// To be called periodically. When an interval is over, logs how many lines were suppressed in it.
  void poll();

 private:
  struct Streak {
    SteadyTime first;
    SteadyTime last;
  };

  std::optional<LogLevel> note_transient(const std::string& detail);
  bool may_write();

  const std::shared_ptr<node::Service> service_;
  std::mutex mutex_;
  os::LogLimit lines_{20, std::chrono::seconds(10)};
  /// The recent transient refusals, by their detail.
  std::map<std::string, Streak> streaks_;
};

}  // namespace peerq::remote
