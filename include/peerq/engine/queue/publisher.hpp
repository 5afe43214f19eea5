#pragma once
// Sends to a topic (S99, S101). The log has each message once. Its copies are made here, from the list of
// subscribers that the shard has at that point of its log.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/queue/sender.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The capacity that one atomic change needs in each queue.
using Demands = std::map<QueueId, Demand>;

struct PublishRefusal {
  Error error;
  /// 0 if the topic itself has refused the message.
  QueueId subscriber = {};
};

/// Checks messages against all matching subscribers, and then stores a copy in each.
template <Tables T>
class Publisher {
 public:
  Publisher(ShardState<T>& state, Sender<T>& sender) noexcept
      : entry_(state.entry), queues_(state.queues), capacity_(state.capacity), sender_(sender) {}

  bool is_topic(QueueId id) const {
    const QueueContext* const found = queues_.find(id);
    return found != nullptr && found->config.topic.is_topic;
  }

  [[gnu::noinline]] void publish(const Send& command, Reply& reply) {
    if (command.items.empty())
      return fail(reply, errc::invalid_argument, "a publish needs at least one message");
    if (command.items.size() > limits::send_entries_max)
      return fail_batch_too_large(reply, limits::send_entries_max, "messages in a publish");
    QueueContext* const topic = queues_.use(command.queue, reply);
    if (topic == nullptr) return;
    if (!command.atomic) return publish_each(*topic, command.items, reply);
    Demands demands;
    if (auto refusal = check(*topic, command.items, demands)) return fail(reply, std::move(refusal->error));
    for (const SendItem& item : command.items) reply.items.push_back(store(*topic, item));
  }

  /// Checks that all copies of `items` fit in addition to `demands`, and adds them there.
  [[gnu::noinline]] std::optional<PublishRefusal> check(const QueueContext& topic,
                                                        std::span<const SendItem> items, Demands& demands) {
    std::map<QueueId, const QueueContext*> limited;
    for (const SendItem& item : items) {
      if (Error error = sender_.check_item(topic, item); error.code != errc::ok)
        return PublishRefusal{std::move(error)};
      for (QueueContext* const queue : matching(topic, item)) {
        const SendItem copy = copy_for(*queue, item);
        if (const errc code = sender_.check_item(*queue, copy).code; code != errc::ok)
          return refusal_of(*queue, code);
        if (!has_depth_limit(*queue) || drops_when_full(*queue)) continue;
        sender_.add_to_demand(*queue, copy, demands[queue->id]);
        limited.emplace(queue->id, queue);
      }
    }
    for (const auto& [id, queue] : limited) {
      const Demand& demand = demands[id];
      if (demand.needs_capacity() && check_depth(*queue, demand).code != errc::ok)
        return refusal_of(*queue, errc::queue_full);
    }
    return std::nullopt;
  }

  /// Stores the copies of a message that has passed `check`.
  [[gnu::noinline]] ItemReply store(QueueContext& topic, const SendItem& item) {
    const std::span<QueueContext* const> queues = matching(topic, item);
    ItemReply reply{.deduplicated = !queues.empty()};
    reply.set_matched_queues(queues.size());
    for (QueueContext* const queue : queues) {
      if (PEERQ_PLANTED(publish_skips_subscriber) && queues.size() > 1 && queue == queues.back()) break;
      const ItemReply sent = store_copy(*queue, copy_for(*queue, item));
      if (queue == queues.front()) reply.id = sent.id;
      reply.deduplicated = reply.deduplicated && sent.deduplicated;
    }
    ++topic.row.sent;
    if (queues.empty()) {
      ++topic.row.dropped;
    } else {
      ++topic.row.deleted;
    }
    return reply;
  }

 private:
  /// In a FIFO topic, a message fails if an earlier one of its group did (S14).
  void publish_each(QueueContext& topic, std::span<const SendItem> items, Reply& reply) {
    std::map<std::string_view, ItemReply> failed_groups;
    for (const SendItem& item : items) {
      Demands demands;
      if (const auto failed = failed_groups.find(as_text(item.group_id)); failed != failed_groups.end()) {
        reply.items.push_back(failed->second);
      } else if (auto refusal = check(topic, {&item, 1}, demands)) {
        reply.items.push_back({.code = refusal->error.code, .id = {refusal->subscriber, Sequence{0}}});
        if (reply.detail.empty()) reply.detail = std::move(refusal->error.detail);
        if (topic.is_fifo()) failed_groups.emplace(as_text(item.group_id), reply.items.back());
      } else {
        reply.items.push_back(store(topic, item));
      }
    }
  }

  /// Valid until the next call. A subscriber that the shard lacks is just being created or deleted.
  std::span<QueueContext* const> matching(const QueueContext& topic, const SendItem& item) {
    matching_.clear();
    for (const Subscriber& subscriber : topic.config.topic.subscribers) {
      if (!subscriber.filter.matches(as_text(item.subject))) continue;
      QueueContext* const queue = queues_.find_other(subscriber.queue);
      if (queue != nullptr && !queue->removed) matching_.push_back(&queues_.touch(*queue));
    }
    return matching_;
  }

  static SendItem copy_for(const QueueContext& queue, SendItem item) noexcept {
    if (item.deduplication_id.empty() && queue.config.options.content_based_deduplication)
      item.deduplication_id = item.content_id;
    if (item.time_to_live_max_ms > 0) {
      const Milliseconds longest(item.time_to_live_max_ms);
      item.time_to_live_ms = std::min(longest, queue.config.options.time_to_live.value_or(longest)).count();
    }
    return item;
  }

  static bool drops_when_full(const QueueContext& queue) noexcept {
    return queue.config.options.overflow == Overflow::drop_oldest;
  }

  static PublishRefusal refusal_of(const QueueContext& queue, errc code) {
    return {subscriber_error(code, queue.config), queue.id};
  }

  /// Returns false, and changes nothing, if the copy itself must be dropped.
  bool store_by_dropping(QueueContext& queue, const SendItem& copy, ItemReply& sent) {
    if (!entry_.rules().prefers_new_copies()) return sender_.send_one(queue, copy, sent, false) == errc::ok;
    Demand demand;
    sender_.add_to_demand(queue, copy, demand);
    if (!capacity_.make_space_for_copy(queue, demand)) return false;
    sender_.add_checked(queue, copy, sent);
    return true;
  }

  /// A subscriber with `drop_oldest` must not hold up the others, so it drops a copy that it cannot store.
  ItemReply store_copy(QueueContext& queue, SendItem copy) {
    ItemReply sent;
    if (!drops_when_full(queue)) {
      sender_.add_checked(queue, copy, sent);
    } else if (!store_by_dropping(queue, copy, sent)) {
      // A dropped copy must neither replace a holder nor make its retry a duplicate.
      copy.deduplication_id = {};
      copy.unique_key = {};
      copy.duplicate_of = {};
      sender_.add_checked(queue, copy, sent);
      capacity_.drop(queue, {queue.id, sent.id.sequence});
    }
    return sent;
  }

  EntryContext& entry_;
  QueueCache<T>& queues_;
  Capacity<T>& capacity_;
  Sender<T>& sender_;
  /// A field only to keep its memory.
  std::vector<QueueContext*> matching_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
