#include "node/shard/publishes.hpp"

#include <fmt/format.h>

#include "call/content_ids.hpp"
#include "call/replies.hpp"
#include "call/split_duplicates.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

/// Returns whether the subscriber could fail to recognise a duplicate of the message. That can happen in a
/// spread queue if the duplicate has another group id, and therefore reaches another part of the queue.
bool may_miss_duplicate(const engine::QueueConfig& subscriber, const engine::SendItem& item,
                        const CatalogView& catalog) {
  if (!engine::is_spread(subscriber.id) || !may_recur_in_other_group(subscriber.options, item)) return false;
  const QueuePlace* const place = catalog.find_part(subscriber.id);
  return place != nullptr && place->parts() > 1;
}

}  // namespace

Error PublishPlan::add(const engine::QueueConfig& topic, Outgoing& sent) {
  for (std::size_t i = 0; i < sent.items.size(); ++i) {
    if (Error error = add_message(topic, sent, i); error != errc::ok) return error;
  }
  sent.is_publish = true;
  messages_ += sent.items.size();
  if (counted_bytes_ <= limits::publish_bytes_max) return {};
  return {
      messages_ == 1 ? errc::message_too_large : errc::batch_too_large,
      fmt::format(
          "the copies for the subscribers of topic \"{}\" have {} together, but the limit for one call is {}",
          topic.name, engine::size_text(counted_bytes_), engine::size_text(limits::publish_bytes_max))};
}

Error PublishPlan::add_message(const engine::QueueConfig& topic, Outgoing& sent, std::size_t index) {
  const Context& context = shard_.services.context;
  engine::SendItem& item = sent.items[index];
  if (item.outcome_until.ms != 0 || !item.past.empty()) {
    return {errc::invalid_argument,
            fmt::format("topic \"{}\" takes neither requests nor imported messages; send them to a queue",
                        topic.name)};
  }
  const auto message = context.codec->read_message(sent.payloads[index]);
  if (!message) return message.error();
  // A sender can set the subject attribute directly, to any length. Truncating the subject is safe, because
  // no filter has a prefix that is longer than the limit.
  item.subject = as_bytes(port::subject_in(*message).substr(0, limits::subject_size_max));
  std::size_t copies = 0;
  bool needs_content_id = false;
  std::string_view unique_subscriber;
  std::string_view window_subscriber;
  for (const engine::Subscriber& subscriber : topic.topic.subscribers) {
    if (!subscriber.filter.matches(as_text(item.subject))) continue;
    ++copies;
    const engine::QueueConfig* const queue = shard_.replica.queues->config(subscriber.queue);
    if (queue == nullptr) continue;
    needs_content_id = needs_content_id || queue->options.content_based_deduplication;
    if (engine::holds_ids(queue->options)) {
      unique_subscriber = subscriber.name;
    } else if (queue->options.deduplication_window.count() > 0) {
      window_subscriber = subscriber.name;
    }
    if (may_miss_duplicate(*queue, item, shard_.view.catalog())) {
      return {
          errc::cross_shard,
          fmt::format("subscriber \"{}\" is on several shards, so a message with a group "
                      "can be deduplicated only if that queue is created with `deduplication_scope` group",
                      queue->name)};
    }
  }
  if (!item.deduplication_id.empty() && !unique_subscriber.empty() && !window_subscriber.empty())
    warn_of_mixed_modes(topic, unique_subscriber, window_subscriber);
  if (needs_content_id && item.deduplication_id.empty()) {
    const port::Digest::Value digest =
        content_digest(*context.digest, item, port::subject_in(*message), message->body);
    item.content_id = sent.names.keep(as_text(Bytes(digest)));
  }
  counted_bytes_ += copies * item.counted_bytes;
  if (copies > 1) copy_bytes_ += (copies - 1) * (item.payload.size() + Outgoing::rows_bytes);
  return shard_.replica.machine->damage();  // loading a subscriber may have found corruption
}

void PublishPlan::warn_of_mixed_modes(const engine::QueueConfig& topic, std::string_view unique,
                                      std::string_view window) {
  if (!warned_topics_.insert(topic.id).second) return;
  shard_.services.context.observer->log(
      LogLevel::warning,
      fmt::format(
          "topic \"{0}\": subscriber \"{1}\" takes a `deduplication_id` for the key of a unique job, but "
          "\"{2}\" drops every message that repeats it within its `deduplication_window`; publish with "
          "`unique_key` instead if \"{2}\" must get them all",
          topic.name, unique, window));
}

void name_refusing_subscribers(port::QueueMachine& machine, Request& send) {
  const engine::Reply& reply = send.reply;
  for (std::size_t i = 0; i < reply.items.size(); ++i) {
    const engine::ItemReply& item = reply.items[i];
    if (item.code == errc::ok || item.id.incarnation == QueueId()) continue;
    const engine::QueueConfig* const queue = machine.config(item.id.incarnation);
    send.item_details.resize(reply.items.size());
    const std::string stored =
        queue != nullptr ? engine::subscriber_error(item.code, *queue).detail : reply.detail;
    send.item_details[i] = explain_reply(item.code, stored).detail;
  }
}

}  // namespace peerq::node
