#pragma once
// Delivers a finished request to its caller, either by waking the blocked thread or by calling `on_done`.

#include <cstdint>
#include <vector>

#include "call/inline.hpp"
#include "call/request.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::node {

using Done = std::vector<RequestPointer>;

/// Completes requests whose result is set, and empties `done`. Handlers that may block run on the callback
/// lane. Each handler runs exactly once, even if that lane was stopped. The caller must not hold a lock or
/// run on a strand. `now` is the time at which the requests ended, or 0 if the caller has not read the clock.
/// If a handler throws, the other requests are completed before the exception is rethrown.
void complete(port::Executor& executor, Done& done, SteadyTime now = {});

/// Completes one request after its `ExceptionGuard` has failed. No thread may be waiting for the request. The
/// handler runs on the calling thread if it cannot be posted to the callback lane. `executor` may be null.
void complete_failed(port::Executor* executor, const RequestPointer& request) noexcept;

/// Returns whether the calling thread is inside the completion handler of a request of this executor.
bool completes_here(const port::Executor& executor) noexcept;

/// Blocks until `request` is finished. `poll` is called after each wake-up, and must end the request if the
/// executor has stopped. Otherwise this loop would spin, because a wait on a stopped executor returns at
/// once.
template <class Poll>
PEERQ_INLINE void await_end(port::Executor& executor, Request& request, Poll poll) {
  while (!request.finished()) {
    std::uint32_t seen = Request::open;
    request.done.compare_exchange_strong(seen, Request::awaited, std::memory_order_acq_rel);
    if (seen == Request::ended) return;
    executor.wait(request.done, Request::awaited, SteadyTime::never());
    if (!request.finished()) poll();
  }
}

}  // namespace peerq::node
