#pragma once
// Counts and logs the requests that the SQS API refuses, which their clients often retry or drop in silence.

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "http/context.hpp"
#include "http/sqs/protocol/endpoint.hpp"

namespace peerq::http::sqs {

/// Logs at most one line a second for each error code, so that no client can flood the log. **Thread** any.
class RefusalLog {
 public:
  explicit RefusalLog(const Context& context) noexcept : context_(context) {}

  void record(const protocol::RefusedRequest& refused);

 private:
  struct Throttle {
    std::chrono::steady_clock::time_point quiet_until = std::chrono::steady_clock::time_point::min();
    /// The refusals since the last line.
    std::uint64_t unlogged = 0;
  };

  const Context& context_;
  std::mutex mutex_;
  std::map<std::string, Throttle> throttles_;
};

}  // namespace peerq::http::sqs
