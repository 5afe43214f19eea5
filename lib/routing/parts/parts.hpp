#pragma once
// How a call for a spread queue is mapped to the queue's parts (docs/internals/sharding.md, parts). Each
// function takes the request and sees to its end.

#include <chrono>
#include <cstdint>

#include "routing/router.hpp"

namespace peerq::routing {

/// A spread queue's configuration, of which only the fixed fields may be used.
using SpreadQueue = std::shared_ptr<const engine::QueueConfig>;

/// Null unless the id is that of an existing spread queue.
inline SpreadQueue find_spread(const node::CatalogView& catalog, QueueId queue) {
  const node::QueuePlace* const place = catalog.queues.find(queue);
  return place != nullptr ? place->spread : nullptr;
}

/// A receipt has its part in the top bits of its epoch.
inline constexpr unsigned epoch_part_shift = 26;
constexpr std::uint32_t epoch_with_part(std::uint32_t epoch, std::size_t part) noexcept {
  return epoch | static_cast<std::uint32_t>(part) << epoch_part_shift;
}
constexpr std::size_t part_in_epoch(std::uint32_t epoch) noexcept { return epoch >> epoch_part_shift; }
constexpr std::uint32_t epoch_without_part(std::uint32_t epoch) noexcept {
  return epoch & ((1U << epoch_part_shift) - 1);
}

/// How long a part may take before a call that can do without it turns to the others. It covers an election.
inline constexpr auto part_patience = std::chrono::seconds(3);

/// The part of a group, or of a deduplication id without a group.
std::size_t part_for_key(const engine::QueueConfig& queue, Bytes key);

/// Passes the request itself to one part.
void submit_to_part(Router& router, RequestPointer request, const engine::QueueConfig& queue,
                    std::size_t part, Caller caller);

/// As `make_part`, for a part of the queue.
template <class Part, class... Arguments>
std::shared_ptr<Part> request_for_part(const RequestPointer& whole, const engine::QueueConfig& queue,
                                       std::size_t part, Arguments&&... arguments) {
  return make_part<Part>(whole, engine::part_id(queue.id, part), queue.shards[part],
                         std::forward<Arguments>(arguments)...);
}

/// The result of a call that needs all its parts. If only some failed, it is never "did not happen".
Error joint_result(const Requests& parts);

// For queues with several parts.

void route_send(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller);
void route_settle(Router& router, RequestPointer request, const engine::QueueConfig& queue, Caller caller);
void route_command(Router& router, const RequestPointer& request, const SpreadQueue& queue);
void route_redrive(Router& router, const RequestPointer& request, const SpreadQueue& queue);
void route_query(Router& router, const RequestPointer& request, const SpreadQueue& queue);

/// For a transaction that names any spread queue.
void route_transaction(Router& router, RequestPointer request, const node::CatalogView& catalog,
                       Caller caller);

}  // namespace peerq::routing
