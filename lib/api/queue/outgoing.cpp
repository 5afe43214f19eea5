#include "api/queue/outgoing.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/arguments.hpp"
#include "api/node_state.hpp"
#include "call/content_ids.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail {

namespace {

/// See engine::SendItem::due.
WallTime due_of(const SendOptions& options) {
  if (options.deliver_at) {
    const auto at = std::chrono::duration_cast<Milliseconds>(options.deliver_at->time_since_epoch());
    return {std::max<std::int64_t>(at.count(), 1)};
  }
  if (!options.delay) return {0};
  return options.delay->count() == 0 ? WallTime{1} : WallTime{-options.delay->count()};
}

/// An update since the handle was made may have changed the limits, so only those that explain it are named.
Error error_of(const QueueHandle& queue, errc code, const engine::SendItem& item) {
  if (code == errc::queue_full) return full_error(queue);
  if (code == errc::not_supported && item.sqs_rules)
    return {code, "a deduplication id from an SQS client needs `deduplication_mode` window"};
  if (code != errc::message_too_large) return code;
  std::string detail = fmt::format("the message has {}, more than the queue's `max_message_size`",
                                   engine::size_text(item.counted_bytes));
  if (item.counted_bytes > queue.max_message_size)
    detail += " of " + engine::size_text(queue.max_message_size);
  return {code, std::move(detail)};
}

Error missing_group_error(const QueueHandle& queue) {
  return {errc::invalid_argument,
          fmt::format("{0} \"{1}\" is a FIFO {0}, so each message needs a `group_id` of 1 to {2} bytes",
                      queue.is_topic ? "topic" : "queue", queue.name, limits::group_id_size_max)};
}

[[gnu::noinline]] void set_subject(std::string_view subject, std::vector<port::AttributeView>& attributes) {
  std::erase_if(attributes, [](const port::AttributeView& one) { return one.key == subject_attribute; });
  attributes.push_back({subject_attribute, as_bytes(subject)});
}

/// A sender can also set the subject as an attribute.
std::string_view subject_among(const std::vector<port::AttributeView>& attributes) {
  const auto found = std::ranges::find(attributes, subject_attribute, &port::AttributeView::key);
  return found != attributes.end() ? as_text(found->value) : std::string_view();
}

Error ignored_key_error(const QueueHandle& queue) {
  return {
      errc::invalid_argument,
      fmt::format("queue \"{}\" would ignore the `unique_key`; leave it out, or create the queue with the "
                  "`deduplication_mode` keep_first or keep_last",
                  queue.name)};
}

}  // namespace

Error check_message(const QueueHandle& queue, std::string_view body, const SendOptions& options) {
  const WallTime now = options.deliver_at ? queue.node->core().clock().wall() : WallTime();
  Error error = check_message(body, options, now);
  if (error == errc::ok && queue.fifo && options.group_id.empty()) error = missing_group_error(queue);
  if (error == errc::ok && would_ignore_key(queue, options)) error = ignored_key_error(queue);
  return error;
}

void reserve(node::Outgoing& to, std::size_t messages) {
  to.items.reserve(messages);
  to.payloads.reserve(messages);
}

[[gnu::flatten]] void add_message(const QueueHandle& queue, std::string_view body, const SendOptions& options,
                                  node::Outgoing& to) {
  std::vector<port::AttributeView> attributes;
  attributes.reserve(options.attributes.size());
  for (const auto& [key, value] : options.attributes) attributes.push_back({key, as_bytes(value)});
  if (!options.subject.empty()) set_subject(options.subject, attributes);
  const port::MessageParts parts{.body = as_bytes(body),
                                 .attributes = attributes,
                                 .reply_to = options.reply_to,
                                 .correlation_id = as_bytes(options.correlation_id)};
  const auto& core = queue.node->core();
  SharedBytes bytes = core.codec().make_message(parts);
  to.payload_bytes += bytes.size();
  PEERQ_ASSERT(to.payloads.size() < to.payloads.capacity());  // the items point into it
  const SharedBytes& own = to.payloads.emplace_back(std::move(bytes));
  to.items.push_back({.payload = own.bytes(),
                      .own = &own,
                      .counted_bytes = static_cast<std::uint32_t>(counted_size(parts)),
                      .priority = options.priority,
                      .sqs_rules = queue.sqs_rules,
                      .due = due_of(options),
                      .time_to_live_ms = options.time_to_live ? options.time_to_live->count() : 0,
                      .group_id = to.names.keep(options.group_id),
                      .deduplication_id = to.names.keep(options.deduplication_id),
                      .outcome_until = {},
                      .unique_key = to.names.keep(options.unique_key)});
  if (queue.limits_time_to_live)
    to.items.back().time_to_live_max_ms = std::exchange(to.items.back().time_to_live_ms, 0);
  // Digests must cover every message from the first on. Otherwise admission computes them all.
  if (queue.content_based->load(std::memory_order_relaxed) && to.digests.size() + 1 == to.items.size())
    to.digests.push_back(
        node::content_digest(core.digest(), to.items.back(), subject_among(attributes), parts.body));
}

Result<SharedBytes> make_result(const QueueHandle& queue, std::string_view result,
                                const Attributes& attributes) {
  SendOptions carried;
  carried.attributes = attributes;
  const auto& core = queue.node->core();
  if (Error error = check_message(result, carried, {}); error.code != errc::ok) return error;
  std::vector<port::AttributeView> views;
  for (const auto& [key, value] : attributes) views.push_back({key, as_bytes(value)});
  return core.codec().make_message(
      {.body = as_bytes(result), .attributes = views, .reply_to = {}, .correlation_id = {}});
}

void note_options(const QueueHandle& queue, const node::Outgoing& sent) {
  if (queue.content_based->load(std::memory_order_relaxed) != sent.content_based)
    queue.content_based->store(sent.content_based, std::memory_order_relaxed);
}

Result<Sent> sent_of(const QueueHandle& queue, const node::Outgoing& sent, std::size_t index,
                     const engine::ItemReply& reply) {
  if (reply.code != errc::ok) return error_of(queue, reply.code, sent.items[index]);
  return Sent{.id = reply.id, .deduplicated = reply.deduplicated};
}

Error deleted_error(const QueueHandle& queue) {
  return {errc::queue_deleted,
          fmt::format("{} \"{}\" was deleted", queue.is_topic ? "topic" : "queue", queue.name)};
}

bool blocks_consumer_of(const QueueHandle& queue) {
  if (!queue.node->is_simulated()) return false;
  bool is_blocked = false;
  bool has_consumer = false;
  for (const auto& weak : queue.node->consumers()) {
    const auto consumer = weak.lock();
    if (consumer == nullptr) continue;
    is_blocked = is_blocked || consumer->blocks_simulated_lane();
    has_consumer = has_consumer || consumer->receives_from(queue.id);
  }
  return is_blocked && has_consumer;
}

Error full_error(const QueueHandle& queue) {
  std::string detail =
      queue.divides_limits
          ? fmt::format("a part of queue \"{}\" has reached its share of the queue's limits", queue.name)
          : fmt::format("queue \"{}\" is full", queue.name);
  if (queue.max_messages) detail += fmt::format("; `max_messages` is {}", *queue.max_messages);
  if (queue.max_bytes) detail += "; `max_bytes` is " + engine::size_text(*queue.max_bytes);
  if (blocks_consumer_of(queue)) detail += blocked_consumer_note;
  return {errc::queue_full, std::move(detail)};
}

}  // namespace peerq::detail
