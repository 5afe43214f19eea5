// Routes queries, and merges the answers of the parts. The parts answer at different times, so a merged
// answer is not a snapshot of one instant.

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <utility>

#include "call/retries.hpp"
#include "node/routing/parts/parts.hpp"
#include "node/routing/shard_monitor.hpp"
#include "peerq/base/queue_counters.hpp"

namespace peerq::routing {
namespace {

using node::Merge;
using node::QueryOf;
using node::QueryRequest;
using node::result_in;

/// The cursor of a listing is a message number, and must also say in which part the listing continues. The
/// part's number is stored in the top six bits, which the message numbers of a spread shard never reach.
constexpr unsigned cursor_part_shift = Sequence::number_bits - 6;
constexpr std::uint64_t cursor_part_mask = (limits::partitions_max - std::uint64_t{1}) << cursor_part_shift;
/// A queue that was spread after its creation needs a different cursor. Its part 0 is in the root (the main
/// store), where message numbers can be so large that only the top bit is free. That bit distinguishes part 0
/// from the others:
/// - For part 0, the cursor is the plain message number, so the top bit is clear.
/// - For any other part, the top six bits hold the part's number plus this offset. Part 1 is stored as 32, so
///   the top bit is set.
constexpr std::uint64_t cursor_offset_after_root = limits::partitions_max / 2 - 1;
static_assert(cursor_offset_after_root + limits::spread_later_shards_max < limits::partitions_max);
/// Parts that started a redrive within this time of each other are assumed to run the same redrive, even if
/// their redrive ids differ.
constexpr auto redrive_start_spread = std::chrono::seconds(5);

engine::QueueStats merge_results(const node::ReadStats&, const std::vector<engine::QueueStats>& parts) {
  const bool has_ready =
      std::ranges::any_of(parts, [](const auto& part) { return part.counters.ready != 0; });
  engine::QueueStats total;
  for (const engine::QueueStats& facts : parts) {
    peerq::detail::add_queue_counters(total.counters, facts.counters);
    total.counters.moving_bytes += facts.counters.moving_bytes;
    if (facts.oldest && (facts.counters.ready != 0 || !has_ready))
      total.oldest = std::min(*facts.oldest, total.oldest.value_or(*facts.oldest));
    total.at_in_flight_cap = total.at_in_flight_cap || facts.at_in_flight_cap;
    total.paused = total.paused || facts.paused;
    total.window_closed = total.window_closed || facts.window_closed;
    total.at_rate = total.at_rate || facts.at_rate;
  }
  return total;
}

/// Merges adjacent entries with the same group id. While a queue is being spread, a group can have messages
/// in both an old and a new part.
void join_equal_groups(std::vector<engine::GroupInfo>& groups) {
  std::vector<engine::GroupInfo> joined;
  for (engine::GroupInfo& group : groups) {
    if (joined.empty() || joined.back().group_id != group.group_id) {
      joined.push_back(std::move(group));
      continue;
    }
    engine::GroupInfo& total = joined.back();
    total.live += group.live;
    total.ready += group.ready;
    total.in_flight += group.in_flight;
    total.held_until = std::max(total.held_until, group.held_until);
    if (!total.blocked_by) {
      total.blocked_by = group.blocked_by;
      total.last_error = std::move(group.last_error);
    }
    if (group.parked)
      total.parked_by_failure = group.parked_by_failure && (!total.parked || total.parked_by_failure);
    total.open = total.open || group.open;
    total.paused = total.paused || group.paused;
    total.parked = total.parked || group.parked;
  }
  groups = std::move(joined);
}

/// Merges the parts' pages of groups. If any part has more groups than it returned, the merged page ends at
/// the lowest `next` among those parts, so that no group is skipped.
engine::GroupPage merge_results(const node::ListGroups& query, std::vector<engine::GroupPage>& parts) {
  engine::GroupPage page;
  for (engine::GroupPage& part : parts) {
    std::ranges::move(part.groups, std::back_inserter(page.groups));
    if (const auto& next = part.next) page.next = std::min(*next, page.next.value_or(*next));
  }
  std::erase_if(page.groups,
                [&page](const engine::GroupInfo& group) { return page.next && group.group_id > *page.next; });
  std::ranges::stable_sort(page.groups, {}, &engine::GroupInfo::group_id);
  join_equal_groups(page.groups);
  if (page.groups.size() <= query.max || query.max == 0) return page;
  page.groups.resize(query.max);
  page.next = page.groups.back().group_id;
  return page;
}

std::vector<engine::ScheduleInfo> merge_results(const node::ListSchedules&,
                                                std::vector<std::vector<engine::ScheduleInfo>>& parts) {
  std::vector<engine::ScheduleInfo> all;
  for (auto& part : parts) std::ranges::move(part, std::back_inserter(all));
  std::ranges::sort(all, {}, &engine::ScheduleInfo::name);
  all.resize(std::min(all.size(), limits::page_max));
  return all;
}

std::optional<engine::ScheduleInfo> merge_results(const node::FindSchedule&,
                                                  std::vector<std::optional<engine::ScheduleInfo>>& parts) {
  for (auto& part : parts) {
    if (part) return std::move(part);
  }
  return std::nullopt;
}

/// Adds the remaining work of `part` to `total`. The result has work left if either row had any.
void merge_work_left(engine::RedriveRow& total, const engine::RedriveRow& part) {
  if (!engine::has_work_left(part)) return;
  const std::uint64_t before = engine::has_work_left(total) ? total.left : 0;
  total.left = before + std::min(part.left, ~before);
  total.lane = part.lane;
  total.number = part.number;
  total.ends = part.ends;
}

/// Merges the parts' status rows of the latest redrive, which is the one with the newest start time. A part
/// that this redrive did not reach still has the row of an earlier redrive, which must be left out.
///
/// A finished row counts as part of the latest redrive if it has the same id, or about the same start time.
/// Neither test is enough alone. The start times differ if a part started late. The ids differ if a part has
/// ever missed a redrive, because each part numbers its redrives itself.
node::LastRedrive merge_results(const node::ReadRedrive&, const std::vector<node::LastRedrive>& parts) {
  WallTime newest;
  std::uint64_t newest_id = 0;
  for (const node::LastRedrive& part : parts) {
    if (!part.row || part.row->started < newest) continue;
    newest = part.row->started;
    newest_id = part.row->id;
  }
  node::LastRedrive whole;
  std::optional<engine::RedriveRow>& total = whole.row;
  for (const node::LastRedrive& part : parts) {
    const auto& row = part.row;
    if (!row || (row->finished && row->id != newest_id && row->started + redrive_start_spread < newest))
      continue;
    if (!total || row->started == newest) {
      whole.target = part.target;
      whole.target_name = part.target_name;
    }
    if (!total) {
      total = row;
      continue;
    }
    merge_work_left(*total, *row);
    total->rate += std::min(row->rate, ~total->rate);
    total->moved += row->moved;
    total->skipped += row->skipped;
    total->failed += row->failed;
    total->finished = total->finished && row->finished;
    total->started = std::min(total->started, row->started);
    if (row->last_error != errc::ok) total->last_error = row->last_error;
  }
  return whole;
}

/// Returns the sub-queries for the parts in the range [`first`, `end`). A query that allows a partial answer
/// waits only briefly for each part, and does not ask a part that is unavailable.
template <class Query>
Requests ask_parts(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                   std::size_t first, std::size_t end, const Query& asked) {
  auto& query = whole->get<QueryRequest>();
  SteadyTime deadline = query.deadline;
  if (query.allows_partial) {
    const SteadyTime now = router.now();
    deadline = now + std::min<std::chrono::nanoseconds>(part_patience, (deadline - now) / 2);
  }
  const bool skips_unavailable = query.allows_partial && !query.stale_ok;
  Requests parts;
  for (std::size_t part = first; part < end; ++part) {
    if (skips_unavailable && router.monitor().state_of(queue.shards[part]) >= ShardState::unavailable) {
      query.missing_shards.push_back(queue.shards[part].value);
    } else {
      parts.emplace_back(query_for_part(whole, queue, part, asked))->deadline = deadline;
    }
  }
  return parts;
}

/// If the query allows a partial answer, removes the sub-queries that got no answer, and records their shards
/// in `whole.missing_shards`. Returns the remaining sub-queries.
Requests without_missing(QueryRequest& whole, Requests parts) {
  const auto is_missing = [&whole](const RequestPointer& part) {
    return whole.allows_partial && node::is_unanswered(part->error);
  };
  for (const RequestPointer& part : parts) {
    if (is_missing(part)) whole.missing_shards.push_back(part->shard.load().value);
  }
  std::erase_if(parts, is_missing);
  return parts;
}

/// Reads one page of messages from the part that the cursor names. A listing goes through the parts one after
/// the other.
void route_page(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                node::ReadPage ask) {
  const std::uint64_t offset = engine::is_spread(queue.shards.front()) ? 0 : cursor_offset_after_root;
  const auto cursor_of = [offset](std::uint64_t of) {
    return of == 0 ? 0 : (of + offset) << cursor_part_shift;
  };
  const std::uint64_t part =
      std::max((ask.page.after.value & cursor_part_mask) >> cursor_part_shift, offset) - offset;
  if (part >= queue.shards.size())
    return router.end(whole, {errc::invalid_argument, "after is not from a page of this queue"});
  ask.page.after.value -= cursor_of(part);
  const bool is_last = part + 1 == queue.shards.size();
  router.fan_out(whole, ask_parts(router, whole, queue, part, part + 1, ask),
                 [&router, whole, part, is_last, cursor_of](const Requests& ended) {
                   auto& query = whole->get<QueryRequest>();
                   const Requests answered = without_missing(query, ended);
                   if (Error error = joint_result(answered); error != errc::ok)
                     return router.end(whole, std::move(error));
                   engine::MessagePage& page = result_in<node::ReadPage>(whole);
                   page = {};
                   if (!answered.empty()) page = std::move(result_in<node::ReadPage>(answered.front()));
                   if (page.next) {
                     page.next->value |= cursor_of(part);
                   } else if (!is_last) {
                     page.next = Sequence{cursor_of(part + 1)};
                   }
                   router.end(whole);
                 });
}

void route_scan(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                const node::ReadPage& ask) {
  const std::size_t part = ask.page.part;
  if (part >= queue.shards.size())
    return router.end(whole, {errc::invalid_argument, "the queue has no such part"});
  const bool has_more_ends = ask.page.scan == engine::LaneScan::ends && part + 1 < queue.shards.size();
  router.fan_out(whole, {query_for_part(whole, queue, part, ask)},
                 [&router, whole, has_more_ends](const Requests& ended) {
                   if (Error error = joint_result(ended); error != errc::ok)
                     return router.end(whole, std::move(error));
                   engine::MessagePage& page = result_in<node::ReadPage>(whole);
                   page = std::move(result_in<node::ReadPage>(ended.front()));
                   if (has_more_ends) page.next = Sequence{1};
                   router.end(whole);
                 });
}

void route_to_parts(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                    const node::ReadPage& query) {
  if (query.page.scan != engine::LaneScan::none) return route_scan(router, whole, queue, query);
  route_page(router, whole, queue, query);
}

/// The outcome stays in the part to which its message was sent.
void route_to_parts(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                    const node::AwaitOutcome& query) {
  const std::size_t part = engine::part_of(query.id.incarnation);
  if (part >= queue.shards.size()) return router.end(whole, errc::message_not_found);
  submit_to_part(router, whole, queue, part, Caller::asynchronous);
}

/// Gives `whole` the result of the part that has found the message. All parts were asked, because a message
/// that was dead-lettered or redriven need not be in the part that its id names.
template <class Query>
  requires(Query::traits.merge == Merge::first_found)
Error merge_parts(QueryOf<Query>& whole, const Requests& parts) {
  Error error = parts.front()->error;
  for (std::size_t part = 0; part < parts.size(); ++part) {
    if (parts[part]->error == errc::ok) {
      whole.result = std::move(result_in<Query>(parts[part]));
      if constexpr (requires { whole.result.proof; })
        whole.result.proof.epoch = epoch_with_part(whole.result.proof.epoch, part);
      return {};
    }
    if (error == errc::message_not_found) error = parts[part]->error;
  }
  return error;
}

template <class Query>
  requires(Query::traits.merge == Merge::all_parts)
Error merge_parts(QueryOf<Query>& whole, const Requests& parts) {
  if (Error error = joint_result(parts); error != errc::ok) return error;
  std::vector<node::ResultOf<Query>> results;
  results.reserve(parts.size());
  for (const RequestPointer& part : parts) results.push_back(std::move(result_in<Query>(part)));
  whole.result = merge_results(whole.query, results);
  return {};
}

template <class Query>
void ask_all_parts(Router& router, const RequestPointer& whole, const engine::QueueConfig& queue,
                   const Query& asked) {
  router.fan_out(whole, ask_parts(router, whole, queue, 0, queue.shards.size(), asked),
                 [&router, whole](const Requests& ended) {
                   auto& query = whole->get<QueryOf<Query>>();
                   const Requests answered = without_missing(query, ended);
                   if (!answered.empty()) return router.end(whole, merge_parts(query, answered));
                   router.end(whole, router.monitor().error_for(ShardId(query.missing_shards.front())));
                 });
}

}  // namespace

void route_query(Router& router, const RequestPointer& request, const SpreadQueue& queue) {
  node::visit_query(request->get<QueryRequest>(), [&]<class Query>(const QueryOf<Query>& typed) {
    constexpr Merge how = Query::traits.merge;
    if constexpr (how == Merge::all_parts || how == Merge::first_found) {
      ask_all_parts(router, request, *queue, typed.query);
    } else if constexpr (how == Merge::custom) {
      route_to_parts(router, request, *queue, typed.query);
    } else {
      router.end(request, errc::not_supported);
    }
  });
}

}  // namespace peerq::routing
