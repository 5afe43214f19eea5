#pragma once
// Each part of a spread queue knows only its own deduplication ids, so a duplicate that goes to another part
// is not detected (S84). This header finds the messages to which that could happen.

#include <string_view>

#include "call/retry_ids.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

/// Returns whether a duplicate of the message could have a different group, and so go to a different part of
/// the queue.
inline bool may_recur_in_other_group(const QueueOptions& queue, const engine::SendItem& item) {
  const std::string_view id = as_text(engine::compared_id(queue, item));
  if (item.group_id.empty() || id.empty()) return false;
  if (queue.deduplication_scope == DeduplicationScope::group) return false;
  const bool has_holders = queue.deduplication_mode != DeduplicationMode::window;
  // The group id selects the part. If the deduplication id is used as the group id, every duplicate goes to
  // the same part.
  if (has_holders && id == as_text(item.group_id)) return false;
  return !is_retry_id(id);
}

}  // namespace peerq::node
