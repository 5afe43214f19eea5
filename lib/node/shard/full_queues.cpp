#include "node/shard/full_queues.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "call/replies.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

/// Returns the advice about the queue's parked messages and groups, or an empty string if nothing is parked.
std::string parked_advice(port::QueueMachine& machine, QueueId queue) {
  const engine::ParkedCounts parked = machine.parked(queue);
  std::string text;
  if (parked.messages != 0) {
    text = fmt::format(
        "; {} of its messages {} parked after failing, and parked messages keep their room until "
        "you kick or cancel them",
        parked.messages, parked.messages == 1 ? "is" : "are");
  }
  if (parked.groups != 0) {
    text +=
        fmt::format("; {} of its groups {} parked, and parked groups keep their room until you resume them",
                    parked.groups, parked.groups == 1 ? "is" : "are");
  }
  return text;
}

/// The ways in which a queue can lack capacity for a transaction. If several queues could have caused the
/// refusal, the error names the one whose shortage comes first in this list. `has_ended` means that the queue
/// has enough capacity again.
enum class Shortage : std::uint8_t { never_fits, rejects, blocks, cannot_drop, has_ended };

Shortage shortage_of(const PartDemand& demand) {
  if (!demand.can_ever_fit()) return Shortage::never_fits;
  if (demand.fits()) return Shortage::has_ended;
  if (demand.overflow == Overflow::drop_oldest) return Shortage::cannot_drop;
  return demand.overflow == Overflow::block ? Shortage::blocks : Shortage::rejects;
}

/// Returns the queue's free capacity divided by the amount that this part of the transaction adds. A lower
/// number makes it more likely that this queue caused the refusal.
std::uint64_t spare_room(const PartDemand& demand) {
  if (!demand.fits()) return 0;
  const auto times = [](std::uint64_t limit, std::uint64_t used, std::uint64_t growth) {
    if (growth == 0) return std::numeric_limits<std::uint64_t>::max();
    return (limit - used) / growth;
  };
  return std::min(times(demand.limit.messages, demand.depth.messages, demand.growth().messages),
                  times(demand.limit.bytes, demand.depth.bytes, demand.growth().bytes));
}

Error transaction_never_fits(const std::string& queue, const PartDemand& demand) {
  const engine::Depth added = demand.change.added;
  const bool is_bytes = added.bytes > demand.limit.bytes;
  return {errc::queue_full,
          fmt::format(
              "the transaction can never fit: it needs room for {} at once in queue \"{}\", whose {} is {}",
              is_bytes ? added.bytes : added.messages, queue, is_bytes ? "`max_bytes`" : "`max_messages`",
              is_bytes ? demand.limit.bytes : demand.limit.messages)};
}

bool adds_to_depth(const engine::DepthChange& change) {
  return change.added.messages != 0 || change.added.bytes > change.freed.bytes;
}

std::optional<PartDemand> demand_on_queue(port::QueueMachine& machine, const engine::Transact::Part& part) {
  const engine::QueueConfig* const config = machine.config(part.queue);
  if (config == nullptr || part.sends.empty()) return std::nullopt;
  const QueueOptions& options = config->options;
  if (!options.max_messages && !options.max_bytes) return std::nullopt;
  constexpr std::uint64_t unlimited = std::numeric_limits<std::uint64_t>::max();
  return PartDemand{
      .overflow = options.overflow,
      .limit = {options.max_messages.value_or(unlimited), options.max_bytes.value_or(unlimited)},
      .depth = machine.depth(part.queue),
      .change = machine.depth_change(part)};
}

/// Returns an error if the part publishes more copies than one of its topic's subscribers can ever hold.
Error check_subscriber_capacity(port::QueueMachine& machine, const TransactRequest::Part& part) {
  const engine::QueueConfig* const topic = machine.config(part.queue);
  if (topic == nullptr) return {};
  for (const engine::Subscriber& subscriber : topic->topic.subscribers) {
    const engine::QueueConfig* const queue = machine.config(subscriber.queue);
    if (queue == nullptr || queue->options.overflow == Overflow::drop_oldest) continue;
    std::vector<engine::SendItem> copies;
    for (engine::SendItem copy : part.sends.items) {
      if (copy.deduplication_id.empty() && queue->options.content_based_deduplication)
        copy.deduplication_id = copy.content_id;
      if (subscriber.filter.matches(as_text(copy.subject))) copies.push_back(copy);
    }
    const auto demand = demand_on_queue(machine, {subscriber.queue, {}, copies});
    if (demand && !demand->can_ever_fit()) return transaction_never_fits(queue->name, *demand);
  }
  return {};
}

}  // namespace

engine::Depth PartDemand::growth() const noexcept {
  return {change.added.messages - std::min(change.added.messages, change.freed.messages),
          change.added.bytes - std::min(change.added.bytes, change.freed.bytes)};
}

/// If the part frees at least as much capacity as it uses, it takes nothing away from other requests, so
/// `reserved` is ignored. This is decided separately for the number of messages and for their bytes.
bool PartDemand::fits(engine::Depth reserved) const noexcept {
  if (!adds_to_depth(change)) return true;
  if (growth().messages == 0) reserved.messages = 0;
  if (growth().bytes == 0) reserved.bytes = 0;
  const std::uint64_t messages = depth.messages + reserved.messages + change.added.messages;
  const std::uint64_t bytes = depth.bytes + reserved.bytes + change.added.bytes;
  const bool messages_fit = messages - std::min(messages, change.freed.messages) <= limit.messages;
  const bool bytes_fit = bytes - std::min(bytes, change.freed.bytes) <= limit.bytes;
  return (messages_fit || change.added.messages == 0) && bytes_fit;
}

bool PartDemand::can_ever_fit() const noexcept {
  if (!adds_to_depth(change)) return true;
  return (limit.messages == 0 || change.added.messages <= limit.messages) &&
         change.added.bytes <= limit.bytes;
}

std::optional<PartDemand> demand_of(port::QueueMachine& machine, const TransactRequest::Part& part) {
  return demand_on_queue(machine, {part.queue, part.erases, part.sends.items});
}

Error full_queue_error(port::QueueMachine& machine, QueueId queue, bool has_earlier_senders) {
  const std::string advice = parked_advice(machine, queue);
  const engine::QueueConfig* const config = machine.config(queue);
  if (config == nullptr) return errc::queue_full;
  std::string detail = fmt::format("queue \"{}\" is full", config->name);
  if (has_earlier_senders) detail += ", and earlier sends are waiting for room";
  detail += advice;
  const QueueOptions& options = config->options;
  if (options.max_messages) detail += fmt::format("; `max_messages` is {}", *options.max_messages);
  if (options.max_bytes) detail += "; `max_bytes` is " + engine::size_text(*options.max_bytes);
  return {errc::queue_full, std::move(detail)};
}

TransactionRefusal explain_refusal(port::QueueMachine& machine, const TransactRequest& transact) {
  TransactionRefusal refusal{.error = explain_reply(errc::queue_full, transact.reply.detail)};
  for (const TransactRequest::Part& part : transact.parts) {
    if (Error error = check_subscriber_capacity(machine, part); error != errc::ok)
      return {.error = std::move(error), .cause = FullCause::never_fits};
  }
  // If a topic's subscriber was full, the engine's error already names that queue. The refusal is final,
  // because a publish never waits for a subscriber.
  if (transact.reply.is_refused_by_subscriber) return refusal;
  std::optional<std::pair<Shortage, std::uint64_t>> best;
  for (const TransactRequest::Part& part : transact.parts) {
    const auto demand = demand_of(machine, part);
    const engine::QueueConfig* const config = machine.config(part.queue);
    if (!demand || config == nullptr) continue;
    const std::pair rank(shortage_of(*demand), spare_room(*demand));
    if (rank.first == Shortage::never_fits)
      return {.error = transaction_never_fits(config->name, *demand), .cause = FullCause::never_fits};
    if (best && *best <= rank) continue;
    best = rank;
    refusal = {.error = full_queue_error(machine, part.queue),
               .cause = demand->overflow == Overflow::block ? FullCause::back_pressure : FullCause::lasting,
               .is_still_full = rank.first != Shortage::has_ended};
  }
  return refusal;
}

void mention_parked(port::QueueMachine& machine, Request& send) {
  const auto has_parked = [&machine](QueueId queue) {
    const engine::ParkedCounts parked = machine.parked(queue);
    return parked.messages != 0 || parked.groups != 0;
  };
  if (send.error == errc::queue_full && has_parked(send.queue)) {
    send.error = full_queue_error(machine, send.queue);
    // With its cause, the API would replace the error's text by its own, which lacks the advice.
    send.cause = port::ErrorCause::other;
  }
  if (send.error != errc::ok) return;
  for (std::size_t i = 0; i < send.reply.items.size(); ++i) {
    const engine::ItemReply& item = send.reply.items[i];
    const bool names_subscriber = item.id.incarnation != QueueId();
    const QueueId queue = names_subscriber ? item.id.incarnation : send.queue;
    if (item.code != errc::queue_full || !has_parked(queue)) continue;
    send.item_details.resize(send.reply.items.size());
    if (names_subscriber) {
      send.item_details[i] += parked_advice(machine, queue);
    } else {
      send.item_details[i] = full_queue_error(machine, queue).detail;
    }
  }
}

}  // namespace peerq::node
