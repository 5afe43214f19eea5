#pragma once
// Requests that the caller's stop token can cancel.
//
// The stop callback is registered before the request is submitted. If the stop comes first, the node sees the
// cancellation before the request.

#include <memory>
#include <optional>
#include <stop_token>
#include <utility>

#include "api/node_state.hpp"
#include "call/inline.hpp"

namespace peerq::detail {

/// Submits the request and blocks until it has finished.
PEERQ_INLINE void call(NodeState& node, const std::shared_ptr<node::Request>& request, Milliseconds timeout,
                       const std::stop_token& stop) {
  if (!stop.stop_possible()) return node.call(request, timeout);
  const auto cancel = [&] { node.cancel(request); };
  const std::stop_callback on_stop(stop, cancel);
  node.call(request, timeout);
}

/// Cancels the request on a stop, as long as the result exists.
///
/// Destroying a stop callback waits while it runs, and a cancellation can complete other requests on its
/// thread. Two threads could thus wait for each other, so a callback keeps itself alive while it runs.
inline std::shared_ptr<void> cancel_on_stop(const std::shared_ptr<NodeState>& node,
                                            std::weak_ptr<node::Request> request,
                                            const std::stop_token& stop) {
  if (!stop.stop_possible()) return nullptr;
  struct Cancel {
    std::shared_ptr<NodeState> state;
    std::weak_ptr<node::Request> request;
    std::weak_ptr<void> owner;

    void operator()() const {
      const auto alive = owner.lock();
      if (auto target = request.lock(); alive && target) state->cancel(std::move(target));
    }
  };
  auto callback = std::make_shared<std::optional<std::stop_callback<Cancel>>>();
  callback->emplace(stop, Cancel{node, std::move(request), callback});
  return callback;
}

/// Submits the request; `ended` is called with it exactly once.
template <class R, class Ended>
void submit(const std::shared_ptr<NodeState>& node, std::shared_ptr<R> request, Milliseconds timeout,
            const std::stop_token& stop, RunOn where, Ended ended) {
  std::shared_ptr<void> callback;
  if (stop.stop_possible()) callback = cancel_on_stop(node, request, stop);
  request->on_done = [ended = std::move(ended), on_stop = std::move(callback),
                      stop](node::Request& finished) mutable {
    on_stop.reset();
    // After a stop, the callback may still be running. It must not cancel the request's next use.
    if (stop.stop_requested()) finished.pool = nullptr;
    ended(finished.get<R>());
  };
  node->submit(std::move(request), timeout, where);
}

}  // namespace peerq::detail
