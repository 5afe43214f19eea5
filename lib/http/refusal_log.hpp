#pragma once
// Counts and logs refused requests, which their clients often retry or drop in silence.

#include <string>
#include <string_view>

#include "os/refusal_log.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::http {

using os::RefusalLog;

/// Except for `code`, the texts may hold any bytes.
struct RefusalReport {
  std::string_view protocol = "HTTP";
  /// One of a fixed set of words. It labels the count.
  std::string_view code = {};
  std::string_view what = "a request";
  /// The name that the client has claimed, if any.
  std::string_view user = {};
  std::string_view address = {};
  std::string_view cause = {};
  LogLevel level = LogLevel::warning;
};

/// Counts the refusal. Returns the line to log, or an empty string if the last one is too recent.
std::string count_refusal(RefusalLog& refusals, const RefusalReport& report);

/// `output` is an `Observer` or a `NodeAccess`.
void log_refusal(RefusalLog& refusals, auto& output, const RefusalReport& report) {
  if (const std::string line = count_refusal(refusals, report); !line.empty()) output.log(report.level, line);
}

}  // namespace peerq::http
