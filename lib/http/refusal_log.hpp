#pragma once
// Counts and logs refused requests, which their clients often retry or drop in silence.

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "os/log_limit.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::http {

/// Except for `code`, the texts may hold any bytes.
struct RefusalReport {
  /// One of a fixed set of words. It labels the count.
  std::string_view code = {};
  std::string_view what = "a request";
  /// The name that the client has claimed, if any.
  std::string_view user = {};
  std::string_view address = {};
  std::string_view cause = {};
  LogLevel level = LogLevel::warning;
};

/// Logs at most one line a second for each code, so that no client can flood the log. **Thread** any.
class RefusalLog {
 public:
  /// By code. A code that has not occurred is absent.
  using Counts = std::map<std::string, std::uint64_t>;

  /// Each line begins with `subject`, a string literal.
  explicit RefusalLog(const char* subject = "HTTP") noexcept : subject_(subject) {}

  /// `output` is an `Observer` or a `NodeAccess`.
  void record(auto& output, const RefusalReport& report) {
    if (const std::string line = count(report); !line.empty()) output.log(report.level, line);
  }

  Counts counts() const;

 private:
  struct Tally {
    std::uint64_t total = 0;
    os::LogLimit lines{1, std::chrono::seconds(1)};
  };

  /// Returns the line to log, or an empty string if the last one is too recent.
  std::string count(const RefusalReport& report);

  const char* const subject_;
  mutable std::mutex mutex_;
  std::map<std::string, Tally> tallies_;
};

}  // namespace peerq::http
