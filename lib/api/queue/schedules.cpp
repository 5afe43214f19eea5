// Queue: recurring schedules.

#include "api/arguments.hpp"
#include "api/queue/outgoing.hpp"
#include "calendar/spelling.hpp"
#include "peerq/engine/validate.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;
using node::ScheduleRequest;

Error check(const QueueHandle& queue, std::string_view name, const ScheduleOptions& options) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (options.message.delay || options.message.deliver_at) {
    return {errc::invalid_argument,
            "a schedule's message cannot have a delay or deliver_at: the schedule sets the time"};
  }
  if (!options.message.deduplication_id.empty()) {
    return {errc::invalid_argument,
            "a schedule's message cannot have a deduplication_id: each run sends a new message"};
  }
  return detail::check_message(queue, options.body, options.message);
}

/// A spelling that every version reads is stored as it was given; others are rewritten.
Result<void> set_timing(const port::Calendar& known, const ScheduleOptions& options,
                        ScheduleRequest& request) {
  request.specification = options.specification;
  request.zone = options.zone;
  if (known.check_schedule(request.specification, request.zone)) return {};
  request.specification = calendar::standard_specification(options.specification);
  request.zone = calendar::standard_zone(options.zone);
  return known.check_schedule(request.specification, request.zone);
}

ScheduleSummary summary_of(engine::ScheduleInfo&& info) {
  auto& row = info.row;
  ScheduleSummary out{.name = std::move(info.name),
                      .specification = std::move(row.specification),
                      .zone = std::move(row.zone),
                      .missed = row.missed,
                      .next = {},
                      .sent = row.sent,
                      .lost = row.lost,
                      .missed_runs = row.missed_runs};
  if (!row.runs.empty()) out.next = detail::to_time_point(row.runs.front());
  return out;
}

}  // namespace

Result<void> Queue::put_schedule(std::string_view name, const ScheduleOptions& options) const {
  if (Error error = check(*handle_, name, options); error.code != errc::ok) return error;
  auto request = std::make_shared<ScheduleRequest>(node::Kind::put_schedule);
  if (auto timed = set_timing(handle_->node->core().calendar(), options, *request); !timed) return timed;
  detail::address_once(*request, *handle_);
  request->name = name;
  request->missed = options.missed;
  detail::reserve(*request, 1);
  detail::add_message(*handle_, options.body, options.message, *request);
  handle_->node->call(request, handle_->timeout);
  return request->error.code == errc::ok ? Result<void>() : Result<void>(request->error);
}

Result<std::vector<ScheduleSummary>> Queue::schedules() const {
  std::vector<ScheduleSummary> out;
  for (std::string after;;) {
    auto request = std::make_shared<node::QueryRequest>(node::Kind::schedules);
    request->queue = handle_->id;
    request->shard = handle_->shard;
    request->after = after;
    handle_->node->call(request, handle_->timeout);
    if (request->error.code != errc::ok) return request->error;
    if (request->schedules.empty()) return out;
    for (auto& info : request->schedules) out.push_back(summary_of(std::move(info)));
    after = out.back().name;
  }
}

Result<bool> Queue::remove_schedule(std::string_view name) const {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  auto request = std::make_shared<ScheduleRequest>(node::Kind::remove_schedule);
  detail::address_once(*request, *handle_);
  request->name = name;
  handle_->node->call(request, handle_->timeout);
  if (request->error.code != errc::ok) return request->error;
  return request->reply.count > 0;
}

}  // namespace peerq
