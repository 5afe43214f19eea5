#pragma once
// QueueEngine: questions that change nothing (S28).

#include <algorithm>

#include "peerq/engine/queue/queue_engine.hpp"

namespace peerq::engine {
inline namespace v1 {

namespace detail {

inline void keep_earliest(std::optional<WallTime>& earliest, std::optional<WallTime> time) noexcept {
  if (time && (!earliest || *time < *earliest)) earliest = time;
}

}  // namespace detail

template <Tables T>
NextDue QueueEngine<T>::next_due() const {
  NextDue due;
  const auto lease = lease_due_.first(*tables_, {}, {LeaseTime::never(), QueueId{0}, Sequence{0}});
  if (lease) due.lease = lease->key.at;
  const auto timer = timers_.first(*tables_, {}, {LeaseTime::never(), QueueId{0}, 0});
  if (timer) due.lease = std::min(due.lease, timer->key.at);
  due.lease = std::min(due.lease, sessions_.next_timer());
  const WallDueRow::Key end{WallTime::never(), QueueId{0}, Sequence{0}, WallDue::delay};
  if (const auto wall = first_wall_due(end, header_.expiry_halted)) due.wall = wall->at;
  const auto far = far_due_.first(*tables_, {}, far_due_end());
  if (far) due.wall = std::min(due.wall, FarDueRow::near_from(far->key.bucket));
  const auto run = schedule_due_.first(*tables_, {}, {WallTime::never(), QueueId{0}, {}});
  if (run) due.wall = std::min(due.wall, run->key.at);
  const auto outcome = outcome_due_.first(*tables_, {}, {WallTime::never(), {}});
  if (outcome) due.wall = std::min(due.wall, outcome->key.until);
  due.more = more_due_ || reclaim_waits();
  due.only_reclaims = !more_due_;
  return due;
}

template <Tables T>
const QueueConfig* QueueEngine<T>::config(QueueId queue) const {
  const QueueContext* found = lookup(queue);
  return found == nullptr || found->removed ? nullptr : &found->config;
}

template <Tables T>
std::uint64_t QueueEngine<T>::deliverable(QueueId queue) const {
  const QueueContext* found = lookup(queue);
  return found == nullptr ? 0 : found->deliverable();
}

template <Tables T>
Depth QueueEngine<T>::depth(QueueId queue) const {
  const QueueContext* found = lookup(queue);
  if (found == nullptr) return {};
  return {found->row.live(), found->row.bytes + found->row.moving_bytes};
}

template <Tables T>
std::uint64_t QueueEngine<T>::open_groups(QueueId id, std::uint64_t max) const {
  QueueContext* queue = lookup(id);
  if (queue == nullptr || queue->removed) return 0;
  std::uint64_t count = 0;
  for (std::uint8_t level = 0; level < limits::priority_count; ++level) {
    const RankRow::Key end{id, static_cast<std::uint8_t>(level + 1), 0, 0};
    auto next = count < max ? next_group(*queue, level) : std::nullopt;
    for (; next && ++count < max; ++next->group) {
      const auto found = tables_->template first<RankRow>({id, level, next->turn, next->group + 1}, end);
      if (!found) break;
      next = found->key;
    }
  }
  return count;
}

template <Tables T>
std::optional<MessageId> QueueEngine<T>::sent_as(QueueId id, const SendItem& item, WallTime now) const {
  const QueueContext* queue = lookup(id);
  if (queue == nullptr || queue->removed || !is_deduplicated(*queue, item)) return std::nullopt;
  const auto known = tables_->template find<DeduplicationRow>({id, known_as(*queue, item)});
  if (!known || known->until <= now) return std::nullopt;
  return known->message;
}

template <Tables T>
Result<void> QueueEngine<T>::lease_state(QueueId id, const LeaseRef& lease, Stamps now) const {
  const QueueContext* queue = look(id);
  if (queue == nullptr || queue->removed) return errc::queue_not_found;
  const bool there = exists(*queue, lease.sequence);
  auto row = there ? tables_->template find<MessageRow>({id, lease.sequence}) : std::nullopt;
  const bool lapsed = row && row->state == MessageState::in_flight && row->deadline <= now.lease;
  if (lapsed) row->state = MessageState::ready;
  const errc code = check_lease(*queue, lease, row ? &*row : nullptr);
  return code == errc::ok ? Result<void>() : Result<void>(code);
}

template <Tables T>
bool QueueEngine<T>::remembers(QueueId queue, std::string_view attempt_id) const {
  return tables_->template find<AttemptIdRow>({queue, std::string(attempt_id)}).has_value();
}

template <Tables T>
bool QueueEngine<T>::remembers(const Origin& origin) const {
  return tables_->template find<SessionReplyRow>({origin.session, origin.sequence}).has_value();
}

template <Tables T>
std::uint32_t QueueEngine<T>::receipt_epoch(QueueId queue) const {
  const QueueContext* found = lookup(queue);
  return (found == nullptr ? QueueRow{}.receipt_epoch : found->row.receipt_epoch) + epoch().receipt_epoch;
}

template <Tables T>
std::vector<std::pair<QueueId, std::uint64_t>> QueueEngine<T>::queues() const {
  std::vector<std::pair<QueueId, std::uint64_t>> out;
  const QueueKey end{QueueId{~std::uint64_t{0}}};
  QueueKey from;
  while (const auto found = tables_->template first<ConfigRow>(from, end)) {
    const auto reclaim = tables_->template find<ReclaimRow>(found->key);
    if (!reclaim || !reclaim->removed) out.emplace_back(found->key.queue, found->row.config.version);
    from.queue.value = found->key.queue.value + 1;
  }
  return out;
}

template <Tables T>
template <class Row>
std::optional<Found<Row>> QueueEngine<T>::first_between(const typename Row::Key& from,
                                                        const typename Row::Key& to) const {
  return from < to ? tables_->template first<Row>(from, to) : std::nullopt;
}

template <Tables T>
Error QueueEngine<T>::absent(const QueueContext* queue) {
  if (queue == nullptr) return errc::queue_not_found;
  return queue->removed ? errc::queue_deleted : errc::ok;
}

template <Tables T>
Result<QueueFacts> QueueEngine<T>::facts(QueueId id, Stamps now) const {
  const QueueContext* queue = look(id);
  if (Error error = absent(queue); error.code != errc::ok) return error;
  QueueFacts facts;
  facts.counters = queue->row;
  facts.oldest = oldest(*queue);
  facts.paused = queue->config.paused;
  const std::uint64_t cap = queue->config.options.max_in_flight;
  facts.at_in_flight_cap = cap != 0 && queue->row.in_flight >= cap;
  facts.window_closed = queue->window_closed;
  facts.at_rate = token_wait_ms(queue->config.options.rate, queue->row.bucket, now.lease) > 0;
  return facts;
}

/// When the longest-waiting ready message became due in this queue. If none is ready, the same for the other
/// messages; for a delayed one that time is in the future. Every scan is bounded, so behind very many parked
/// or delayed messages the result can be later than the exact one.
template <Tables T>
std::optional<WallTime> QueueEngine<T>::oldest(const QueueContext& queue) const {
  std::optional<WallTime> out;
  for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
    if (queue.has_lane(number)) detail::keep_earliest(out, oldest_ready(queue, number));
  }
  // Messages with different delays do not become due in the order of their lane, but AgedRow is in that
  // order.
  const AgedRow::Key last{QueueId{queue.id.value + 1}, WallTime{}, Sequence{0}};
  auto aged = queue.row.ready > 0 ? queue.aged.first(*tables_, {queue.id, WallTime{}, Sequence{0}}, last)
                                  : std::nullopt;
  for (std::size_t looks = 0; aged && looks < limits::receive_skip_budget; ++looks) {
    const AgedRow::Key key = aged->key;
    if (out && *out <= key.base) break;
    if (exists(queue, key.sequence) && need_message({queue.id, key.sequence}).state == MessageState::ready)
      return key.base;
    aged = first_between<AgedRow>({queue.id, key.base, key.sequence.next()}, last);
  }
  if (out) return out;
  const bool only_delayed = queue.row.in_flight + queue.row.parked == 0;
  for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
    if (!queue.has_lane(number)) continue;
    const MessageKey end{queue.id, Sequence::make(number, queue.lanes[number].row.next)};
    auto found = first_message(queue, number);
    for (std::size_t looks = 0; found && looks < limits::receive_skip_budget; ++looks) {
      detail::keep_earliest(out, found->row.retention_base());
      if (only_delayed || found->row.state != MessageState::delayed) break;
      found = first_between<MessageRow>({queue.id, found->key.sequence.next()}, end);
    }
  }
  return out;
}

/// The first message of a lane, whatever its state.
template <Tables T>
std::optional<Found<MessageRow>> QueueEngine<T>::first_message(const QueueContext& queue,
                                                               std::uint8_t number) const {
  const LaneContext& lane = queue.lanes[number];
  return lane.messages.first(*tables_, {queue.id, Sequence::make(number, lane.row.horizon)},
                             {queue.id, Sequence::make(number, lane.row.next)});
}

template <Tables T>
std::optional<WallTime> QueueEngine<T>::oldest_ready(const QueueContext& queue, std::uint8_t number) const {
  const LaneContext& lane = queue.lanes[number];
  std::optional<WallTime> out;
  const Sequence returned = first_returned(queue, lane, number);
  if (returned < Sequence::make(number, lane.row.next))
    out = need_message({queue.id, returned}).retention_base();
  // Those that came back to a group stand among the others: there the walk begins at the first of all.
  const bool grouped = number == limits::group_lane;
  MessageKey key{queue.id, Sequence::make(number, lane.row.cursor)};
  if (grouped) {
    const auto first = first_message(queue, number);
    if (!first) return out;
    key = first->key;
  }
  const Sequence end = Sequence::make(number, lane.row.end_of_fresh());
  for (std::size_t looks = 0; looks < limits::receive_skip_budget; ++looks) {
    const auto found = first_between<MessageRow>(key, {queue.id, end});
    if (!found) break;
    if (found->row.state == MessageState::fresh || (grouped && found->row.state == MessageState::ready)) {
      detail::keep_earliest(out, found->row.retention_base());
      if (found->row.due.ms == 0) break;  // never delayed, so the messages behind it became due later
    }
    key.sequence = found->key.sequence.next();
  }
  return out;
}

template <Tables T>
Result<MessageInfo> QueueEngine<T>::get(QueueId id, MessageId message, Stamps now) const {
  const QueueContext* queue = look(id);
  if (Error error = absent(queue); error.code != errc::ok) return error;
  const auto sequence = locate(*queue, message);
  if (!sequence || !exists(*queue, *sequence)) return errc::message_not_found;
  const MessageKey key{id, *sequence};
  const auto row = tables_->template find<MessageRow>(key);
  if (!row || row->id(key) != message) return errc::message_not_found;
  PageRequest request;
  request.queue = id;
  if (!shows(*queue, *row, {&request, now})) return errc::message_not_found;
  return describe(key, *row, now, true);
}

template <Tables T>
Result<MessagePage> QueueEngine<T>::page(const PageRequest& request, Stamps now) const {
  const QueueContext* queue = look(request.queue);
  if (Error error = absent(queue); error.code != errc::ok) return error;
  if (request.max_messages == 0 || request.max_messages > limits::page_max) {
    return out_of_range("max_messages", request.max_messages, 1, limits::page_max);
  }
  Reading reading{&request, now};
  reading.page.applied = applied_;
  if (request.deliverable_only) {
    read_deliverable(*queue, reading);
  } else {
    read_all(*queue, reading);
  }
  if (!reading.full) reading.page.next.reset();
  return std::move(reading.page);
}

/// Whether the request wants a message of this state; one past its time is not there, whoever came by (S3).
template <Tables T>
bool QueueEngine<T>::shows(const QueueContext& queue, const MessageRow& row, const Reading& reading) const {
  const bool expired =
      row.state != MessageState::in_flight && expiry(queue, row, reading.now.wall) != Cause::none;
  if (expired) return false;
  const auto plain = [](MessageState state) {
    return state == MessageState::fresh ? MessageState::ready : state;
  };
  if (reading.request->deliverable_only) return plain(row.state) == MessageState::ready;
  return !reading.request->state || plain(*reading.request->state) == plain(row.state);
}

/// False when the page ends here.
template <Tables T>
bool QueueEngine<T>::offer(const QueueContext& queue, const MessageKey& key, const MessageRow& row,
                           Reading& reading) const {
  MessagePage& page = reading.page;
  if (shows(queue, row, reading)) {
    page.messages.push_back(describe(key, row, reading.now, reading.request->with_payload));
    if (reading.request->with_payload)
      reading.bytes_left -= std::min<std::size_t>(reading.bytes_left, row.counted_bytes);
  }
  page.next = key.sequence;
  --reading.looks_left;
  reading.full = reading.looks_left == 0 || reading.bytes_left == 0 ||
                 page.messages.size() == reading.request->max_messages;
  return !reading.full;
}

template <Tables T>
void QueueEngine<T>::read_deliverable(const QueueContext& queue, Reading& reading) const {
  const Sequence after = reading.request->after;
  for (std::uint8_t lane = limits::lane_count; lane-- > 0 && !reading.full;) {
    if (after.value != 0 && lane > after.lane()) continue;
    if (queue.has_lane(lane)) read_lane_deliverable(queue, lane, reading);
  }
}

/// What returned and what is fresh, merged by sequence.
template <Tables T>
void QueueEngine<T>::read_lane_deliverable(const QueueContext& queue, std::uint8_t number,
                                           Reading& reading) const {
  const LaneRow& lane = queue.lanes[number].row;
  const MessageKey end{queue.id, Sequence::make(number, lane.next)};
  MessageKey ready{queue.id, Sequence::make(number, lane.horizon)};
  MessageKey fresh{queue.id, Sequence::make(number, std::max(lane.cursor, lane.horizon))};
  // Those that came back to a group stand among the others.
  const auto first = number == limits::group_lane ? first_message(queue, number) : std::nullopt;
  if (first) fresh = first->key;
  const MessageKey fresh_end{queue.id, Sequence::make(number, lane.end_of_fresh())};
  if (const Sequence after = reading.request->after; after.value != 0 && after.lane() == number) {
    ready.sequence = std::max(ready.sequence, after.next());
    fresh.sequence = std::max(fresh.sequence, after.next());
  }
  for (;;) {
    const auto returned = first_between<ReadyRow>(ready, end);
    const auto found = first_between<MessageRow>(fresh, std::min(returned ? returned->key : end, fresh_end));
    if (found) {
      fresh.sequence = found->key.sequence.next();
      if (!offer(queue, found->key, found->row, reading)) return;
    } else if (returned) {
      ready.sequence = returned->key.sequence.next();
      fresh.sequence = std::max(fresh.sequence, ready.sequence);
      if (!offer(queue, returned->key, need_message(returned->key), reading)) return;
    } else {
      return;
    }
  }
}

/// What is in flight, by the lease deadlines of the whole shard. False when these are too many to be sorted.
template <Tables T>
bool QueueEngine<T>::read_in_flight(const QueueContext& queue, Reading& reading) const {
  const LeaseDueRow::Key end{LeaseTime::never(), QueueId{0}, Sequence{0}};
  std::vector<Sequence> flying;
  auto found = lease_due_.first(*tables_, {}, end);
  for (std::size_t looks = 0; found; ++looks) {
    if (looks == limits::page_max) return false;
    LeaseDueRow::Key key = found->key;
    const bool wanted = key.queue == queue.id && reading.request->after < key.sequence;
    if (wanted && exists(queue, key.sequence)) flying.push_back(key.sequence);
    key.sequence = key.sequence.next();
    found = first_between<LeaseDueRow>(key, end);
  }
  std::sort(flying.begin(), flying.end());
  for (const Sequence sequence : flying) {
    const MessageKey key{queue.id, sequence};
    if (!offer(queue, key, need_message(key), reading)) break;
  }
  return true;
}

/// Every message by sequence; of one state as far as possible by the rows that only it has.
template <Tables T>
void QueueEngine<T>::read_all(const QueueContext& queue, Reading& reading) const {
  const auto state = reading.request->state;
  if (state == MessageState::in_flight && read_in_flight(queue, reading)) return;
  for (std::uint8_t lane = reading.request->after.lane(); lane < limits::lane_count && !reading.full;
       ++lane) {
    if (!queue.has_lane(lane)) continue;
    if (state == MessageState::parked) {
      read_rows<ParkedRow>(queue, lane, reading);
    } else if (state == MessageState::ready || state == MessageState::fresh) {
      read_lane_deliverable(queue, lane, reading);
    } else {
      read_rows<MessageRow>(queue, lane, reading);
    }
  }
}

template <Tables T>
template <class Row>
void QueueEngine<T>::read_rows(const QueueContext& queue, std::uint8_t number, Reading& reading) const {
  const LaneRow& lane = queue.lanes[number].row;
  MessageKey from{queue.id, Sequence::make(number, lane.horizon)};
  const MessageKey end{queue.id, Sequence::make(number, lane.next)};
  if (reading.request->after.lane() == number)
    from.sequence = std::max(from.sequence, reading.request->after.next());
  // Those with a group are handed out from among the fresh ones.
  const bool fresh_too = number == limits::group_lane || !reading.request->state;
  const Sequence fresh = Sequence::make(number, lane.cursor);
  const Sequence fresh_end = Sequence::make(number, lane.end_of_fresh());
  for (;;) {
    if (!fresh_too && from.sequence >= fresh) from.sequence = std::max(from.sequence, fresh_end);
    const auto found = first_between<Row>(from, end);
    if (!found) return;
    from.sequence = found->key.sequence.next();
    if constexpr (std::is_same_v<Row, MessageRow>) {
      if (!offer(queue, found->key, found->row, reading)) return;
    } else {
      if (!offer(queue, found->key, need_message(found->key), reading)) return;
    }
  }
}

template <Tables T>
std::int64_t QueueEngine<T>::lease_left_ms(const MessageRow& row, Stamps now) noexcept {
  return row.deadline > now.lease ? (row.deadline - now.lease).count() / 1000 : 0;
}

template <Tables T>
MessageInfo QueueEngine<T>::describe(const MessageKey& key, const MessageRow& row, Stamps now,
                                     bool with_payload) const {
  MessageInfo info;
  info.id = row.id(key);
  info.sequence = key.sequence;
  info.state = row.state;
  info.counted_bytes = row.counted_bytes;
  info.attempt = row.attempt;
  info.receive_count = row.receive_count;
  info.priority = priority_of(key, row);
  if (row.group != 0) info.group_id = group_name(key.queue, row.group);
  info.first_sent = row.first_sent;
  info.arrived = row.arrived;
  if (row.state == MessageState::delayed) info.due = row.due;
  info.expires = row.expires;
  if (row.state == MessageState::in_flight) info.lease_left_ms = lease_left_ms(row, now);
  info.dead_lettered = row.dead_lettered;
  info.note = read_note(key, row);
  if (with_payload) info.payload = tables_->payload(info.id);
  return info;
}

}  // namespace v1
}  // namespace peerq::engine
