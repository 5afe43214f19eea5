#pragma once
// What a topic and its subscribers must be like, and the errors about them (S101, S102).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string>
#include <string_view>

#include "peerq/base/errc.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/engine/commands/catalog_commands.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The options under which a topic is stored. They leave sizes and deduplication to the subscribers.
inline QueueOptions options_of_topic(QueueType type, std::uint32_t partitions) {
  QueueOptions options;
  options.type = type;
  options.partitions = partitions;
  options.max_message_size = limits::max_message_size_max;
  options.deduplication_scope = DeduplicationScope::group;
  return options;
}

/// Only a node without a data directory proposes a `memory` topic (S114), so none is stored or replicated.
inline bool are_options_of_topic(const QueueOptions& options) {
  QueueOptions allowed = options_of_topic(options.type, options.partitions);
  if (options.durability == Durability::memory) allowed.durability = Durability::memory;
  return first_difference(options, allowed).empty();
}

/// The defaults of a new subscriber of a topic with these properties.
inline QueueOptions options_of_subscriber(QueueType type, std::uint32_t partitions,
                                          bool is_on_several_shards) {
  QueueOptions options;
  options.type = type;
  options.partitions = partitions;
  if (is_on_several_shards) options.deduplication_scope = DeduplicationScope::group;
  return options;
}

inline Error no_such_topic(std::string_view name) {
  return {errc::queue_not_found, "topic " + in_quotes(name) + " does not exist"};
}

/// For a call about a queue that has found a topic, or the reverse.
inline Error wrong_kind(errc code, std::string_view name, bool is_topic) {
  return {code, in_quotes(name) + (is_topic ? " is a topic, not a queue" : " is a queue, not a topic")};
}

/// Gives a bare `queue_not_found` a detail that names the queue. Other errors are unchanged.
inline Error with_queue_name(std::string_view name, const Error& error) {
  return error == errc::queue_not_found && error.detail.empty() ? no_such_queue(name) : error;
}

/// Wildcards are refused because a pattern written for another broker would silently match nothing.
/// **Errors** invalid_argument.
inline Error validate_filter(const SubjectFilter& filter) {
  if (filter.prefixes.size() > limits::subjects_max)
    return out_of_range("the number of subjects", filter.prefixes.size(), 0, limits::subjects_max);
  for (const std::string& prefix : filter.prefixes) {
    if (prefix.size() > limits::subject_size_max)
      return out_of_range("the length of a subject", prefix.size(), 0, limits::subject_size_max);
    const std::string last_word = prefix.substr(prefix.find_last_of("./") + 1);
    if (prefix.find('*') == std::string::npos && last_word != "#" && last_word != ">") continue;
    return {errc::invalid_argument, "subject " + in_quotes(prefix) +
                                        " has a wildcard; give only the beginning that subjects must have, "
                                        "or no subjects to get every message"};
  }
  return {};
}

/// The checks that need no catalog. **Errors** invalid_name, invalid_argument, limit_exceeded.
inline Error validate_subscribed_topic(const CreateSubscribedTopic& command) {
  if (Error error = validate_name(command.name); error != errc::ok) return error;
  QueueOptions options = options_of_topic(command.type, command.partitions);
  options.beside = command.beside;
  if (Error error = validate(options); error != errc::ok) return error;
  if (command.subscribers.empty()) return {errc::invalid_argument, "the list of subscribers is empty"};
  if (command.subscribers.size() > limits::subscribers_max)
    return limit_reached(limits::subscribers_max, "subscribers of topic " + in_quotes(command.name));
  std::string_view previous;
  for (const auto& [queue, filter] : command.subscribers) {
    if (Error error = validate_name(queue); error != errc::ok) return error;
    if (Error error = validate_filter(filter); error != errc::ok) return error;
    if (queue <= previous) return {errc::invalid_argument, "the subscribers are not ordered by name"};
    previous = queue;
  }
  return {};
}

/// Whether `queue` may be a subscriber of `topic`. **Errors** invalid_argument, cross_shard.
inline Error check_subscriber(const QueueConfig& topic, const QueueConfig& queue) {
  const auto refuse = [&](errc code, const std::string& why) {
    return Error(code, in_quotes(queue.name) + " cannot be a subscriber of topic " + in_quotes(topic.name) +
                           ": " + why);
  };
  const QueueOptions& options = queue.options;
  if (queue.topic.is_topic)
    return refuse(errc::invalid_argument, "it is a topic, and only queues can subscribe");
  if (options.durability != topic.options.durability)
    return refuse(errc::cross_shard, "its durability must be sync, like that of the topic");
  if (options.overflow == Overflow::block)
    return refuse(errc::invalid_argument,
                  "a publish never waits, so overflow must be reject or drop_oldest, not block");
  const bool has_groups = topic.options.type == QueueType::fifo;
  if (options.type == QueueType::fifo && !has_groups)
    return refuse(errc::invalid_argument,
                  "a FIFO queue needs a FIFO topic, in which every message has a group");
  const QueuePlacement other_placement =
      topic.shards.empty() ? QueuePlacement::spread : QueuePlacement::shared;
  if (queue.family != topic.family || queue.shards != topic.shards || options.placement == other_placement) {
    return refuse(errc::cross_shard,
                  "they must be on the same shards; subscribe a new queue without a placement, "
                  "or create the topic beside the queue");
  }
  // Equal bodies meet in one part only if their group selects it.
  const bool compares_in_groups = has_groups && options.deduplication_scope == DeduplicationScope::group;
  if (options.content_based_deduplication && topic.shards.size() > 1 && !compares_in_groups) {
    return refuse(errc::invalid_argument,
                  "on several shards, `content_based_deduplication` needs a FIFO topic and "
                  "`deduplication_scope` group");
  }
  return {};
}

inline constexpr std::string_view subscriber_error_prefix = "subscriber ";

/// Why a subscriber has refused its copy. Sessions store this text: do not change it.
inline Error subscriber_error(errc code, const QueueConfig& queue) {
  const QueueOptions& options = queue.options;
  std::string detail = std::string(subscriber_error_prefix) + '"' + queue.name + '"';
  detail += code == errc::queue_full ? " is full" : " cannot take the message";
  detail += ", so no queue got a copy";
  const auto add_limit = [&detail](const char* name, std::uint64_t limit) {
    detail.append("; its ").append(name).append(" is ").append(std::to_string(limit));
  };
  if (code == errc::message_too_large) add_limit("max_message_size", options.max_message_size);
  if (code == errc::queue_full && options.max_messages) add_limit("max_messages", *options.max_messages);
  if (code == errc::queue_full && options.max_bytes) add_limit("max_bytes", *options.max_bytes);
  return {code, detail};
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
