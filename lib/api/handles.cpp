#include "api/handles.hpp"

#include <fmt/format.h>

namespace peerq::detail {

namespace {

/// Two open nodes have the same peer id in one cluster only if a directory was copied.
bool are_open_copies(const NodeState& one, const NodeState& other) {
  if (one.identity() == nullptr || other.identity() == nullptr) return false;
  return one.identity()->peer == other.identity()->peer && !one.ended() && !other.ended();
}

}  // namespace

Error check_opened_by(const NodeState& node, const QueueHandle& queue) {
  if (queue.node.get() == &node) return {};
  if (Error error = check_not_moved_from(node); error != errc::ok) return error;
  if (Error error = check_not_moved_from(*queue.node); error != errc::ok) return error;
  return {errc::invalid_argument,
          fmt::format("queue \"{}\" was opened by another node or client", queue.name)};
}

Error check_same_data(const NodeState& node, const QueueHandle& queue) {
  const NodeState& other = *queue.node;
  if (&node.core() == &other.core()) return {};
  if (node.is_stranded() || other.is_stranded())
    return {};  // a fork must not take the lock of its parent's client
  if (node.cluster_id() == other.cluster_id() && !are_open_copies(node, other)) return {};
  return check_opened_by(node, queue);
}

}  // namespace peerq::detail
