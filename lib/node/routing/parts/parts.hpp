#pragma once
// This folder maps a call for a spread queue to the queue's *parts*, each of which is on a different shard
// (docs/contributing/sharding.md, parts). It chooses the parts, splits the call into sub-requests, and merges
// their results. The `Router` calls the `route_*` functions. Each of them takes over a request, and is
// responsible for ending it. The folder has no thread or strand of its own. Its code runs on the thread that
// submits the request or completes a sub-request, and its timers run on the executor's core lane.
//
// When a live queue is spread further, an old part (the *parent*) hands partitions over to new parts (its
// *successors*). Each such change begins a new *generation*. The parent is then *sealed*: it does not store a
// send that was routed for an earlier generation, but *relays* that send to its successors.
//
// A receipt records which part has issued it, so that a settlement (such as a delete) can be routed to that
// part. The part's number is stored in the top six bits of the receipt's `epoch` field.
//
// A batch whose items belong to several parts is split into one sub-request for each part. If only some of
// the sub-requests fail (S84), the answer as a whole has no error. The failures are reported for each item,
// and the answer's `detail` has one line for each item.

#include <chrono>
#include <cstdint>
#include <optional>

#include "node/routing/router.hpp"

namespace peerq::routing {

/// The configuration of a spread queue; see `node::QueuePlace::spread`.
using SpreadQueue = std::shared_ptr<const engine::QueueConfig>;

/// Returns the queue's configuration, or null if the id does not belong to an existing spread queue.
inline SpreadQueue find_spread(const node::CatalogView& catalog, QueueId queue) {
  const node::QueuePlace* const place = catalog.queues.find(queue);
  return place != nullptr ? place->spread : nullptr;
}

using node::epoch_with_part;
using node::epoch_without_part;
using node::part_in_epoch;

/// How long a call waits for one part, if the call can continue with the other parts instead. The time is
/// long enough for the part's shard to elect a leader.
inline constexpr auto part_patience = std::chrono::seconds(3);

/// Addresses the request to one part of the queue. Records in the request that it was routed for
/// `generation`, which defaults to the newest generation.
void address(node::Request& request, const engine::QueueConfig& queue, std::size_t part,
             std::optional<std::size_t> generation = {});

/// Addresses the request to one part and sends it there, without making a sub-request.
void submit_to_part(Router& router, RequestPointer request, const engine::QueueConfig& queue,
                    std::size_t part, Caller caller, std::optional<std::size_t> generation = {});

/// Like `make_part`, but also addresses the new sub-request to the given part of the queue.
template <class Part, class... Arguments>
std::shared_ptr<Part> request_for_part(const RequestPointer& whole, const engine::QueueConfig& queue,
                                       std::size_t part, Arguments&&... arguments) {
  auto request =
      make_part<Part>(whole, queue.id, node::undecided_shard, std::forward<Arguments>(arguments)...);
  address(*request, queue, part);
  return request;
}

template <node::IsQuery Query>
RequestPointer query_for_part(const RequestPointer& whole, const engine::QueueConfig& queue, std::size_t part,
                              Query query) {
  return request_for_part<node::QueryOf<Query>>(whole, queue, part, std::move(query));
}

/// Returns a query that asks whether the part has already applied the call `whole`. When the query has ended,
/// `was_applied` returns its answer.
RequestPointer ask_if_applied(const RequestPointer& whole, const engine::QueueConfig& queue,
                              std::size_t part);
inline bool was_applied(const RequestPointer& question) {
  return node::result_in<node::CountAvailable>(question).is_remembered;
}
/// Asks all parts whether they have applied an earlier attempt of the call `whole`, and calls `then` with the
/// parts that have. If a part does not answer, ends `whole` with an error instead.
///
/// A call in a session needs this search if its first attempt may have been made before the queue got new
/// parts. The retry could then be routed to different parts than the first attempt.
void find_earlier_attempt(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                          UniqueFunction<void(engine::PartSet)> then);
/// Returns the error for a retry that cannot be completed, because its earlier attempt took effect in only
/// some parts.
inline Error partly_applied() {
  return {errc::outcome_unknown, "an earlier attempt reached only some parts of the queue"};
}

/// Frees the result of a sub-request. A result can own a read snapshot of a store, and that snapshot keeps
/// the store's directory locked.
inline void drop_result(node::Request& part) noexcept {
  part.reply.grants.clear();
  if (engine::MessagePage* const page = node::page_in(part)) page->messages.clear();
}

/// Returns the result of a call that needs all its sub-requests to succeed. If one sub-request has failed,
/// and any of them may have changed something, the result is `outcome_unknown`. The exception is
/// `queue_deleted`, which is returned as it is.
Error joint_result(const Requests& parts);

/// Returns the destination for the messages of one part, when they are moved from the dead-letter queue
/// `queue` to the queue `target`. If the two queues are placed beside each other (`engine::is_beside`), the
/// destination is the part of `target` that has the same number. Otherwise it is `target` itself.
QueueId target_for_part(const node::CatalogView& catalog, QueueId target, const engine::QueueConfig& queue,
                        std::size_t part);

// The next five functions route a request for a queue that has several parts.

void route_send(Router& router, RequestPointer request, const SpreadQueue& queue, Caller caller);
void route_settle(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller);
void route_command(Router& router, const RequestPointer& request, const SpreadQueue& queue);
void route_redrive(Router& router, const RequestPointer& request, const SpreadQueue& queue);
void route_query(Router& router, const RequestPointer& request, const SpreadQueue& queue);

/// Routes a transaction that names at least one spread queue.
void route_transaction(Router& router, RequestPointer request, const node::CatalogView& catalog,
                       Caller caller);

}  // namespace peerq::routing
