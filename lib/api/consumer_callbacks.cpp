#include "api/consumer_callbacks.hpp"

#include <utility>

#include "node/completion.hpp"

namespace peerq::detail {

void run_on_callback_lane(NodeState& node, Task task) {
  auto request = std::make_shared<node::CallAtRequest>();
  request->on_done = [task = std::move(task)](node::Request&) mutable { task(); };
  node::Done finished{std::move(request)};
  node::complete(node.core().executor(), finished);
}

}  // namespace peerq::detail
