#include "corrected_rules.hpp"

#include <fmt/format.h>

#include <atomic>
#include <chrono>
#include <vector>

#include "content.hpp"
#include "listing.hpp"
#include "support/eventually.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

Delivery lease_next(const Queue& queue) {
  return queue.receive({.wait = 30s, .visibility_timeout = 12h}).value().at(0);
}

/// Releases up to 0.5.0 lack `Topic::publish_all`.
template <class AnyTopic>
void publish_all(const AnyTopic& topic, const std::vector<Message>& batch) {
  if constexpr (requires { topic.publish_all(batch); }) {
    topic.publish_all(batch).value();
  } else {
    all_succeeded(topic.publish_batch(batch, {.atomic = true})).value();
  }
}

/// Repeats an id in a send, a batch and a transaction.
void send_duplicates(QueueService& service, const Queue& queue) {
  const SendOptions options{.deduplication_id = "repeated"};
  queue.send("original", options).value();
  queue.send("repeated alone", options).value();
  const std::vector<Message> batch(2, Message{"repeated in a batch", options});
  send_batch(queue, batch);
  service.transact(Transaction().send(queue, "repeated in a transaction", options)).value();
}

/// The consumer handles "a" and never sees "b" and "c". The id "b" is sent again before the stop, and "c"
/// after it.
void stop_prefetching_consumer(const Queue& queue) {
  queue.send("old a", {.deduplication_id = "a"}).value();
  std::atomic<bool> is_handling = false;
  Consumer consumer(queue, {.prefetch = 2, .visibility_timeout = 1h},
                    [&](const Delivery&, const std::stop_token& stop) {
                      is_handling = true;
                      test::wait_until("the consumer stops", [&] { return stop.stop_requested(); });
                      return done;
                    });
  // The consumer of a standard queue may start with any of its messages, so the others are sent only now.
  test::wait_until("the handler runs", [&] { return is_handling.load(); });
  const std::vector<Message> others{{"old b", {.deduplication_id = "b"}},
                                    {"old c", {.deduplication_id = "c"}}};
  send_batch(queue, others);
  const auto in_flight = [&] { return queue.statistics().value().in_flight; };
  test::wait_until("the consumer has prefetched", [&] { return in_flight() == 3; });
  queue.send("new b", {.deduplication_id = "b"}).value();
  consumer.stop(0s);
  test::wait_until("the consumer has settled its messages", [&] { return in_flight() == 0; });
  queue.send("new c", {.deduplication_id = "c"}).value();
}

/// Sends ids again whose holders are leased, nacked, released and still waiting.
void resend_after_leases(const Queue& queue) {
  const std::vector<std::string> ids{"leased", "nacked", "released", "waiting"};
  for (const std::string& id : ids) queue.send("old " + id, {.deduplication_id = id}).value();
  lease_next(queue);
  lease_next(queue).nack({.delay = 48h}).value();
  lease_next(queue).release().value();
  for (const std::string& id : ids) queue.send("new " + id, {.deduplication_id = id}).value();
}

/// Nacks the first of three leased messages of a group, which returns the other two (S44).
void return_fifo_group(const Queue& queue) {
  const auto send = [&](const std::string& age, const std::string& id) {
    queue.send(age + " " + id, {.group_id = "g", .deduplication_id = id}).value();
  };
  for (const char* id : {"a", "b", "c"}) send("old", id);
  const std::vector<Delivery> leased = queue.receive({.max_messages = 3, .visibility_timeout = 1h}).value();
  send("new", "b");
  leased.at(0).nack({.delay = 0s}).value();
  send("new", "c");
}

/// Moves jobs from tomorrow to a time far beyond the deduplication window, in each way to send.
void postpone_jobs(QueueService& service, const Topic& topic, const std::string& name) {
  const SubscribeOptions keep_last{.subjects = {"postponed"},
                                   .queue = {.deduplication_mode = DeduplicationMode::keep_last}};
  const Queue queue = topic.subscribe(name, keep_last).value();
  for (const auto ahead : {24h, 72h}) {
    const auto time = std::chrono::system_clock::now() + ahead;
    const auto at_time = [&](const char* id) {
      return SendOptions{.deliver_at = time, .deduplication_id = id, .subject = "postponed"};
    };
    queue.send("sent", at_time("sent")).value();
    topic.publish("published", at_time("published")).value();
    service.transact(Transaction().send(queue, "transacted", at_time("transacted"))).value();
  }
  queue.send("delayed", {.delay = 24h, .deduplication_id = "delayed"}).value();
}

/// Publishes to full subscribers whose message is in flight, delayed or parked, and to one far above its
/// limit.
void overflow_subscribers(QueueService& service, const Topic& topic, const std::string& prefix) {
  const SubscribeOptions only_newest{.subjects = {"reading"},
                                     .queue = {.max_messages = 1U, .overflow = Overflow::drop_oldest}};
  const SendOptions reading{.subject = "reading"};
  const Queue busy = topic.subscribe(prefix + "busy", only_newest).value();
  busy.send("in flight").value();
  lease_next(busy);
  topic.subscribe(prefix + "delayed", only_newest).value().send("delayed", {.delay = 48h}).value();
  const Queue parked = topic.subscribe(prefix + "parked", only_newest).value();
  parked.send("parked").value();
  lease_next(parked).reject("unreadable").value();
  const Queue backlog = service.create_queue(prefix + "backlog").value();
  send_batch(backlog, std::vector<Message>(100, Message{"old", {}}));
  topic.subscribe(backlog.name(), only_newest).value();

  topic.publish("published alone", reading).value();
  const std::vector<Message> batch(2, Message{"published in a batch", reading});
  publish_all(topic, batch);
  service.transact(Transaction().publish(topic, "published in a transaction", reading)).value();
}

/// One subscriber takes the id for that of a job, and the other for that of a repeated publish.
void publish_edits(const Topic& topic, const std::string& prefix) {
  SubscribeOptions options{.subjects = {"edit"}};
  topic.subscribe(prefix + "every_edit", options).value();
  options.queue.deduplication_mode = DeduplicationMode::keep_last;
  topic.subscribe(prefix + "last_edit", options).value();
  for (int edit = 1; edit <= 5; ++edit)
    topic.publish(fmt::format("edit {}", edit), {.deduplication_id = "page", .subject = "edit"}).value();
}

}  // namespace

void exercise_corrected_rules(QueueService& service, const std::string& prefix) {
  const Queue plain = service.create_queue(prefix + "window").value();
  stop_prefetching_consumer(plain);
  send_duplicates(service, plain);

  const Result<Topic> topic = service.declare_topic(prefix + "topic");
  if (topic.error() == errc::not_supported) return;
  publish_edits(topic.value(), prefix);
  overflow_subscribers(service, topic.value(), prefix);
  postpone_jobs(service, topic.value(), prefix + "postponed");
  for (const auto& [name, mode] : {std::pair("keep_first", DeduplicationMode::keep_first),
                                   {"keep_last", DeduplicationMode::keep_last}}) {
    const QueueOptions options{.deduplication_mode = mode};
    stop_prefetching_consumer(service.create_queue(prefix + name + "_prefetched", options).value());
    const Queue queue = service.create_queue(prefix + name, options).value();
    resend_after_leases(queue);
    send_duplicates(service, queue);
    const QueueOptions fifo{.type = QueueType::fifo, .deduplication_mode = mode};
    return_fifo_group(service.create_queue(prefix + name + "_fifo", fifo).value());
  }
}

void print_rule_outcomes(QueueService& service, const std::string& prefix) {
  print_listing(service, prefix);
  for (const QueueDescription& one : service.list_queues({.prefix = prefix}).value()) {
    const ListPage page = service.open_queue(one.name).value().list().value();
    for (const MessageSummary& message : page.messages) {
      if (message.status != MessageStatus::delayed) continue;
      const auto wait = std::chrono::round<std::chrono::days>(message.due_at.value() - message.sent_at);
      fmt::print("'{}' in {} is due on day {}\n", message.body, one.name, wait.count());
    }
  }
}

}  // namespace compatibility
