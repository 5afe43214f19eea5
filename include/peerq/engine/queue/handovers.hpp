#pragma once
// The engine's share of handing partitions from one part of a queue to another (S86): what the parent
// reports, and the groups that wait for it in a new part.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/partition.hpp"
#include "peerq/engine/queue/inspector.hpp"
#include "peerq/engine/queue/session_requests.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The greatest number up to `limit` for which `holds`, or `known` if there is none above that. `holds` must
/// be true up to some number and false from there on. Tables can be searched only for their first key.
std::uint64_t greatest_where(std::uint64_t known, std::uint64_t limit, auto holds) {
  const auto is_good = [&](std::uint64_t step) { return step <= limit - known && holds(known + step); };
  std::uint64_t step = 1;
  for (; is_good(step) && step <= limit / 2; step *= 2) known += step;
  for (; step != 0; step /= 2) known += is_good(step) ? step : 0;
  return known;
}

template <Tables T>
class Handovers {
 public:
  Handovers(ShardState<T>& state, const SessionRequests<T>& sessions, const Inspector<T>& inspector) noexcept
      : tables_(state.tables),
        queues_(state.queues),
        groups_(state.groups),
        sessions_(sessions),
        inspector_(inspector) {}

  /// Makes exactly the listed groups of the range wait. Once the list is complete, no group begins to wait,
  /// so a command that comes late does no harm. The reply says if it must be repeated to release the rest.
  void await_groups(const AwaitGroups& command, Reply& reply) {
    const GroupRange& range = command.range;
    const auto is_name = [](const std::string& name) {
      return !name.empty() && name.size() <= limits::group_id_size_max;
    };
    if (range.names.size() > limits::page_max || !std::ranges::all_of(range.names, is_name) ||
        !std::ranges::is_sorted(range.names))
      return fail(reply, errc::invalid_argument, "a bad list of groups");
    QueueContext* const queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (queue->config.role.hold == GroupHold::all) {
      for (const std::string& name : range.names) set_waiting(*queue, name, true);
    }
    const GroupMarkRow::Key end{queue->id, waiting_mark, 1, {}};
    GroupMarkRow::Key from{queue->id, waiting_mark, 0, range.after + '\0'};
    for (std::size_t released = 0; const auto found = tables_.template first<GroupMarkRow>(from, end);) {
      const std::string& name = found->key.name;
      if (!range.last.empty() && name > range.last) return;
      from.name = name + '\0';
      if (std::ranges::binary_search(range.names, name)) continue;
      if (released++ == limits::page_max) {
        reply.set_must_repeat();
        return;
      }
      set_waiting(*queue, name, false);
    }
  }

  /// Examines up to `max` groups after the given name. If `max` is 0, it lists sessions instead; see
  /// `HandoverReport::marks`.
  Result<HandoverReport> report(QueueId id, std::string_view after, std::size_t max, WallTime now) const {
    const QueueContext* const queue = queues_.inspect(id);
    if (Error error = check_live(queue); error.code != errc::ok) return error;
    const QueueRow row = queue->row;
    const PartRole role = queue->config.role;
    const bool is_fifo = queue->is_fifo();
    HandoverReport out{.generation = role.generation,
                       .now = now,
                       .ids_until = last_id_expiry(id, now),
                       .active = row.ready + row.in_flight + row.moving,
                       .messages = row.live(),
                       .bytes = row.bytes + row.moving_bytes,
                       .groups = {.after = std::string(after)}};
    if (max == 0) {
      SessionId last;
      std::from_chars(after.data(), after.data() + after.size(), last.value);
      const std::vector<SessionId> page = sessions_.list(last, limits::sessions_per_report);
      if (page.size() == limits::sessions_per_report) out.groups.last = std::to_string(page.back().value);
      out.marks = session_marks(page);
      return out;
    }
    auto page =
        inspector_.list_groups(id, after, max, is_fifo ? std::nullopt : std::optional(GroupState::paused));
    if (!page) return std::move(page).error();
    out.groups.last = page->next.value_or(std::string());
    for (GroupInfo& group : page->groups) {
      // A message that is parked alone holds nothing up, and a kick passes it on. A delayed one keeps its
      // place, but the group's counters do not tell the two apart.
      const bool has_messages = (row.delayed != 0 ? group.live : group.ready + group.in_flight) != 0;
      const bool is_handed_over = role.successor_of(partition_hash(as_bytes(group.group_id))) != QueueId();
      if (is_handed_over && (has_messages || group.paused || group.parked))
        out.groups.names.push_back(std::move(group.group_id));
    }
    return out;
  }

 private:
  void set_waiting(QueueContext& queue, const std::string& name, bool waits) {
    const std::uint64_t number = groups_.find_or_create(queue, name);
    GroupRow& group = groups_.require(queue, number).row;
    group.waits = waits;
    groups_.place(queue, number, group);
  }

  /// `now` if none is in force.
  WallTime last_id_expiry(QueueId queue, WallTime now) const {
    const DeduplicationEndRow::Key end{queue, WallTime::never(), Sequence{0}};
    const auto has_id_from = [&](std::uint64_t ms) {
      const WallTime from{static_cast<std::int64_t>(ms)};
      return tables_.template first<DeduplicationEndRow>({queue, from, Sequence{0}}, end).has_value();
    };
    const auto ms_of = [](WallTime time) {
      return static_cast<std::uint64_t>(std::max<std::int64_t>(time.ms, 0));
    };
    return WallTime{static_cast<std::int64_t>(greatest_where(ms_of(now), ms_of(end.until) - 1, has_id_from))};
  }

  std::vector<SessionMark> session_marks(const std::vector<SessionId>& sessions) const {
    constexpr std::uint64_t greatest = std::numeric_limits<std::uint64_t>::max();
    std::vector<SessionMark> marks;
    for (const SessionId session : sessions) {
      const auto has_reply_from = [&](std::uint64_t number) {
        return (number != greatest &&
                tables_.template first<SessionReplyRow>({session, number}, {session, greatest})) ||
               sessions_.has_reply({session, greatest, {}});
      };
      const std::uint64_t forgotten = sessions_.find(session).value_or(SessionRow{}).forgotten;
      const std::uint64_t last = greatest_where(forgotten, greatest, has_reply_from);
      if (last != 0) marks.push_back({session, last});
    }
    return marks;
  }

  T& tables_;
  QueueCache<T>& queues_;
  Groups<T>& groups_;
  const SessionRequests<T>& sessions_;
  const Inspector<T>& inspector_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
