#pragma once
// Logs why clients were rejected or disconnected. The host needs this, because clients that have not logged
// in are told only an error code.

#include <cstdint>
#include <memory>
#include <mutex>
#include <string_view>

#include "node/service.hpp"

namespace peerq::remote {

/// Anyone who can reach the server can cause log lines. They are therefore rate-limited, the rest is counted,
/// and text from a client is escaped and truncated.
/// **Thread** any.
class RefusalLog {
 public:
  explicit RefusalLog(std::shared_ptr<node::Service> service) noexcept : service_(std::move(service)) {}

  /// `address` and `user`, the name that the client has claimed, are empty if unknown.
  void record(std::string_view address, std::string_view user, const Error& why);
  /// To be called periodically. When an interval is over, logs how many lines were suppressed in it.
  void poll();

 private:
  bool may_write();

  const std::shared_ptr<node::Service> service_;
  std::mutex mutex_;
  /// An interval starts with its first line. The counts are of the current one.
  SteadyTime interval_start_;
  std::uint32_t written_ = 0;
  std::uint64_t suppressed_ = 0;
};

}  // namespace peerq::remote
