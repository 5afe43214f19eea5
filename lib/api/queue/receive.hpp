#pragma once
// What single and several queues' receives share.

#include <memory>
#include <span>
#include <vector>

#include "api/node_state.hpp"

namespace peerq::detail {

/// How long a receive may take in all; `timeout` counts where its options have none.
Milliseconds whole_timeout(const ReceiveOptions& options, Milliseconds timeout);
/// Until when it waits for a first message.
SteadyTime wait_until(const NodeState& node, const ReceiveOptions& options);

/// What a finished receive was granted, each with the handle of its queue, which must be among `queues`.
Result<std::vector<Delivery>> deliveries_of(node::ReceiveRequest& request,
                                            std::span<const HandlePointer> queues);

/// Hands the request over; `answer` runs once. The caller's stop token ends it, or the time `whole`.
void submit_receive(const std::shared_ptr<NodeState>& node,
                    const std::shared_ptr<node::ReceiveRequest>& request, std::vector<HandlePointer> queues,
                    Milliseconds whole, const std::stop_token& stop,
                    UniqueFunction<void(Result<std::vector<Delivery>>)> answer, RunOn where);

}  // namespace peerq::detail
