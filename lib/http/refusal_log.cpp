#include "http/refusal_log.hpp"

#include <fmt/format.h>

#include <chrono>

#include "os/escapes.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::http {

std::string count_refusal(RefusalLog& refusals, const RefusalReport& report) {
  const auto unlogged = refusals.record(report.code, std::chrono::steady_clock::now().time_since_epoch());
  if (!unlogged) return {};
  std::string line = fmt::format("{}: refused {}", report.protocol, report.what);
  if (const std::string_view user = report.user.substr(0, limits::queue_name_size_max); !user.empty())
    line += fmt::format(" by user \"{}\"", os::escape_bytes(user, "\""));
  line += fmt::format(" from {}: {}: {}", report.address, report.code, report.cause);
  if (line.ends_with('\n')) line.pop_back();  // the cause may be the body of a plain response
  if (*unlogged > 0) line += fmt::format(" ({} more with this code since the last such line)", *unlogged);
  return os::escape_bytes(line);  // errors quote the client's input
}

}  // namespace peerq::http
