#include "fourth_release.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <chrono>
#include <peerq/dead_letter_search.hpp>

#include "corrected_rules.hpp"
#include "imports.hpp"
#include "listing.hpp"
#include "third_release.hpp"
#include "wall_clock.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

/// A topic with two subscribers and a former one. The subscriber "paid" holds an id in each group.
void add_topic(Node& node, const std::string& name, const TopicOptions& options) {
  const Topic topic = node.declare_topic(name, options).value();
  topic.publish("unmatched", {.group_id = "a"}).value();
  topic.subscribe(name + ".all", {.queue = {.deduplication_window = 7 * 24h}}).value();
  topic.subscribe(name + ".former").value();
  const SubscribeOptions paid{.subjects = {"paid.", "refunded."},
                              .queue = {.deduplication_mode = DeduplicationMode::keep_last}};
  topic.subscribe(name + ".paid", paid).value();
  for (const char* group : {"a", "b", "c"})
    topic.publish("paid", {.group_id = group, .deduplication_id = group, .subject = "paid.eu"}).value();
  topic.unsubscribe(name + ".former").value();
  topic.publish("placed", {.group_id = "a", .subject = "placed.eu"}).value();
}

/// Without a window, a replacement takes the place of its holder.
void add_unique_jobs(Node& node, const std::string& name) {
  const QueueOptions options{.deduplication_window = 0s, .deduplication_mode = DeduplicationMode::keep_last};
  const Queue queue = node.create_queue(name, options).value();
  for (const char* id : {"running", "first", "second"}) queue.send(id, {.deduplication_id = id}).value();
  queue.cancel_running(queue.receive({.wait = 30s}).value().at(0).id()).value();
  queue.send("replaces the first", {.deduplication_id = "first"}).value();
  queue.put_schedule("nightly", {.specification = "0 3 * * *", .message = {.deduplication_id = "report"}})
      .value();
}

void add_bulk_actions(Node& node, const std::string& prefix) {
  const Queue source = node.create_queue(prefix + "source", {.dead_letter_queue = prefix + "dead"}).value();
  for (const char* reason : {"retried", "deleted", "kept"}) {
    source.send(reason).value();
    source.receive({.wait = 30s}).value().at(0).reject(reason).value();
  }
  const Queue dead = node.open_queue(prefix + "dead").value();
  for (const auto& [reason, act] :
       {std::pair("retried", &retry_dead_letters), {"deleted", &delete_dead_letters}}) {
    DeadLetterOptions step{.filter = {.reason = reason},
                           .cursor = count_dead_letters(dead).value().progress.snapshot};
    while (!step.cursor.empty()) step.cursor = act(dead, step).value().progress.next;
  }
}

void add_fourth_content(Node& node, const std::string& half) {
  third_release().add_content(node, half);
  const std::string prefix = "fourth." + half;
  add_topic(node, prefix + "spread",
            {.type = QueueType::fifo, .partitions = 2, .placement = QueuePlacement::spread});
  add_topic(node, prefix + "orders", {});
  node.declare_topic(prefix + "deleted").value();
  node.delete_topic(prefix + "deleted").value();
  add_unique_jobs(node, prefix + "unique");
  add_bulk_actions(node, prefix);
  exercise_corrected_rules(node, prefix + "rules.");
  // Up to 0.5.0 this longer delay is capped. It is not among the situations above, because the leader's
  // release decides that, not the entry's version.
  const Queue postponed = node.open_queue(prefix + "rules.postponed").value();
  postponed.send("delayed", {.delay = 72h, .deduplication_id = "delayed"}).value();
}

void print_topics(Node& node, const std::string& prefix) {
  for (const TopicDescription& topic : node.list_topics({.prefix = prefix}).value()) {
    const TopicStatistics counts = node.open_topic(topic.name).value().statistics().value();
    fmt::print("topic {} type {} partitions {} placement {} published {} unmatched {}\n", topic.name,
               static_cast<int>(topic.type), topic.partitions, static_cast<int>(topic.placement),
               counts.published, counts.unmatched);
    for (const Subscription& one : topic.subscriptions) {
      fmt::print("  subscriber {} subjects '{}' mode {} drops {}\n", one.queue, fmt::join(one.subjects, " "),
                 static_cast<int>(one.deduplication_mode), one.drops_oldest);
    }
  }
}

/// Sends each id again. The counters show whether a message held it.
void print_held_ids(const Queue& queue, const std::vector<std::string>& ids) {
  fmt::print("held ids of {}\n", queue.name());
  for (const std::string& id : ids) {
    const Sent sent = queue.send("again", {.deduplication_id = id}).value();
    fmt::print("  {}: deduplicated {} cancelled {}\n", id, sent.deduplicated,
               queue.statistics().value().cancelled);
  }
}

/// New calls follow the rules of the version that runs, so these use only rules that have not been corrected.
void print_fourth_behaviour(Node& node, const std::string& prefix, bool is_imported) {
  const auto queue = [&](const std::string& name) { return node.open_queue(prefix + name).value(); };
  print_topics(node, prefix);
  for (const std::string name : {"orders", "spread"}) {
    const SendOptions refund{.group_id = "b", .deduplication_id = "b", .subject = "refunded.eu"};
    const Published published = node.open_topic(prefix + name).value().publish("refunded", refund).value();
    fmt::print("published to {} queues\n", published.queues);
    print_listing(node, prefix + name);
  }
  for (const Delivery& one : queue("orders.all").receive({.max_messages = 10}).value())
    fmt::print("delivered '{}' with the subject '{}'\n", one.body(), one.subject());
  for (const std::string name : {"rules.keep_first", "rules.keep_last"}) {
    print_held_ids(queue(name), {"leased", "nacked", "released", "waiting", "repeated", "free"});
    print_held_ids(queue(name + "_prefetched"), {"a", "b", "c"});
  }
  print_held_ids(queue("unique"), {"running", "first", "second"});
  const Queue postponed = queue("rules.postponed");
  const Sent again = postponed.send("delayed again", {.delay = 24h, .deduplication_id = "delayed"}).value();
  const MessageSummary capped = postponed.get(again.id).value();
  // An import resets the latest due time (S97).
  if (!is_imported && capped.due_at.value() >= capped.sent_at + 24h)
    fmt::print("the stored latest due time is lost\n");
  print_rule_outcomes(node, prefix + "rules.postponed");
  const ScheduleOptions nightly = read_schedule(queue("unique"), "nightly").value().value();
  fmt::print("the schedule has the id '{}'\n", nightly.message.deduplication_id);
}

void print_fourth_content(Node& node, const std::string& half) {
  third_release().print_content(node, half);
  print_listing(node, "fourth." + half, written_at + 20min);
  print_fourth_behaviour(node, "fourth." + half, /*is_imported=*/false);
}

void print_fourth_import(Node& node, const std::string& half) {
  third_release().print_imported(node, half);
  print_fourth_behaviour(node, "fourth." + half, /*is_imported=*/true);
}

}  // namespace

Release fourth_release() {
  return {.name = "fourth",
          .configure_peer = third_release().configure_peer,
          .add_content = add_fourth_content,
          .print_content = print_fourth_content,
          .print_imported = print_fourth_import,
          .closes_last_peer = true};
}

}  // namespace compatibility
