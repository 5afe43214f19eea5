#include "node/shard/parked_cancels.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "call/only_parked.hpp"

namespace peerq::node {
namespace {

/// Only a kick ends the state `parked` of a message that stays in its queue. One without ids may hit any.
void blank_kicked_ids(const InFlightEntry& entry, QueueId queue, std::vector<MessageId>& ids) {
  for (const RequestPointer& request : entry.requests) {
    const auto* const kick = request != nullptr ? command_if<engine::Kick>(*request) : nullptr;
    if (kick == nullptr || kick->queue != queue) continue;
    const auto is_kicked = [kick](MessageId id) {
      return kick->ids.empty() || std::ranges::contains(kick->ids, id);
    };
    std::ranges::replace_if(ids, is_kicked, MessageId());
  }
}

}  // namespace

[[gnu::noinline]] void spare_unparked_messages(CommandRequest& request, const Replica& replica,
                                               const InFlightEntry& entry) {
  auto* const cancel = std::get_if<engine::Cancel>(&request.body);
  if (cancel == nullptr || !is_only_of_parked(*cancel) || replica.queues == nullptr) return;
  std::vector<MessageId> ids(cancel->ids.begin(), cancel->ids.end());
  for (const InFlightEntry& earlier : replica.log.entries()) blank_kicked_ids(earlier, cancel->queue, ids);
  blank_kicked_ids(entry, cancel->queue, ids);
  for (MessageId& id : ids) {
    if (id == MessageId()) continue;
    const auto found = replica.queues->explain(cancel->queue, id, entry.header.stamps);
    if (!found || found->state != engine::MessageState::parked) id = MessageId();
  }
  ids.front() = only_parked;  // the command may be proposed again
  cancel->ids = request.keep(std::move(ids));
}

}  // namespace peerq::node
