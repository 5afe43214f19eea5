#pragma once
// How a call for a spread queue is mapped to the queue's parts (docs/internals/sharding.md, parts). Each
// function takes the request and sees to its end.
//
// A receipt names its part in the top six bits of its epoch. If a part of a split batch fails (S84), the
// answer has no error, and its `detail` has one line per item.

#include <chrono>
#include <cstdint>
#include <optional>

#include "routing/router.hpp"

namespace peerq::routing {

/// See `node::QueuePlace::spread`.
using SpreadQueue = std::shared_ptr<const engine::QueueConfig>;

/// Null unless the id is that of an existing spread queue.
inline SpreadQueue find_spread(const node::CatalogView& catalog, QueueId queue) {
  const node::QueuePlace* const place = catalog.queues.find(queue);
  return place != nullptr ? place->spread : nullptr;
}

using node::epoch_with_part;
using node::epoch_without_part;
using node::part_in_epoch;

/// How long a part may take before a call that can do without it turns to the others. It covers an election.
inline constexpr auto part_patience = std::chrono::seconds(3);

/// Addresses the request to one part, as routed in the given generation or else in the newest.
void address(node::Request& request, const engine::QueueConfig& queue, std::size_t part,
             std::optional<std::size_t> generation = {});

/// Passes the request itself to one part.
void submit_to_part(Router& router, RequestPointer request, const engine::QueueConfig& queue,
                    std::size_t part, Caller caller, std::optional<std::size_t> generation = {});

/// As `make_part`, for a part of the queue.
template <class Part, class... Arguments>
std::shared_ptr<Part> request_for_part(const RequestPointer& whole, const engine::QueueConfig& queue,
                                       std::size_t part, Arguments&&... arguments) {
  auto request =
      make_part<Part>(whole, queue.id, node::undecided_shard, std::forward<Arguments>(arguments)...);
  address(*request, queue, part);
  return request;
}

/// Returns the question whether the part has applied the call, which `was_applied` answers once it has ended.
RequestPointer ask_if_applied(const RequestPointer& whole, const engine::QueueConfig& queue,
                              std::size_t part);
inline bool was_applied(const RequestPointer& question) {
  return question->get<node::QueryRequest>().availability.is_remembered;
}
/// For a call in a session that may have been made before the queue got its present parts: asks them all, and
/// calls `then` with those that have applied it. Ends the call if one does not answer.
void find_earlier_attempt(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                          UniqueFunction<void(engine::PartSet)> then);
/// For a retry that the other parts cannot carry out any more.
inline Error partly_applied() {
  return {errc::outcome_unknown, "an earlier attempt reached only some parts of the queue"};
}

/// A result can own a read snapshot of a store, which keeps its directory locked.
inline void drop_result(node::Request& part) noexcept {
  part.reply.grants.clear();
  if (auto* query = part.as<node::QueryRequest>()) query->answer.page.reset();
}

/// The result of a call that needs all its parts. If only some failed, it is never "did not happen".
Error joint_result(const Requests& parts);

/// Where a part of `queue` moves its dead letters if the caller names `target`.
QueueId target_for_part(const node::CatalogView& catalog, QueueId target, const engine::QueueConfig& queue,
                        std::size_t part);

// For queues with several parts.

void route_send(Router& router, RequestPointer request, const SpreadQueue& queue, Caller caller);
void route_settle(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller);
void route_command(Router& router, const RequestPointer& request, const SpreadQueue& queue);
void route_redrive(Router& router, const RequestPointer& request, const SpreadQueue& queue);
void route_query(Router& router, const RequestPointer& request, const SpreadQueue& queue);

/// For a transaction that names any spread queue.
void route_transaction(Router& router, RequestPointer request, const node::CatalogView& catalog,
                       Caller caller);

}  // namespace peerq::routing
