#pragma once
// Topics: one publish gives each matching queue its own copy of a message (S99-S103).
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/body_view.hpp"
#include "peerq/detail/pointer_pair.hpp"
#include "peerq/message.hpp"
#include "peerq/queue.hpp"
#include "peerq/queue_declaration.hpp"
#include "peerq/run_on.hpp"

namespace peerq {

/// The options of `QueueService::declare_topic`. All are fixed at creation. One that is left out accepts
/// whatever an existing topic has. Its durability is `sync`, or `memory` after `Node::open_in_memory`.
struct TopicOptions {
  /// In a `fifo` topic every message needs a group, and FIFO queues can subscribe. `standard` by default.
  std::optional<QueueType> type = {};
  /// As in `QueueOptions`: 1 (the default) to 64. A spread topic distributes them over several shards.
  std::optional<std::uint32_t> partitions = {};
  /// Which shards store the topic and its subscribers. Used only when the topic is created.
  QueuePlacement placement = QueuePlacement::unset;
  /// The name of a queue or topic on whose shards this topic is created, so that a spread queue can subscribe
  /// or share a transaction with it. Used only when the topic is created.
  std::string beside = {};
};

/// What `Topic::subscribe` does with the subjects of a queue that is a subscriber already.
enum class Resubscribe : std::uint8_t {
  widen,    ///< The new subjects replace them. The call is refused unless they match all that the old did.
  add,      ///< The queue keeps them, and gets the new subjects too.
  replace,  ///< The new subjects replace them. Without any, the queue gets all messages.
};

struct SubscribeOptions {
  /// The queue gets the messages whose subject begins with one of these prefixes. Up to 32, of up to 128
  /// bytes each. If the list is empty, a new subscriber gets all messages, and an existing one keeps its
  /// subjects unless `resubscribe` is `replace`. An empty prefix is refused, and so is a pattern such as
  /// `paid.*`, `home/+` or `^paid` (S100). A comma does not separate prefixes: give each as a string of its
  /// own.
  std::vector<std::string> subjects = {};
  /// Options of the queue, as for `QueueService::declare_queue`. A new queue is created beside the topic, and
  /// has its type and partitions by default. If those are spread, its `deduplication_scope` is `group`,
  /// because its groups are stored on different shards.
  QueueDeclaration queue = {};
  /// What becomes of the subjects that the queue has already.
  Resubscribe resubscribe = Resubscribe::widen;
};

/// The result of an acknowledged publish.
struct Published {
  /// The number of subscribers that matched. If it is 0, the message was stored nowhere.
  std::uint32_t queues = 0;
  /// At least one subscriber matched, and each of them took the message for a duplicate (S17).
  bool deduplicated = false;
};

/// A subscriber of a topic, with those of its options that a publisher needs to know.
struct Subscription {
  /// The name of the queue.
  std::string queue = {};
  /// The prefixes of the subjects that it gets. Without any, it gets all messages.
  std::vector<std::string> subjects = {};
  QueueType type = QueueType::standard;
  std::uint64_t max_message_size = 0;
  DeduplicationMode deduplication_mode = DeduplicationMode::window;
  Milliseconds deduplication_window{0};
  DeduplicationScope deduplication_scope = DeduplicationScope::queue;
  /// It has a limit and the policy `drop_oldest`, so it can discard messages that were acknowledged.
  bool drops_oldest = false;
  /// For messages that name none; `limits::expiry_max` if the queue has none.
  std::optional<Milliseconds> time_to_live = {};
};

/// A topic's entry in the catalog.
struct TopicDescription {
  std::string name = {};
  QueueType type = QueueType::standard;
  std::uint32_t partitions = 1;
  /// `spread`, or else `unset`.
  QueuePlacement placement = QueuePlacement::unset;
  /// As in `QueueDescription`: equal for spread topics and queues that are beside each other, and otherwise
  /// 0.
  std::uint64_t family = 0;
  std::chrono::system_clock::time_point created = {};
  /// Ordered by the name of the queue.
  std::vector<Subscription> subscriptions = {};
};

struct ListTopicsOptions {
  /// Lists only names that begin with this.
  std::string prefix = {};
  /// Lists only names after this one; use it to get the next page.
  std::string after = {};
  /// The size of the page: 1 to 1,000 (the default).
  std::size_t max_topics = limits::page_max;
};

/// Totals since the topic was created.
struct TopicStatistics {
  /// The messages that were accepted, including duplicates and unmatched ones.
  std::uint64_t published = 0;
  /// The messages that matched no subscriber.
  std::uint64_t unmatched = 0;
};

/// A cheap handle to a topic, which is a stored list of queues and holds no messages itself.
///
///   auto orders = node.declare_topic("orders").value();
///   auto mail = orders.subscribe("mail", {.subjects = {"paid."}}).value();
///   orders.publish(body, {.subject = "paid.eu"}).value();
///
/// Calls block, fail and call back like those of `Queue`; `queue_deleted` means that the topic was deleted.
/// **Thread** any.
class PEERQ_API Topic {
 public:
  const std::string& name() const noexcept { return target_.name(); }
  /// Returns a handle whose publish is a session request, which is applied once (S18).
  Topic in(const RequestId& request) const { return Topic(target_.in(request)); }
  /// Returns a handle whose calls have this timeout (at least 1 ms), unless their options give one.
  Topic within(Milliseconds timeout) const { return Topic(target_.within(timeout)); }

  /// Declares the queue and subscribes it, in one step. It gets every matching publish that starts after this
  /// call has returned (S100). A call that would take a subject from the queue is refused, unless
  /// `options.resubscribe` says what to do. A user needs the rights `receive` on the topic and `manage` on
  /// the queue. **Durable** on return.
  /// **Errors** as `QueueService::declare_queue`; invalid_argument and cross_shard (S102); limit_exceeded
  /// (100 subscribers); no_quorum, except that a starting peer may log a warning and answer from its own
  /// catalog. It then subscribes again before it is ready (S100). A refused call changes nothing.
  Result<Queue> subscribe(std::string_view queue, const SubscribeOptions& options = {}) const;
  /// Like `subscribe`, but waits and stops like `QueueService::declare_queue_when_ready`.
  Result<Queue> subscribe_when_ready(std::string_view queue, const SubscribeOptions& options = {},
                                     const std::stop_token& stop = {}) const;
  /// Ends a subscription, and returns whether there was one. The queue and its messages stay. A user needs
  /// the right `manage` on the queue or on the topic. **Durable** on return.
  Result<bool> unsubscribe(std::string_view queue) const;

  /// Stores the message in every subscriber that matches `options.subject`, or in none (S99). It never waits
  /// for room. A user needs the right `send` on the topic, and none on the subscribers.
  /// **Errors** as `Queue::send`; queue_full and message_too_large name the subscriber. **Durable** on
  /// return.
  Result<Published> publish(BodyView body, const SendOptions& options = {}) const;
  /// Publishes all the messages, or fails and publishes none. **Errors** as for an `atomic` batch.
  Result<std::vector<Published>> publish_all(std::span<const Message> messages) const;
  /// Publishes the messages that it can, and returns a result for each, in order. Each message reaches all
  /// its subscribers or none; with `atomic`, the whole batch does.
  /// **Errors** as `Queue::send_each`; batch_too_large also if the copies exceed 32 MiB together.
  Result<std::vector<Result<Published>>> publish_each(std::span<const Message> messages,
                                                      const BatchOptions& options = {}) const;

  /// Returns the topic's counters. A user needs the right `look` or `monitor`.
  Result<TopicStatistics> statistics() const;

  /// Non-blocking `publish`.
  void publish_async(BodyView body, const SendOptions& options,
                     UniqueFunction<void(Result<Published>)> answer,
                     RunOn where = RunOn::callback_lane) const;
  /// With the default options.
  void publish_async(BodyView body, UniqueFunction<void(Result<Published>)> answer,
                     RunOn where = RunOn::callback_lane) const {
    publish_async(body, SendOptions(), std::move(answer), where);
  }
  /// Non-blocking `publish_each`.
  void publish_each_async(std::span<const Message> messages, const BatchOptions& options,
                          UniqueFunction<void(Result<std::vector<Result<Published>>>)> answer,
                          RunOn where = RunOn::callback_lane) const;
  /// With the default options.
  void publish_each_async(std::span<const Message> messages,
                          UniqueFunction<void(Result<std::vector<Result<Published>>>)> answer,
                          RunOn where = RunOn::callback_lane) const {
    publish_each_async(messages, BatchOptions(), std::move(answer), where);
  }

  void subscribe(detail::PointerPair, const SubscribeOptions& = {}) const = delete;
  void subscribe_when_ready(detail::PointerPair, const SubscribeOptions& = {},
                            const std::stop_token& = {}) const = delete;
  void unsubscribe(detail::PointerPair) const = delete;
  void publish_batch(auto&&...) const = delete;        // Use publish_all or publish_each.
  void publish_batch_async(auto&&...) const = delete;  // Use publish_each_async.

 private:
  friend struct detail::Access;
  friend class Transaction;
  explicit Topic(Queue target) noexcept : target_(std::move(target)) {}

  /// Has the id of the topic. A publish travels as a send to it.
  Queue target_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
