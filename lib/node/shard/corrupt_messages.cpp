#include "node/shard/corrupt_messages.hpp"

#include <fmt/format.h>

#include <map>
#include <memory>
#include <utility>

#include "node/shard/shard_runner.hpp"
#include "peerq/engine/commands/poison_rules.hpp"

namespace peerq::node {
namespace {

constexpr std::string_view corrupt_message_reason = "its stored body is corrupt";

RequestPointer settle_fetched(ShardRunner& shard, QueueId queue, engine::Verb verb,
                              const std::vector<engine::LeaseRef>& leases) {
  auto settle = std::make_shared<SettleRequest>();
  settle->queue = queue;
  settle->shard = shard.replica.id;
  settle->verb = verb;
  const Bytes reason = verb == engine::Verb::reject ? as_bytes(corrupt_message_reason) : Bytes();
  const std::int64_t value = verb == engine::Verb::release ? engine::released_unseen : -1;
  for (const engine::LeaseRef lease : leases)
    settle->items.push_back({.lease = lease, .value_ms = value, .reason = reason});
  settle->epochs.assign(leases.size(), shard.replica.queues->receipt_epoch(queue));
  settle->seals.assign(leases.size(), 0);
  shard.intake.push(settle, 128 + leases.size() * (24 + reason.size()));
  return settle;
}

/// Implements `report_corrupt_message`. `is_set_aside` says that the message will be parked or dead-lettered.
/// The logged error then advises the operator to cancel the message. The flag is false for a message that was
/// only listed, or that the receive has already deleted.
bool stop_or_log_corruption(ShardRunner& shard, const Error& error, bool is_set_aside) {
  Replica& replica = shard.replica;
  if (replica.is_stopped()) return false;
  if (replica.group != nullptr && replica.group->members().size() > 1) {
    shard.stop({errc::corrupt, "the stored " + error.detail});
    return false;
  }
  shard.has_corrupt_message = true;
  const char* const advice = is_set_aside
                                 ? ". If a whole page is damaged, salvage the directory; otherwise cancel "
                                   "this message where it is parked or dead-lettered"
                                 : "";
  shard.services.context.observer->log(
      LogLevel::error, error.text() + "; the other messages are still served. Check the disk" + advice);
  return replica.serves;
}

}  // namespace

Error corrupt_message_error(std::string_view queue, MessageId id, const Error& cause) {
  return {errc::corrupt, fmt::format("message {:016x}{:016x} of queue \"{}\" cannot be read: {}",
                                     id.incarnation.value, id.sequence.value, queue, cause.detail)};
}

bool report_corrupt_message(ShardRunner& shard, const Error& error) {
  return stop_or_log_corruption(shard, error, true);
}

void set_corrupt_messages_aside(ShardRunner& shard, const std::vector<FetchedMessage>& messages,
                                SteadyTime deadline, Task then) {
  struct Leases {
    std::vector<engine::LeaseRef> rejected;
    std::vector<engine::LeaseRef> released;
  };
  std::map<QueueId, Leases> leases;
  for (const FetchedMessage& message : messages) {
    const bool is_corrupt = message.error != errc::ok;
    const bool is_leased = message.lease != engine::LeaseRef{};
    if (is_corrupt && !stop_or_log_corruption(shard, message.error, is_leased)) {
      leases.clear();
      break;
    }
    if (!is_leased) continue;
    const engine::QueueConfig* const queue = shard.replica.queues->config(message.queue);
    const bool parks_group = is_corrupt && queue != nullptr && engine::parks_groups(queue->options);
    if (parks_group) {
      const bool has_causes = shard.replica.may_log(engine::features::parking_causes);
      const auto verb = has_causes ? engine::GroupVerb::park_failed : engine::GroupVerb::park;
      shard.intake.push(make_command(engine::ChangeGroup{message.queue, verb, as_bytes(message.group_id)}),
                        256);
    }
    Leases& of_queue = leases[message.queue];
    (is_corrupt && !parks_group ? of_queue.rejected : of_queue.released).push_back(message.lease);
  }
  // Reject before releasing. A release also ends the later leases of a FIFO group, so a corrupt message could
  // lose its lease before it is rejected.
  RequestPointer last;
  for (const auto& [queue, of_queue] : leases) {
    if (!of_queue.rejected.empty())
      last = settle_fetched(shard, queue, engine::Verb::reject, of_queue.rejected);
    if (!of_queue.released.empty())
      last = settle_fetched(shard, queue, engine::Verb::release, of_queue.released);
  }
  Context& context = shard.services.context;
  if (last == nullptr) return context.lanes().post(port::Lane::helper, std::move(then));
  last->deadline = deadline;
  context.note_deadline(deadline);
  last->inline_done = true;
  last->on_done = [then = std::move(then)](Request&) mutable { then(); };
}

}  // namespace peerq::node
