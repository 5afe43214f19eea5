// Queue: listing, pausing and parking message groups, and cancelling messages.

#include <fmt/format.h>

#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/deadline.hpp"
#include "call/replies.hpp"
#include "peerq/import.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;

Result<void> change_group(const QueueHandle& queue, engine::GroupVerb verb, std::string_view group_id) {
  if (Error error = detail::check_group(group_id); error.code != errc::ok) return error;
  return detail::without_reply(
      detail::execute(queue, engine::ChangeGroup{queue.id, verb, as_bytes(group_id)}));
}

GroupSummary summary_of(engine::GroupInfo&& info) {
  GroupSummary out{.group_id = std::move(info.group_id),
                   .messages = info.live,
                   .ready = info.ready,
                   .in_flight = info.in_flight,
                   .open = info.open,
                   .paused = info.paused,
                   .parked = info.parked,
                   .held_until = {},
                   .blocked_by = info.blocked_by,
                   .parked_by_failure = info.parked_by_failure,
                   .last_error = std::move(info.last_error)};
  if (info.held_until.ms != 0) out.held_until = detail::to_time_point(info.held_until);
  return out;
}

/// Visits each group once, so that groups which fail again cannot keep the call running.
Result<void> resume_each_parked(const Queue& queue, const QueueHandle& handle, bool all_groups,
                                std::uint64_t& resumed) {
  // The engine checks the cause again, because an operator may park a group after the listing.
  const auto verb = all_groups ? engine::GroupVerb::unpark : engine::GroupVerb::unpark_failed;
  bool is_incomplete = false;
  for (ListGroupsOptions options{.state = GroupState::parked, .max_groups = limits::page_max};;) {
    const auto page = queue.list_groups(options);
    if (!page) return page.error();
    for (const GroupSummary& group : page->groups) {
      if (!all_groups && !group.parked_by_failure) continue;
      const auto reply =
          detail::execute(handle, engine::ChangeGroup{handle.id, verb, as_bytes(group.group_id)});
      if (!reply) return reply.error();
      if (all_groups || reply->affected() != 0) ++resumed;
    }
    is_incomplete = is_incomplete || !page->missing_shards.empty();
    if (!page->next) break;
    options.after = *page->next;
  }
  if (is_incomplete) return Error(errc::no_quorum, "a part of the queue is unavailable");
  return {};
}

}  // namespace

Result<void> park_failed_group(const Queue& queue, std::string_view group_id) {
  auto parked = change_group(*detail::Access::handle(queue), engine::GroupVerb::park_failed, group_id);
  return parked.error() == errc::not_supported ? queue.park_group(group_id) : parked;
}

Result<Deleted> Queue::cancel(const MessageId& id) const {
  auto results = cancel(std::span(&id, 1));
  if (!results) return std::move(results).error();
  return std::move(results->front());
}

Result<std::vector<Result<Deleted>>> Queue::cancel(std::span<const MessageId> ids) const {
  if (Error error = detail::check_batch(ids.size(), "message ids"); error.code != errc::ok) return error;
  auto reply = detail::execute(*handle_, engine::Cancel{handle_->id, ids});
  if (!reply) return std::move(reply).error();
  std::vector<Result<Deleted>> out;
  out.reserve(reply->items.size());
  for (const auto& item : reply->items) {
    out.push_back(item.code == errc::ok ? Result(Deleted{.already_gone = item.already_gone}) : item.code);
  }
  return out;
}

Result<Deleted> Queue::cancel_running(const MessageId& id) const {
  auto reply = detail::execute(*handle_, engine::CancelRunning{handle_->id, std::span(&id, 1)});
  if (!reply) return std::move(reply).error();
  const engine::ItemReply& item = reply->items.front();
  if (item.code != errc::ok) return item.code;
  return Deleted{.already_gone = item.already_gone};
}

Result<Deleted> Queue::cancel_by_key(std::string_view unique_key, std::string_view group_id) const {
  const engine::CancelByKey command{handle_->id, as_bytes(unique_key), as_bytes(group_id)};
  if (Error error = command.check(); error != errc::ok) return node::explain_reply(error.code, error.detail);
  auto reply = detail::execute(*handle_, command);
  if (!reply) return std::move(reply).error();
  return Deleted{.already_gone = reply->affected() == 0};
}

Result<void> Queue::pause_group(std::string_view group_id) const {
  return change_group(*handle_, engine::GroupVerb::pause, group_id);
}

Result<void> Queue::resume_group(std::string_view group_id) const {
  return change_group(*handle_, engine::GroupVerb::resume, group_id);
}

Result<void> Queue::park_group(std::string_view group_id) const {
  return change_group(*handle_, engine::GroupVerb::park, group_id);
}

Result<void> Queue::resume_parked_group(std::string_view group_id) const {
  return change_group(*handle_, engine::GroupVerb::unpark, group_id);
}

Result<std::uint64_t> Queue::resume_parked_groups(const ResumeGroupsOptions& options) const {
  if (handle_->origin.session != SessionId()) {
    return Error(errc::not_supported,
                 "resume_parked_groups makes several changes, so it cannot be a session request");
  }
  std::uint64_t resumed = 0;
  const Result<void> result = resume_each_parked(*this, *handle_, options.all_groups, resumed);
  if (result) return resumed;
  if (resumed == 0) return result.error();
  return Error(errc::outcome_unknown,
               fmt::format("resumed {} groups, and then failed with {}", resumed, result.error().text()));
}

Result<GroupPage> Queue::list_groups(const ListGroupsOptions& options) const {
  if (Error error = detail::check_page("max_groups", options.max_groups); error.code != errc::ok)
    return error;
  if (options.after.size() > limits::group_id_size_max) {
    return Error(errc::invalid_argument, "after has " + std::to_string(options.after.size()) +
                                             " bytes, but a group id has at most " +
                                             std::to_string(limits::group_id_size_max));
  }
  const auto& clock = handle_->node->core().clock();
  const SteadyTime until = detail::deadline_after(clock.steady(), handle_->timeout);
  GroupPage out;
  std::string after = options.after;
  do {
    const auto wanted = static_cast<std::uint32_t>(options.max_groups - out.groups.size());
    auto answer =
        detail::query_parts(*handle_, node::ListGroups{.after = after, .max = wanted, .state = options.state},
                            out.missing_shards);
    if (!answer) return std::move(answer).error();
    for (auto& info : answer->groups) out.groups.push_back(summary_of(std::move(info)));
    out.next = std::move(answer->next);
    if (out.next) after = *out.next;
  } while (out.next && out.groups.size() < options.max_groups && clock.steady() < until);
  return out;
}

}  // namespace peerq
