#include "node/routing/parts/parts.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace peerq::routing {

/// Sets the shard last, because a concurrent cancellation reads the other fields only once the shard is set.
void address(node::Request& request, const engine::QueueConfig& queue, std::size_t part,
             std::optional<std::size_t> generation) {
  PEERQ_ASSERT(part < queue.shards.size());
  if (part != 0) request.queue = engine::part_id(queue, part);
  request.generation = queue.spreading.last_handover(part, generation.value_or(queue.spreading.generation()));
  request.shard = queue.shards[part];
}

void submit_to_part(Router& router, RequestPointer request, const engine::QueueConfig& queue,
                    std::size_t part, Caller caller, std::optional<std::size_t> generation) {
  PEERQ_ASSERT(request->shard == node::undecided_shard);
  address(*request, queue, part, generation);
  router.send(std::move(request), caller);
}

RequestPointer ask_if_applied(const RequestPointer& whole, const engine::QueueConfig& queue,
                              std::size_t part) {
  auto question = query_for_part(whole, queue, part, node::CountAvailable{.retried = whole->origin});
  question->origin = {};
  return question;
}

void find_earlier_attempt(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                          UniqueFunction<void(engine::PartSet)> then) {
  Requests questions;
  for (std::size_t part = 0; part < queue.shards.size(); ++part)
    questions.push_back(ask_if_applied(whole, queue, part));
  router.fan_out(whole, std::move(questions),
                 [&router, whole, then = std::move(then)](const Requests& ended) mutable {
                   if (Error error = joint_result(ended); error != errc::ok)
                     return router.end(whole, std::move(error));
                   engine::PartSet applied = 0;
                   for (std::size_t part = 0; part < ended.size(); ++part)
                     applied |= was_applied(ended[part]) ? engine::part_bit(part) : 0;
                   then(applied);
                 });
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
