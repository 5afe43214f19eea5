#pragma once
// Requests that the caller's stop token can cancel.
//
// The stop callback is registered before the request is submitted. If the stop comes first, the node sees the
// cancellation before the request.

#include <memory>
#include <optional>
#include <stop_token>
#include <type_traits>
#include <utility>

#include "api/node_state.hpp"

namespace peerq::detail {

/// Submits the request and blocks until it has finished.
inline void call(NodeState& node, const std::shared_ptr<node::Request>& request, Milliseconds timeout,
                 const std::stop_token& stop) {
  const auto cancel = [&] { node.cancel(request); };
  const std::stop_callback on_stop(stop, cancel);
  node.call(request, timeout);
}

/// Submits the request; `ended` is called with it exactly once.
template <class R, class Ended>
void submit(const std::shared_ptr<NodeState>& node, const std::shared_ptr<R>& request, Milliseconds timeout,
            const std::stop_token& stop, RunOn where, Ended ended) {
  const auto cancel = [node, weak = std::weak_ptr<node::Request>(request)] {
    if (auto target = weak.lock()) node->cancel(std::move(target));
  };
  using OnStop = std::stop_callback<std::decay_t<decltype(cancel)>>;
  auto on_stop = std::make_shared<std::optional<OnStop>>();
  request->on_done = [ended = std::move(ended), on_stop](node::Request& finished) mutable {
    on_stop->reset();
    ended(finished.get<R>());
  };
  if (stop.stop_possible()) on_stop->emplace(stop, cancel);
  node->submit(request, timeout, where);
}

}  // namespace peerq::detail
