#pragma once
// Messages in transfer between shards (S41). rows/moving_rows.hpp explains how duplicates are detected.
//
// A message leaves its lane at once, so that purges, listings and retention can ignore it. Numbering the
// transfers detects a repeat even after the message was consumed; a set of ids would need a bound. A deleted
// target counts as another shard's, so that results do not depend on how far reclaiming has come.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/commands/spread_ids.hpp"
#include "peerq/engine/queue/redrives.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Accepts messages from other shards, and completes outgoing transfers that `Mover` has started.
template <Tables T>
class Transfers {
 public:
  Transfers(ShardState<T>& state, Redrives<T>& redrives) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        mover_(state.mover),
        redrives_(redrives) {}

  /// Accepts a message from another shard, in chain order. A duplicate succeeds without effect.
  void accept(const Arrive& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    const TransferRow::Key chain{queue->id, TransferRow::Way::in, command.from};
    const auto before = tables_.template find<TransferRow>(chain);
    if (before && command.transfer <= before->last) return;
    if (before && command.after != 0 && command.after != before->last) {
      return fail(reply, errc::invalid_argument, "a transfer before this one is missing");
    }
    const auto acknowledge = [&] {
      write_row<TransferRow>(tables_, before.has_value(), chain, TransferRow{command.transfer});
    };
    const bool is_recovered = queues_.epoch().receipt_epoch != 0;
    if (is_recovered && is_second_copy(command)) return acknowledge();
    IncomingMessage incoming{queue->id, command.id, command.priority, std::string(as_text(command.group_id)),
                             {},        {}};
    if (!decode_row(command.note, incoming.note)) return fail(reply, errc::invalid_argument, "a bad note");
    if (command.priority > limits::priority_max || (queue->is_fifo() && incoming.group.empty())) {
      return fail(reply, errc::not_supported, "a FIFO queue takes messages of groups only");
    }
    incoming.redriven = command.redriven;
    if (command.redriven) {
      if (Error error = check_depth(*queue, {.count = 1, .bytes = command.counted_bytes});
          error.code != errc::ok) {
        return fail(reply, std::move(error));
      }
    }
    // A recovered sender has skipped 2^32 transfer numbers. The first release did not check this, so the
    // refusals come first: a stored entry must keep its result.
    if (!is_recovered && command.transfer >> 32 != 0 && is_second_copy(command)) return acknowledge();
    incoming.row.counted_bytes = command.counted_bytes;
    incoming.row.attempt = command.attempt;
    incoming.row.first_sent = command.first_sent;
    incoming.row.time_to_live_ms = command.time_to_live_ms;
    const SendItem bytes{.payload = command.payload, .own = command.own};
    if (!complete_if_returning(command)) tables_.insert_payload(command.id, entry_.payload_of(bytes));
    mover_.arrive(incoming);
    acknowledge();
  }

  /// Applies the other shard's answer: deletes the local copy, or restores the message if it was refused.
  void complete(const Moved& command) {
    const MovingRow::Key key{command.queue, command.target, command.transfer};
    auto moving = tables_.template find<MovingRow>(key);
    if (!moving) return;
    QueueContext* queue = erase_moving(key, *moving);
    if (queue != nullptr && command.refused != errc::ok)
      return restore(*queue, std::move(*moving), command.refused);
    if (queue != nullptr) ++(moving->redriven ? queue->row.redriven : queue->row.dead_lettered);
    tables_.erase_payload(moving->id);
  }

  /// Returns up to `max` outgoing messages of the queue, by target and then in chain order.
  std::vector<MovingMessage> pending(QueueId queue, std::size_t max) const {
    std::vector<MovingMessage> out;
    for (const QueueId target : targets(queue)) {
      for (auto& message : pending_to(queue, target, max - out.size())) out.push_back(std::move(message));
    }
    return out;
  }

  /// The same for one target.
  std::vector<MovingMessage> pending_to(QueueId queue, QueueId target, std::size_t max) const {
    std::vector<MovingMessage> out;
    const MovingRow::Key end{queue, QueueId{target.value + 1}, 0};
    MovingRow::Key from{queue, target, 0};
    while (out.size() < max) {
      const auto found = tables_.template first<MovingRow>(from, end);
      if (!found) break;
      out.push_back({found->key, found->row, tables_.payload(found->row.id)});
      from = found->key;
      ++from.transfer;
    }
    return out;
  }

  /// The distinct targets of the queue's outgoing messages.
  std::vector<QueueId> targets(QueueId queue) const {
    std::vector<QueueId> out;
    MovingRow::Key from{queue, QueueId{0}, 0};
    const MovingRow::Key end{QueueId{queue.value + 1}, QueueId{0}, 0};
    while (const auto found = tables_.template first<MovingRow>(from, end)) {
      out.push_back(found->key.target);
      from = {queue, QueueId{found->key.target.value + 1}, 0};
    }
    return out;
  }

  /// The queues with outgoing messages, including deleted ones.
  std::vector<QueueId> sources() const {
    std::vector<QueueId> out;
    MovingRow::Key from{};
    const MovingRow::Key end{QueueId{~std::uint64_t{0}}, QueueId{0}, 0};
    while (const auto found = tables_.template first<MovingRow>(from, end)) {
      out.push_back(found->key.queue);
      from = {QueueId{found->key.queue.value + 1}, QueueId{0}, 0};
    }
    return out;
  }

 private:
  /// A recovery can join spread shards of different ages, and the older one then sends a message again under
  /// a new number. A shard can store an id only once, because the id is the key of the payload.
  bool is_second_copy(const Arrive& command) const {
    if (!is_spread(command.queue) && !is_spread(command.from)) return false;
    const MessageKey key{command.id.incarnation, command.id.sequence};
    if (const auto row = tables_.template find<MessageRow>(key); row && row->id(key) == command.id)
      return true;
    const ForeignRow::Key end{QueueId{~std::uint64_t{0}}, {}};
    for (ForeignRow::Key from{QueueId{0}, command.id};;) {
      const auto found = tables_.template first<ForeignRow>(from, end);
      if (!found || found->key.id == command.id) return found.has_value();
      from.queue.value = found->key.queue.value + (found->key.id < command.id ? 0 : 1);
    }
  }

  /// Erases the row but keeps the payload. Returns the source queue, or null if it is deleted.
  QueueContext* erase_moving(const MovingRow::Key& key, const MovingRow& moving) {
    tables_.template erase<MovingRow>(key);
    QueueContext* queue = queues_.find(key.queue);
    if (queue == nullptr || queue->removed) return nullptr;
    queues_.touch(*queue);
    --queue->row.moving;
    queue->row.moving_bytes -= moving.counted_bytes;
    return queue;
  }

  /// After a crash, a message can return to this shard before its departure is confirmed. In that case this
  /// completes the departure and returns true: the payload is still stored here. Searches every chain,
  /// because the message may have left for a queue other than the one it now comes from.
  bool complete_if_returning(const Arrive& command) {
    MovingRow::Key from{QueueId{0}, QueueId{0}, 0};
    const MovingRow::Key end{QueueId{~std::uint64_t{0}}, QueueId{0}, 0};
    std::size_t reads = 0;
    while (const auto found = tables_.template first<MovingRow>(from, end)) {
      if (found->row.id == command.id) {
        QueueContext* queue = erase_moving(found->key, found->row);
        if (queue != nullptr) ++(found->row.redriven ? queue->row.redriven : queue->row.dead_lettered);
        return true;
      }
      const bool same_chain = found->key.queue == from.queue && found->key.target == from.target;
      reads = same_chain ? reads + 1 : 1;
      from = found->key;
      ++from.transfer;
      if (reads < limits::moves_max) continue;  // only the front of a chain can be in flight
      from = {from.queue, QueueId{from.target.value + 1}, 0};
      reads = 0;
    }
    return false;
  }

  /// Appends a refused message to the queue that it left: a dead letter as parked, a redriven message as
  /// ready.
  void restore(QueueContext& queue, MovingRow moving, errc refused) {
    IncomingMessage incoming{queue.id, moving.id, moving.priority, moving.group, {}, std::move(moving.note)};
    incoming.row.counted_bytes = moving.counted_bytes;
    incoming.row.attempt = moving.attempt;
    incoming.row.receive_count = moving.receive_count;
    incoming.row.arrived = moving.arrived;
    incoming.row.first_sent = moving.first_sent;
    incoming.row.time_to_live_ms = moving.time_to_live_ms;
    incoming.came_back = true;
    incoming.parked = !moving.redriven;
    if (moving.redriven) redrives_.count_refusal(queue, moving.redrive, refused);
    mover_.arrive(incoming);
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Mover<T>& mover_;
  Redrives<T>& redrives_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
