// Declaring, listing and deleting topics, and their subscriptions. Publishing is in queue/send.cpp.

#include <fmt/format.h>

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/admin/declarations.hpp"
#include "api/admin/pending_declarations.hpp"
#include "api/admin/when_ready.hpp"
#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/monitoring/monitor.hpp"
#include "call/retries.hpp"
#include "call/subjects_version.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/topic.hpp"
#include "peerq/validate.hpp"

namespace peerq {

namespace {

using detail::NodeState;
using detail::QueueHandle;

Result<node::CatalogEntry> look_up_topic(NodeState& state, std::string_view name,
                                         const detail::DeclarationWait& wait) {
  if (Error error = engine::validate_name(name); error != errc::ok) return error;
  const node::FindQueue ask{.name = std::string(name), .is_topic = true};
  return detail::query(state, ask, wait.timeout, wait.stop);
}

/// What `options` leaves out is taken from `otherwise`.
QueueOptions stored_topic_options(const TopicOptions& options, const QueueOptions& otherwise = {}) {
  QueueOptions stored = engine::options_of_topic(options.type.value_or(otherwise.type),
                                                 options.partitions.value_or(otherwise.partitions));
  stored.durability = otherwise.durability;
  stored.placement = options.placement;
  stored.beside = options.beside;
  return stored;
}

Error check_topic_is_as_declared(const engine::QueueConfig& topic, const TopicOptions& options) {
  const std::string difference =
      engine::first_difference(topic.options, stored_topic_options(options, topic.options));
  if (difference.empty()) return {};
  return {errc::invalid_argument,
          fmt::format("{}, and cannot be changed after topic \"{}\" is created", difference, topic.name)};
}

void declare_topic_later(const NodeState& state, const engine::QueueConfig& topic,
                         const TopicOptions& options) {
  const auto plan = [name = topic.name, options](
                        NodeState&, const detail::DeclaredState& found) -> detail::DeclaringCommand {
    if (!found.topic) {
      return node::make_command(
          engine::CreateQueue{.name = name, .options = stored_topic_options(options), .is_topic = true});
    }
    if (Error error = check_topic_is_as_declared(*found.topic, options); error != errc::ok) return error;
    return std::shared_ptr<node::CommandRequest>();
  };
  state.pending_declarations().add(state.acting_user(), {.topic = topic.name, .id = topic.id, .plan = plan});
}

/// One attempt of `declare_topic`. **Errors** queue_exists: another caller came first.
Result<engine::QueueConfig> try_declare_topic(NodeState& state, std::string_view name,
                                              const TopicOptions& options,
                                              const detail::DeclarationWait& wait) {
  auto found = look_up_topic(state, name, wait);
  if (found.error() == errc::no_quorum && !wait.needs_leader) {
    auto topic = detail::find_without_quorum(state, name, true);
    if (!topic || check_topic_is_as_declared(*topic, options) != errc::ok) return found.error();
    declare_topic_later(state, *topic, options);
    return std::move(*topic);
  }
  if (found.error() == errc::queue_not_found) {
    if (auto checked = detail::check_name_fits_type(name, stored_topic_options(options).type);
        !checked && !state.trusts_declarations())
      return checked.error();
    const auto request = node::make_command(
        engine::CreateQueue{.name = name, .options = stored_topic_options(options), .is_topic = true});
    auto created = detail::execute(state, request, wait.timeout, wait.stop);
    if (!created) return std::move(created).error();
    created->config->topic.is_topic = true;  // a server sends the role only in answer to a query
    return std::move(*created->config);
  }
  if (!found) return std::move(found).error();
  if (Error error = check_topic_is_as_declared(found->config, options); error != errc::ok) return error;
  return std::move(found->config);
}

Error create_subscribed_topic(NodeState& state, std::string_view name, const TopicOptions& options,
                              const std::map<std::string, detail::Subjects>& subscribers) {
  std::vector<engine::CreateSubscribedTopic::Item> items;
  items.reserve(subscribers.size());
  for (const auto& [queue, subjects] : subscribers) items.push_back({queue, {subjects}});
  const QueueOptions stored = stored_topic_options(options);
  const engine::CreateSubscribedTopic command{name,          stored.type, stored.partitions, stored.placement,
                                              stored.beside, items};
  if (Error error = engine::validate_subscribed_topic(command); error != errc::ok) return error;
  return detail::execute(state, command).error();
}

TopicDescription topic_description_of(const node::CatalogEntry& entry) {
  const engine::QueueConfig& topic = entry.config;
  TopicDescription out{.name = topic.name,
                       .type = topic.options.type,
                       .partitions = topic.options.partitions,
                       .placement = topic.options.placement,
                       .family = topic.family.value,
                       .created = detail::to_time_point(entry.created)};
  for (std::size_t i = 0; i < topic.topic.subscribers.size(); ++i) {
    const engine::Subscriber& subscriber = topic.topic.subscribers[i];
    const QueueOptions& options = entry.subscriber_options[i];
    out.subscriptions.push_back({.queue = subscriber.name,
                                 .subjects = subscriber.filter.prefixes,
                                 .type = options.type,
                                 .max_message_size = options.max_message_size,
                                 .deduplication_mode = options.deduplication_mode,
                                 .deduplication_window = options.deduplication_window,
                                 .deduplication_scope = options.deduplication_scope,
                                 .drops_oldest = options.overflow == Overflow::drop_oldest,
                                 .time_to_live = options.time_to_live});
  }
  return out;
}

Result<QueueOptions> new_subscriber_options(const QueueHandle& topic, std::string_view name,
                                            const QueueDeclaration& declaration) {
  const QueueType type = topic.fifo ? QueueType::fifo : QueueType::standard;
  QueueOptions options = engine::options_of_subscriber(type, topic.partitions, topic.divides_limits);
  if (topic.shard == memory_shard) options.durability = Durability::memory;
  options = detail::with_declared(std::move(options), declaration);
  detail::resolve_poison(*topic.node, options, nullptr);
  if (!options.beside.empty() && options.beside != topic.name)
    return Error(errc::invalid_argument,
                 "beside cannot be chosen for a subscriber, which is created beside its topic");
  if (Error error = detail::prepare_options(topic.node->core().calendar(), name, options); error != errc::ok)
    return error;
  return options;
}

/// The subjects that the queue has after it has subscribed. `before` is null if it is no subscriber yet.
Result<engine::SubjectFilter> filter_after(NodeState& state, std::string_view topic, std::string_view queue,
                                           const SubscribeOptions& options,
                                           const engine::Subscriber* before) {
  const detail::Subjects* const stored = before != nullptr ? &before->filter.prefixes : nullptr;
  if (auto checked = detail::check_new_subjects(options.subjects, stored);
      !checked && !state.trusts_declarations())
    return checked.error();
  if (stored == nullptr) return engine::SubjectFilter{options.subjects};
  auto subjects = detail::resubscribed({topic, queue, options.subjects}, *stored, options.resubscribe);
  if (!subjects) return std::move(subjects).error();
  return engine::SubjectFilter{std::move(*subjects)};
}

/// `queue` and `before` are null if there is no such queue, or no such subscriber. The leader refuses the
/// request with `in_use` if they have changed meanwhile.
std::shared_ptr<node::CommandRequest> subscribe_request(engine::Subscribe command,
                                                        const engine::QueueConfig* queue, Resubscribe how,
                                                        const engine::Subscriber* before) {
  if (queue != nullptr) {
    command.known_id = queue->id;
    command.known_version = queue->version;
  }
  auto request = node::make_command(std::move(command));
  if (how != Resubscribe::replace) request->condition.expected_version = node::subjects_version(before);
  return request;
}

/// The command is needed even if the catalog has the subscription, because the topic's shards may not.
void subscribe_later(const QueueHandle& topic, const engine::QueueConfig& queue,
                     const SubscribeOptions& options) {
  const auto plan = [topic_name = topic.name, name = queue.name, options](
                        NodeState& state, const detail::DeclaredState& found) -> detail::DeclaringCommand {
    if (!found.topic) return engine::no_such_topic(topic_name);
    const Queue current = detail::handle_of(state.shared_from_this(), *found.topic);
    const auto wanted = found.queue
                            ? detail::declared_options(state, *found.queue, options.queue)
                            : new_subscriber_options(*detail::Access::handle(current), name, options.queue);
    if (!wanted) return wanted.error();
    const auto filter = filter_after(state, topic_name, name, options, found.topic->topic.find(name));
    if (!filter) return filter.error();
    return subscribe_request({topic_name, found.topic->id, name, *filter, *wanted},
                             found.queue ? &*found.queue : nullptr, options.resubscribe,
                             found.topic->topic.find(name));
  };
  topic.node->pending_declarations().add(
      topic.node->acting_user(), {.topic = topic.name, .queue = queue.name, .id = queue.id, .plan = plan});
}

/// An outdated catalog can show a subscription that has ended. So it is trusted only by a service that is
/// starting, which would otherwise exit and take its vote away from the cluster (S100).
bool is_subscribed_without_quorum(const QueueHandle& topic, std::string_view queue,
                                  const SubscribeOptions& options) {
  if (!detail::is_starting_peer(*topic.node)) return false;
  const auto known = detail::find_without_quorum(*topic.node, topic.name, true);
  if (!known || known->id != topic.id) return false;
  const engine::Subscriber* const subscriber = known->topic.find(queue);
  if (subscriber == nullptr) return false;
  const auto filter = filter_after(*topic.node, topic.name, queue, options, subscriber);
  return filter && *filter == subscriber->filter;
}

/// Returns the topic's subscribers, for a queue that exists, and so may be one of them.
Result<engine::TopicRole> look_up_subscribers(const QueueHandle& topic, const detail::DeclarationWait& wait) {
  auto found = look_up_topic(*topic.node, topic.name, wait);
  // The command reports, and audits, that the topic is missing or forbidden.
  if (found.error() == errc::queue_not_found || found.error() == errc::permission_denied)
    return engine::TopicRole();
  if (!found) return found.error();
  return std::move(found->config.topic);
}

/// One attempt of `subscribe`. **Errors** in_use: another caller has changed the queue meanwhile.
Result<engine::QueueConfig> try_subscribe(const QueueHandle& topic, std::string_view name,
                                          const SubscribeOptions& options,
                                          const detail::DeclarationWait& wait) {
  NodeState& state = *topic.node;
  const auto queue = detail::find_queue(state, name, wait.timeout, false, wait.stop);
  if (queue.error() == errc::no_quorum && !wait.needs_leader &&
      is_subscribed_without_quorum(topic, name, options)) {
    auto known = detail::find_as_declared(state, name, options.queue);
    if (!known) return queue.error();
    subscribe_later(topic, *known, options);
    return std::move(*known);
  }
  if (!queue && queue.error() != errc::queue_not_found) return queue.error();
  const auto wanted = queue ? detail::declared_options(state, *queue, options.queue)
                            : new_subscriber_options(topic, name, options.queue);
  if (!wanted) return wanted.error();
  if (auto checked = check_intent(state, name, *wanted, queue ? &queue->options : nullptr); !checked)
    return checked.error();
  const auto subscribers = queue ? look_up_subscribers(topic, wait) : engine::TopicRole();
  if (!subscribers) return subscribers.error();
  const engine::Subscriber* const before = subscribers->find(name);
  const auto filter = filter_after(state, topic.name, name, options, before);
  if (!filter) return filter.error();
  const auto request = subscribe_request({topic.name, topic.id, name, *filter, *wanted},
                                         queue ? &*queue : nullptr, options.resubscribe, before);
  auto reply = detail::execute(state, request, wait.timeout, wait.stop);
  if (!reply) return std::move(reply).error();
  if (!queue || queue->options != *wanted) detail::warn_about_options(state, name, *wanted);
  return std::move(*reply->config);
}

Result<Queue> declare_topic_at(const std::shared_ptr<NodeState>& state, std::string_view name,
                               const TopicOptions& options, const detail::DeclarationWait& wait) {
  if (auto checked = validate_topic(name, options); !checked) return std::move(checked).error();
  const auto attempt = [&] { return try_declare_topic(*state, name, options, wait); };
  return repeat_on_conflict(state, engine::in_quotes(name), wait.timeout, {errc::queue_exists}, attempt);
}

Result<Topic> topic_with_target(Result<Queue> target) {
  if (!target) return std::move(target).error();
  return detail::Access::topic(std::move(*target));
}

Result<Queue> subscribe_to_topic(const QueueHandle& topic, std::string_view queue,
                                 const SubscribeOptions& options, const detail::DeclarationWait& wait) {
  if (auto checked = validate_subscription(queue, options.subjects); !checked)
    return std::move(checked).error();
  const auto attempt = [&] { return try_subscribe(topic, queue, options, wait); };
  auto subscriber =
      repeat_on_conflict(topic.node, engine::in_quotes(queue), wait.timeout, {errc::in_use}, attempt);
  if (!subscriber) return subscriber;
  topic.node->warn_once(detail::subjects_warning({topic.name, queue, options.subjects}));
  return subscriber;
}

}  // namespace

Result<void> validate_topic(std::string_view name, const TopicOptions& options) {
  if (Error error = engine::validate_name(name); error != errc::ok) return error;
  return engine::validate(stored_topic_options(options));
}

Result<void> validate_subscription(std::string_view queue, const std::vector<std::string>& subjects) {
  if (Error error = engine::validate_name(queue); error != errc::ok) return error;
  return engine::validate_filter({subjects});
}

Result<Topic> QueueService::declare_topic(std::string_view name, const TopicOptions& options) {
  return topic_with_target(declare_topic_at(state_, name, options, {state_->call_timeout()}));
}

Result<Topic> QueueService::declare_topic_when_ready(std::string_view name, const TopicOptions& options,
                                                     const std::stop_token& stop) {
  const auto declare = [&](const detail::DeclarationWait& wait) {
    return declare_topic_at(state_, name, options, wait);
  };
  return topic_with_target(
      detail::declare_when_ready(*state_, fmt::format("declare topic {}", name), stop, declare));
}

Result<std::string> detail::declare_subscribed_topic(QueueService& service, std::string_view name,
                                                     const TopicOptions& options,
                                                     const std::map<std::string, Subjects>& subscribers) {
  std::string warning;
  if (!subscribers.empty()) {
    Error error = create_subscribed_topic(*Access::state(service), name, options, subscribers);
    if (error == errc::ok) return warning;
    // The command creates a `sync` topic, which a node without a directory does not support.
    if (error == errc::not_supported || error == errc::queue_not_found) {
      warning = fmt::format(
          "topic {} got its subscriptions one by one, so a publish during that time may have "
          "missed some: {}",
          name, error.detail);
    } else if (error != errc::queue_exists) {
      return error;
    }
  }
  const auto topic = service.declare_topic(name, options);
  if (!topic) return topic.error();
  for (const auto& [queue, subjects] : subscribers) {
    if (auto subscriber =
            topic->subscribe(queue, {.subjects = subjects, .resubscribe = Resubscribe::replace});
        !subscriber)
      return subscriber.error();
  }
  return warning;
}

Result<Topic> QueueService::open_topic(std::string_view name) {
  const auto found = look_up_topic(*state_, name, {state_->call_timeout()});
  if (!found) return found.error();
  return detail::Access::topic(detail::handle_of(state_, found->config));
}

Result<TopicDescription> QueueService::describe_topic(std::string_view name) {
  const auto found = look_up_topic(*state_, name, {state_->call_timeout()});
  if (!found) return found.error();
  return topic_description_of(*found);
}

Result<std::vector<TopicDescription>> QueueService::list_topics(const ListTopicsOptions& options) {
  if (Error error = detail::check_page("max_topics", options.max_topics); error != errc::ok) return error;
  std::vector<TopicDescription> topics;
  // The subscribers count towards the size of an answer, so a page can take several.
  while (topics.size() < options.max_topics) {
    const node::ListQueues ask{.prefix = options.prefix,
                               .after = topics.empty() ? options.after : topics.back().name,
                               .max = static_cast<std::uint32_t>(options.max_topics - topics.size()),
                               .of_topics = true};
    const auto listed = detail::query(*state_, ask, state_->call_timeout());
    if (!listed) return listed.error();
    std::size_t counted = 0;
    for (const node::CatalogEntry& entry : *listed) {
      topics.push_back(topic_description_of(entry));
      counted += 1 + entry.subscriber_options.size();
    }
    if (counted < ask.max) break;
  }
  return topics;
}

Result<void> QueueService::delete_topic(std::string_view name) {
  const auto found = look_up_topic(*state_, name, {state_->call_timeout()});
  if (!found) return found.error();
  auto deleted = detail::execute(*state_, engine::DeleteQueue{name, found->config.id});
  if (deleted.error() == errc::queue_deleted) return engine::no_such_topic(name);
  return detail::without_reply(std::move(deleted));
}

Result<Queue> Topic::subscribe(std::string_view queue, const SubscribeOptions& options) const {
  const QueueHandle& topic = *detail::Access::handle(target_);
  return subscribe_to_topic(topic, queue, options, {topic.timeout});
}

Result<Queue> Topic::subscribe_when_ready(std::string_view queue, const SubscribeOptions& options,
                                          const std::stop_token& stop) const {
  if (Error error = detail::check_declared_values(options.queue); error != errc::ok) return error;
  const QueueHandle& topic = *detail::Access::handle(target_);
  const auto declare = [&](const detail::DeclarationWait& wait) {
    return subscribe_to_topic(topic, queue, options, wait);
  };
  return detail::declare_when_ready(
      *topic.node, fmt::format("subscribe queue {} to topic {}", queue, topic.name), stop, declare);
}

Result<bool> Topic::unsubscribe(std::string_view queue) const {
  if (Error error = engine::validate_name(queue); error != errc::ok) return error;
  const QueueHandle& topic = *detail::Access::handle(target_);
  const auto request = node::make_command(engine::Unsubscribe{topic.name, topic.id, queue});
  const auto reply = detail::execute(*topic.node, request, topic.timeout);
  if (!reply) return reply.error();
  return reply->affected() != 0;
}

Result<TopicStatistics> Topic::statistics() const {
  const auto counters = target_.statistics();
  if (!counters) return counters.error();
  return TopicStatistics{.published = counters->sent, .unmatched = counters->dropped};
}

}  // namespace peerq
