#pragma once
// Shared by receives from one queue and from several.

#include <memory>
#include <span>
#include <vector>

#include "api/node_state.hpp"

namespace peerq::detail {

/// The total time that a receive may take, including its wait. `timeout` applies if the options have none.
Milliseconds whole_timeout(const ReceiveOptions& options, Milliseconds timeout);
/// The deadline of the wait for a first message.
SteadyTime wait_until(const NodeState& node, const ReceiveOptions& options);

/// Converts the grants of a finished receive to deliveries. `queues` must have the handle of each grant's
/// queue.
Result<std::vector<Delivery>> deliveries_of(node::ReceiveRequest& request,
                                            std::span<const HandlePointer> queues);

/// Submits the request; `answer` runs exactly once. The stop token or the timeout `whole` ends it early.
void submit_receive(const std::shared_ptr<NodeState>& node,
                    const std::shared_ptr<node::ReceiveRequest>& request, std::vector<HandlePointer> queues,
                    Milliseconds whole, const std::stop_token& stop,
                    UniqueFunction<void(Result<std::vector<Delivery>>)> answer, RunOn where);

}  // namespace peerq::detail
