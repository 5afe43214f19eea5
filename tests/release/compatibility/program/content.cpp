#include "content.hpp"

#include <fmt/format.h>

#include <chrono>
#include <peerq/client.hpp>

#include "listing.hpp"
#include "support/eventually.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

constexpr auto ten_years = 3'650 * 24h;
constexpr auto one_week = 7 * 24h;

/// Sends a message to a queue that has no other to deliver, and leases it for 12 hours.
Delivery send_and_lease(const Queue& queue, std::string_view body, const SendOptions& options = {}) {
  queue.send(body, options).value();
  return queue.receive({.wait = 30s, .visibility_timeout = 12h}).value().at(0);
}

/// Returns the receipt of the message in flight.
std::string add_message_states(QueueService& service, const std::string& prefix) {
  const Queue queue =
      service
          .create_queue(prefix + "states", {.max_receives = 3,
                                            .retry = {.base = 3h, .cap = 12h, .factor_thousandths = 1'500},
                                            .tags = {{"team", "billing"}}})
          .value();
  send_and_lease(queue, "deleted").erase().value();
  send_and_lease(queue, "parked").reject("unreadable").value();
  send_and_lease(queue, "waits for a retry").nack({.reason = "busy"}).value();
  const Delivery in_flight = send_and_lease(queue, "in flight");
  in_flight.extend(11h).value();
  send_and_lease(queue, "released").release().value();
  queue.cancel(queue.send("cancelled").value().id).value();
  queue.send("delayed", {.delay = ten_years}).value();
  queue.send("due in ten minutes", {.delay = 10min}).value();
  queue.send("expires in ten minutes", {.time_to_live = 10min}).value();
  queue.send("expires in ten years", {.time_to_live = ten_years}).value();
  queue.send("").value();
  queue.send(std::string("\0\xff\r\n", 4)).value();
  std::string large;
  for (int i = 0; large.size() < 100'000; ++i) large += fmt::format("{} ", i % 1'000);
  queue.send(large).value();
  queue
      .send("with metadata", {.attributes = {{"type", "order"}, {"empty", ""}},
                              .reply_to = "replies",
                              .correlation_id = "c-17",
                              .priority = 8})
      .value();
  return in_flight.receipt();
}

void add_groups(QueueService& service, const std::string& prefix) {
  const Queue queue = service
                          .create_queue(prefix + "fifo", {.type = QueueType::fifo,
                                                          .max_receives = 2,
                                                          .poison = Poison::park_group,
                                                          .deduplication_window = one_week,
                                                          .deduplication_scope = DeduplicationScope::group})
                          .value();
  send_and_lease(queue, "leased 0", {.group_id = "leased"});
  send_and_lease(queue, "retrying 0", {.group_id = "retrying"}).nack({.delay = one_week}).value();
  send_and_lease(queue, "parked 0", {.group_id = "parked"}).nack({.delay = 0s, .reason = "poison"}).value();
  if (keeps_format()) {
    queue.park_group("parked").value();
  } else {
    queue.receive({.wait = 30s}).value().at(0).nack({.reason = "still poison"}).value();
  }
  queue.pause_group("paused").value();
  for (int i = 1; i <= 3; ++i) {
    for (const char* group : {"leased", "retrying", "parked", "paused", "open"})
      queue.send(fmt::format("{} {}", group, i), {.group_id = group, .deduplication_id = std::to_string(i)})
          .value();
  }
}

void add_dead_letters(QueueService& service, const std::string& prefix) {
  const Queue source =
      service.create_queue(prefix + "source", {.max_receives = 1, .dead_letter_queue = prefix + "dead"})
          .value();
  send_and_lease(source, "redriven").reject("fixed since").value();
  send_and_lease(source, "rejected").reject("bad address").value();
  send_and_lease(source, "out of attempts").nack({.reason = "timed out"}).value();
  const Queue dead = service.open_queue(prefix + "dead").value();
  dead.redrive({.max_messages = 1}).value();
  test::wait_until("the redrive has finished",
                   [&] { return dead.redrive_status().value().value().finished; });
}

/// One queue for each remaining option, with the same six messages in each.
void add_queue_kinds(QueueService& service, const std::string& prefix) {
  const DeliveryWindow sunday_night{.zone = "Europe/Berlin", .from = 3h, .to = 3h + 1min, .days = 0x40};
  const std::vector<std::pair<std::string, QueueOptions>> kinds{
      {"aging", {.priority_aging = one_week}},
      {"blocking", {.max_message_size = 1'000, .max_bytes = 5'000, .overflow = Overflow::block}},
      {"bounded", {.max_messages = 4, .overflow = Overflow::drop_oldest}},
      {"by_content", {.deduplication_window = one_week, .content_based_deduplication = true}},
      {"capped", {.max_in_flight = 3, .max_in_flight_per_group = 2}},
      {"defaults",
       {.visibility_timeout = 1h, .max_lease_time = 2h, .delay = one_week, .time_to_live = ten_years}},
      {"deleted", {}},
      {"group_rate", {.group_rate = {.per_second_thousandths = 1, .burst = 1}}},
      {"interval", {.durability = Durability::interval, .sync_interval = 1ms}},
      {"memory", {.durability = Durability::memory}},
      {"partitioned", {.partitions = 4}},
      {"paused", {}},
      {"purged", {}},
      {"rate", {.rate = {.per_second_thousandths = 1, .burst = 3}}},
      {"retention", {.retention = 10min}},
      {"updated", {}},
      {"weighted", {.priority_mode = PriorityMode::weighted}},
      {"window", {.windows = {sunday_night}}}};
  std::vector<Message> messages;
  for (int i = 0; i < 6; ++i)
    messages.push_back(
        {fmt::format("message {}", i),
         {.priority = static_cast<std::uint8_t>(i % 3 * 4), .group_id = i % 2 == 0 ? "even" : "odd"}});
  for (const auto& [name, options] : kinds) {
    const Queue queue = service.create_queue(prefix + name, options).value();
    for (const Message& message : messages) queue.send(message.body, message.options).value();
  }
  const auto queue = [&](const char* name) { return service.open_queue(prefix + name).value(); };
  queue("paused").pause().value();
  queue("purged").purge().value();
  queue("purged").send("after the purge").value();
  queue("rate").receive_and_delete().value();
  service.update_queue(prefix + "updated", QueueOptions{.max_receives = 9, .tags = {{"version", "2"}}})
      .value();
  service.delete_queue(prefix + "deleted").value();
}

void add_schedules(QueueService& service, const std::string& prefix) {
  const Queue queue = service.create_queue(prefix + "scheduled").value();
  queue.put_schedule("interval", {.specification = "every 25m", .missed = MissedRuns::all, .body = "tick"})
      .value();
  queue
      .put_schedule("leap_day", {.specification = "0 3 29 2 *",
                                 .zone = "America/New_York",
                                 .missed = MissedRuns::none,
                                 .body = "leap"})
      .value();
  queue.put_schedule("removed", {.specification = "@yearly"}).value();
  queue.remove_schedule("removed").value();
}

/// Returns the ids of the session and of the request.
Attributes add_session(QueueService& service, const std::string& prefix) {
  const Queue queue = service.create_queue(prefix + "requests").value();
  const Session session = service.open_session({.idle = 24h}).value();
  const Queue replies = session.reply_queue().value();
  const Sent request =
      queue.send_request("question", {.message = {.reply_to = replies.name()}, .timeout = one_week}).value();
  const Delivery question = queue.receive({.wait = 30s}).value().at(0);
  question.reply("reply").value();
  service.transact(Transaction().done(question, "answer").send(queue, "from a transaction")).value();
  queue.in(session.request(7)).send("sent once").value();
  return {{"session", to_string(session.id())}, {"request", to_string(request.id)}};
}

void add_users(QueueService& service, const std::string& prefix) {
  service.add_user(prefix + "admin", {.password = "admin password", .administrator = true}).value();
  service.add_user(prefix + "producer", {.password = "first password"}).value();
  service.update_user(prefix + "producer", {.password = "producer password"}).value();
  service.grant(prefix + "producer", prefix + "*", Right::send | Right::look).value();
  service.revoke(prefix + "producer", prefix + "*", Right::look).value();
  service.grant(prefix + "producer", prefix + "fifo", Right::receive).value();
  service.add_user(prefix + "removed", {.password = "removed password"}).value();
  service.remove_user(prefix + "removed").value();
}

/// Holds the receipt and ids that `populate` got. Its name has no prefix, because its content is not fixed.
Queue notes_queue(QueueService& service, const std::string& prefix) {
  return service.create_queue("notes." + prefix + "ids").value();
}

template <class T>
std::string_view outcome_of(const Result<T>& result) {
  return result ? "ok" : name_of(result.error().code);
}

void print_deliveries(const Queue& queue) {
  fmt::print("deliveries of {}\n", queue.name());
  const ReceiveOptions options{.max_messages = 100, .visibility_timeout = 12h};
  for (const Delivery& one : queue.receive(options).value()) {
    fmt::print("  '{}' attempt {} receives {} reply_to '{}' correlation '{}'\n", printable(one.body()),
               one.attempt(), one.receive_count(), one.reply_to(), one.correlation_id());
  }
}

}  // namespace

void populate(QueueService& service, const std::string& prefix) {
  Attributes notes = add_session(service, prefix);
  notes["receipt"] = add_message_states(service, prefix);
  add_groups(service, prefix);
  add_dead_letters(service, prefix);
  add_queue_kinds(service, prefix);
  add_schedules(service, prefix);
  add_users(service, prefix);
  notes_queue(service, prefix).send("", {.attributes = notes}).value();
}

void print_behaviour(QueueService& service, const std::string& prefix) {
  const Attributes notes = notes_queue(service, prefix).peek().value().at(0).attributes;
  const auto queue = [&](const char* name) { return service.open_queue(prefix + name).value(); };
  fmt::print("receipt: already gone {}\n", queue("states").erase(notes.at("receipt")).value().already_gone);
  fmt::print("kicked {}\n", queue("states").kick_all().value());
  const SendOptions repeated{.group_id = "open", .deduplication_id = "2"};
  fmt::print("deduplicated by id {}\n", queue("fifo").send("again", repeated).value().deduplicated);
  fmt::print("deduplicated by content {}\n", queue("by_content").send("message 0").value().deduplicated);
  queue("fifo").resume_parked_group("parked").value();

  const Session session = service.open_session(parse_session_id(notes.at("session")).value()).value();
  queue("requests").in(session.request(7)).send("sent once").value();
  fmt::print("reply '{}'\n", session.reply_queue().value().receive().value().at(0).body());
  fmt::print("outcome '{}'\n",
             queue("requests").outcome(parse_message_id(notes.at("request")).value()).value().result);

  for (const QueueDescription& one : service.list_queues({.prefix = prefix}).value()) {
    // Creating a queue again with its own options must find it unchanged.
    print_deliveries(service.create_queue(one.name, one.options).value());
  }
}

void print_logins(const std::string& address, const std::string& prefix) {
  for (const std::string user : {"admin", "producer", "removed"}) {
    auto client = Client::connect(
        {address},
        {.credentials = {.user = prefix + user, .password = user + " password"}, .connect_timeout = 60s});
    fmt::print("login of {}: {}\n", prefix + user, outcome_of(client));
    if (!client) continue;
    const Queue queue = client->open_queue(prefix + "updated").value();
    fmt::print("  send {}", outcome_of(queue.send("from a user")));
    fmt::print(", statistics {}\n", outcome_of(queue.statistics()));
    client->close().value();
  }
}

}  // namespace compatibility
