#pragma once
// Queries that read messages without leasing them (S28).
//
// A listing without an index examines one row after another, at most `limits::page_max` for a page.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The time left on the lease of an in-flight message, rounded down; 0 if it has expired.
inline std::int64_t lease_left_ms(const MessageRow& row, Stamps now) noexcept {
  return row.deadline > now.lease ? (row.deadline - now.lease).count() / 1000 : 0;
}

/// Serves peek, list and get. It changes no table.
template <Tables T>
class Browser {
 public:
  explicit Browser(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        timers_(state.timers),
        groups_(state.groups),
        messages_(state.messages),
        holders_(state.holders) {}

  Result<MessageInfo> get(QueueId id, MessageId message, Stamps now) const {
    const QueueContext* queue = queues_.inspect(id);
    if (Error error = check_live(queue); error.code != errc::ok) return error;
    const auto found = messages_.find_by_id(*queue, message);
    if (!found) return errc::message_not_found;
    PageRequest request;
    request.queue = id;
    if (!matches(*queue, found->row, {&request, now})) return errc::message_not_found;
    return describe(*queue, found->key, found->row, now, true);
  }

  /// `applied` is the log index that the page reports.
  Result<MessagePage> read_page(const PageRequest& request, Stamps now, LogIndex applied) const {
    const QueueContext* queue = queues_.inspect(request.queue);
    if (Error error = check_live(queue); error.code != errc::ok) return error;
    if (request.max_messages == 0 || request.max_messages > limits::page_max) {
      return out_of_range("`max_messages`", request.max_messages, 1, limits::page_max);
    }
    PageScan scan{&request, now};
    scan.page.applied = applied;
    if (request.scan == LaneScan::ends) {
      read_lane_ends(*queue, scan);
    } else if (request.scan != LaneScan::none) {
      scan_lane(*queue, scan);
    } else if (request.deliverable_only) {
      read_deliverable(*queue, scan);
    } else {
      read_all(*queue, scan);
    }
    if (!scan.full) scan.page.next.reset();
    return std::move(scan.page);
  }

  /// The lane's first message in any state.
  std::optional<Found<MessageRow>> first_message(const QueueContext& queue, std::uint8_t number) const {
    const LaneContext& lane = queue.lanes[number];
    return lane.messages.first(tables_, {queue.id, Sequence::make(number, lane.row.horizon)},
                               {queue.id, Sequence::make(number, lane.row.next)});
  }

 private:
  /// The state of a page while it is being read.
  struct PageScan {
    const PageRequest* request;
    Stamps now;
    /// Rows that may still be examined, and payload bytes that may still be returned.
    std::size_t reads_left = limits::page_max;
    std::size_t bytes_left = limits::page_bytes_max;
    MessagePage page{};
    /// A limit has ended the page, so there may be another one.
    bool full = false;
  };

  /// Returns whether the request selects the message. An expired message is hidden even if no sweep has
  /// removed it yet (S3).
  bool matches(const QueueContext& queue, const MessageRow& row, const PageScan& scan) const {
    const bool expired =
        row.state != MessageState::in_flight && entry_.expiry_cause(queue, row, scan.now.wall) != Cause::none;
    if (expired) return false;
    const auto plain = [](MessageState state) {
      return state == MessageState::fresh ? MessageState::ready : state;
    };
    if (scan.request->deliverable_only) return plain(row.state) == MessageState::ready;
    return !scan.request->state || plain(*scan.request->state) == plain(row.state);
  }

  /// Adds the message to the page if it matches. Returns false if the page ends here.
  bool visit(const QueueContext& queue, const MessageKey& key, const MessageRow& row, PageScan& scan) const {
    MessagePage& page = scan.page;
    if (matches(queue, row, scan)) {
      page.messages.push_back(describe(queue, key, row, scan.now, scan.request->with_payload));
      if (scan.request->with_payload)
        scan.bytes_left -= std::min<std::size_t>(scan.bytes_left, row.counted_bytes);
    }
    page.next = key.sequence;
    --scan.reads_left;
    scan.full =
        scan.reads_left == 0 || scan.bytes_left == 0 || page.messages.size() == scan.request->max_messages;
    return !scan.full;
  }

  /// Reads ready messages from the highest lane down.
  void read_deliverable(const QueueContext& queue, PageScan& scan) const {
    const Sequence after = scan.request->after;
    for (std::uint8_t lane = limits::lane_count; lane-- > 0 && !scan.full;) {
      if (after.value != 0 && lane > after.lane()) continue;
      if (queue.has_lane(lane)) read_lane_deliverable(queue, lane, scan);
    }
  }

  /// Reads a lane's ready messages, merging returned and fresh ones by sequence.
  void read_lane_deliverable(const QueueContext& queue, std::uint8_t number, PageScan& scan) const {
    const LaneRow& lane = queue.lanes[number].row;
    const MessageKey end{queue.id, Sequence::make(number, lane.next)};
    MessageKey ready{queue.id, Sequence::make(number, lane.horizon)};
    MessageKey fresh{queue.id, Sequence::make(number, std::max(lane.cursor, lane.horizon))};
    // Returned messages with a group have no ReadyRow, so scan their lane from its start.
    const auto first = number == limits::group_lane ? first_message(queue, number) : std::nullopt;
    if (first) fresh = first->key;
    const MessageKey fresh_end{queue.id, Sequence::make(number, lane.end_of_fresh())};
    if (const Sequence after = scan.request->after; after.value != 0 && after.lane() == number) {
      ready.sequence = std::max(ready.sequence, after.next());
      fresh.sequence = std::max(fresh.sequence, after.next());
    }
    for (;;) {
      const auto returned = first_between<ReadyRow>(tables_, ready, end);
      const auto found =
          first_between<MessageRow>(tables_, fresh, std::min(returned ? returned->key : end, fresh_end));
      if (found) {
        fresh.sequence = found->key.sequence.next();
        if (!visit(queue, found->key, found->row, scan)) return;
      } else if (returned) {
        ready.sequence = returned->key.sequence.next();
        fresh.sequence = std::max(fresh.sequence, ready.sequence);
        if (!visit(queue, returned->key, require_message(tables_, returned->key), scan)) return;
      } else {
        return;
      }
    }
  }

  /// Finds in-flight messages through the lease deadlines of the whole shard. Returns false, having read
  /// nothing, if there are too many deadlines to sort.
  bool read_in_flight(const QueueContext& queue, PageScan& scan) const {
    const LeaseDueRow::Key end{LeaseTime::never(), QueueId{0}, Sequence{0}};
    std::vector<Sequence> leased;
    auto found = timers_.first_lease();
    for (std::size_t reads = 0; found; ++reads) {
      if (reads == limits::page_max) return false;
      LeaseDueRow::Key key = found->key;
      const bool wanted = key.queue == queue.id && scan.request->after < key.sequence;
      if (wanted && queue.contains(key.sequence)) leased.push_back(key.sequence);
      key.sequence = key.sequence.next();
      found = first_between<LeaseDueRow>(tables_, key, end);
    }
    std::sort(leased.begin(), leased.end());
    for (const Sequence sequence : leased) {
      const MessageKey key{queue.id, sequence};
      if (!visit(queue, key, require_message(tables_, key), scan)) break;
    }
    return true;
  }

  /// Reads messages by sequence, using the index of the requested state where there is one.
  void read_all(const QueueContext& queue, PageScan& scan) const {
    const auto state = scan.request->state;
    if (state == MessageState::in_flight && read_in_flight(queue, scan)) return;
    for (std::uint8_t lane = scan.request->after.lane(); lane < limits::lane_count && !scan.full; ++lane) {
      if (!queue.has_lane(lane)) continue;
      if (state == MessageState::parked) {
        read_rows<ParkedRow>(queue, lane, scan);
      } else if (state == MessageState::ready || state == MessageState::fresh) {
        read_lane_deliverable(queue, lane, scan);
      } else {
        read_rows<MessageRow>(queue, lane, scan);
      }
    }
  }

  template <class Row>
  void read_rows(const QueueContext& queue, std::uint8_t number, PageScan& scan) const {
    const LaneRow& lane = queue.lanes[number].row;
    MessageKey from{queue.id, Sequence::make(number, lane.horizon)};
    const MessageKey end{queue.id, Sequence::make(number, lane.next)};
    if (scan.request->after.lane() == number)
      from.sequence = std::max(from.sequence, scan.request->after.next());
    // A state filter can skip the fresh range, except in the group lane, where all states are mixed.
    const bool fresh_too = number == limits::group_lane || !scan.request->state;
    const Sequence fresh = Sequence::make(number, lane.cursor);
    const Sequence fresh_end = Sequence::make(number, lane.end_of_fresh());
    for (;;) {
      if (!fresh_too && from.sequence >= fresh) from.sequence = std::max(from.sequence, fresh_end);
      const auto found = first_between<Row>(tables_, from, end);
      if (!found) return;
      from.sequence = found->key.sequence.next();
      if constexpr (std::is_same_v<Row, MessageRow>) {
        if (!visit(queue, found->key, found->row, scan)) return;
      } else {
        if (!visit(queue, found->key, require_message(tables_, found->key), scan)) return;
      }
    }
  }

  void read_lane_ends(const QueueContext& queue, PageScan& scan) const {
    for (std::uint8_t lane = 0; lane < limits::lane_count; ++lane) {
      const auto first = queue.has_lane(lane) ? first_message(queue, lane) : std::nullopt;
      if (!first) continue;
      const Sequence end = Sequence::make(lane, queue.lanes[lane].row.next);
      const auto last = last_between(queue.id, first->key.sequence, end).value_or(*first);
      scan.page.messages.push_back(describe(queue, last.key, last.row, scan.now, false));
    }
  }

  void scan_lane(const QueueContext& queue, PageScan& scan) const {
    const Sequence start = scan.request->after;
    const std::uint8_t lane = start.lane();
    if (lane >= limits::lane_count || !queue.has_lane(lane)) return;
    const auto first = first_message(queue, lane);
    if (!first) return;
    scan.reads_left = scan.request->max_messages;
    scan.bytes_left = limits::scan_bytes;
    Sequence from = first->key.sequence;
    Sequence end = Sequence::make(lane, queue.lanes[lane].row.next);
    if (scan.request->scan == LaneScan::forward) {
      from = std::max(from, start);
      while (const auto found = first_between<MessageRow>(tables_, {queue.id, from}, {queue.id, end})) {
        if (!visit(queue, found->key, found->row, scan)) return;
        from = found->key.sequence.next();
      }
      return;
    }
    end = std::min(end, start);
    while (const auto found = last_between(queue.id, from, end)) {
      if (!visit(queue, found->key, found->row, scan)) return;
      end = found->key.sequence;
    }
  }

  /// The last message in [from, end). Tables search only upwards, so this doubles a window at the end until
  /// it holds a message, and then bisects. A gap costs a logarithmic number of searches.
  std::optional<Found<MessageRow>> last_between(QueueId queue, Sequence from, Sequence end) const {
    std::optional<Found<MessageRow>> last;
    std::uint64_t width = 1;
    while (from < end) {
      const Sequence middle{end.value - std::min(width, end.value - from.value)};
      if (const auto found = tables_.template first<MessageRow>({queue, middle}, {queue, end})) {
        from = found->key.sequence.next();
        last = found;
      } else {
        end = middle;
      }
      width = last ? (end.value - from.value + 1) / 2 : 2 * width;
    }
    return last;
  }

  MessageInfo describe(const QueueContext& queue, const MessageKey& key, const MessageRow& row, Stamps now,
                       bool with_payload) const {
    MessageInfo info;
    info.id = row.id(key);
    info.sequence = key.sequence;
    info.state = row.state;
    info.counted_bytes = row.counted_bytes;
    info.attempt = row.attempt;
    info.receive_count = row.receive_count;
    info.priority = priority_of(key, row);
    if (row.group != 0) info.group_id = groups_.name_of(key.queue, row.group);
    info.first_sent = row.first_sent;
    info.arrived = row.arrived;
    if (row.state == MessageState::delayed) info.due = row.due;
    info.expires = row.expires;
    if (row.state == MessageState::in_flight) info.lease_left_ms = lease_left_ms(row, now);
    info.dead_lettered = row.dead_lettered;
    info.note = read_note(tables_, key, row);
    info.held_id = holders_.id_of(queue, key, row);
    if (with_payload) info.payload = tables_.payload(info.id);
    return info;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  Groups<T>& groups_;
  Messages<T>& messages_;
  Holders<T>& holders_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
