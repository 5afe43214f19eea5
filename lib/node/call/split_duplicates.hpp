#pragma once
// Which deduplication ids a queue on several shards cannot compare (S84).

#include <string_view>

#include "call/retry_ids.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

/// Whether a duplicate of the message could have another group, and so go to another part of the queue.
inline bool may_recur_in_other_group(const QueueOptions& queue, const engine::SendItem& item) {
  const std::string_view id = as_text(engine::compared_id(queue, item));
  if (item.group_id.empty() || id.empty()) return false;
  if (queue.deduplication_scope == DeduplicationScope::group) return false;
  const bool has_holders = queue.deduplication_mode != DeduplicationMode::window;
  if (has_holders && id == as_text(item.group_id)) return false;  // the id selects the part
  return !is_retry_id(id);
}

}  // namespace peerq::node
