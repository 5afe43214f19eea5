#include "tools/peerq/commands/queue_plan.hpp"

#include <fmt/format.h>

#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/topics.hpp"

namespace peerq::tool {

namespace {

[[noreturn]] void refuse_plan(std::string text) { throw Failure{{errc::invalid_argument, std::move(text)}}; }

/// Throws the first error of the options. If a window causes it, the failure names that window.
[[noreturn]] void refuse_options(const std::string& name, QueueOptions options, const Error& error) {
  const std::vector<DeliveryWindow> windows = std::exchange(options.windows, {});
  need(validate_queue(name, std::move(options)));
  for (const DeliveryWindow& window : windows) {
    if (const auto checked = validate_queue("any", {.windows = {window}}); !checked)
      throw Failure{.error = checked.error(), .option = {"--window", window.zone}};
  }
  throw Failure{error};
}

bool can_be_split(const QueueOptions& options) {
  return options.type != QueueType::fifo || options.deduplication_scope == DeduplicationScope::group;
}

bool is_on_several_shards(const QueueOptions& options) {
  return options.placement == QueuePlacement::spread && options.partitions > 1 && can_be_split(options);
}

}  // namespace

const QueuePlan::Planned* QueuePlan::find_planned(const std::string& name) {
  auto known = queues_.find(name);
  if (known == queues_.end()) {
    std::optional<Planned> queue;
    auto found = service_ != nullptr ? service_->describe_queue(name) : errc::queue_not_found;
    if (found || found.error() != errc::queue_not_found) {
      const QueueDescription there = need(std::move(found));
      queue = Planned{there.options, fmt::format("#{}", there.family), there.spreading.has_value()};
      if (there.options.placement == QueuePlacement::unset && there.options.durability == Durability::sync)
        queue->options.placement = QueuePlacement::shared;
    } else if (service_ != nullptr) {
      queue = existing_topic(name);
    }
    known = queues_.emplace(name, std::move(queue)).first;
  }
  return known->second ? &*known->second : nullptr;
}

std::optional<QueuePlan::Planned> QueuePlan::existing_topic(const std::string& name) const {
  if (engine::validate_name(name) != errc::ok) return std::nullopt;  // such as a reply queue
  auto found = service_->describe_topic(name);
  if (found.error() == errc::queue_not_found) return std::nullopt;
  const TopicDescription there = need(std::move(found));
  Planned topic{.options = options_like(there), .family = fmt::format("#{}", there.family), .is_topic = true};
  for (const Subscription& subscription : there.subscriptions)
    topic.subscriptions[subscription.queue] = subscription.subjects;
  return topic;
}

const QueueOptions* QueuePlan::find_of_kind(const std::string& name, bool is_topic) {
  const Planned* const found = find_planned(name);
  if (found == nullptr) return nullptr;
  if (found->is_topic != is_topic)
    throw Failure{engine::wrong_kind(errc::invalid_argument, name, found->is_topic)};
  return &found->options;
}

const QueueOptions* QueuePlan::find(const std::string& name) { return find_of_kind(name, false); }

const QueueOptions* QueuePlan::find_topic(const std::string& name) { return find_of_kind(name, true); }

bool QueuePlan::is_spread(const std::string& name) {
  const Planned* const found = find_planned(name);
  return found != nullptr && found->options.placement == QueuePlacement::spread;
}

QueuePlacement QueuePlan::default_placement() const {
  if (service_ == nullptr) return QueuePlacement::unset;
  const bool spreads = need(service_->cluster_status()).shard_options.spread_by_default;
  return spreads ? QueuePlacement::spread : QueuePlacement::shared;
}

void QueuePlan::add_topic(const std::string& name, const QueueOptions& given) {
  need(validate_topic(name, topic_options_of(given)));
  const QueueOptions* const now = find_topic(name);
  QueueOptions wanted = engine::options_of_topic(given.type, given.partitions);
  wanted.placement = given.placement;
  wanted.beside = given.beside;
  if (now == nullptr) {
    Planned topic{.options = std::move(wanted), .family = name, .is_topic = true};
    place(topic);
    queues_[name] = std::move(topic);
    return;
  }
  if (wanted.placement == QueuePlacement::unset) wanted.placement = now->placement;
  for (const QueueParameter& parameter : detail::input::topic_parameters()) {
    if (parameter.name == "beside" || parameter.option->field.equal(*now, wanted)) continue;
    refuse_plan(fmt::format("`{}` is {}, not {}, and cannot be changed after the topic is created",
                            parameter.name, parameter.write(*now), parameter.write(wanted)));
  }
  check_placement(name, wanted);
}

QueueOptions QueuePlan::subscriber_defaults(const std::string& topic) {
  const QueueOptions* const found = find_topic(topic);
  if (found == nullptr) return {};  // the topic is created later, beside this queue
  QueueOptions options =
      engine::options_of_subscriber(found->type, found->partitions, is_on_several_shards(*found));
  options.beside = topic;
  return options;
}

const std::vector<std::string>* QueuePlan::subjects_of(const std::string& topic, const std::string& queue) {
  const Planned* const found = find_planned(topic);
  if (found == nullptr || !found->subscriptions.contains(queue)) return nullptr;
  return &found->subscriptions.at(queue);
}

bool QueuePlan::subscribe(const std::string& topic, const std::string& queue,
                          const std::vector<std::string>& subjects) {
  need(validate_subscription(queue, subjects));
  if (find_topic(topic) == nullptr) throw Failure{engine::no_such_topic(topic)};
  Planned& publisher = *queues_.at(topic);
  if (const Planned* const subscriber = find_planned(queue)) {
    // The shards are not known here, so only the families can show that the two are stored apart.
    const bool has_spread = publisher.options.placement == QueuePlacement::spread ||
                            subscriber->options.placement == QueuePlacement::spread;
    const bool is_apart = service_ != nullptr && has_spread && publisher.family != subscriber->family;
    engine::QueueConfig config{.id = {},
                               .name = queue,
                               .options = subscriber->options,
                               .family = QueueId(is_apart ? 1U : 0U),
                               .topic = {.is_topic = subscriber->is_topic}};
    config.options.placement = QueuePlacement::unset;
    const Error error =
        engine::check_subscriber({.id = {}, .name = topic, .options = publisher.options}, config);
    if (error != errc::ok) refuse_plan(error.detail);
  }
  const auto [entry, is_new] = publisher.subscriptions.try_emplace(queue);
  if (publisher.subscriptions.size() > limits::subscribers_max)
    refuse_plan(fmt::format("a topic can have at most {} subscribers", limits::subscribers_max));
  const bool changes = is_new || entry->second != subjects;
  entry->second = subjects;
  return changes;
}

QueueOptions QueuePlan::as_update(const std::string& name, QueueOptions wanted) {
  const Planned* const now = find_planned(name);
  if (now == nullptr) return wanted;
  if (now->is_spread_later) {
    wanted.partitions = now->options.partitions;
    wanted.deduplication_scope = now->options.deduplication_scope;
    wanted.placement = now->options.placement;
  }
  if (wanted.home == 0) wanted.home = now->options.home;
  wanted.beside.clear();
  return wanted;
}

std::vector<PlanWarning> QueuePlan::check_placement(const std::string& name, const QueueOptions& wanted) {
  const Planned* const now = find_planned(name);
  if (now == nullptr) return {};
  std::vector<PlanWarning> ignored;
  const auto ignore = [&ignored](const std::string& spread, const char* option) {
    ignored.push_back(
        {{option}, fmt::format("{} was spread after its creation, so {} is ignored", spread, option)});
  };
  if (now->is_spread_later) {
    if (wanted.partitions != now->options.partitions) ignore("it", "--partitions");
    if (wanted.deduplication_scope != now->options.deduplication_scope) ignore("it", "--deduplication-scope");
    if (wanted.placement != now->options.placement) ignore("it", "--placement");
  }
  if (wanted.beside.empty()) return ignored;
  const Planned* const other = find_planned(wanted.beside);
  if (other == nullptr) refuse_plan(fmt::format("`beside` is queue {}, which does not exist", wanted.beside));
  const auto is_shared = [](const QueueOptions& options) {
    return options.durability == Durability::sync && options.placement != QueuePlacement::spread;
  };
  const bool is_beside = is_shared(now->options) ? is_shared(other->options)
                                                 : now->options.placement == QueuePlacement::spread &&
                                                       now->family == other->family;
  if (is_beside) return ignored;
  if (!now->is_spread_later && !other->is_spread_later) {
    refuse_plan(
        fmt::format("`beside` is queue {}, which is stored elsewhere; that cannot be changed after the "
                    "queue is created",
                    wanted.beside));
  }
  ignore(now->is_spread_later ? "it" : "queue " + wanted.beside, "--beside");
  return ignored;
}

void QueuePlan::check_options(const std::string& name, QueueOptions& wanted) {
  const QueueOptions* const now = find(name);
  const bool keeps_windows = now != nullptr && now->windows == wanted.windows;
  if (keeps_windows) wanted.windows.clear();
  auto checked = validate_queue(name, wanted);
  if (!checked) refuse_options(name, wanted, checked.error());
  wanted = std::move(*checked);
  if (keeps_windows) wanted.windows = now->windows;
}

void QueuePlan::add(const std::string& name, QueueOptions wanted) {
  check_options(name, wanted);
  const Planned* const now = find_planned(name);
  Planned queue = now != nullptr ? *now : Planned{.options = {}, .family = name};
  const bool has_new_link = now == nullptr || now->options.dead_letter_queue != wanted.dead_letter_queue;
  if (now != nullptr) check_update(name, *now, wanted);
  queue.options = std::move(wanted);
  if (now == nullptr) place(queue);
  if (has_new_link && !queue.options.dead_letter_queue.empty()) {
    check_dead_letter_queue(name, queue, now != nullptr ? longest_source_chain(name) : 0);
    sources_.emplace(queue.options.dead_letter_queue, name);
  }
  queues_[name] = std::move(queue);
}

void QueuePlan::check_update(const std::string& name, const Planned& now, const QueueOptions& wanted) const {
  const Error error = engine::validate_change(name, now.options, wanted, is_on_several_shards(now.options));
  if (error != errc::ok) throw Failure{error};
  if (wanted.placement == now.options.placement || now.options.placement == QueuePlacement::unset) return;
  refuse_plan(wanted.placement == QueuePlacement::spread
                  ? "`placement` is shared, not spread; peerq queue spread changes that"
                  : "`placement` is spread, not shared, and cannot be changed after the queue is created");
}

void QueuePlan::place(Planned& queue) {
  QueueOptions& options = queue.options;
  if (options.beside.empty()) {
    if (options.placement == QueuePlacement::spread && options.partitions > 1 && !can_be_split(options))
      refuse_plan("a spread FIFO queue with several partitions needs `deduplication_scope` group");
    return;
  }
  const auto refuse = [&options](const std::string& why) {
    refuse_plan(fmt::format("`beside` is queue {}, which {}", options.beside, why));
  };
  const Planned* const other = find_planned(options.beside);
  if (other == nullptr) {
    if (service_ != nullptr) refuse("does not exist");
    return;
  }
  const QueuePlacement placement = other->options.placement;
  if (other->options.durability != Durability::sync) refuse("does not have durability sync");
  if (options.placement != QueuePlacement::unset && placement != QueuePlacement::unset &&
      options.placement != placement)
    refuse("has another placement");
  if (other->is_spread_later) refuse("was spread after its creation, and can have no queue beside it");
  if (placement == QueuePlacement::spread && other->options.partitions != options.partitions)
    refuse(fmt::format("has {}; both queues must have the same number",
                       count_with_noun(other->options.partitions, "partition")));
  if (is_on_several_shards(other->options) && !can_be_split(options))
    refuse("is on several shards; a FIFO queue needs `deduplication_scope` group");
  options.placement = placement;
  queue.family = other->family;
}

std::size_t QueuePlan::longest_source_chain(const std::string& name) {
  if (service_ != nullptr && !has_listed_) {
    need(for_each_queue(*service_, {}, [this](const QueueDescription& queue) {
      if (!queue.options.dead_letter_queue.empty())
        sources_.emplace(queue.options.dead_letter_queue, queue.name);
    }));
    has_listed_ = true;
  }
  std::vector<std::string> level{name};
  for (std::size_t hops = 0;; ++hops) {
    std::vector<std::string> next;
    for (const std::string& target : level) {
      for (auto at = sources_.lower_bound({target, ""}); at != sources_.end() && at->first == target; ++at) {
        const auto planned = queues_.find(at->second);
        if (planned == queues_.end() ||
            (planned->second && planned->second->options.dead_letter_queue == target))
          next.push_back(at->second);
      }
    }
    if (next.empty() || hops == limits::dead_letter_chain_max) return hops;
    level = std::move(next);
  }
}

void QueuePlan::check_dead_letter_queue(const std::string& name, const Planned& queue,
                                        std::size_t hops_before) {
  const QueueOptions& source = queue.options;
  const auto refuse = [&source](const char* why) {
    refuse_plan(fmt::format("`dead_letter_queue` \"{}\" {}", source.dead_letter_queue, why));
  };
  const auto check_length = [&](std::size_t hops) {
    if (hops_before + hops > limits::dead_letter_chain_max)
      refuse("would make a chain of more than 8 dead-letter queues");
  };
  if (source.dead_letter_queue == name) refuse("must not be the queue itself");
  const Planned* const target = find_planned(source.dead_letter_queue);
  if (target == nullptr) {
    check_length(1);
    const QueueOptions created{.type = source.type, .durability = source.durability, .home = source.home};
    if (service_ != nullptr) queues_[source.dead_letter_queue] = Planned{created, queue.family};
    return;
  }
  if (target->is_topic) refuse("is a topic, not a queue");
  if (target->options.type != source.type) refuse("must have the same type as its source");
  if (target->options.durability > source.durability) refuse("is less durable than its source");
  if (is_on_several_shards(target->options) && target->family != queue.family)
    refuse("is on several shards; create the queue beside it, or use one with a single partition");
  std::size_t hops = 1;
  for (const Planned* at = target; at != nullptr && !at->options.dead_letter_queue.empty();
       at = find_planned(at->options.dead_letter_queue)) {
    if (at->options.dead_letter_queue == name) refuse("would make a cycle of dead-letter queues");
    if (++hops > limits::dead_letter_chain_max) break;
  }
  check_length(hops);
}

}  // namespace peerq::tool
