#pragma once
// Queries for operators: queue statistics, groups, and why a message is not being delivered.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/queue/browser.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Serves statistics and diagnostics. It changes no table.
template <Tables T>
class Inspector {
 public:
  Inspector(ShardState<T>& state, Browser<T>& browser) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        groups_(state.groups),
        messages_(state.messages),
        browser_(browser) {}

  Result<QueueStats> statistics(QueueId id, Stamps now) const {
    const QueueContext* queue = queues_.inspect(id);
    if (Error error = check_live(queue); error.code != errc::ok) return error;
    QueueStats facts;
    facts.counters = queue->row;
    facts.oldest = oldest(*queue);
    facts.paused = queue->config.paused;
    const std::uint64_t cap = queue->config.options.max_in_flight;
    facts.at_in_flight_cap = cap != 0 && queue->row.in_flight >= cap;
    facts.window_closed = queue->window_closed;
    facts.at_rate = token_wait_ms(queue->config.options.rate, queue->row.bucket, now.lease) > 0;
    return facts;
  }

  Result<Explanation> explain(QueueId id, MessageId message, Stamps now) const {
    const QueueContext* queue = queues_.inspect(id);
    if (Error error = check_live(queue); error.code != errc::ok) return error;
    const auto found = messages_.find_by_id(*queue, message);
    if (!found) return errc::message_not_found;
    Explanation out;
    out.state = found->row.state;
    explain_message(*queue, found->key, found->row, now, out);
    if (found->row.group != 0) explain_group(*queue, found->key, found->row, now, out);
    explain_queue(*queue, now, out);
    return out;
  }

  /// Returns a page of the groups that have messages or are paused or parked, ordered by name.
  Result<GroupPage> list_groups(QueueId id, std::string_view after, std::size_t max,
                                std::optional<GroupState> state) const {
    const QueueContext* queue = queues_.inspect(id);
    if (Error error = check_live(queue); error.code != errc::ok) return error;
    GroupPage page;
    std::string from = after.empty() ? std::string() : std::string(after) + '\0';
    for (std::size_t reads = 0; reads < limits::page_max && page.groups.size() < max; ++reads) {
      auto name = next_group_name(*queue, from, state);
      if (!name) return GroupPage{.groups = std::move(page.groups), .next = {}};
      GroupInfo info = group_info(*queue, *name);
      if (info.live != 0 || info.paused || info.parked) page.groups.push_back(std::move(info));
      from = *name + '\0';
      page.next = std::move(name);
    }
    return page;
  }

 private:
  /// When the longest-waiting ready message became due in this queue. If none is ready, the same for the
  /// other messages; for a delayed one that time is in the future. Every scan is bounded, so behind very many
  /// parked or delayed messages the result can be later than the exact one.
  std::optional<WallTime> oldest(const QueueContext& queue) const {
    std::optional<WallTime> out;
    for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
      if (queue.has_lane(number)) keep_earliest(out, oldest_ready(queue, number));
    }
    // Messages with different delays do not become due in the order of their lane, but AgedRow is in that
    // order.
    const AgedRow::Key last{QueueId{queue.id.value + 1}, WallTime{}, Sequence{0}};
    auto aged = queue.row.ready > 0 ? queue.aged.first(tables_, {queue.id, WallTime{}, Sequence{0}}, last)
                                    : std::nullopt;
    for (std::size_t reads = 0; aged && reads < limits::receive_skip_budget; ++reads) {
      const AgedRow::Key key = aged->key;
      if (out && *out <= key.base) break;
      if (queue.contains(key.sequence) &&
          require_message(tables_, {queue.id, key.sequence}).state == MessageState::ready)
        return key.base;
      aged = first_between<AgedRow>(tables_, {queue.id, key.base, key.sequence.next()}, last);
    }
    if (out) return out;
    const bool only_delayed = queue.row.in_flight + queue.row.parked == 0;
    for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
      if (!queue.has_lane(number)) continue;
      const MessageKey end{queue.id, Sequence::make(number, queue.lanes[number].row.next)};
      auto found = browser_.first_message(queue, number);
      for (std::size_t reads = 0; found && reads < limits::receive_skip_budget; ++reads) {
        keep_earliest(out, found->row.retention_base());
        if (only_delayed || found->row.state != MessageState::delayed) break;
        found = first_between<MessageRow>(tables_, {queue.id, found->key.sequence.next()}, end);
      }
    }
    return out;
  }

  /// When the longest-waiting ready message of one lane became due, as far as a bounded scan can tell.
  std::optional<WallTime> oldest_ready(const QueueContext& queue, std::uint8_t number) const {
    const LaneContext& lane = queue.lanes[number];
    std::optional<WallTime> out;
    const Sequence returned = messages_.first_returned(queue, lane, number);
    if (returned < Sequence::make(number, lane.row.next))
      out = require_message(tables_, {queue.id, returned}).retention_base();
    // Returned messages with a group have no ReadyRow, so scan their lane from its start.
    const bool grouped = number == limits::group_lane;
    MessageKey key{queue.id, Sequence::make(number, lane.row.cursor)};
    if (grouped) {
      const auto first = browser_.first_message(queue, number);
      if (!first) return out;
      key = first->key;
    }
    const Sequence end = Sequence::make(number, lane.row.end_of_fresh());
    for (std::size_t reads = 0; reads < limits::receive_skip_budget; ++reads) {
      const auto found = first_between<MessageRow>(tables_, key, {queue.id, end});
      if (!found) break;
      if (found->row.state == MessageState::fresh || (grouped && found->row.state == MessageState::ready)) {
        keep_earliest(out, found->row.retention_base());
        if (found->row.state == MessageState::fresh) break;  // the messages behind it became due later
      }
      key.sequence = found->key.sequence.next();
    }
    return out;
  }

  void explain_message(const QueueContext& queue, const MessageKey& key, const MessageRow& row, Stamps now,
                       Explanation& out) const {
    switch (row.state) {
      case MessageState::delayed: out.holds.push_back({HoldKind::delayed, row.due}); break;
      case MessageState::in_flight:
        out.holds.push_back({HoldKind::in_flight, {}, lease_left_ms(row, now), {key.sequence, row.attempt}});
        break;
      case MessageState::parked: out.holds.push_back({HoldKind::parked, {}}); break;
      case MessageState::moving: break;  // never stored in a MessageRow (rows/moving_rows.hpp)
      case MessageState::fresh:
      case MessageState::ready: break;
    }
    if (row.state != MessageState::in_flight && entry_.expiry_cause(queue, row, now.wall) != Cause::none) {
      out.holds.push_back({HoldKind::expired, {}});
    }
  }

  void explain_group(const QueueContext& queue, const MessageKey& key, const MessageRow& row, Stamps now,
                     Explanation& out) const {
    auto group = tables_.template find<GroupRow>({queue.id, row.group});
    if (!group) throw_corrupt("a message refers to a missing group", key);
    out.group_id = group->name;
    const QueueOptions& options = queue.config.options;
    const auto hold = [&out](HoldKind kind, WallTime until = {}) { out.holds.push_back({kind, until}); };
    const bool fifo = queue.is_fifo();
    const bool waits = queue.awaits_parent(*group);
    if (group->paused || (waits && !fifo)) hold(HoldKind::group_paused);
    const std::uint64_t cap = options.max_in_flight_per_group;
    if (!fifo && cap != 0 && group->in_flight >= cap) hold(HoldKind::group_cap);
    const auto& rate = options.group_rate;
    if (const auto left = token_wait_ms(rate, group->bucket, now.lease); left > 0) {
      out.holds.push_back({HoldKind::group_rate, {}, left});
    }
    if (!fifo || row.state == MessageState::in_flight) return;
    if (group->parked) hold(HoldKind::group_parked);
    if (group->held_until.ms != 0) hold(HoldKind::group_delayed, group->held_until);
    const auto flight = groups_.first_in_flight(queue, row.group, Sequence{0});
    if (flight && (!group->separate_leases || *flight < key.sequence)) {
      const MessageRow leased = require_message(tables_, {queue.id, *flight});
      out.holds.push_back(
          {HoldKind::group_leased, {}, lease_left_ms(leased, now), {*flight, leased.attempt}});
    }
    const auto first = groups_.head_of(queue, row.group, group->levels);
    if (first && first->key.sequence < key.sequence) {
      out.holds.push_back({HoldKind::group_order, {}, 0, {first->key.sequence, 0}});
    } else if (waits) {
      hold(HoldKind::group_order);
    }
  }

  void explain_queue(const QueueContext& queue, Stamps now, Explanation& out) const {
    if (queue.config.paused) out.holds.push_back({HoldKind::paused, {}});
    if (queue.window_closed) {
      const auto window = tables_.template find<WindowRow>(QueueKey{queue.id});
      const bool known = window && !window->turns.empty();
      out.holds.push_back({HoldKind::window_closed, known ? window->turns.front() : WallTime{}});
    }
    const std::uint64_t cap = queue.config.options.max_in_flight;
    if (cap != 0 && queue.row.in_flight >= cap) out.holds.push_back({HoldKind::in_flight_cap, {}});
    if (const auto left = token_wait_ms(queue.config.options.rate, queue.row.bucket, now.lease); left > 0) {
      out.holds.push_back({HoldKind::rate, {}, left});
    }
  }

  /// The first group name at or after `from`. With `state`, searches the index of groups in that state.
  std::optional<std::string> next_group_name(const QueueContext& queue, const std::string& from,
                                             std::optional<GroupState> state) const {
    if (!state) {
      auto named = tables_.template first<GroupNameRow>({queue.id, from}, {QueueId{queue.id.value + 1}, {}});
      return named ? std::optional(std::move(named->key.name)) : std::nullopt;
    }
    const std::uint32_t purges = *state == GroupState::parked ? queue.row.purges : 0;
    auto marked = tables_.template first<GroupMarkRow>({queue.id, *state, purges, from},
                                                       {queue.id, *state, purges + 1, {}});
    return marked ? std::optional(std::move(marked->key.name)) : std::nullopt;
  }

  GroupInfo group_info(const QueueContext& queue, const std::string& name) const {
    const auto named = tables_.template find<GroupNameRow>({queue.id, name});
    const auto row = named ? tables_.template find<GroupRow>({queue.id, named->group}) : std::nullopt;
    if (!row) throw_corrupt("a group name refers to a missing group", {queue.id, {}});
    GroupInfo info{.group_id = name, .paused = row->paused};
    if (row->purges != queue.row.purges) return info;
    info.live = row->live;
    info.ready = row->ready;
    info.in_flight = row->in_flight;
    info.open = row->ranks != 0;
    info.parked = row->parked;
    info.parked_by_failure = row->parked_by_failure;
    info.held_until = row->held_until;
    if (!row->parked && row->held_until.ms == 0) return info;
    if (const auto first = groups_.head_of(queue, named->group, row->levels)) {
      const MessageKey key{queue.id, first->key.sequence};
      const MessageRow message = require_message(tables_, key);
      info.blocked_by = message.id(key);
      info.last_error = read_note(tables_, key, message).last_error;
    }
    return info;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Groups<T>& groups_;
  Messages<T>& messages_;
  Browser<T>& browser_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
