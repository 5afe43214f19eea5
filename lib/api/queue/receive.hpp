#pragma once
// Shared by receives from one queue and from several.

#include <memory>
#include <span>
#include <stop_token>
#include <vector>

#include "api/node_state.hpp"

namespace peerq::detail {

/// The total time that a receive may take, including its wait. `timeout` applies if the options have none.
Milliseconds whole_timeout(const ReceiveOptions& options, Milliseconds timeout);
/// The deadline of the wait for a first message.
SteadyTime wait_until(const NodeState& node, const ReceiveOptions& options);

/// Builds a receive with the limits and the session request of `options`. The caller addresses it and sets
/// its wait.
std::shared_ptr<node::ReceiveRequest> receive_request(const ReceiveOptions& options);

/// Converts the grants of a finished receive to deliveries. `queues` must have the handle of each grant's
/// queue.
Result<std::vector<Delivery>> deliveries_of(node::ReceiveRequest& request,
                                            std::span<const HandlePointer> queues);

/// Gets the result of a receive, and whether its cause is `port::ErrorCause::corrupt_message`.
using ConsumerAnswer = UniqueFunction<void(Result<std::vector<Delivery>>, bool)>;

/// A receive with the options that only a worker has.
struct WorkerReceive {
  ReceiveOptions options;
  /// An idle client may wait longer than `options.wait`.
  bool may_wait_longer = false;
  /// See `node::ReceiveRequest::is_for_window`.
  bool is_for_window = false;
  /// It cancels the receive, as `options.stop` does.
  std::stop_token second_stop = {};
};

/// Like `Queue::receive_async` with `RunOn::any_thread`.
void receive_for_consumer(const Queue& queue, const WorkerReceive& receive, ConsumerAnswer answer);

}  // namespace peerq::detail
