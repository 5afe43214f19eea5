#pragma once
// What many tests do with a queue.

#include <algorithm>
#include <stop_token>
#include <string_view>

#include "peerq/queue_service.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// Creates a queue whose leases outlast the test, unless `options` has another length than the default. So a
/// slow machine ends no lease, and a message that the library fails to return does not come back by itself.
inline Queue make_queue(QueueService& service, std::string_view name, QueueOptions options = {}) {
  if (options.visibility_timeout == QueueOptions().visibility_timeout)
    options.visibility_timeout = std::min<Milliseconds>(1h, options.max_lease_time);
  return service.create_queue(name, options).value();
}

/// For a handler that works until its token is stopped. Returns whether that happens.
inline bool await_stop(const std::stop_token& stop) {
  return eventually([&] { return stop.stop_requested(); });
}

}  // namespace peerq::test
