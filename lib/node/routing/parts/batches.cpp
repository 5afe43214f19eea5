// Routes sends, settlements and transactions. A batch whose items belong to several parts is split, and the
// replies of the parts are joined. All sub-requests carry the batch's session and sequence number. A shard
// that saw the number twice would take the second sub-request for a retry. That cannot happen, because each
// part is on a different shard.

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>
#include <optional>
#include <utility>

#include "call/content_ids.hpp"
#include "call/later_number.hpp"
#include "call/retries.hpp"
#include "node/routing/parts/assignment.hpp"
#include "node/routing/parts/generation_gate.hpp"
#include "node/routing/parts/sticky_parts.hpp"
#include "node/routing/shard_monitor.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/partition.hpp"

namespace peerq::routing {
namespace {

using node::SendRequest;
using node::SettleRequest;

/// For each part, the positions of its items in the batch.
using Positions = std::map<std::size_t, std::vector<std::size_t>>;

/// Checks that the shards of the parts `chosen` for `generation` are available. The send's messages have no
/// key, so they could go to other parts instead. If the queue is being spread, the chosen parts may relay the
/// send to newer parts, which are checked too.
///
/// If the check fails, returns an error, and records in the send which parts the client should avoid when it
/// resends. The check is skipped if a refusal would not help: if the client cannot resend to other parts
/// (`is_steerable` is false), or if no part is available.
Error check_availability(Router& router, SendRequest& send, const engine::QueueConfig& queue,
                         std::size_t generation, engine::PartSet chosen) {
  const engine::PartSet suspects = send.is_steerable ? router.monitor().suspect_parts(queue) : 0;
  if (suspects == 0) return {};
  const auto has_choice = [&](std::size_t in) { return (active_parts(queue, in) & ~suspects) != 0; };
  engine::PartSet avoidable = has_choice(generation) ? chosen & suspects : 0;
  if (const std::size_t newest = queue.spreading.generation(); generation < newest && has_choice(newest)) {
    Assignment relayed(router, send, queue, send.items, send.atomic);
    relayed.choose(newest);
    avoidable |= relayed.all() & suspects;
  }
  if (avoidable == 0) return {};
  send.parts_to_avoid = suspects;
  return router.monitor().error_for(queue.shards[static_cast<std::size_t>(std::countr_zero(avoidable))]);
}

/// Steers small sends to the part that `StickyParts` has chosen. A send without a session goes to that part
/// at once. A send in a session cannot be redirected, because a retry of it must reach the same part even if
/// `StickyParts` has moved on. Instead, the answer to such a send tells the client which parts its next sends
/// should skip.
void steer(Router& router, SendRequest& send, const engine::QueueConfig& queue, std::size_t generation,
           Assignment& assignment) {
  const bool has_session = send.origin.session != SessionId();
  if (has_session && !send.is_steerable) return;
  const engine::PartSet others = router.sticky_parts().others(queue, generation, send);
  if (!has_session) return assignment.pass_over(others);
  if (others != send.avoided_parts) send.parts_to_pass = others;
}

/// Returns the error that the caller gets for each item of a failed sub-request. In a session, the batch may
/// be a retry, and only the caller knows whether it is. The error must then not claim that nothing has
/// happened, because an earlier attempt may have taken effect.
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
  // If all sub-requests have failed, `whole` gets the error of the first.
  whole->cause = parts.front()->cause;
  for (const RequestPointer& part : parts) {
    if (has_failed(part) && whole->kind == node::Kind::send)
      node::join_later_number(part->reply, whole->reply);
  }
  if (parts.size() == 1) {
    if (!has_failed(parts.front())) whole->take_result(*parts.front());
    return router.end(whole, parts.front()->error);
  }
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
    if (!ended.item_details.empty())
      details.resize(whole->reply.items.size());  // The part has split the batch again to relay it.
    for (std::size_t i = 0; i < ended.item_details.size(); ++i) details[own[i]] = ended.item_details[i];
    // The caller measures an extended lease from `stamped_at`. Report the earliest time of all parts, so that
    // no lease seems to last longer than it does.
    whole->stamped_at = std::min(whole->stamped_at, ended.stamped_at);
  }
  router.end(whole);
}

/// Sends one sub-request to each part in `positions`, and ends `whole` with their joined replies.
/// `add(sub_request, position)` must copy one item of the batch into the sub-request. If `then` is not empty,
/// it is called after `whole` has ended.
template <class Part, class Add>
void split_batch(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                 Positions positions, std::optional<std::size_t> generation, Add add, Task then = {}) {
  Requests parts;
  for (const auto& [number, own] : positions) {
    const auto part = make_part<Part>(whole, queue.id, node::undecided_shard);
    address(*part, queue, number, generation);
    for (const std::size_t position : own) add(*part, position);
    parts.push_back(part);
  }
  router.fan_out(whole, std::move(parts),
                 [&router, whole, positions = std::move(positions),
                  then = std::move(then)](const Requests& ended) mutable {
                   join_items(router, whole, ended, positions);
                   if (then) then();
                 });
}

/// Sends the messages to the parts that `assignment` has chosen for `generation`.
void deliver(Router& router, RequestPointer request, const engine::QueueConfig& queue,
             const Assignment& assignment, std::size_t generation, Caller caller, Task then = {}) {
  auto& send = request->get<SendRequest>();
  if (!send.may_relay) send.avoided_parts = 0;  // A shard needs this field only to relay the send.
  // `assignment` puts all messages of an atomic batch in one part. If the batch spans several partitions, the
  // part that receives it refuses it.
  if (!then && std::has_single_bit(assignment.all()))
    return submit_to_part(router, std::move(request), queue, assignment.part_of(0), caller, generation);
  Positions positions;
  for (std::size_t i = 0; i < send.items.size(); ++i) positions[assignment.part_of(i)].push_back(i);
  const auto add = [&send](SendRequest& part, std::size_t i) {
    part.atomic = send.atomic;
    part.may_relay = send.may_relay;
    part.avoided_parts = send.avoided_parts;
    part.items.push_back(send.items[i]);
    part.payloads.push_back(send.payloads[i]);
    part.payload_bytes += send.payloads[i].size();
    if (send.content_based) part.digests.push_back(send.digests[i]);
  };
  split_batch<SendRequest>(router, request, queue, std::move(positions), generation, add, std::move(then));
}

/// Routes a send that a sealed part relays to its successors (parts.hpp explains the terms). The send skips
/// the `GenerationGate`, because the gate of the peer that first routed the send already keeps it in order.
void relay_send(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller) {
  auto& send = request->get<SendRequest>();
  std::size_t generation = send.generation + 1U;
  while (generation < queue.spreading.generation() &&
         !queue.spreading.hands_over(*send.relayed_by, generation))
    ++generation;
  PEERQ_ASSERT(generation <= queue.spreading.generation());
  if (Error error = check_deduplication(queue, generation, send.items); error != errc::ok)
    return router.end(request, std::move(error));
  Assignment assignment(router, send, queue, send.items, send.atomic);
  assignment.divide(*send.relayed_by, generation);
  send.may_relay = true;
  deliver(router, std::move(request), queue, assignment, generation, caller);
}

/// Returns the error for a receipt whose part is not in this peer's catalog.
Error unknown_part(const Router& router) {
  if (router.catalog()->permissions->freshness() == port::Freshness::current) return errc::invalid_receipt;
  return {errc::no_quorum, "the receipt is of a part of the queue that this peer has not learned of yet"};
}

Error apart(const std::string& first, const std::string& second, bool is_first_spread) {
  return {errc::cross_shard,
          fmt::format(
              "queues \"{}\" and \"{}\" are not placed together, so one transaction cannot use both; create "
              "\"{}\" with beside = \"{}\", or both with placement shared",
              first, second, is_first_spread ? second : first, is_first_spread ? first : second)};
}

/// Checks that all queues of the transaction are placed beside each other. Unrelated queues are refused even
/// if they happen to share a shard, so that no program works by luck.
Error check_family(node::TransactRequest& transact, const node::CatalogView& catalog) {
  const node::QueuePlace* first = nullptr;
  for (std::size_t i = 0; i < transact.parts.size(); ++i) {
    const node::QueuePlace* const place = catalog.queues.find(transact.parts[i].queue);
    if (place == nullptr) {
      transact.deleted_part = i;
      return errc::queue_deleted;
    }
    if (first == nullptr) first = place;
    const bool are_spread = first->spread != nullptr && place->spread != nullptr;
    if (place != first && !(are_spread && engine::is_beside(*first->spread, *place->spread)))
      return apart(first->name, place->name, first->spread != nullptr);
  }
  return {};
}

/// Returns whether the transaction must go to the shard that stored its queues before they were spread
/// further. That is so if both of these conditions hold:
/// - The transaction may be a retry whose first attempt was made before one of its queues was spread further.
/// - At that time, the whole transaction would have gone to this one shard.
///
/// If the shard has applied the first attempt, it repeats its stored reply. Otherwise it is still safe to
/// send the transaction there, because the shard stores no new message in a sealed part (see parts.hpp).
bool is_for_first_layout(const node::TransactRequest& transact, const node::CatalogView& catalog) {
  std::optional<ShardId> shard;
  bool is_superseded = false;
  for (const auto& part : transact.parts) {
    const node::QueuePlace* const place = catalog.queues.find(part.queue);
    if (place == nullptr) return false;
    const engine::QueueConfig* const queue = place->spread.get();
    const ShardId first = queue != nullptr ? queue->shards.front() : place->shard;
    const SendGeneration generation =
        queue != nullptr ? generation_for(*queue, transact.origin) : SendGeneration();
    const bool is_in_first_part =
        (queue == nullptr || active_parts(*queue, 0) == engine::part_bit(0)) && generation.number == 0 &&
        std::ranges::all_of(part.epochs, [](std::uint32_t epoch) { return part_in_epoch(epoch) == 0; });
    if (!is_in_first_part || std::exchange(shard, first).value_or(first) != first) return false;
    is_superseded = is_superseded || generation.is_superseded;
  }
  return is_superseded;
}

/// Returns the one part that all receipts and keys of the transaction select, or nothing if the transaction
/// has neither receipts nor keys. **Errors** cross_shard if they select different parts, or if a message
/// cannot be deduplicated.
Result<std::optional<std::size_t>> part_of_transaction(node::TransactRequest& transact,
                                                       const node::CatalogView& catalog,
                                                       const node::Environment& environment,
                                                       std::size_t generation) {
  std::vector<std::size_t> named;
  for (auto& part : transact.parts) {
    const engine::QueueConfig& queue = *find_spread(catalog, part.queue);
    node::identify_by_content(environment, queue.options, part.sends);
    if (Error error = check_deduplication(queue, generation, part.sends.items); error != errc::ok)
      return error;
    for (const std::uint32_t epoch : part.epochs) named.push_back(part_in_epoch(epoch));
    for (const engine::SendItem& item : part.sends.items) {
      if (const auto number = part_for_item(queue, generation, item)) named.push_back(*number);
    }
  }
  if (named.empty()) return std::optional<std::size_t>();
  if (std::ranges::count(named, named.front()) == std::ssize(named)) return std::optional(named.front());
  return Error(
      errc::cross_shard,
      "the transaction's messages belong to different partitions, which are on different shards; give the "
      "new messages the group of the deleted ones, or neither a group nor a deduplication id or key");
}

void route_new_transaction(Router& router, RequestPointer request, const node::CatalogView& catalog,
                           Caller caller) {
  auto& transact = request->get<node::TransactRequest>();
  if (is_for_first_layout(transact, catalog)) {
    const SpreadQueue any = find_spread(catalog, transact.parts.front().queue);
    request->shard = any != nullptr ? any->shards.front() : data_shard;
    return router.send(std::move(request), caller);
  }
  if (Error error = check_family(transact, catalog); error != errc::ok)
    return router.end(request, std::move(error));
  const SpreadQueue first = find_spread(catalog, transact.parts.front().queue);
  if (first->shards.size() == 1) return submit_to_part(router, std::move(request), *first, 0, caller);
  const std::size_t generation = generation_for(*first, transact.origin).number;
  const auto named = part_of_transaction(transact, catalog, router.environment(), generation);
  if (!named) return router.end(request, named.error());
  transact.is_unordered = !named->has_value();
  std::size_t number = named->value_or(0);
  if (transact.is_unordered) {
    Assignment assignment(router, transact, *first, {}, true);
    assignment.choose(generation);
    number = assignment.part_of(0);
  }
  if (number >= first->shards.size()) return router.end(request, unknown_part(router));
  for (auto& part : transact.parts) {
    part.queue = engine::part_id(*find_spread(catalog, part.queue), number);
    for (std::uint32_t& epoch : part.epochs) epoch = epoch_without_part(epoch);
  }
  submit_to_part(router, std::move(request), *first, number, caller, generation);
}

}  // namespace

void route_send(Router& router, RequestPointer request, const SpreadQueue& queue, Caller caller) {
  auto& send = request->get<SendRequest>();
  node::identify_by_content(router.environment(), queue->options, send);
  send.is_unordered = std::ranges::all_of(
      send.items, [&queue](const engine::SendItem& item) { return engine::key_of(*queue, item).empty(); });
  if (send.relayed_by) return relay_send(router, std::move(request), *queue, caller);
  const auto [generation, is_superseded] = generation_for(*queue, send.origin);
  if (Error error = check_deduplication(*queue, generation, send.items); error != errc::ok)
    return router.end(request, std::move(error));
  Assignment assignment(router, send, *queue, send.items, send.atomic);
  if (send.is_unordered && !is_superseded) steer(router, send, *queue, generation, assignment);
  assignment.choose(generation);
  if (send.is_unordered) {
    if (Error error = check_availability(router, send, *queue, generation, assignment.all());
        error != errc::ok)
      return router.end(request, std::move(error));
    // This send goes to an old part, which may relay it to newer parts. The relay should avoid the parts
    // whose shards may have no leader, so record those parts in the send. They must be recorded here, because
    // the send gets a session if it is forwarded to another peer, and a send in a session avoids only the
    // parts that are recorded in it.
    if (is_superseded && send.origin.session == SessionId())
      send.avoided_parts = router.monitor().suspect_parts(*queue);
  }
  send.may_relay = is_superseded;
  GenerationGate& gate = router.generation_gate();
  if (!is_superseded && gate.is_idle())
    return deliver(router, std::move(request), *queue, assignment, generation, caller);
  auto start = [&router, queue, assignment = std::move(assignment), number = generation](RequestPointer own,
                                                                                         Caller by) {
    Task then;
    if (own->may_relay)
      then = [&router, id = queue->id, number] { router.generation_gate().ended(id, number); };
    deliver(router, std::move(own), *queue, assignment, number, by, std::move(then));
  };
  gate.submit(queue->id, {std::move(request), generation, is_superseded, std::move(start)}, caller);
}

void route_settle(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller) {
  auto& settle = request->get<SettleRequest>();
  if (settle.epochs.empty()) return router.end(request, errc::invalid_receipt);
  const std::size_t first = part_in_epoch(std::ranges::min(settle.epochs));
  const std::size_t last = part_in_epoch(std::ranges::max(settle.epochs));
  if (last >= queue.shards.size()) return router.end(request, unknown_part(router));
  Positions positions;
  for (std::size_t i = 0; i < settle.epochs.size(); ++i) {
    if (first != last) positions[part_in_epoch(settle.epochs[i])].push_back(i);
    settle.epochs[i] = epoch_without_part(settle.epochs[i]);
  }
  if (first == last) return submit_to_part(router, std::move(request), queue, first, caller);
  split_batch<SettleRequest>(router, request, queue, std::move(positions), {},
                             [&settle](SettleRequest& part, std::size_t i) {
                               part.verb = settle.verb;
                               part.items.push_back(settle.items[i]);
                               part.epochs.push_back(settle.epochs[i]);
                               part.seals.push_back(settle.seals[i]);
                               if (const Bytes result = settle.items[i].result; !result.empty())
                                 part.results.emplace_back(nullptr, result);
                             });
}

/// If the transaction may be a retry from before its queue was spread further, any part of the queue may have
/// applied it. The parts are then asked first, and the retry goes to the part that has the stored reply.
void route_transaction(Router& router, RequestPointer request, const node::CatalogView& catalog,
                       Caller caller) {
  auto& transact = request->get<node::TransactRequest>();
  const SpreadQueue queue =
      transact.parts.size() == 1 ? find_spread(catalog, transact.parts.front().queue) : nullptr;
  if (queue == nullptr || transact.origin.session == SessionId() ||
      !generation_for(*queue, transact.origin).is_superseded)
    return route_new_transaction(router, std::move(request), catalog, caller);
  find_earlier_attempt(router, request, *queue, [&router, request, queue](engine::PartSet applied) {
    if (applied == 0) return route_new_transaction(router, request, *router.catalog(), Caller::network);
    const auto part = static_cast<std::size_t>(std::countr_zero(applied));
    request->get<node::TransactRequest>().parts.front().queue = engine::part_id(*queue, part);
    submit_to_part(router, request, *queue, part, Caller::network);
  });
}

}  // namespace peerq::routing
