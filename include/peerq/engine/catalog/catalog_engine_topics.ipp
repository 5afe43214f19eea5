#pragma once
// CatalogEngine: the subscriptions of topics (S100, S102).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/engine/catalog/catalog_engine.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The first configuration that a shard gets of the topic lists all subscribers.
template <Tables T>
void CatalogEngine<T>::execute(const CreateSubscribedTopic& command, Reply& reply) {
  if (Error error = validate_subscribed_topic(command); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  if (find(command.name))
    return detail::fail(reply, errc::queue_exists, in_quotes(command.name) + " already exists");
  CreateQueue create{command.name, options_of_topic(command.type, command.partitions)};
  create.options.beside = command.beside.empty() ? command.subscribers.front().queue : command.beside;
  QueueConfig topic{.id = {}, .version = 1, .name = std::string(command.name), .options = create.options};
  topic.topic.is_topic = true;
  std::vector<CatalogQueueRow> queues;
  for (const auto& [name, filter] : command.subscribers) {
    auto queue = tables_->template find<CatalogQueueRow>(TextKey{std::string(name)});
    if (!queue) return detail::fail(reply, no_such_queue(name));
    topic.topic.subscribers.push_back({queue->config.id, queue->config.name, filter});
    queues.push_back(std::move(*queue));
  }
  ShardMap map = shards();
  const Error misplaced = place(create, map, topic);
  // If the caller has not named `beside`, the error about the subscriber is the one that explains it.
  if (misplaced.code != errc::ok && !command.beside.empty()) return detail::fail(reply, misplaced);
  for (const CatalogQueueRow& queue : queues) {
    if (Error error = check_subscriber(topic, queue.config); error.code != errc::ok)
      return detail::fail(reply, std::move(error));
  }
  if (misplaced.code != errc::ok) return detail::fail(reply, misplaced);
  if (command.placement == (topic.shards.empty() ? QueuePlacement::spread : QueuePlacement::shared)) {
    return detail::fail(reply, errc::cross_shard,
                        "topic " + in_quotes(topic.name) +
                            " must be on the same shards as its subscribers, "
                            "which have another placement");
  }
  if (counters_.load().queue_count >= limits::queues_max)
    return detail::fail(reply, limit_reached(limits::queues_max, "queues"));

  count_parts(std::move(map), topic.shards, true);
  const CatalogQueueRow created = insert_queue(std::move(topic));
  for (CatalogQueueRow& queue : queues) {
    queue.config.topic.subscribed_to.push_back(created.config.id);
    save_queue(queue);
    if (queue.confirmed < queue.config.version) reply.to_configure.push_back({queue.config, false});
  }
  reply_with(created, reply);
}

/// The subscriber precedes the topic in `to_configure`, so that a shard has a queue before it is listed
/// there.
template <Tables T>
void CatalogEngine<T>::execute(const Subscribe& command, Reply& reply) {
  for (const Error& error :
       {validate_name(command.subscriber), validate_filter(command.filter), validate(command.options)}) {
    if (error.code != errc::ok) return detail::fail(reply, error);
  }
  auto topic = find_topic(command.name, command.queue, reply);
  if (!topic) return;
  std::vector<Subscriber>& subscribers = topic->config.topic.subscribers;
  const auto position = std::ranges::lower_bound(subscribers, command.subscriber, {}, &Subscriber::name);
  const bool is_new = position == subscribers.end() || position->name != command.subscriber;
  if (is_new && subscribers.size() >= limits::subscribers_max) {
    return detail::fail(
        reply, limit_reached(limits::subscribers_max, "subscribers of topic " + in_quotes(command.name)));
  }
  declare_subscriber(command, topic->config, reply);
  if (reply.code != errc::ok) return;
  if (is_new) {
    CatalogQueueRow queue = require_linked(reply.config->id);
    queue.config.topic.subscribed_to.push_back(topic->config.id);
    save_queue(queue);
    subscribers.insert(position, {queue.config.id, queue.config.name, command.filter});
  }
  if (is_new || std::exchange(position->filter, command.filter) != command.filter) {
    ++topic->config.version;
    save_queue(*topic);
  }
  if (topic->confirmed < topic->config.version) reply.to_configure.push_back({topic->config, false});
}

/// Creates or updates the queue and replies with it, or fails and changes nothing.
template <Tables T>
void CatalogEngine<T>::declare_subscriber(const Subscribe& command, const QueueConfig& topic, Reply& reply) {
  const std::string name(command.subscriber);
  const auto row = tables_->template find<CatalogQueueRow>(TextKey{name});
  QueueConfig wanted{
      .id = {}, .name = name, .options = command.options, .shards = topic.shards, .family = topic.family};
  bool is_outdated = command.known_id != QueueId();
  if (row) {
    const QueueConfig& now = row->config;
    wanted = now;
    wanted.options = as_placed(now, command.options);
    const bool is_known = now.id == command.known_id && now.version == command.known_version;
    is_outdated = !is_known && !now.topic.is_topic && wanted.options != now.options;
  }
  if (is_outdated) return detail::fail(reply, errc::in_use, "the queue has changed since it was read");
  if (Error error = check_subscriber(topic, wanted); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  if (row) return execute(UpdateQueue{name, wanted.id, wanted.options}, reply);
  if (!topic.shards.empty() && wanted.options.partitions != topic.options.partitions) {
    return detail::fail(reply, errc::invalid_argument,
                        "`partitions` must be " + std::to_string(topic.options.partitions) +
                            ", as in the spread topic " + in_quotes(topic.name));
  }
  if (topic.options.durability == Durability::sync) wanted.options.beside = topic.name;
  create_new({name, wanted.options}, reply);
}

template <Tables T>
void CatalogEngine<T>::execute(const Unsubscribe& command, Reply& reply) {
  auto topic = find_topic(command.name, command.queue, reply);
  if (!topic) return;
  if (const Subscriber* const subscriber = topic->config.topic.find(command.subscriber)) {
    forget_topic(subscriber->queue, topic->config.id);
    remove_subscriber(*topic, subscriber->queue);
    reply.add_affected();
  }
  reply_with(*topic, reply);
}

/// For a topic or a queue that is being deleted.
template <Tables T>
void CatalogEngine<T>::end_subscriptions(const QueueConfig& deleted, Reply& reply) {
  for (const Subscriber& subscriber : deleted.topic.subscribers) forget_topic(subscriber.queue, deleted.id);
  for (const QueueId id : deleted.topic.subscribed_to) {
    CatalogQueueRow topic = require_linked(id);
    remove_subscriber(topic, deleted.id);
    reply.to_configure.push_back({std::move(topic.config), false});
  }
}

template <Tables T>
void CatalogEngine<T>::remove_subscriber(CatalogQueueRow& topic, QueueId queue) {
  std::erase_if(topic.config.topic.subscribers,
                [queue](const Subscriber& one) { return one.queue == queue; });
  ++topic.config.version;
  save_queue(topic);
}

template <Tables T>
void CatalogEngine<T>::forget_topic(QueueId queue, QueueId topic) {
  CatalogQueueRow row = require_linked(queue);
  std::erase(row.config.topic.subscribed_to, topic);
  save_queue(row);
}

/// Whether a queue can keep its subscriptions with these options.
template <Tables T>
Error CatalogEngine<T>::check_subscriptions(QueueConfig queue, const QueueOptions& options) const {
  queue.options = options;
  for (const QueueId topic : queue.topic.subscribed_to) {
    if (Error error = check_subscriber(require_linked(topic).config, queue); error.code != errc::ok)
      return error;
  }
  return {};
}

/// Returns the topic with this name and id. Otherwise sets the error in `reply`.
template <Tables T>
std::optional<CatalogQueueRow> CatalogEngine<T>::find_topic(std::string_view name, QueueId id,
                                                            Reply& reply) const {
  auto row = tables_->template find<CatalogQueueRow>(TextKey{std::string(name)});
  if (row && row->config.id == id && row->config.topic.is_topic) return row;
  detail::fail(reply, errc::queue_deleted, "topic " + in_quotes(name) + " was deleted");
  return std::nullopt;
}

/// Returns the other side of a subscription.
template <Tables T>
CatalogQueueRow CatalogEngine<T>::require_linked(QueueId id) const {
  auto row = find_by_id(id);
  if (!row) throw TablesFailure{Error(errc::corrupt, "a subscription refers to a missing queue or topic")};
  return std::move(*row);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
