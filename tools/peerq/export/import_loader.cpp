#include "tools/peerq/export/import_loader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <random>

#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/commands/poison_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/import.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/topics.hpp"
#include "tools/peerq/export/values.hpp"

namespace peerq::tool {

namespace {

/// A send without keys goes to a random part. After this many refusals for each partition, the chance that a
/// part with room was missed is below one in a billion.
constexpr std::uint64_t refusals_per_partition = 32;

/// A queue can hold more than its limits admit: dead letters bypass them, and they may have been lowered.
/// Likewise a message may have no expiry although its queue has a time-to-live.
QueueOptions without_limits(QueueOptions options) {
  options.max_messages = options.max_bytes = std::nullopt;
  options.max_message_size = limits::max_message_size_max;
  options.time_to_live = std::nullopt;
  return options;
}

/// Each part of a spread queue has a share of the depth limits, and all messages may belong to one part.
/// Returns by how much the limits must be divided for that case.
std::uint64_t limit_shares(const QueueOptions& options) {
  return options.placement == QueuePlacement::spread ? options.partitions : 1;
}

std::string import_lines_text(std::uint64_t first, std::uint64_t last) {
  return first == last ? fmt::format("line {}", first) : fmt::format("lines {} to {}", first, last);
}

Error too_large(const std::string& queue, std::uint64_t size, const QueueOptions& options) {
  return {errc::message_too_large,
          fmt::format("the message has {} bytes, but queue {} has --max-message-size {}", size, queue,
                      options.max_message_size)};
}

}  // namespace

ImportLoader::ImportLoader(QueueService& service, const ImportOptions& options)
    : service_(service), options_(options), imported_line_(options.from_line - 1) {
  std::random_device random;
  run_id_ = fmt::format("import-{:08x}{:08x}", random(), random());
}

void ImportLoader::check_first(const ExportReader& whole) {
  QueuePlan plan(&service_);
  for (const auto& entry : whole.undefined()) {
    import_line(entry.second, [&] {
      if (plan.has(entry.first)) return;
      throw Failure{{errc::queue_not_found,
                     fmt::format("queue {} does not exist, and no earlier line defines it", entry.first)}};
    });
  }
  for (const auto& entry : whole.definitions()) {
    if (entry.first < options_.from_line) continue;
    import_line(entry.first, [&] { plan_definition(plan, entry.second); });
  }
  for (const auto& entry : whole.uses()) {
    const QueueUse& use = entry.second;
    const QueueOptions* const queue = plan.find(entry.first);
    if (queue == nullptr) continue;  // its definition is before --from-line, where `skip` reports it
    check_use_of_type(use, queue->type);
    if (options_.append && use.largest_line >= options_.from_line &&
        use.largest_size > queue->max_message_size)
      throw failure_at_line(use.largest_line, too_large(entry.first, use.largest_size, *queue));
    if (options_.append || options_.from_line > 1 || use.first_message_line == 0) continue;
    import_line(use.first_message_line, [&] {
      auto opened = service_.open_queue(entry.first);
      if (!opened && opened.error() == errc::queue_not_found) return;
      const Queue existing = need(std::move(opened));
      check_unused(existing, need(existing.statistics()));
    });
  }
}

void ImportLoader::plan_definition(QueuePlan& plan, const ExportRecord& record) {
  if (const auto* queue = std::get_if<QueueDescription>(&record)) {
    if (plan.find(queue->name) == nullptr) return plan.add(queue->name, queue->options);
    if (!options_.append) {
      check_existing(*queue);
      return;
    }
    check_as_durable(*queue, plan.find(queue->name)->durability);
  } else if (const auto* topic = std::get_if<ExportedTopic>(&record)) {
    if (!options_.append || plan.find_topic(topic->name) == nullptr)
      plan.add_topic(topic->name, topic->options);
  } else {
    const auto& subscription = std::get<ExportedSubscription>(record);
    plan.subscribe(subscription.topic, subscription.queue, subscription.subjects);
  }
}

void ImportLoader::add(std::uint64_t line, ExportRecord record) {
  if (line < options_.from_line) return import_line(line, [&] { skip(record); });
  if (auto* queue = std::get_if<QueueDescription>(&record)) {
    close_target();
    queue->options.home = 0;  // a peer of another cluster
    new_queues_.emplace_back(line, std::move(*queue));
    return;
  }
  create_queues();
  const auto* topic = std::get_if<ExportedTopic>(&record);
  const auto* subscription = std::get_if<ExportedSubscription>(&record);
  if (topic != nullptr || subscription != nullptr) {
    close_target();  // publishes must meet the queue's limits
    import_line(line, [&] {
      if (topic != nullptr) return add_topic(line, *topic);
      add_subscription(line, *subscription);
    });
    return note_defined(line);
  }
  create_topics();
  if (auto* message = std::get_if<ExportedMessage>(&record)) return add_message(line, std::move(*message));
  flush();
  import_line(line, [&] { add_setting(record); });
  imported_line_ = line;
}

void ImportLoader::finish() {
  create_queues();
  create_topics();
  close_target();
}

std::string ImportLoader::abandon() {
  // The first error is the one to report. What a second one leaves undone is described below.
  for (const auto step : {&ImportLoader::flush, &ImportLoader::close_target}) {
    try {
      (this->*step)();
    } catch (const Failure&) {
      continue;
    }
  }
  if (target_ && target_->lifted)
    exceptions_ += fmt::format("; queue {} lacks its limits until you continue", target_->queue.name());
  if (imported_line_ < options_.from_line && totals_.queues + totals_.topics + totals_.subscriptions == 0 &&
      exceptions_.empty())
    return "nothing was imported";
  const std::string done = imported_line_ < options_.from_line
                               ? "no complete line"
                               : import_lines_text(options_.from_line, imported_line_);
  return fmt::format("imported {} ({}, {}){}; to continue, repeat the import with --from-line {}", done,
                     count_with_noun(totals_.queues, "queue"), count_with_noun(totals_.messages, "message"),
                     exceptions_, imported_line_ + 1);
}

/// Counts what an earlier run imported, and restores any limits that it could not restore.
void ImportLoader::skip(const ExportRecord& record) {
  if (const auto* message = std::get_if<ExportedMessage>(&record)) ++skipped_[message->queue];
  const auto* queue = std::get_if<QueueDescription>(&record);
  if (queue == nullptr || options_.append) return;
  const QueueOptions current = need(need(service_.open_queue(queue->name)).options());
  const QueueOptions wanted = engine::at_home(current, queue->options, /*any_home=*/true);
  if (current != wanted && current == without_limits(wanted))
    need(service_.update_queue(queue->name, wanted));
}

void ImportLoader::create_queues() {
  if (new_queues_.empty()) return;
  if (!options_.append) {
    for (auto& entry : new_queues_)
      import_line(entry.first, [&] { entry.second.options = check_existing(entry.second); });
  }
  for (const auto& entry : std::exchange(new_queues_, {})) {
    const QueueDescription& wanted = entry.second;
    if (std::ranges::contains(new_topics_, wanted.options.beside, &NewTopic::name)) create_topics();
    import_line(entry.first, [&] {
      auto created = service_.create_queue(wanted.name, wanted.options);
      const bool keeps_its_options = options_.append && !created && created.error() == errc::queue_exists;
      const Queue queue = need(keeps_its_options ? service_.open_queue(wanted.name) : std::move(created));
      if (keeps_its_options) check_as_durable(wanted, need(queue.options()).durability);
      ++totals_.queues;
      if (wanted.paused) need(queue.pause());
    });
    checked_.insert(wanted.name);
    note_defined(entry.first);
  }
}

void ImportLoader::check_as_durable(const QueueDescription& wanted, Durability existing) const {
  if (existing <= std::max(wanted.options.durability, detail::default_durability(service_))) return;
  throw Failure{
      {errc::queue_exists,
       fmt::format("queue {0} has the durability {1} instead of {2}, so it could lose the imported "
                   "messages; to accept that, set \"durability\":\"{1}\" in this line's options",
                   wanted.name, detail::enum_word(existing), detail::enum_word(wanted.options.durability))}};
}

QueueOptions ImportLoader::check_existing(QueueDescription wanted) {
  auto opened = service_.open_queue(wanted.name);
  if (!opened && opened.error() == errc::queue_not_found) return std::move(wanted.options);
  const Queue queue = need(std::move(opened));
  check_unused(queue, need(queue.statistics()));
  QueueOptions existing = need(queue.options());
  if (existing.placement == QueuePlacement::unset) existing.placement = QueuePlacement::shared;
  // An export of 0.5.0 fits a queue that was declared as its source was (S45).
  const auto tag = existing.tags.find(engine::poison_tag);
  if (tag != existing.tags.end() && wanted.options.tags.insert(*tag).second && tag->second == "default" &&
      wanted.options.poison == Poison::skip)
    wanted.options.poison = existing.poison;
  const Json there = exported::options_json(existing);
  QueueOptions compared = engine::at_home(existing, wanted.options, /*any_home=*/true);
  compared.placement = wanted.options.placement;
  const Json here = exported::options_json(compared);
  for (auto option = here.begin(); option != here.end(); ++option) {
    if (there.at(option.key()) == *option) continue;
    throw Failure{{errc::queue_exists,
                   fmt::format("queue {} exists with {} {}, but the export has {}; delete the queue, or use "
                               "--append to keep its options",
                               wanted.name, option.key(), there.at(option.key()).dump(), option->dump())}};
  }
  return std::move(wanted.options);
}

/// Goes by the lifetime counters, not by the depth: consumers may have drained an earlier import.
void ImportLoader::check_unused(const Queue& queue, const QueueStatistics& statistics) {
  const bool continues = options_.from_line > 1;
  const std::uint64_t expected = continues ? skipped_[queue.name()] : 0;
  // Dead letters of the queues that were imported earlier may have arrived since.
  const std::uint64_t found = statistics.sent + (continues ? 0 : statistics.arrived);
  if (found == expected) return;
  const std::string problem =
      continues
          ? fmt::format("but the export has {} for it before line {}; correct --from-line, or add --append",
                        expected, options_.from_line)
          : "so the import could duplicate messages; use --append to import anyway";
  throw Failure{{errc::queue_exists, fmt::format("queue {} has already been sent {}, {}", queue.name(),
                                                 count_with_noun(found, "message"), problem)}};
}

void ImportLoader::add_message(std::uint64_t line, ExportedMessage message) {
  if (!target_ || target_->queue.name() != message.queue) {
    close_target();
    import_line(line, [&] { open_target(message.queue); });
  }
  const QueueOptions& queue = target_->options;
  const bool fits = message.size <= queue.max_message_size && has_room(message);
  const bool gains_expiry = queue.time_to_live && !message.expires_at && !options_.append;
  const bool needs_room = !target_->lifted && (!fits || gains_expiry);
  if (needs_room || batch_.messages.size() == limits::send_entries_max ||
      batch_.bytes + message.size > limits::page_bytes_max) {
    flush();
  }
  if (needs_room) import_line(line, [&] { make_room(message); });

  SendOptions& send = message.message.options;
  if (queue.type == QueueType::fifo && send.group_id.empty())
    throw failure_at_line(line, {errc::invalid_argument, "\"group\" is missing, which a FIFO queue needs"});
  // The time may come from a clock that was never set, and a send would refuse it.
  if (send.deliver_at && *send.deliver_at < std::chrono::system_clock::now() - limits::delay_max)
    send.deliver_at.reset();
  if (!send.deliver_at) send.delay = Milliseconds(0);  // instead of the queue's delay
  if (message.expires_at) {
    const auto now = std::chrono::system_clock::now();
    const auto left = *message.expires_at - std::max(now, send.deliver_at.value_or(now));
    send.time_to_live =
        std::clamp(std::chrono::ceil<Milliseconds>(left), limits::time_to_live_min, limits::expiry_max);
    if (*message.expires_at <= now) ++totals_.expired;
  }
  // Where a key counts, it is stored like an id.
  if (!send.unique_key.empty()) send.deduplication_id = std::exchange(send.unique_key, {});
  // A window would drop a message whose id or body it has seen, even if no such message waits.
  if (queue.deduplication_mode == DeduplicationMode::window)
    send.deduplication_id = queue.content_based_deduplication ? unique_id() : "";
  if (message.becomes_ready) ++totals_.made_ready;
  ++target_->messages;
  target_->bytes += message.size;
  batch_.bytes += message.size;
  batch_.lines.push_back(line);
  batch_.pasts.push_back(std::move(message.past));
  batch_.messages.push_back(std::move(message.message));
}

void ImportLoader::add_setting(const ExportRecord& record) {
  if (const auto* group = std::get_if<ExportedGroup>(&record)) {
    const Queue queue = need(service_.open_queue(group->queue));
    if (group->paused) need(queue.pause_group(group->group_id));
    if (group->parked)
      need(group->parked_by_failure ? park_failed_group(queue, group->group_id)
                                    : queue.park_group(group->group_id));
    totals_.filled_queues.insert(group->queue);
    return;
  }
  const auto& schedule = std::get<ExportedSchedule>(record);
  if (!schedule.has_body) {
    totals_.skipped_schedules.push_back(schedule.queue + "/" + schedule.name);
    return;
  }
  const Queue queue = need(service_.open_queue(schedule.queue));
  ScheduleOptions wanted = schedule.options;
  if (!wanted.message.unique_key.empty() &&
      need(queue.options()).deduplication_mode == DeduplicationMode::window) {
    wanted.message.unique_key.clear();  // as for messages
  }
  auto put = queue.put_schedule(schedule.name, wanted);
  if (!put && put.error() == errc::message_too_large && !options_.append) {  // the limit was lowered later
    close_target();
    open_target(schedule.queue);
    lift_limits();
    put = queue.put_schedule(schedule.name, wanted);
  }
  need(std::move(put));
  totals_.filled_queues.insert(schedule.queue);
  ++totals_.schedules;
}

void ImportLoader::add_topic(std::uint64_t line, const ExportedTopic& topic) {
  const auto existing = service_.open_topic(topic.name);
  if (existing.error() == errc::queue_not_found)
    return new_topics_.push_back({line, topic.name, topic_options_of(topic.options)});
  need(existing);
  if (!options_.append) need(service_.declare_topic(topic.name, topic_options_of(topic.options)));
  ++totals_.topics;
}

/// With `--append`, an existing subscription keeps its subjects, as a queue keeps its options. Otherwise
/// it gets those of the file too, where none means all.
void ImportLoader::add_subscription(std::uint64_t line, const ExportedSubscription& subscription) {
  const auto waiting = std::ranges::find(new_topics_, subscription.topic, &NewTopic::name);
  const bool waits = waiting != new_topics_.end();
  std::vector<Subscription> before;
  if (!waits) {
    before = need(service_.describe_topic(subscription.topic)).subscriptions;
  } else if (waiting->subscribers.contains(subscription.queue)) {
    before.push_back({.queue = subscription.queue, .subjects = waiting->subscribers.at(subscription.queue)});
  }
  if (!options_.append || !std::ranges::contains(before, subscription.queue, &Subscription::queue)) {
    const detail::GivenSubscription given{subscription.topic, subscription.queue, subscription.subjects};
    const Resubscribe how = given.subjects.empty() ? Resubscribe::replace : Resubscribe::add;
    if (waits) {
      waiting->subscribers[subscription.queue] =
          before.empty() ? given.subjects : need(detail::resubscribed(given, before.front().subjects, how));
    } else {
      const Topic topic = need(service_.open_topic(subscription.topic));
      need(topic.subscribe(subscription.queue, {.subjects = given.subjects, .resubscribe = how}));
    }
    note_warning(line, detail::subjects_warning(given));
  }
  if (!waits) ++totals_.subscriptions;
}

void ImportLoader::create_topics() {
  if (new_topics_.empty()) return;
  for (const NewTopic& topic : std::exchange(new_topics_, {})) {
    import_line(topic.line, [&] {
      note_warning(topic.line, need(detail::declare_subscribed_topic(service_, topic.name, topic.options,
                                                                     topic.subscribers)));
    });
    ++totals_.topics;
    totals_.subscriptions += topic.subscribers.size();
  }
  imported_line_ = defined_line_;
}

void ImportLoader::note_defined(std::uint64_t line) {
  defined_line_ = line;
  if (new_topics_.empty()) imported_line_ = line;
}

void ImportLoader::note_warning(std::uint64_t line, const std::string& text) {
  if (!text.empty()) totals_.warnings.push_back(fmt::format("line {}: {}", line, text));
}

void ImportLoader::open_target(const std::string& name) {
  const Queue queue = need(service_.open_queue(name));
  totals_.filled_queues.insert(name);
  const QueueStatistics now = need(queue.statistics());
  if (!options_.append && checked_.insert(name).second) check_unused(queue, now);
  target_ = Target{.queue = queue,
                   .options = need(queue.options()),
                   .messages = now.ready + now.delayed + now.in_flight + now.parked + now.moving,
                   .bytes = now.bytes,
                   .takes_pasts = options_.restores_pasts};
}

void ImportLoader::close_target() {
  flush();
  if (target_ && target_->lifted) need(service_.update_queue(target_->queue.name(), target_->options));
  target_.reset();
}

/// With `--append`, a part that is full may refuse a message, but must not drop one.
bool ImportLoader::has_room(const ExportedMessage& message) const {
  const QueueOptions& queue = target_->options;
  const bool may_refuse = options_.append && queue.overflow != Overflow::drop_oldest;
  const std::uint64_t shares = may_refuse ? 1 : limit_shares(queue);
  return (!queue.max_messages || target_->messages < *queue.max_messages / shares) &&
         (!queue.max_bytes || target_->bytes + message.size <= *queue.max_bytes / shares);
}

void ImportLoader::lift_limits() {
  target_->lifted = true;  // also if the outcome is unknown
  need(service_.update_queue(target_->queue.name(), without_limits(target_->options)));
}

/// The queue's overflow policy must not decide: it could drop older messages, or block until timeout.
void ImportLoader::make_room(const ExportedMessage& message) {
  Target& target = *target_;
  const QueueOptions& queue = target.options;
  if (!options_.append) return lift_limits();
  if (message.size > queue.max_message_size) throw Failure{too_large(message.queue, message.size, queue)};
  const QueueStatistics now = need(target.queue.statistics());
  target.messages = now.ready + now.delayed + now.in_flight + now.parked + now.moving;
  target.bytes = now.bytes;
  if (has_room(message)) return;
  const bool by_count = queue.max_messages && target.messages >= *queue.max_messages;
  if (!by_count && (!queue.max_bytes || target.bytes + message.size <= *queue.max_bytes)) {
    throw Failure{
        {errc::queue_full,
         fmt::format(
             "a part of spread queue {} may be full, and would drop its oldest messages; raise the queue's "
             "limits or change its --overflow",
             message.queue)}};
  }
  throw Failure{{errc::queue_full, fmt::format("queue {} is full: it has {} {}", message.queue,
                                               by_count ? "--max-messages" : "--max-bytes",
                                               by_count ? *queue.max_messages : *queue.max_bytes)}};
}

std::string ImportLoader::unique_id() { return fmt::format("{}-{}", run_id_, ++unique_ids_); }

/// An atomic batch with keys would fail in a queue with several partitions. One without them stays in one
/// part of a spread queue, so that a failure leaves no gaps between the imported lines. If that part rejects
/// it, smaller pieces are sent, because other parts may have room.
void ImportLoader::flush() {
  if (batch_.messages.empty()) return;
  const Batch batch = std::exchange(batch_, {});
  const auto has_key = [](const Message& message) {
    return !message.options.group_id.empty() || !message.options.deduplication_id.empty();
  };
  const bool has_keys =
      target_->options.content_based_deduplication || std::ranges::any_of(batch.messages, has_key);
  const bool is_atomic = limit_shares(target_->options) > 1 && !has_keys;
  const bool may_retry = is_atomic && target_->options.overflow == Overflow::reject;
  const std::uint64_t refusals_max = refusals_per_partition * target_->options.partitions;
  std::span<const Message> messages(batch.messages);
  std::size_t count = messages.size();
  std::uint64_t refusals = 0;
  while (!messages.empty()) {
    const auto results =
        send(messages.first(count), std::span(batch.pasts).last(messages.size()).first(count), is_atomic);
    if (may_retry && results.error() == errc::queue_full && ++refusals < refusals_max) {
      count = (count + 1) / 2;
      continue;
    }
    record_results(std::span(batch.lines).last(messages.size()).first(count), results);
    messages = messages.subspan(count);
    count = std::min(2 * count, messages.size());
    refusals = 0;
  }
}

/// Sends the messages with their pasts, or without them if the user may not manage the queue.
Result<std::vector<Result<Sent>>> ImportLoader::send(std::span<const Message> messages,
                                                     std::span<const MessagePast> pasts, bool is_atomic) {
  const Queue& queue = target_->queue;
  if (!target_->takes_pasts) {
    // A plain send derives ids from the bodies in every mode, which would drop one of two equal messages.
    std::vector<Message> distinct;
    if (target_->options.content_based_deduplication) {
      distinct.assign(messages.begin(), messages.end());
      for (Message& message : distinct) {
        if (message.options.deduplication_id.empty()) message.options.deduplication_id = unique_id();
      }
      messages = distinct;
    }
    auto sent = queue.send_each(messages, {.atomic = is_atomic});
    for (std::size_t i = 0; sent && i < pasts.size(); ++i) {
      const peerq::Failure& failure = pasts[i].failure;
      if (!(*sent)[i]) continue;
      if (pasts[i].parked) ++totals_.made_ready;
      if (pasts[i].parked || !failure.source.empty() || !failure.last_error.empty()) ++totals_.lost_pasts;
    }
    return sent;
  }
  auto sent = send_with_pasts(queue, messages, pasts, {.atomic = is_atomic});
  Error refusal;
  std::vector<std::size_t> refused;
  for (std::size_t i = 0; i < messages.size(); ++i) {
    const Error error = sent ? (*sent)[i].error() : sent.error();
    if (error != errc::permission_denied) continue;
    refusal = error;
    refused.push_back(i);
  }
  if (refused.empty()) return sent;
  target_->takes_pasts = false;
  totals_.why_pasts_were_lost = refusal.detail;
  if (!sent) return send(messages, pasts, is_atomic);
  Batch again;
  for (const std::size_t i : refused) {
    again.messages.push_back(messages[i]);
    again.pasts.push_back(pasts[i]);
  }
  const auto resent = send(again.messages, again.pasts, is_atomic);
  for (std::size_t i = 0; i < refused.size(); ++i)
    (*sent)[refused[i]] = resent ? (*resent)[i] : resent.error();
  return sent;
}

/// Notes which of the lines were imported, and throws the first error.
void ImportLoader::record_results(std::span<const std::uint64_t> lines,
                                  const Result<std::vector<Result<Sent>>>& results) {
  const auto error_of = [&](std::size_t i) {
    if (!results) return results.error();
    return (*results)[i] ? Error() : (*results)[i].error();
  };
  std::optional<std::size_t> first_failed;
  std::vector<std::uint64_t> missing;  // lines that failed since the last one that succeeded
  bool unknown = false;
  for (std::size_t i = 0; i < lines.size(); ++i) {
    if (const Error error = error_of(i); error.code != errc::ok) {
      first_failed = first_failed.value_or(i);
      missing.push_back(lines[i]);
      unknown = unknown || error.happened() != Happened::no;
      continue;
    }
    if (!missing.empty())
      exceptions_ +=
          (unknown ? ", except possibly " : ", except ") + import_lines_text(missing.front(), missing.back());
    missing.clear();
    ++totals_.messages;
    if ((*results)[i]->deduplicated && target_->options.deduplication_mode == DeduplicationMode::keep_first)
      ++totals_.duplicates;
    imported_line_ = lines[i];
  }
  if (unknown && !missing.empty()) {
    exceptions_ += fmt::format(", and possibly {} (if so, continue from line {} instead)",
                               import_lines_text(missing.front(), missing.back()), missing.back() + 1);
  }
  if (first_failed) throw failure_at_line(lines[*first_failed], error_of(*first_failed));
}

}  // namespace peerq::tool
