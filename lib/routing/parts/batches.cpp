// Sends, settlements and transactions. A batch for several parts is split, and their replies are joined. The
// parts are on distinct shards, so all of them can use the batch's number in its session.

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>
#include <optional>
#include <utility>

#include "call/content_ids.hpp"
#include "call/retries.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/partition.hpp"
#include "routing/parts/parts.hpp"
#include "routing/shard_monitor.hpp"

namespace peerq::routing {
namespace {

using node::SendRequest;
using node::SettleRequest;

/// Each part that a batch reaches costs a commit, so a batch uses one more only for this many messages.
constexpr std::size_t undivided_batch_max = 16;

/// For each part, the positions of its items in the batch.
using Positions = std::map<std::size_t, std::vector<std::size_t>>;

/// None if the message may go to any part.
std::optional<std::size_t> part_for_item(const engine::QueueConfig& queue, const engine::SendItem& item) {
  const auto partition = engine::partition_of(item, queue.options.partitions);
  return partition ? std::optional(*partition % queue.shards.size()) : std::nullopt;
}

/// The parts that a call's messages without a key go to. They are divided evenly, because each part has only
/// a share of the queue's depth limits. The division must not depend on those limits, which can change before
/// a retry.
class KeylessParts {
 public:
  /// Uses consecutive parts, except `avoided` unless that leaves none. `start` selects the first.
  KeylessParts(const engine::QueueConfig& queue, std::size_t messages, std::uint64_t start,
               std::uint64_t avoided = 0) noexcept
      : usable_(~std::uint64_t{0} >> (64 - queue.shards.size())) {
    if ((usable_ & ~avoided) != 0) usable_ &= ~avoided;
    usable_count_ = static_cast<std::size_t>(std::popcount(usable_));
    first_ = start % usable_count_;
    used_ =
        std::clamp<std::size_t>((messages + undivided_batch_max - 1) / undivided_batch_max, 1, usable_count_);
  }

  /// The part of the call's message without a key that has this index among them.
  std::size_t of(std::size_t index) const noexcept {
    std::uint64_t rest = usable_;
    for (std::size_t skipped = (first_ + index % used_) % usable_count_; skipped != 0; --skipped)
      rest &= rest - 1;
    return static_cast<std::size_t>(std::countr_zero(rest));
  }
  /// One bit for each part that gets a message.
  std::uint64_t all() const noexcept {
    std::uint64_t parts = 0;
    for (std::size_t index = 0; index < used_; ++index) parts |= std::uint64_t{1} << of(index);
    return parts;
  }

 private:
  std::uint64_t usable_;
  std::size_t usable_count_ = 0;
  std::size_t first_ = 0;
  std::size_t used_ = 0;
};

/// For a call without any key. In a session, a retry through any peer must meet the same parts, so they
/// depend on the call alone. Any other call avoids the parts that this peer suspects.
KeylessParts any_parts(Router& router, const node::Request& request, const engine::QueueConfig& queue,
                       std::size_t messages) {
  const engine::Origin& origin = request.origin;
  if (origin.session == SessionId())
    return {queue, messages, engine::mix(router.next_turn()), router.monitor().suspect_parts(queue)};
  return {queue, messages, engine::mix(origin.session.value ^ engine::mix(origin.sequence)),
          request.avoided_parts};
}

/// The parts that the send's client should avoid instead; 0 if `chosen` are fine, or none are better.
std::uint64_t parts_to_avoid(Router& router, const SendRequest& send, const engine::QueueConfig& queue,
                             const KeylessParts& chosen) {
  const std::uint64_t suspects = send.is_steerable ? router.monitor().suspect_parts(queue) : 0;
  const bool has_choice = static_cast<std::size_t>(std::popcount(suspects)) < queue.shards.size();
  return suspects != 0 && has_choice && (suspects & chosen.all()) != 0 ? suspects : 0;
}

Positions divide_items(const engine::QueueConfig& queue, const node::Outgoing& sent,
                       const KeylessParts& keyless_parts) {
  Positions positions;
  std::size_t keyless = 0;
  for (std::size_t i = 0; i < sent.items.size(); ++i) {
    const auto part = part_for_item(queue, sent.items[i]);
    positions[part ? *part : keyless_parts.of(keyless++)].push_back(i);
  }
  return positions;
}

/// A duplicate in another group would go to another part, and not be found.
Error check_deduplication(const engine::QueueConfig& queue, const node::Outgoing& sent) {
  const auto has_both = [](const engine::SendItem& item) {
    return !item.group_id.empty() && !item.deduplication_id.empty();
  };
  if (queue.options.deduplication_scope == DeduplicationScope::group ||
      std::ranges::none_of(sent.items, has_both))
    return {};
  return {errc::cross_shard,
          fmt::format(
              "queue \"{}\" is on several shards, so a message with a group can be deduplicated only if the "
              "queue is created with deduplication_scope group",
              queue.name)};
}

/// The caller gets a failed part's error for each of its items. The batch may be a retry, which only the
/// caller knows.
Error item_error(const node::Request& part) {
  const Error& error = part.error;
  if (part.origin.session == SessionId()) return error;
  const errc code = node::result_of_both_attempts(part, error).code;
  if (code == error.code) return error;
  const std::string why = error.detail.empty() ? "" : " (" + error.detail + ")";
  return {code, fmt::format("this part of the batch failed with {}{}; if the call was retried, "
                            "an earlier attempt may have taken effect",
                            name_of(error.code), why)};
}

void join_items(Router& router, const RequestPointer& whole, const Requests& parts,
                const Positions& positions) {
  const auto has_failed = [](const RequestPointer& part) { return part->error != errc::ok; };
  if (std::ranges::all_of(parts, has_failed)) return router.end(whole, joint_result(parts));
  if (const auto failed = std::ranges::find_if(parts, has_failed);
      failed != parts.end() && PEERQ_PLANTED(split_send_disowned))
    return router.end(whole, (*failed)->error);
  whole->reply.items.resize(node::items_of(*whole));
  whole->stamped_at = SteadyTime::never();
  std::vector<std::string>& details = whole->item_details;
  auto part = parts.begin();
  for (const auto& [number, own] : positions) {
    const node::Request& ended = **part++;
    if (ended.error != errc::ok) {
      const Error error = item_error(ended);
      details.resize(whole->reply.items.size());
      for (const std::size_t position : own) {
        whole->reply.items[position] = {.code = error.code};
        details[position] = error.detail;
      }
      continue;
    }
    for (std::size_t i = 0; i < own.size(); ++i) whole->reply.items[own[i]] = ended.reply.items[i];
    // Extensions count from the earliest entry, so that no lease seems too long.
    whole->stamped_at = std::min(whole->stamped_at, ended.stamped_at);
  }
  router.end(whole);
}

/// `add(part, position)` copies one item.
template <class Part, class Add>
void split_batch(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                 Positions positions, Add add) {
  Requests parts;
  for (const auto& [number, own] : positions) {
    const auto part = request_for_part<Part>(whole, queue, number);
    for (const std::size_t position : own) add(*part, position);
    parts.push_back(part);
  }
  router.fan_out(whole, std::move(parts),
                 [&router, whole, positions = std::move(positions)](const Requests& ended) {
                   join_items(router, whole, ended, positions);
                 });
}

Error apart(const std::string& first, const std::string& second, bool is_first_spread) {
  return {errc::cross_shard,
          fmt::format(
              "queues \"{}\" and \"{}\" are not placed together, so one transaction cannot use both; create "
              "\"{}\" with beside = \"{}\", or both with placement shared",
              first, second, is_first_spread ? second : first, is_first_spread ? first : second)};
}

/// Unrelated queues are refused even if they happen to share a shard, so that no program works by luck.
Error check_family(node::TransactRequest& transact, const node::CatalogView& catalog) {
  const node::QueuePlace* first = nullptr;
  for (std::size_t i = 0; i < transact.parts.size(); ++i) {
    const node::QueuePlace* const place = catalog.queues.find(transact.parts[i].queue);
    if (place == nullptr) {
      transact.deleted_part = i;
      return {errc::queue_deleted, transact.parts[i].name};
    }
    if (first == nullptr) first = place;
    const bool are_spread = first->spread != nullptr && place->spread != nullptr;
    if (place != first && !(are_spread && engine::is_beside(*first->spread, *place->spread)))
      return apart(first->name, place->name, first->spread != nullptr);
  }
  return {};
}

/// The one part that all receipts and keys of the transaction select.
Result<std::optional<std::size_t>> part_of_transaction(node::TransactRequest& transact,
                                                       const node::CatalogView& catalog,
                                                       const node::Environment& environment) {
  std::vector<std::size_t> named;
  for (auto& part : transact.parts) {
    const engine::QueueConfig& queue = *find_spread(catalog, part.queue);
    node::identify_by_content(environment, queue.options, part.sends);
    if (Error error = check_deduplication(queue, part.sends); error != errc::ok) return error;
    for (const std::uint32_t epoch : part.epochs) named.push_back(part_in_epoch(epoch));
    for (const engine::SendItem& item : part.sends.items) {
      if (const auto number = part_for_item(queue, item)) named.push_back(*number);
    }
  }
  if (named.empty()) return std::optional<std::size_t>();
  if (std::ranges::count(named, named.front()) == std::ssize(named)) return std::optional(named.front());
  return Error(
      errc::cross_shard,
      "the transaction's messages belong to different partitions, which are on different shards; give the "
      "new messages the group of the deleted ones, or neither a group nor a deduplication id");
}

}  // namespace

void route_send(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller) {
  auto& send = request->get<SendRequest>();
  node::identify_by_content(router.environment(), queue.options, send);
  if (Error error = check_deduplication(queue, send); error != errc::ok)
    return router.end(request, std::move(error));
  const auto keyed = std::ranges::find_if(
      send.items, [&](const auto& item) { return part_for_item(queue, item).has_value(); });
  send.is_unordered = keyed == send.items.end();
  const std::size_t divisible = send.atomic ? 1 : send.items.size();
  const KeylessParts keyless = send.is_unordered
                                   ? any_parts(router, send, queue, divisible)
                                   : KeylessParts(queue, divisible, *part_for_item(queue, *keyed));
  send.avoided_parts = 0;  // the shards do not need them
  if (const std::uint64_t avoided = send.is_unordered ? parts_to_avoid(router, send, queue, keyless) : 0) {
    send.parts_to_avoid = avoided;
    const auto part = static_cast<std::size_t>(std::countr_zero(avoided & keyless.all()));
    return router.end(request, router.monitor().error_for(queue.shards[part]));
  }
  const std::size_t first = keyless.of(0);
  const auto goes_to_first = [&](const engine::SendItem& item) {
    const auto part = part_for_item(queue, item);
    return part ? *part == first : send.items.size() <= undivided_batch_max;
  };
  // The part refuses an atomic batch for several partitions.
  if (send.atomic || send.items.size() == 1 || std::ranges::all_of(send.items, goes_to_first))
    return submit_to_part(router, std::move(request), queue, first, caller);
  Positions positions = divide_items(queue, send, keyless);
  if (positions.size() <= 1) return submit_to_part(router, std::move(request), queue, first, caller);
  split_batch<SendRequest>(router, request, queue, std::move(positions),
                           [&send](SendRequest& part, std::size_t i) {
                             part.items.push_back(send.items[i]);
                             part.payloads.push_back(send.payloads[i]);
                             part.payload_bytes += send.payloads[i].size();
                             if (send.content_based) part.digests.push_back(send.digests[i]);
                           });
}

void route_settle(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller) {
  auto& settle = request->get<SettleRequest>();
  if (settle.epochs.empty()) return router.end(request, errc::invalid_receipt);
  const std::size_t first = part_in_epoch(std::ranges::min(settle.epochs));
  const std::size_t last = part_in_epoch(std::ranges::max(settle.epochs));
  if (last >= queue.shards.size()) return router.end(request, errc::invalid_receipt);
  Positions positions;
  for (std::size_t i = 0; i < settle.epochs.size(); ++i) {
    if (first != last) positions[part_in_epoch(settle.epochs[i])].push_back(i);
    settle.epochs[i] = epoch_without_part(settle.epochs[i]);
  }
  if (first == last) return submit_to_part(router, std::move(request), queue, first, caller);
  split_batch<SettleRequest>(router, request, queue, std::move(positions),
                             [&settle](SettleRequest& part, std::size_t i) {
                               part.verb = settle.verb;
                               part.items.push_back(settle.items[i]);
                               part.epochs.push_back(settle.epochs[i]);
                               part.seals.push_back(settle.seals[i]);
                               if (const Bytes result = settle.items[i].result; !result.empty())
                                 part.results.emplace_back(nullptr, result);
                             });
}

void route_transaction(Router& router, RequestPointer request, const node::CatalogView& catalog,
                       Caller caller) {
  auto& transact = request->get<node::TransactRequest>();
  if (Error error = check_family(transact, catalog); error != errc::ok)
    return router.end(request, std::move(error));
  const SpreadQueue first = find_spread(catalog, transact.parts.front().queue);
  if (first->shards.size() == 1) return submit_to_part(router, std::move(request), *first, 0, caller);
  const auto named = part_of_transaction(transact, catalog, router.environment());
  if (!named) return router.end(request, named.error());
  transact.is_unordered = !named->has_value();
  const std::size_t number = transact.is_unordered ? any_parts(router, transact, *first, 1).of(0) : **named;
  if (number >= first->shards.size()) return router.end(request, errc::invalid_receipt);
  for (auto& part : transact.parts) {
    part.queue = engine::part_id(part.queue, number);
    for (std::uint32_t& epoch : part.epochs) epoch = epoch_without_part(epoch);
  }
  submit_to_part(router, std::move(request), *first, number, caller);
}

}  // namespace peerq::routing
