#include "http/sqs/refusal_log.hpp"

#include <fmt/format.h>

#include <utility>

namespace peerq::http::sqs {

namespace {

/// Errors quote the client's input, which must not forge a line or control a terminal.
std::string escaped_for_log(std::string_view text) {
  std::string escaped;
  for (const char c : text) {
    if (c >= ' ' && c <= '~') {
      escaped += c;
    } else {
      escaped += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  return escaped;
}

}  // namespace

void RefusalLog::record(const protocol::RefusedRequest& refused) {
  context_.sqs_refusals->add(refused.code);
  const auto now = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  Throttle& throttle = throttles_[std::string(refused.code)];
  if (now < throttle.quiet_until) {
    ++throttle.unlogged;
    return;
  }
  throttle.quiet_until = now + std::chrono::seconds(1);
  const std::uint64_t unlogged = std::exchange(throttle.unlogged, 0);
  lock.unlock();

  const protocol::RequestSummary& request = refused.request;
  std::string line = fmt::format("SQS: refused {}{}", refused.is_entry ? "an entry of " : "",
                                 request.action.empty() ? "a request" : request.action);
  if (!request.queue.empty()) line += fmt::format(" on queue \"{}\"", request.queue);
  if (!request.user.empty()) line += fmt::format(" by user \"{}\"", request.user);
  line += fmt::format(" from {}: {}: {}", request.address, refused.code, refused.message);
  if (unlogged > 0) line += fmt::format(" ({} more with this code since the last such line)", unlogged);
  context_.node.log(refused.status >= 500 || refused.status == 403 ? LogLevel::warning : LogLevel::info,
                    escaped_for_log(line));
}

}  // namespace peerq::http::sqs
