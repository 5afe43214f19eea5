#include "fifth_release.hpp"

#include <fmt/format.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <peerq/client.hpp>
#include <peerq/dead_letter_search.hpp>
#include <peerq/detail/declaration_support.hpp>
#include <peerq/server.hpp>
#include <peerq/transports/inproc.hpp>
#include <peerq/version.hpp>
#include <stdexcept>

#include "content.hpp"
#include "fourth_release.hpp"
#include "imports.hpp"
#include "listing.hpp"
#include "support/eventually.hpp"
#include "wall_clock.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

/// Repeats keys in a send, a batch and a transaction. The holder of "running" is in flight, so it has given
/// up its key.
void add_keyed_jobs(Node& node, const std::string& name, DeduplicationMode mode) {
  const Queue queue = node.create_queue(name, {.deduplication_mode = mode}).value();
  queue.send("old running", {.unique_key = "running"}).value();
  queue.receive({.wait = 30s, .visibility_timeout = 12h}).value();
  for (const std::string key : {"sent", "batched", "transacted", "cancelled"})
    queue.send("old " + key, {.unique_key = key}).value();
  queue.send("new sent", {.unique_key = "sent"}).value();
  send_batch(queue, std::vector<Message>(2, {"new batched", {.unique_key = "batched"}}));
  node.transact(Transaction().send(queue, "new transacted", {.unique_key = "transacted"})).value();
  queue.cancel_by_key("cancelled").value();
  queue.put_schedule("nightly", {.specification = "0 3 * * *", .message = {.unique_key = "report"}}).value();
}

/// Two groups of a spread queue hold the same key, and a third has held it.
void add_keyed_groups(Node& node, const std::string& name) {
  const QueueOptions options{.type = QueueType::fifo,
                             .partitions = 2,
                             .deduplication_scope = DeduplicationScope::group,
                             .placement = QueuePlacement::spread,
                             .deduplication_mode = DeduplicationMode::keep_first};
  const Queue queue = node.create_queue(name, options).value();
  for (const char* body : {"old", "new"}) {
    for (const char* group : {"a", "b", "c"})
      queue.send(body, {.group_id = group, .unique_key = "job"}).value();
  }
  queue.cancel_by_key("job", "c").value();
}

/// A topic that is created together with its subscriptions. One subscriber ignores the keys.
void add_subscribed_topic(Node& node, const std::string& name) {
  node.create_queue(name + ".every").value();
  node.create_queue(name + ".first", {.deduplication_mode = DeduplicationMode::keep_first}).value();
  const std::string warning =
      detail::declare_subscribed_topic(node, name, {}, {{name + ".every", {}}, {name + ".first", {"edit."}}})
          .value();
  if (!warning.empty()) throw std::runtime_error(warning);
  const Topic topic = node.open_topic(name).value();
  for (int edit = 1; edit <= 3; ++edit)
    topic.publish(fmt::format("edit {}", edit), {.subject = "edit.home", .unique_key = "page"}).value();
}

/// Starts `count` calls without waiting between them, so that a client coalesces them.
template <class Start>
void pipeline_calls(std::size_t count, Start start) {
  const auto succeeded = std::make_shared<std::atomic<std::size_t>>(0);
  for (std::size_t i = 0; i < count; ++i) {
    start(i, [succeeded](const auto& result) {
      if (result) ++*succeeded;
    });
  }
  test::wait_until("all pipelined calls have succeeded", [&] { return *succeeded == count; });
}

/// A client sends 100 messages one by one, of which the last 10 repeat a key, and deletes the first 80. The
/// queue "notes.NAME" records how many requests carried the sends.
void add_coalesced_calls(Node& node, const std::string& name) {
  constexpr std::size_t sends = 100;
  const auto transport = make_inproc_transport();
  const Server server = Server::start(node, {"inproc://server"}, {.transports = {transport}}).value();
  Client client = Client::connect({"inproc://server"}, {.transports = {transport}}).value();
  const Queue queue =
      client.create_queue(name, {.deduplication_mode = DeduplicationMode::keep_first}).value();

  const std::uint64_t before = node.metrics().value().send_latency.count;
  pipeline_calls(sends, [&](std::size_t i, const auto& answer) {
    const std::string key = fmt::format("key {}", i < 90 ? i : i - 10);
    queue.send_async(fmt::format("send {}", i), {.unique_key = key}, answer);
  });
  const std::uint64_t requests = node.metrics().value().send_latency.count - before;
  // The release counted a coalesced batch as one request. Later versions count each of its calls.
  if (version().starts_with("0.4.") && (requests == 0 || requests > sends / 2))
    throw std::runtime_error(fmt::format("the sends were not coalesced: they took {} requests", requests));
  client.create_queue("notes." + name).value().send(std::to_string(requests)).value();

  const std::vector<Delivery> leased = queue.receive({.max_messages = 80, .visibility_timeout = 1h}).value();
  pipeline_calls(leased.size(),
                 [&](std::size_t i, const auto& answer) { queue.erase_async(leased[i], answer); });
  client.close().value();
}

/// A job finds the next queue full so often that its consumer releases it with a delay (S94).
void add_delayed_release(Node& node, const std::string& prefix) {
  const Queue full =
      node.create_queue(prefix + "full", {.max_messages = 1U, .overflow = Overflow::block}).value();
  full.send("takes the room").value();
  const Queue jobs = node.create_queue(prefix + "held_back", {.max_receives = 2}).value();
  jobs.send("held back").value();
  Consumer consumer(jobs, {}, [&](const Delivery& job) {
    node.transact(Transaction().erase(job).send(full, "does not fit")).value();
    return done;
  });
  test::wait_until("the job is delayed", [&] { return jobs.statistics().value().delayed == 1; });
  consumer.stop(30s);
}

void add_parked_actions(Node& node, const std::string& name) {
  const Queue queue = node.create_queue(name).value();
  for (const char* reason : {"retried", "deleted", "kept"}) {
    queue.send(reason).value();
    queue.receive({.wait = 30s}).value().at(0).reject(reason).value();
  }
  for (const auto& [reason, act] :
       {std::pair("retried", &retry_dead_letters), {"deleted", &delete_dead_letters}}) {
    DeadLetterOptions step{.filter = {.exact_reason = reason, .parked = true}};
    step.cursor = count_dead_letters(queue, step).value().progress.snapshot;
    while (!step.cursor.empty()) step.cursor = act(queue, step).value().progress.next;
  }
}

void add_full_redrive(Node& node, const std::string& prefix) {
  const Queue target = node.create_queue(prefix + "redrive_target").value();
  const Queue dead = node.create_queue(prefix + "redriven").value();
  dead.send("no dead letter").value();
  dead.redrive({.target = target.name(), .all_messages = true}).value();
  test::wait_until("the redrive has finished",
                   [&] { return dead.redrive_status().value().value().finished; });
}

/// Deletes a dead-letter queue that has more sources than one entry handles (S118). The first and the last
/// source stay. The queue has no schedules, because erasing those in slices would cause a checkpoint.
void add_sliced_deletion(Node& node, const std::string& prefix) {
  constexpr int count = 66;
  const Queue dead = node.create_queue(prefix + "sliced").value();
  const auto source = [&](int number) { return fmt::format("{}source{}", prefix, number); };
  for (int number = 1; number <= count; ++number)
    node.create_queue(source(number), {.dead_letter_queue = dead.name()}).value();
  node.delete_queue(dead.name(), {.force = true}).value();
  for (int number = 2; number < count; ++number) node.delete_queue(source(number)).value();
}

void add_fifth_content(Node& node, const std::string& half) {
  const std::string prefix = "fifth." + half;
  // This comes first, because it leaves the data shard so quiet that a peer may write a checkpoint.
  add_sliced_deletion(node, prefix);
  fourth_release().add_content(node, half);
  add_keyed_jobs(node, prefix + "keep_first", DeduplicationMode::keep_first);
  add_keyed_jobs(node, prefix + "keep_last", DeduplicationMode::keep_last);
  add_keyed_groups(node, prefix + "groups");
  add_subscribed_topic(node, prefix + "edits");
  add_coalesced_calls(node, prefix + "coalesced");
  add_delayed_release(node, prefix);
  add_parked_actions(node, prefix + "parked");
  add_full_redrive(node, prefix);
}

/// Prints each queue's count of duplicates, and the keys that its messages hold.
void print_keys(Node& node, const std::string& prefix) {
  for (const QueueDescription& one : node.list_queues({.prefix = prefix}).value()) {
    const Queue queue = node.open_queue(one.name).value();
    fmt::print("duplicates of {}: {}\n", one.name, queue.duplicates().value());
    const ListPage page = queue.list({.max_messages = 1'000}).value();
    for (const MessageSummary& message : page.messages) {
      const std::string key = queue.unique_key_of(message.id).value();
      if (!key.empty()) fmt::print("  '{}' holds the key '{}'\n", message.body, key);
    }
  }
}

/// Uses the stored keys, schedules and subscriptions, and prints the keys before and after.
void print_fifth_behaviour(Node& node, const std::string& prefix) {
  const auto queue = [&](const char* name) { return node.open_queue(prefix + name).value(); };
  print_keys(node, prefix);
  for (const char* name : {"keep_first", "keep_last"}) {
    fmt::print("keys of {}\n", prefix + name);
    for (const char* key : {"running", "sent", "cancelled"}) {
      const Sent sent = queue(name).send("again", {.unique_key = key}).value();
      fmt::print("  {}: deduplicated {}\n", key, sent.deduplicated);
    }
    fmt::print("  batched: already gone {}\n", queue(name).cancel_by_key("batched").value().already_gone);
    // In these modes, a schedule stores its key as a deduplication id.
    const ScheduleOptions nightly = read_schedule(queue(name), "nightly").value().value();
    fmt::print("  the schedule has the key '{}'\n", nightly.message.deduplication_id);
  }
  for (const char* group : {"a", "c"}) {
    const Deleted cancelled = queue("groups").cancel_by_key("job", group).value();
    fmt::print("the key of the group {}: already gone {}\n", group, cancelled.already_gone);
  }
  const Topic edits = node.open_topic(prefix + "edits").value();
  for (const char* subject : {"edit.home", "visit.home"}) {
    const Published published = edits.publish("again", {.subject = subject, .unique_key = "page"}).value();
    fmt::print("published {} to {} queues\n", subject, published.queues);
  }
  const Queue notes = node.open_queue("notes." + prefix + "coalesced").value();
  fmt::print("the coalesced sends took {} requests\n", notes.peek().value().at(0).body);
  print_keys(node, prefix);
}

/// The release printed the expected listing itself, so these counts follow from the calls above instead.
void check_duplicates(Node& node, const std::string& prefix) {
  for (const auto& [name, expected] : {std::pair("keep_first", 4U),
                                       {"keep_last", 0U},
                                       {"groups", 3U},
                                       {"edits.every", 0U},
                                       {"edits.first", 2U},
                                       {"coalesced", 10U}}) {
    const std::uint64_t found = node.open_queue(prefix + name).value().duplicates().value();
    if (found != expected)
      throw std::runtime_error(fmt::format("{}{} has {} duplicates, not {}", prefix, name, found, expected));
  }
}

void print_fifth_content(Node& node, const std::string& half) {
  print_keys(node, "fourth." + half);
  fourth_release().print_content(node, half);
  const std::string prefix = "fifth." + half;
  check_duplicates(node, prefix);
  print_listing(node, prefix, written_at + 20min);
  print_fifth_behaviour(node, prefix);
}

void print_fifth_import(Node& node, const std::string& half) {
  fourth_release().print_imported(node, half);
  print_fifth_behaviour(node, "fifth." + half);
}

}  // namespace

Release fifth_release() {
  Release release = fourth_release();
  release.name = "fifth";
  release.add_content = add_fifth_content;
  release.print_content = print_fifth_content;
  release.print_imported = print_fifth_import;
  return release;
}

}  // namespace compatibility
