#pragma once
// Deletes and sends that take effect together or not at all (S76).
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/publisher.hpp"
#include "peerq/engine/queue/sender.hpp"
#include "peerq/engine/queue/settler.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The tables have no rollback, so a transaction is checked completely before it is applied.
template <Tables T>
class Transactions {
 public:
  Transactions(ShardState<T>& state, Sender<T>& sender, Publisher<T>& publisher, Settler<T>& settler) noexcept
      : tables_(state.tables),
        queues_(state.queues),
        lifecycle_(state.lifecycle),
        capacity_(state.capacity),
        sender_(sender),
        publisher_(publisher),
        settler_(settler) {}

  void transact(const Transact& command, Reply& reply) {
    Victims victims;
    if (!check_transaction(command, victims, reply)) return;
    for (const Transact::Part& part : command.parts) {
      QueueContext& queue = queues_.require(part.queue);
      for (const SettleItem& item : part.erases) {
        const MessageKey key{queue.id, item.lease.sequence};
        MessageRow row = require_message(tables_, key);
        reply.items.push_back(settler_.erase_message(queue, item, key, row));
      }
    }
    // Publishes come last, because a subscriber could drop the victims that were chosen for a direct send.
    std::vector<std::pair<const Transact::Part*, std::size_t>> publishes;
    for (const Transact::Part& part : command.parts) {
      QueueContext& queue = queues_.require(part.queue);
      if (queue.config.topic.is_topic) {
        publishes.emplace_back(&part, reply.items.size());
        reply.items.resize(reply.items.size() + part.sends.size());
        continue;
      }
      for (const MessageKey& key : std::exchange(victims[part.queue], {})) capacity_.drop(queue, key);
      for (const SendItem& item : part.sends) {
        ItemReply& sent = reply.items.emplace_back();
        const bool full = PEERQ_PLANTED(transaction_half_applied) &&
                          check_depth(queue, {.count = 1, .bytes = item.counted_bytes}).code != errc::ok;
        if (!full) sender_.add_checked(queue, item, sent);
      }
    }
    for (auto [part, position] : publishes) {
      QueueContext& topic = queues_.require(part->queue);
      for (const SendItem& item : part->sends) reply.items[position++] = publisher_.store(topic, item);
    }
  }

  /// Returns whether a transaction at `now` would accept the receipt.
  Result<void> lease_state(QueueId id, const LeaseRef& lease, Stamps now) const {
    const QueueContext* queue = queues_.inspect(id);
    if (queue == nullptr || queue->removed) return errc::queue_not_found;
    const bool present = queue->contains(lease.sequence);
    auto row = present ? tables_.template find<MessageRow>({id, lease.sequence}) : std::nullopt;
    const bool lapsed = row && row->state == MessageState::in_flight && row->deadline <= now.lease;
    if (lapsed) row->state = MessageState::ready;
    const errc code = check_lease(*queue, lease, row ? &*row : nullptr);
    return code == errc::ok ? Result<void>() : Result<void>(code);
  }

  /// As of the last entry. Duplicates add nothing, and a message that is gone frees nothing.
  DepthChange depth_change(const Transact::Part& part) const {
    const QueueContext* queue = queues_.find(part.queue);
    if (queue == nullptr) return {};
    Demand demand;
    for (const SettleItem& item : part.erases) {
      if (!queue->contains(item.lease.sequence)) continue;
      const auto row = tables_.template find<MessageRow>({part.queue, item.lease.sequence});
      if (!row) continue;
      ++demand.freed;
      demand.freed_bytes += row->counted_bytes;
    }
    for (const SendItem& item : part.sends) sender_.add_to_demand(*queue, item, demand);
    return {.added = {demand.count, demand.bytes}, .freed = {demand.freed, demand.freed_bytes}};
  }

 private:
  /// The messages that each queue must drop to fit the sends.
  using Victims = std::map<QueueId, std::vector<MessageKey>>;

  /// Reports the first error in the order of S60: arguments, queues, receipts, capacity. On failure, nothing
  /// has changed except what was due at the entry's timestamps.
  bool check_transaction(const Transact& command, Victims& victims, Reply& reply) {
    if (!check_parts(command, reply)) return false;
    Demands demands;
    std::vector<const Transact::Part*> publishes;
    for (const Transact::Part& part : command.parts) {
      if (queues_.use(part.queue, reply) == nullptr) return false;
    }
    for (const Transact::Part& part : command.parts) {
      QueueContext& queue = queues_.require(part.queue);
      Demand& demand = demands[part.queue];
      for (std::size_t i = 0; i < part.erases.size(); ++i) {
        if (check_erase(queue, part.erases[i], demand, reply)) continue;
        reply.detail = Transact::name_of_erase(i, queue.config.name);
        return false;
      }
      if (queue.config.topic.is_topic) {
        publishes.push_back(&part);
        continue;
      }
      for (const SendItem& item : part.sends) {
        if (Error error = sender_.check_item(queue, item); error.code != errc::ok) {
          fail(reply, std::move(error));
          return false;
        }
        sender_.add_to_demand(queue, item, demand);
      }
    }
    for (const Transact::Part* part : publishes) {
      if (auto refusal = publisher_.check(queues_.require(part->queue), part->sends, demands)) {
        fail(reply, std::move(refusal->error));
        reply.is_refused_by_subscriber = refusal->subscriber != QueueId();
        return false;
      }
    }
    for (auto& [id, demand] : demands) {
      if (!check_demand(queues_.require(id), demand, victims[id], reply)) return false;
    }
    return true;
  }

  /// Checks the arguments that do not depend on a queue.
  bool check_parts(const Transact& command, Reply& reply) {
    std::set<MessageKey> erased;
    std::size_t size = 0;
    for (const Transact::Part& part : command.parts) {
      size += part.erases.size() + part.sends.size();
      for (const SettleItem& item : part.erases) {
        if (erased.insert({part.queue, item.lease.sequence}).second) continue;
        fail(reply, errc::invalid_argument, "a receipt is there twice");
        return false;
      }
    }
    if (size != 0 && size <= limits::send_entries_max) return true;
    fail(reply, size == 0 ? errc::invalid_argument : errc::batch_too_large,
         "a transaction has 1 to " + std::to_string(limits::send_entries_max) + " deletes and sends");
    return false;
  }

  /// Requires a live lease: unlike a plain delete, a transaction accepts no late receipt (S76).
  bool check_erase(QueueContext& queue, const SettleItem& item, Demand& demand, Reply& reply) {
    const MessageKey key{queue.id, item.lease.sequence};
    const auto row =
        queues_.was_assigned(queue, key.sequence) ? lifecycle_.current(queue, key) : std::nullopt;
    if (const errc code = check_lease(queue, item.lease, row ? &*row : nullptr); code != errc::ok) {
      fail(reply, code);
      return false;
    }
    ++demand.freed;
    demand.freed_bytes += row->counted_bytes;
    return true;
  }

  /// Returns why the lease is not live, or `ok`. `row` is null if the message is gone.
  errc check_lease(const QueueContext& queue, const LeaseRef& lease, const MessageRow* row) const {
    if (!queues_.was_assigned(queue, lease.sequence)) return errc::invalid_receipt;
    if (row == nullptr) return errc::message_not_found;
    if (lease.attempt > row->attempt) return errc::invalid_receipt;
    // Attempt 0 marks a receipt from an earlier epoch (S58).
    if (lease.attempt < row->attempt || lease.attempt == 0) return errc::stale_receipt;
    if (row->state == MessageState::in_flight) return errc::ok;
    if (!queue.is_fifo()) return errc::lease_expired;
    const GroupContext* held = queue.groups.peek(row->group);
    const auto group = held == nullptr ? tables_.template find<GroupRow>({queue.id, row->group}) : held->row;
    const bool overtaken = group && row->group_lease != group->lease;  // leased again since (S32)
    return overtaken ? errc::stale_receipt : errc::lease_expired;
  }

  /// Checks that the sends fit after the deletes, choosing `victims` if the queue uses `drop_oldest`.
  bool check_demand(QueueContext& queue, const Demand& demand, std::vector<MessageKey>& victims,
                    Reply& reply) {
    if (!demand.needs_capacity()) return true;
    Error error = check_depth(queue, demand);
    if (error.code == errc::ok || capacity_.choose_victims(queue, demand, victims)) return true;
    if (PEERQ_PLANTED(transaction_half_applied)) return true;
    fail(reply, std::move(error));
    return false;
  }

  T& tables_;
  QueueCache<T>& queues_;
  Lifecycle<T>& lifecycle_;
  Capacity<T>& capacity_;
  Sender<T>& sender_;
  Publisher<T>& publisher_;
  Settler<T>& settler_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
