// Queue: recurring schedules.

#include <fmt/format.h>

#include "adapters/calendar/spelling.hpp"
#include "adapters/calendar/system_calendar.hpp"
#include "adapters/calendar/zones.hpp"
#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/queue/outgoing.hpp"
#include "call/content_ids.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/validate.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;

Error check(const QueueHandle& queue, std::string_view name, const ScheduleOptions& options) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (options.message.delay || options.message.deliver_at) {
    return {errc::invalid_argument,
            "a schedule's message cannot have a `delay` or `deliver_at`: the schedule sets the time"};
  }
  if (!options.message.deduplication_id.empty() && queue.deduplication_mode == DeduplicationMode::window) {
    return {
        errc::invalid_argument,
        "a schedule's message cannot have a `deduplication_id`, unless the queue's `deduplication_mode` is "
        "keep_first or keep_last"};
  }
  return detail::check_message(queue, options.body, options.message);
}

/// Releases up to 0.5.0 stored a schedule without a key that its queue ignored. A program may still put such
/// a schedule again, as it does at each start.
bool is_stored_without_key(const Queue& queue, std::string_view name, const ScheduleOptions& options) {
  if (!detail::would_ignore_key(*detail::Access::handle(queue), options.message)) return false;
  const auto stored = queue.get_schedule(name);
  return stored && stored->has_value() && (*stored)->body == options.body;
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
  const os::CancellationDisabled no_cancellation;
  if (is_stored_without_key(*this, name, options)) {
    handle_->node->warn_once(fmt::format(
        "schedule \"{}\" stays without its `unique_key`, which queue \"{}\" ignores; leave it out, "
        "or create the queue with the `deduplication_mode` keep_first or keep_last",
        name, handle_->name));
    ScheduleOptions keyless = options;
    keyless.message.unique_key.clear();
    return put_schedule(name, keyless);
  }
  if (Error error = check(*handle_, name, options); error.code != errc::ok) return error;
  // A spelling that every version reads is stored as it was given; others are rewritten.
  const port::Calendar& known = handle_->node->core().calendar();
  std::string specification = options.specification;
  std::string zone = options.zone;
  if (!known.check_schedule(specification, zone)) {
    specification = calendar::standard_specification(options.specification);
    zone = calendar::standard_zone(options.zone);
    if (auto checked = known.check_schedule(specification, zone); !checked) return checked;
  }
  node::Outgoing message;
  detail::reserve(message, 1);
  detail::add_message(*handle_, options.body, options.message, message);
  // The engine sends the runs, and computes no digest, so the schedule stores the id of its content (S96).
  engine::SendItem& item = message.items.front();
  port::Digest::Value content_id{};
  if (handle_->deduplication_mode != DeduplicationMode::window && item.deduplication_id.empty() &&
      item.unique_key.empty()) {
    const auto current = this->options();  // A client's handle does not keep track of the option.
    if (!current) return current.error();
    const auto& core = handle_->node->core();
    const auto view = core.codec().read_message(message.payloads.front()).value();
    content_id = node::content_digest(core.digest(), item, port::subject_in(view), view.body);
    if (current->content_based_deduplication) item.deduplication_id = content_id;
  }
  const engine::PutSchedule put{.queue = handle_->id,
                                .name = name,
                                .specification = specification,
                                .zone = zone,
                                .missed = options.missed,
                                .anchor = {},
                                .item = item,
                                .runs_ms = {}};
  return detail::without_reply(detail::execute(*handle_, put));
}

Result<std::vector<ScheduleSummary>> Queue::schedules() const {
  const os::CancellationDisabled no_cancellation;
  std::vector<ScheduleSummary> out;
  for (std::string after;;) {
    auto answer = detail::query(*handle_, node::ListSchedules{after});
    if (!answer) return std::move(answer).error();
    if (answer->empty()) return out;
    for (auto& info : *answer) out.push_back(summary_of(std::move(info)));
    after = out.back().name;
  }
}

Result<std::optional<ScheduleOptions>> Queue::get_schedule(std::string_view name) const {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  auto answer = detail::query(*handle_, node::FindSchedule{std::string(name)});
  if (!answer) return std::move(answer).error();
  if (!answer->has_value()) return std::optional<ScheduleOptions>();
  const engine::ScheduleInfo& info = **answer;
  const SharedBytes payload = SharedBytes::copy(as_bytes(info.payload));
  const auto view = handle_->node->core().codec().read_message(payload);
  if (!view) return Error(errc::corrupt, "the message of schedule " + info.name + " cannot be decoded");
  auto [body, options] = detail::message_of(*view);
  ScheduleOptions out{info.row.specification, info.row.zone, info.row.missed, std::move(body),
                      std::move(options)};
  out.message.priority = info.row.priority;
  out.message.group_id = info.row.group;
  const engine::SendItem item{.payload = {}, .group_id = as_bytes(info.row.group)};
  const auto content_id =
      node::content_digest(handle_->node->core().digest(), item, port::subject_in(*view), view->body);
  if (as_text(content_id) != info.deduplication_id) out.message.deduplication_id = info.deduplication_id;
  if (info.row.time_to_live_ms > 0) out.message.time_to_live = Milliseconds(info.row.time_to_live_ms);
  return std::optional(std::move(out));
}

Result<void> validate_schedule(std::string_view name, const ScheduleOptions& options) {
  const os::CancellationDisabled no_cancellation;
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (Error error = detail::check_message(options.body, options.message, {}); error.code != errc::ok)
    return error;
  const auto known = calendar::make_calendar();
  if (known->check_schedule(options.specification, options.zone)) return {};
  return known->check_schedule(calendar::standard_specification(options.specification),
                               calendar::standard_zone(options.zone));
}

Result<bool> Queue::remove_schedule(std::string_view name) const {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  auto reply = detail::execute(*handle_, engine::RemoveSchedule{handle_->id, name});
  if (!reply) return std::move(reply).error();
  return reply->affected() > 0;
}

}  // namespace peerq
