#include "routing/parts/parts.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "peerq/engine/commands/partition.hpp"

namespace peerq::routing {

std::size_t part_for_key(const engine::QueueConfig& queue, Bytes key) {
  return engine::partition_hash(key) % queue.options.partitions % queue.shards.size();
}

void submit_to_part(Router& router, RequestPointer request, const engine::QueueConfig& queue,
                    std::size_t part, Caller caller) {
  PEERQ_ASSERT(request->shard == node::undecided_shard && part < queue.shards.size());
  if (part != 0) request->queue = engine::part_id(queue.id, part);
  request->shard = queue.shards[part];
  router.send(std::move(request), caller);
}

Error joint_result(const Requests& parts) {
  const auto has_failed = [](const RequestPointer& part) { return part->error != errc::ok; };
  const auto failed = std::ranges::find_if(parts, has_failed);
  if (failed == parts.end()) return {};
  const Error& error = (*failed)->error;
  const auto had_no_effect = [](const RequestPointer& part) {
    return part->kind == node::Kind::query ||
           (part->error != errc::ok && part->error.happened() == Happened::no);
  };
  if (error == errc::queue_deleted || std::ranges::all_of(parts, had_no_effect)) return error;
  return {errc::outcome_unknown,
          fmt::format("the call failed in {} of the queue's {} parts, with {}",
                      std::ranges::count_if(parts, has_failed), parts.size(), error.text())};
}

}  // namespace peerq::routing
