// peerq topic: creating and showing topics, and subscribing queues to them.

#include "tools/peerq/commands/topics.hpp"

#include <fmt/format.h>

#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/parameters.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/queue_plan.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct SubscriptionArguments {
  std::string topic;
  std::string queue;
  std::vector<std::string> subjects;
  std::string resubscribe{detail::enum_word(Resubscribe::widen)};
};

Json topic_fields(const TopicDescription& topic) {
  return {{"topic", topic.name},
          {"type", detail::enum_word(topic.type)},
          {"partitions", topic.partitions},
          {"placement", placement_of(options_like(topic))}};
}

std::vector<Json> subscription_rows(const Common& common, const TopicDescription& topic) {
  std::vector<Json> rows;
  for (const Subscription& subscription : topic.subscriptions) {
    Json row{{"queue", subscription.queue}, {"subjects", subscription.subjects}};
    if (!common.json && subscription.subjects.empty()) row["subjects"] = "all";
    rows.push_back(std::move(row));
  }
  return rows;
}

void create_topic(const Common& common, const std::string& name, const QueueOptions& wanted) {
  need(validate_topic(name, topic_options_of(wanted)));  // a mistake leaves no new directory
  create_directory_if_new(common);
  Reached service = reach(common);
  // The library ignores `placement` and `beside` if the topic exists.
  if (QueuePlan plan(&service); plan.find_topic(name) != nullptr) {
    try {
      plan.add_topic(name, wanted);
    } catch (const Failure& failure) {
      if (failure.error != errc::invalid_argument) throw;
      throw Failure{{errc::queue_exists, fmt::format("topic {} exists: {}", name, failure.error.detail)}};
    }
  }
  need(service.declare_topic(name, topic_options_of(wanted)));
  say(common, "created " + name, {{"created", name}});
}

void list_topics(const Common& common, Reached& service, const std::string& prefix) {
  const auto topics = all_listed(service, &QueueService::list_topics, {.prefix = prefix});
  print_topics(common, topics);
  if (topics.empty() && prefix.empty())
    hint_on_terminal(common, "No topics. Create one with `peerq topic create NAME`.");
}

void show_topic(const Common& common, Reached& service, const std::string& name) {
  const TopicDescription topic = need(service.describe_topic(name));
  Json fields = topic_fields(topic);
  const auto statistics = need(service.open_topic(name)).statistics();
  if (statistics) {
    fields["published"] = statistics->published;
    fields["unmatched"] = statistics->unmatched;
  } else if (statistics.error() != errc::permission_denied) {
    warn(common, "the counters cannot be read: " + cause_of_error(statistics.error()));
  }
  fields["subscribers"] = topic.subscriptions.size();
  const std::vector<Json> subscriptions = subscription_rows(common, topic);
  if (common.json) fields["subscriptions"] = subscriptions;
  print(common, fields);
  if (common.json || subscriptions.empty()) return;
  say(common, "");
  print(common, subscriptions);
}

void delete_topic(const Common& common, Reached& service, const std::string& name) {
  if (asks_for_confirmation(common)) {
    const std::size_t subscriptions = need(service.describe_topic(name)).subscriptions.size();
    confirm(common, fmt::format("Delete topic {} and its {}, and keep the queues?", name,
                                count_with_noun(subscriptions, "subscription")));
  }
  need(service.delete_topic(name));
  say(common, "deleted " + name, {{"deleted", name}});
}

/// Names the options that the command line gives or changes. `now` are those of the queue, or the defaults.
QueueDeclaration given_queue_options(const CLI::App& command, const QueueOptions& wanted,
                                     const QueueOptions& now) {
  for (const auto& [key, value] : now.tags) {
    if (!wanted.tags.contains(key)) refuse_usage("to remove the tags of a queue, use peerq queue update");
  }
  QueueDeclaration declaration;
  for (const detail::QueueOption& option : detail::queue_option_table()) {
    if (command.count(flag_of(option)) != 0 || !option.field.equal(wanted, now))
      option.field.declare(wanted, declaration);
  }
  return declaration;
}

std::string as_subject_flags(std::string_view, const detail::Subjects& subjects) {
  std::string text;
  for (const std::string& subject : subjects)
    text += fmt::format("{}--subject '{}'", text.empty() ? "" : " ", subject);
  return text;
}

void subscribe_queue(const Common& common, const SubscriptionArguments& wanted, const CLI::App& command,
                     const Edits& edits) {
  Reached service = reach(common);
  const Topic topic = need(service.open_topic(wanted.topic));
  const auto existing = service.describe_queue(wanted.queue);
  const bool is_new = existing.error() == errc::queue_not_found;
  const QueueOptions now = is_new ? QueueOptions() : need(existing).options;
  const QueueOptions edited_options = is_new ? options_of_new_queue(now, edits) : edited(now, edits);
  const SubscribeOptions options{
      .subjects = wanted.subjects,
      .queue = given_queue_options(command, edited_options, now),
      .resubscribe = detail::enum_of_word<Resubscribe>(wanted.resubscribe).value()};
  const Queue queue = need(topic.subscribe(wanted.queue, options));
  say(common, fmt::format("{}subscribed {} to {}", is_new ? "created and " : "", wanted.queue, wanted.topic),
      {{"topic", wanted.topic}, {"subscribed", wanted.queue}, {"created", is_new}});
  const detail::GivenSubscription given{wanted.topic, wanted.queue, wanted.subjects, as_subject_flags};
  if (const std::string text = detail::subjects_warning(given); !text.empty()) warn(common, text);
  const auto stored = queue.options();
  if (!stored || (!is_new && edits.named.empty())) return;
  if (const std::string text = options_warning(wanted.queue, *stored); !text.empty())
    warn(common, with_flag_names(text, command));
}

void unsubscribe_queue(const Common& common, Reached& service, const SubscriptionArguments& wanted) {
  const Topic topic = need(service.open_topic(wanted.topic));
  if (!need(topic.unsubscribe(wanted.queue))) {
    const std::string text =
        fmt::format("queue {} is not subscribed to topic {}", wanted.queue, wanted.topic);
    fail_with(errc::queue_not_found, text);
  }
  say(common, fmt::format("unsubscribed {} from {}", wanted.queue, wanted.topic),
      {{"topic", wanted.topic}, {"unsubscribed", wanted.queue}});
}

void add_subscription_commands(CLI::App& parent, const Common& common) {
  const CommandSet<SubscriptionArguments> add{parent, common};
  const auto& wanted = add.wanted;
  const auto with_names = [&](CLI::App* command) {
    command->add_option("topic", wanted->topic, "Name of the topic")->required();
    command->add_option("queue", wanted->queue, "Name of the queue")->required();
    return command;
  };

  auto* subscribe = with_names(parent.add_subcommand(
      "subscribe", "Give a queue a copy of each matching message; creates a missing queue"));
  add_texts(*subscribe, "--subject", wanted->subjects, "PREFIX",
            "Match the subjects that start with this; repeatable (default: those it has, or else all)");
  take_word(subscribe->add_option(
                "--resubscribe", wanted->resubscribe,
                "If the queue has subjects already: refuse to lose any, add to them, or replace them. "
                "With replace, no --subject means all"),
            detail::enum_words<Resubscribe>());
  const auto edits =
      add_parameters(*subscribe, true, [&common](const std::string& text) { warn(common, text); });
  for (const char* of_topic : {"--type", "--partitions"}) subscribe->get_option(of_topic)->default_str("");
  subscribe->callback(
      [wanted, subscribe, edits, &common] { subscribe_queue(common, *wanted, *subscribe, *edits); });
  examples(subscribe, {"peerq topic subscribe orders audit",
                       "peerq topic subscribe orders mail --subject paid. --max-receives 5"});

  auto* unsubscribe = with_names(
      add("unsubscribe", "End a subscription; the queue and its messages stay", unsubscribe_queue));
  examples(unsubscribe, {"peerq topic unsubscribe orders mail"});
}

}  // namespace

QueueOptions options_like(const TopicDescription& topic) {
  const bool is_spread = topic.placement == QueuePlacement::spread;
  QueueOptions options = engine::options_of_topic(topic.type, topic.partitions);
  options.placement = is_spread ? QueuePlacement::spread : QueuePlacement::shared;
  return options;
}

TopicOptions topic_options_of(const QueueOptions& options) {
  return {.type = options.type,
          .partitions = options.partitions,
          .placement = options.placement,
          .beside = options.beside};
}

void print_topics(const Common& common, const std::vector<TopicDescription>& topics) {
  std::vector<Json> rows;
  for (const TopicDescription& topic : topics) {
    Json& row = rows.emplace_back(topic_fields(topic));
    row["subscribers"] = topic.subscriptions.size();
    if (common.json) row["subscriptions"] = subscription_rows(common, topic);
  }
  print(common, rows);
}

void add_topic_commands(CLI::App& app, const Common& common) {
  auto& parent =
      add_command_group(app, "topic", "Create, show and delete topics, and subscribe queues to them",
                        {"peerq topic create orders", "peerq topic subscribe orders mail"});
  const CommandSet<std::string> add{parent, common};
  const auto& name = add.wanted;

  auto* create =
      parent.add_subcommand("create", "Create a topic; succeeds if it exists with the same options");
  create->add_option("topic", *name, "Name of the topic")->required();
  const auto edits = add_topic_parameters(*create);
  create->callback([name, edits, &common] { create_topic(common, *name, edited({}, *edits)); });
  examples(create,
           {"peerq topic create orders", "peerq topic create events --placement spread --partitions 8"});

  auto* remove = add("delete", "Delete a topic, but not its queues; asks first on a terminal", delete_topic);
  remove->add_option("topic", *name, "Name of the topic")->required();
  examples(remove->alias("remove"), {"peerq topic delete orders"});

  auto* list = add("list", "List the topics", list_topics);
  list->add_option("prefix", *name, "List only the topics whose names start with this");
  examples(list, {"peerq topic list", "peerq topic list shop. --json"});

  auto* show = add("show", "Show the options, counters and subscribers of a topic", show_topic);
  show->add_option("topic", *name, "Name of the topic")->required();
  examples(show, {"peerq topic show orders"});

  add_subscription_commands(parent, common);
}

}  // namespace peerq::tool
