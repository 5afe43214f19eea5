#include "tools/peerq/commands/declared_queues.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <new>
#include <set>
#include <utility>

#include "peerq/base/queue_option_table.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/queue_plan.hpp"
#include "tools/peerq/commands/topics.hpp"

namespace peerq::tool {

namespace {

/// Whether only another file can help. Other errors pass, or an operator can remove their cause.
bool is_fault_of_file(const Error& error) {
  return error == errc::invalid_argument || error == errc::invalid_name;
}

std::string warning_at(const std::string& path, std::uint64_t line, const ConfigSection& section,
                       std::string_view text) {
  return fmt::format("{}:{}: queue {}: {}", path, line, section.queue, text);
}

DeclaredQueue read_topic_declaration(const std::string& path, const ConfigSection& section) {
  CLI::App options;
  const std::shared_ptr<Edits> edits = add_topic_parameters(options);
  std::vector<std::string> read_below;  // with their lines
  options.add_option("--subscribe", read_below);
  apply_settings(options, path, section);
  DeclaredQueue topic{.section = section, .edits = *edits};
  topic.subscriptions = read_subscriptions(path, section, topic.warnings);
  return topic;
}

DeclaredQueue read_declaration(const std::string& path, const ConfigSection& section) {
  if (section.kind == "topic") return read_topic_declaration(path, section);
  DeclaredQueue queue{section, {}};
  std::uint64_t line = 0;
  std::set<std::string> warned;  // each line of a repeated key reads the earlier values again
  CLI::App options;
  const std::shared_ptr<Edits> edits = add_parameters(options, true, [&](const std::string& text) {
    if (warned.insert(text).second) queue.warnings.push_back(warning_at(path, line, section, text));
  });
  apply_settings(options, path, section, {}, &line);
  queue.edits = *edits;
  return queue;
}

/// Runs `step`, and names the line in its error.
void at_declaration(const DeclaredQueues& declared, const DeclaredQueue& queue, const CLI::App& command,
                    const std::function<void()>& step) {
  try {
    step();
  } catch (const Failure& failure) {
    const std::string text = with_flag_names(cause_of_error(failure.error), command);
    throw config_failure(declared.path, line_of_cause(failure, queue.section).value_or(queue.section.line),
                         fmt::format("{} {}: {}", queue.section.kind, queue.section.queue, text),
                         failure.error.code);
  }
}

/// As `at_declaration`, for a `subscribe` line.
void at_subscription(const DeclaredQueues& declared, const DeclaredSubscription& subscription,
                     const std::function<void()>& step) {
  try {
    step();
  } catch (const Failure& failure) {
    throw config_failure(declared.path, subscription.line, cause_of_error(failure.error), failure.error.code);
  }
}

/// Tells each subscriber its topic. One without a section is declared by its `subscribe` line.
void add_subscribers(const DeclaredQueues& declared, const DeclaredQueue& topic,
                     std::map<std::string, DeclaredQueue>& all) {
  for (const DeclaredSubscription& subscription : topic.subscriptions) {
    at_subscription(declared, subscription,
                    [&] { need(validate_subscription(subscription.queue, subscription.subjects)); });
    const ConfigSection implied{
        .queue = subscription.queue, .line = subscription.line, .settings = {}, .kind = "queue"};
    DeclaredQueue& queue = all.try_emplace(subscription.queue, DeclaredQueue{implied, {}}).first->second;
    if (queue.topic.empty()) queue.topic = topic.section.queue;
  }
}

/// Appends a queue of `rest` to `order`, after those that it names.
void order_declared(const std::string& name, std::map<std::string, DeclaredQueue>& rest,
                    std::vector<DeclaredQueue>& order) {
  auto queue = rest.extract(name);
  if (queue.empty()) return;
  const QueueOptions options = edited({}, queue.mapped().edits);
  for (const std::string& other : detail::queues_named_by(options)) order_declared(other, rest, order);
  order_declared(queue.mapped().topic, rest, order);
  queue.mapped().beside = options.beside.empty() ? queue.mapped().topic : options.beside;
  order.push_back(std::move(queue.mapped()));
}

struct DeclaredChange {
  const DeclaredQueue* queue = nullptr;
  bool creates = false;
  /// Of a new topic.
  QueueOptions options = {};
};

struct SubscriptionChange {
  const DeclaredQueue* topic = nullptr;
  const DeclaredSubscription* subscription = nullptr;
};

QueueOptions options_if_new(QueuePlan& plan, const DeclaredQueue& queue) {
  return options_of_new_queue(queue.topic.empty() ? QueueOptions() : plan.subscriber_defaults(queue.topic),
                              queue.edits);
}

/// An existing spread queue or topic that the file puts beside `name`, directly or through others; or else an
/// empty string.
std::string existing_neighbour(QueuePlan& plan, const DeclaredQueues& declared, const std::string& name) {
  for (const DeclaredQueue& other : declared.queues) {
    if (other.beside != name) continue;
    if (plan.is_spread(other.section.queue)) return other.section.queue;
    if (std::string found = existing_neighbour(plan, declared, other.section.queue); !found.empty())
      return found;
  }
  return {};
}

void plan_topic(QueuePlan& plan, const DeclaredQueues& declared, const DeclaredQueue& topic,
                std::vector<DeclaredChange>& changes) {
  const std::string& name = topic.section.queue;
  if (const QueueOptions* const now = plan.find_topic(name))
    return plan.add_topic(name, edited(*now, topic.edits));
  QueueOptions wanted = edited({}, topic.edits);
  need(detail::check_name_fits_type(name, wanted.type));
  QueuePlacement placement = wanted.placement;
  if (topic.beside.empty() && !topic.subscriptions.empty()) {
    // The subscribers come first, and their defaults depend on the placement. Another peer, or an attempt
    // that was interrupted, may have created some already.
    if (placement == QueuePlacement::unset) placement = plan.default_placement();
    if (placement == QueuePlacement::spread) wanted.beside = existing_neighbour(plan, declared, name);
  }
  plan.add_topic(name, wanted);
  wanted.placement = placement;
  changes.push_back({&topic, true, std::move(wanted)});
}

/// Refuses what the library would, before anything has changed. `now` is null for a new queue.
void check_section(QueuePlan& plan, const DeclaredQueue& queue, const QueueOptions& wanted,
                   const QueueOptions* now) {
  const std::string& name = queue.section.queue;
  // A subscriber must be `sync` anyway, which its subscription checks.
  if (queue.topic.empty())
    need(detail::check_durability(name, wanted.durability, edited({}, queue.edits).durability));
  need(detail::check_deduplication(wanted, now));
  if (now == nullptr) need(detail::check_name_fits_type(name, wanted.type));
  if (const auto fits = detail::check_name_fits_type(wanted.dead_letter_queue, wanted.type);
      !fits && !plan.has(wanted.dead_letter_queue))
    throw Failure{.error = fits.error(), .option = {"--dead-letter-queue"}};
}

/// The changes that are needed, once all are known to be valid.
std::vector<DeclaredChange> plan_declared(QueuePlan& plan, const DeclaredQueues& declared,
                                          const CLI::App& command, std::vector<std::string>& warnings) {
  std::vector<DeclaredChange> changes;
  for (const DeclaredQueue& queue : declared.queues) {
    at_declaration(declared, queue, command, [&] {
      warnings.insert(warnings.end(), queue.warnings.begin(), queue.warnings.end());
      if (queue.is_topic()) return plan_topic(plan, declared, queue, changes);
      const std::string& name = queue.section.queue;
      const QueueOptions* const now = plan.find(name);
      QueueOptions wanted = now != nullptr ? edited(*now, queue.edits) : options_if_new(plan, queue);
      check_section(plan, queue, wanted, now);
      for (const PlanWarning& warning : plan.check_placement(name, wanted)) {
        const std::uint64_t line = line_of(warning.option, queue.section).value_or(queue.section.line);
        warnings.push_back(warning_at(declared.path, line, queue.section, warning.text));
      }
      wanted = plan.as_update(name, std::move(wanted));
      plan.check_options(name, wanted);
      if (now == nullptr || wanted != *now) changes.push_back({&queue, now == nullptr});
      plan.add(name, std::move(wanted));
    });
  }
  return changes;
}

/// Call it after `plan_declared`.
std::vector<SubscriptionChange> plan_subscriptions(QueuePlan& plan, const DeclaredQueues& declared) {
  std::vector<SubscriptionChange> changes;
  for (const DeclaredQueue& topic : declared.queues) {
    for (const DeclaredSubscription& subscription : topic.subscriptions) {
      at_subscription(declared, subscription, [&] {
        need(detail::check_new_subjects(subscription.subjects,
                                        plan.subjects_of(topic.section.queue, subscription.queue)));
        if (plan.subscribe(topic.section.queue, subscription.queue, subscription.subjects))
          changes.push_back({&topic, &subscription});
      });
    }
  }
  return changes;
}

/// Creates queues and topics. A topic with subscriptions is postponed until all queues exist, and is then
/// created together with them, so that no publish misses a subscriber (S111).
class DeclaredCreator {
 public:
  explicit DeclaredCreator(QueueService& service) : service_(service), actual_(&service) {}

  bool is_postponed(const DeclaredQueue& topic) const { return postponed_.contains(topic.section.queue); }

  void create_or_postpone(const DeclaredChange& change) {
    const DeclaredQueue& queue = *change.queue;
    const std::string& name = queue.section.queue;
    if (!queue.is_topic()) {
      need(service_.create_queue(name, placed(name, options_if_new(actual_, queue))));
    } else if (queue.subscriptions.empty()) {
      need(service_.declare_topic(name, topic_options_of(placed(name, change.options))));
    } else {
      actual_.add_topic(name, change.options);
      postponed_.emplace(name, change.options);
    }
  }

  /// Returns a warning, or an empty string.
  std::string create_postponed(const DeclaredQueue& topic) {
    const std::string& name = topic.section.queue;
    std::map<std::string, detail::Subjects> subscribers;
    for (const DeclaredSubscription& one : topic.subscriptions) subscribers[one.queue] = one.subjects;
    return need(
        detail::declare_subscribed_topic(service_, name, topic_options_of(postponed_.at(name)), subscribers));
  }

 private:
  /// The first queue that is to be beside a postponed topic gets that topic's placement instead. If that is
  /// spread, the other queues and the topic are then put beside this queue.
  QueueOptions placed(const std::string& name, QueueOptions options) {
    while (postponed_.contains(options.beside)) {
      QueueOptions& topic = postponed_.at(options.beside);
      options.beside = topic.beside;
      if (!topic.beside.empty()) continue;
      if (options.placement != QueuePlacement::unset && options.placement != topic.placement)
        throw Failure{{errc::invalid_argument, "placement differs from that of its topic; leave it out"}};
      options.placement = topic.placement;
      if (topic.placement == QueuePlacement::spread) topic.beside = name;
    }
    return options;
  }

  QueueService& service_;
  /// Unlike the plan that checked the file, it sees where the cluster has placed the new queues.
  QueuePlan actual_;
  std::map<std::string, QueueOptions> postponed_;
};

std::string summary_of_changes(const DeclaredQueues& declared, const std::vector<DeclaredChange>& changes,
                               std::size_t subscriptions) {
  const auto topics =
      static_cast<std::size_t>(std::ranges::count_if(declared.queues, &DeclaredQueue::is_topic));
  const auto created = static_cast<std::size_t>(std::ranges::count(changes, true, &DeclaredChange::creates));
  std::string text = declared.path + " declares " + count_with_noun(declared.queues.size() - topics, "queue");
  if (topics != 0) text += " and " + count_with_noun(topics, "topic");
  text += fmt::format(": {} created, {} updated", created, changes.size() - created);
  if (subscriptions != 0) text += fmt::format(", {} set", count_with_noun(subscriptions, "subscription"));
  return text;
}

}  // namespace

DeclaredQueues read_declared_queues(const ConfigFile& file, const CLI::App& command) {
  DeclaredQueues declared{file.path, {}};
  std::map<std::string, DeclaredQueue> rest;
  for (const ConfigSection& section : file.queues) {
    const DeclaredQueue queue = read_declaration(file.path, section);
    at_declaration(declared, queue, command, [&] {
      if (Error error = engine::validate_name(section.queue); error.code != errc::ok) throw Failure{error};
      (void)edited({}, queue.edits);  // a tag is read only now
    });
    rest.emplace(section.queue, queue);
  }
  for (const ConfigSection& section : file.queues) add_subscribers(declared, rest.at(section.queue), rest);
  // Starting from the topics puts a subscriber first if its topic is to be beside it.
  for (const ConfigSection& section : file.queues) {
    if (section.kind == "topic") order_declared(section.queue, rest, declared.queues);
  }
  for (const ConfigSection& section : file.queues) order_declared(section.queue, rest, declared.queues);
  while (!rest.empty()) order_declared(rest.begin()->first, rest, declared.queues);
  return declared;
}

QueueDeclarer::QueueDeclarer(QueueService& service, Observer& log, const CLI::App& command)
    : service_(service), log_(log), command_(command) {}

QueueDeclarer::~QueueDeclarer() {
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void QueueDeclarer::apply_now(DeclaredQueues declared) {
  const std::lock_guard attempting(attempt_mutex_);
  const bool is_done = declared.queues.empty() || attempt(declared);
  pending_.reset();
  apply_later(is_done ? DeclaredQueues() : std::move(declared));
}

void QueueDeclarer::apply_later(DeclaredQueues declared) {
  if (declared.queues.empty() && !declared.finish_reload && !thread_.joinable()) return;
  const std::lock_guard lock(mutex_);
  next_ = std::move(declared);
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  changed_.notify_one();
}

bool QueueDeclarer::attempt(const DeclaredQueues& declared) {
  try {
    QueuePlan plan(&service_);
    std::vector<std::string> warnings;
    const std::vector<DeclaredChange> changes = plan_declared(plan, declared, command_, warnings);
    const std::vector<SubscriptionChange> subscriptions = plan_subscriptions(plan, declared);
    DeclaredCreator creator(service_);
    const auto warn_at = [&](const DeclaredQueue& queue, const std::string& text) {
      if (!text.empty())
        log_.log(LogLevel::warning, fmt::format("{}:{}: {}", declared.path, queue.section.line, text));
    };
    for (const DeclaredChange& change : changes) {
      const DeclaredQueue& queue = *change.queue;
      const std::string& name = queue.section.queue;
      const auto edit = [&](QueueOptions& options) {
        options = plan.as_update(name, edited(options, queue.edits));
      };
      at_declaration(declared, queue, command_, [&] {
        if (!change.creates) return need(service_.edit_queue(name, edit));
        creator.create_or_postpone(change);
      });
    }
    for (const DeclaredQueue& topic : declared.queues) {
      if (creator.is_postponed(topic))
        at_declaration(declared, topic, command_, [&] { warn_at(topic, creator.create_postponed(topic)); });
    }
    for (const SubscriptionChange& change : subscriptions) {
      if (creator.is_postponed(*change.topic)) continue;
      at_subscription(declared, *change.subscription, [&] {
        const Topic topic = need(service_.open_topic(change.topic->section.queue));
        need(topic.subscribe(change.subscription->queue, {.subjects = change.subscription->subjects,
                                                          .resubscribe = Resubscribe::replace}));
      });
    }
    for (const std::string& text : warnings) log_.log(LogLevel::warning, text);
    log_.log(LogLevel::info, summary_of_changes(declared, changes, subscriptions.size()));
    obstacle_ = errc::ok;
    return true;
  } catch (const Failure& failure) {
    const Error& error = failure.error;
    if (is_fault_of_file(error)) throw;
    if (error != errc::closed && std::exchange(obstacle_, error.code) != error.code)
      log_.log(LogLevel::warning, error.detail + "; the server keeps trying to apply the declared queues");
    return false;
  }
}

void QueueDeclarer::run() {
  constexpr auto retry_interval = std::chrono::seconds(1);
  const auto has_news = [this] { return is_stopped_ || next_.has_value(); };
  std::optional<DeclaredQueues> replaced;
  for (bool retries = false;;) {
    std::unique_lock lock(mutex_);
    if (retries) {
      (void)changed_.wait_for(lock, retry_interval, has_news);
    } else {
      changed_.wait(lock, has_news);
    }
    if (is_stopped_) return;
    lock.unlock();
    const std::lock_guard attempting(attempt_mutex_);
    lock.lock();
    if (next_) replaced = std::exchange(pending_, std::exchange(next_, std::nullopt));
    lock.unlock();
    try {
      if (pending_ && (pending_->queues.empty() || attempt(*pending_))) {
        if (pending_->finish_reload) pending_->finish_reload();
        pending_.reset();
      }
    } catch (const Failure& failure) {
      const bool is_reload = pending_ && pending_->finish_reload;
      log_.log(LogLevel::error, failure.error.detail + (is_reload ? "; the file was not reloaded" : ""));
      pending_ = std::exchange(replaced, std::nullopt);
    } catch (const std::bad_alloc&) {
      log_.log(LogLevel::warning, "there is no memory to apply the declared queues; the server keeps trying");
    }
    retries = pending_.has_value();
  }
}

}  // namespace peerq::tool
