#include "bridge/target.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <set>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "api/queue/outgoing.hpp"
#include "api/queue/send.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail::bridging {
namespace {

Error unsafe_target(std::string_view queue, std::string_view why) {
  return {errc::not_supported, fmt::format("the target queue \"{}\" {}", queue, why)};
}

Error check_deduplication(const Subscription& queue) {
  if (queue.deduplication_mode != DeduplicationMode::window)
    return unsafe_target(queue.queue, "cannot detect all repeats; its `deduplication_mode` must be window");
  if (queue.deduplication_window == Milliseconds(0))
    return unsafe_target(queue.queue, "cannot detect repeats; give it a `deduplication_window`");
  return {};
}

/// Turns the server's results into the confirmations of a batch, of which only a part may have been sent.
struct SentBatch {
  struct Item {
    /// The index in `confirmations`.
    std::size_t position = 0;
    /// Empty unless the target is FIFO.
    std::string fifo_group;
  };

  /// `Stored` is `Sent` or `Published`.
  template <class Stored>
  void operator()(const Result<std::vector<Result<Stored>>>& results) {
    for (std::size_t i = 0; i < items.size(); ++i) {
      Confirmation& confirmation = confirmations[items[i].position];
      if (!results) {
        confirmation = retry_after(results.error());
      } else if (const Result<Stored>& result = (*results)[i]) {
        confirmation = success(*result);
      } else {
        confirmation = failure(items[i], result.error());
      }
    }
    answer(std::move(confirmations));
  }

  static Confirmation success(const Sent& sent) { return {Fate::stored, {}, sent.deduplicated}; }
  static Confirmation success(const Published& published) {
    if (published.queues == 0) return {.error = {errc::queue_not_found, "a publish matched no subscriber"}};
    return {Fate::stored, {}, published.deduplicated};
  }

  static Confirmation retry_after(const Error& error) {
    if (error != errc::cross_shard) return {.error = error};
    return {.error = {errc::not_supported,
                      "a spread target needs the `deduplication_scope` group for messages with a group"}};
  }

  /// The later messages of a FIFO group only repeat the error of the first that has failed (S14).
  Confirmation failure(const Item& item, const Error& error) {
    const bool is_own_error = item.fifo_group.empty() || failed_groups.insert(item.fifo_group).second;
    const bool is_permanent = error == errc::message_too_large || error == errc::invalid_argument;
    if (is_own_error && is_permanent) return {.fate = Fate::refused, .error = error};
    return retry_after(error);
  }

  Confirmations confirmations;
  Destination::Answer answer;
  std::vector<Item> items = {};
  std::set<std::string> failed_groups = {};
};

}  // namespace

Result<Target> Target::open(Client& client, const std::string& name, const Queue& source,
                            Milliseconds timeout) {
  const QueueHandle& from = *Access::handle(source);
  Target target;
  target.name_ = name;
  target.source_name_ = from.name;
  target.is_source_fifo_ = from.fifo;
  const SteadyTime began = runtime::steady_now();
  Error error = target.describe_queue(client, timeout);
  target.round_trip_ = runtime::steady_now() - began;
  if (error == errc::queue_not_found) error = target.describe_topic(client);
  if (error != errc::ok) return error;

  const bool is_same_cluster = Access::state(client)->cluster_id() == from.node->cluster_id();
  target.limits_.window = limits::deduplication_window_max;
  for (const Subscription& queue : target.subscribers_) {
    if (is_same_cluster && queue.queue == from.name)
      return unsafe_target(queue.queue, "is the source itself, or a copy of it in a cloned directory");
    if (Error unsafe = check_deduplication(queue); unsafe != errc::ok) return unsafe;
    target.limits_.window = std::min(target.limits_.window, queue.deduplication_window);
    target.filters_.push_back({queue.subjects});
  }
  return target;
}

Error Target::describe_queue(Client& client, Milliseconds timeout) {
  const auto& state = Access::state(client);
  const auto config = find_queue(*state, name_, timeout);
  if (!config) return config.error();
  const QueueOptions& options = config->options;
  if (options.durability != Durability::sync)
    return unsafe_target(name_, "can lose confirmed messages in a crash; its durability must be sync");
  // Each part of a spread queue has a share of the limits (S84).
  const std::uint64_t parts = std::max<std::size_t>(config->shards.size(), 1);
  const std::uint64_t part_bytes = (options.max_bytes.value_or(limits::max_bytes_max) + parts - 1) / parts;
  queue_ = handle_of(state, *config);
  is_fifo_ = options.type == QueueType::fifo;
  limits_.messages = std::max<std::uint64_t>(options.max_messages.value_or(limits::batch_max), 1);
  limits_.drops_oldest =
      options.overflow == Overflow::drop_oldest && (options.max_messages || options.max_bytes);
  subscribers_.push_back({.queue = name_,
                          .max_message_size = std::min(options.max_message_size, part_bytes),
                          .deduplication_mode = options.deduplication_mode,
                          .deduplication_window = options.deduplication_window,
                          .time_to_live = options.time_to_live.value_or(limits::expiry_max)});
  return {};
}

Error Target::describe_topic(Client& client) {
  auto topic = client.open_topic(name_);
  if (topic.error() == errc::queue_not_found)
    return {errc::queue_not_found, fmt::format("the target has no queue or topic \"{}\"", name_)};
  if (!topic) return topic.error();
  auto description = client.describe_topic(name_);
  if (!description) return description.error();
  if (description->subscriptions.empty())
    return {errc::queue_not_found, fmt::format("the target topic \"{}\" has no subscriber", name_)};
  auto limiting = std::make_shared<QueueHandle>(*Access::handle(Access::target(*topic)));
  limiting->limits_time_to_live = true;
  topic_ = Access::topic(Access::queue(std::move(limiting)));
  is_fifo_ = description->type == QueueType::fifo;
  subscribers_ = std::move(description->subscriptions);
  limits_.drops_oldest = std::ranges::any_of(subscribers_, &Subscription::drops_oldest);
  // The other half leaves room for the attributes that the bridge adds.
  limits_.bytes = limits::publish_bytes_max / subscribers_.size() / 2;
  return {};
}

std::optional<std::uint64_t> Target::size_limit(std::string_view subject) const {
  std::uint64_t limit = limits::max_message_size_max;
  std::size_t copies = 0;
  for (std::size_t i = 0; i < subscribers_.size(); ++i) {
    if (!filters_[i].matches(subject)) continue;
    limit = std::min(limit, subscribers_[i].max_message_size);
    ++copies;
  }
  if (copies == 0) return std::nullopt;
  return std::min<std::uint64_t>(limit, limits::publish_bytes_max / copies);
}

bool Target::accepts(const BridgeMessage& message) const {
  const auto limit = size_limit(message.subject);
  return limit && size_of(message.body, message.attributes) <= *limit;
}

Confirmation Target::objection_to(const BridgeMessage& message) const {
  const auto limit = size_limit(message.subject);
  if (!limit) {
    return {.error = {errc::queue_not_found,
                      fmt::format("no subscriber of the target topic \"{}\" matches the subject {}", name_,
                                  engine::in_quotes(message.subject))}};
  }
  return {.fate = Fate::refused,
          .error = {errc::message_too_large,
                    fmt::format("the message has {}, but the target \"{}\" takes at most {}",
                                engine::size_text(size_of(message.body, message.attributes)), name_,
                                engine::size_text(*limit))}};
}

/// In a send, a message's time-to-live replaces that of the queue, so it is left out if that is shorter. In a
/// publish it only limits those of the subscribers.
std::optional<Milliseconds> Target::time_to_live_of(const BridgeMessage& message) const {
  if (queue_ && subscribers_.front().time_to_live < message.time_to_live) return std::nullopt;
  return message.time_to_live;
}

/// The subject travels as an attribute.
Message Target::outgoing(BridgeMessage message, std::string_view device) const {
  const std::uint64_t limit = size_limit(message.subject).value_or(0);
  const auto add_if_it_fits = [&](std::string_view key, std::string_view value) {
    const std::size_t size = size_of(message.body, message.attributes) + key.size() + value.size();
    if (size <= limit && message.attributes.size() < limits::attributes_max)
      message.attributes.emplace(key, value);
  };
  if (!device.empty()) add_if_it_fits(bridge_device_attribute, device);
  const auto sent_at = std::chrono::duration_cast<Milliseconds>(message.sent_at.time_since_epoch());
  add_if_it_fits(bridge_sent_at_attribute, std::to_string(sent_at.count()));
  if (is_fifo_ && message.group_id.empty()) message.group_id = source_name_;
  const std::optional<Milliseconds> time_to_live = time_to_live_of(message);
  return {.body = std::move(message.body),
          .options = {.time_to_live = time_to_live,
                      .attributes = std::move(message.attributes),
                      .correlation_id = std::move(message.correlation_id),
                      .priority = message.priority,
                      .group_id = std::move(message.group_id),
                      .deduplication_id = std::move(message.id)}};
}

void Target::send(std::vector<BridgeMessage> batch, const TargetSendOptions& options,
                  Destination::Answer answer) const {
  SentBatch sent{.confirmations = Confirmations(batch.size()), .answer = std::move(answer)};
  std::vector<Message> messages;
  messages.reserve(batch.size());
  sent.items.reserve(batch.size());
  std::set<std::string> waiting_groups;
  for (std::size_t i = 0; i < batch.size(); ++i) {
    BridgeMessage& message = batch[i];
    Confirmation& confirmation = sent.confirmations[i];
    if (waiting_groups.contains(message.group_id)) {
      confirmation.error = errc::queue_not_found;
    } else if (!accepts(message)) {
      confirmation = objection_to(message);
      if (is_source_fifo_ && confirmation.fate == Fate::retry) waiting_groups.insert(message.group_id);
    } else {
      messages.push_back(outgoing(std::move(message), options.device));
      sent.items.push_back({i, is_fifo_ ? messages.back().options.group_id : std::string()});
    }
  }
  if (messages.empty()) return sent.answer(std::move(sent.confirmations));
  const BatchOptions call{.timeout = options.timeout};
  if (options.is_repeat && topic_) {
    resend_refused<Published>(Access::target(*topic_), std::move(messages.front()), call, std::move(sent));
  } else if (options.is_repeat) {
    resend_refused<Sent>(*queue_, std::move(messages.front()), call, std::move(sent));
  } else if (topic_) {
    topic_->publish_each_async(messages, call, std::move(sent), RunOn::any_thread);
  } else {
    queue_->send_each_async(messages, call, std::move(sent), RunOn::any_thread);
  }
}

}  // namespace peerq::detail::bridging
