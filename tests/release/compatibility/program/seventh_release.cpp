#if __has_include(<peerq/import.hpp>)
#include "seventh_release.hpp"

#include <fmt/format.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <memory>
#include <optional>
#include <peerq/bridge.hpp>
#include <peerq/client.hpp>
#include <peerq/server.hpp>
#include <peerq/transports/inproc.hpp>

#include "content.hpp"
#include "fifth_release.hpp"
#include "listing.hpp"
#include "sixth_release.hpp"
#include "support/eventually.hpp"
#include "wall_clock.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

Delivery take_lease(const Queue& queue, Milliseconds length = 12h) {
  return queue.receive({.wait = 30s, .visibility_timeout = length}).value().at(0);
}

/// Two users have only the right `send`, and one of them makes two requests (S77). The queue
/// "notes.PREFIXrequests" holds the ids of the finished request and of the open one.
void add_private_requests(Node& node, const std::string& prefix) {
  const Queue queue = node.create_queue(prefix + "requests").value();
  for (const std::string& user : {prefix + "requester", prefix + "stranger"}) {
    node.add_user(user, {.password = user}).value();
    node.grant(user, queue.name(), Right::send).value();
  }
  Attributes ids;
  as_user(node, prefix + "requester", [&](Client& client) {
    const Queue requests = client.open_queue(queue.name()).value();
    for (const char* body : {"finished", "open"})
      ids[body] = to_string(requests.send_request(body, {.timeout = 168h}).value().id);
  });
  take_lease(queue).done("the old answer").value();
  node.create_queue("notes." + queue.name()).value().send("", {.attributes = ids}).value();
}

/// A consumer still runs a job whose lease has expired nine times in a row, but not after ten (S71).
constexpr std::array expiries_in_a_row{9, 10};

void add_expired_leases(Node& node, const std::string& prefix) {
  for (const int count : expiries_in_a_row) {
    const Queue queue = node.create_queue(fmt::format("{}expired_{}", prefix, count)).value();
    queue.send("kills its worker").value();
    for (int i = 0; i < count; ++i) take_lease(queue, 1ms);
    test::wait_until("the last lease has expired", [&] { return queue.statistics().value().ready == 1; });
  }
}

/// Rejects park two groups (S45). The first message of one expires before the files are read, and the other
/// has a second message in flight, which returns.
void add_rejected_groups(Node& node, const std::string& name, QueuePlacement placement) {
  const Queue queue = node.create_queue(name, {.type = QueueType::fifo, .placement = placement}).value();
  queue.send("expires", {.time_to_live = 10min, .group_id = "expired"}).value();
  take_lease(queue).reject("too late").value();
  queue.send("follows", {.group_id = "expired"}).value();
  for (const char* step : {"step 1", "step 2", "step 3"}) queue.send(step, {.group_id = "rejected"}).value();
  queue.receive({.max_messages = 2, .visibility_timeout = 12h}).value().at(0).reject("unreadable").value();
  queue.send("not rejected yet", {.group_id = "open"}).value();
}

/// A bridge brings a message whose time-to-live lies between those of the subscribers (S104).
void add_bridged_lifetime(Node& node, const std::string& name) {
  const Topic topic = node.declare_topic(name).value();
  topic.subscribe(name + ".short", {.queue = {.time_to_live = 48h}}).value();
  topic.subscribe(name + ".long", {.queue = {.time_to_live = 720h}}).value();
  const Queue source = node.create_queue(name + ".source").value();
  source.send("lives for a week", {.time_to_live = 168h}).value();

  const auto transport = make_inproc_transport();
  const Server server = Server::start(node, {"inproc://server"}, {.transports = {transport}}).value();
  Bridge bridge(source,
                {.addresses = {"inproc://server"}, .queue = name, .client = {.transports = {transport}}});
  test::wait_until("the message has crossed", [&] { return source.statistics().value().deleted == 1; });
  bridge.stop(60s).value();
}

/// A replacement takes a longer delay from each subscriber, and so starts their windows again (S97).
void add_delayed_replacement(Node& node, const std::string& name) {
  const Topic topic = node.declare_topic(name).value();
  for (const auto delay : {48h, 96h}) {
    const QueueDeclaration options{.delay = delay, .deduplication_mode = DeduplicationMode::keep_last};
    topic.subscribe(fmt::format("{}.after_{}h", name, delay.count()), {.queue = options}).value();
  }
  topic.publish("replaced", {.delay = 2h, .unique_key = "key"}).value();
  topic.publish("replacement", {.unique_key = "key"}).value();
}

/// A fourth peer joins, becomes the home of a `memory` queue, and leaves, which moves the queue (S82).
void add_moved_home(Node& node, const std::string& name, ClusterOptions cluster) {
  cluster.address = "inproc://peer4";
  node.add_peer(cluster.address).value();
  Node home = Node::open({.data_dir = "peer4", .cluster = cluster}).value();
  const Queue queue = home.declare_queue_when_ready(name, {.durability = Durability::memory}).value();
  queue.send("lost with its home").value();
  const std::uint64_t first_home = queue.options().value().home;
  home.leave_cluster(5min).value();
  home.close(60s).value();
  std::filesystem::remove_all("peer4");
  test::wait_until("the queue has a new home, and the replicas are in place", [&] {
    const ClusterStatus status = node.cluster_status().value();
    return status.is_settled() && status.peers.size() == peer_names.size() &&
           node.describe_queue(name).value().options.home != first_home;
  });
}

void add_seventh_content(Node& node, const std::string& half, const std::optional<ClusterOptions>& cluster) {
  const std::string prefix = "seventh." + half;
  // A joining peer causes checkpoints, which must not cover the other half.
  if (cluster && half == "checkpointed.") add_moved_home(node, prefix + "moved_home", *cluster);
  fifth_release().add_content(node, half);
  add_private_requests(node, prefix);
  add_expired_leases(node, prefix);
  if (!keeps_format()) {
    add_rejected_groups(node, prefix + "steps", QueuePlacement::shared);
    add_rejected_groups(node, prefix + "spread_steps", QueuePlacement::spread);
  }
  add_bridged_lifetime(node, prefix + "bridged");
  add_delayed_replacement(node, prefix + "replaced");

  const Queue orders = node.create_queue(prefix + "orders",
                                         {.deduplication_window = 168h, .content_based_deduplication = true})
                           .value();
  for (const char* subject : {"paid", "refunded"}) orders.send("order 1", {.subject = subject}).value();
  take_lease(orders).release_in(48h).value();
}

/// Finishes the open request. Only the requester may read the outcomes.
void print_private_outcomes(Node& node, const std::string& prefix) {
  const Queue queue = node.open_queue(prefix + "requests").value();
  const Attributes ids = node.open_queue("notes." + queue.name()).value().peek().value().at(0).attributes;
  take_lease(queue).done("the new answer").value();
  for (const char* user : {"requester", "stranger"}) {
    as_user(node, prefix + user, [&](Client& client) {
      const Queue requests = client.open_queue(queue.name()).value();
      for (const auto& [name, id] : ids) {
        const auto outcome = requests.outcome(parse_message_id(id).value());
        fmt::print("the {} request, for the {}: {}\n", name, user,
                   outcome ? std::string_view(outcome->result) : name_of(outcome.error().code));
      }
    });
  }
}

void print_crashed_jobs(Node& node, const std::string& prefix) {
  for (const int count : expiries_in_a_row) {
    const Queue queue = node.open_queue(fmt::format("{}expired_{}", prefix, count)).value();
    Consumer consumer(queue, {}, [](const Delivery&) { return done; });
    QueueStatistics after;
    test::wait_until("the consumer has settled the job", [&] {
      after = queue.statistics().value();
      return after.deleted + after.parked == 1;
    });
    consumer.stop(60s);
    fmt::print("a consumer of {}: deleted {} parked {}\n", queue.name(), after.deleted, after.parked);
  }
}

/// Rejects the message of the open group, and resumes the group "rejected".
void print_rejected_groups(const Queue& queue) {
  fmt::print("groups of {}, whose policy is '{}'\n", queue.name(),
             queue.options().value().tags["peerq:poison"]);
  const Delivery job = take_lease(queue);
  fmt::print("  rejecting '{}' parks its group: {}\n", job.body(), job.reject("again").value().group_parked);
  queue.resume_parked_group("rejected").value();
}

/// Uses the content, and then takes all that each queue delivers.
void print_seventh_behaviour(Node& node, const std::string& prefix) {
  const auto queue = [&](const char* name) { return node.open_queue(prefix + name).value(); };
  print_crashed_jobs(node, prefix);
  for (const char* name : {"steps", "spread_steps"}) print_rejected_groups(queue(name));
  for (const char* subject : {"paid", "shipped"}) {
    const Sent sent = queue("orders").send("order 1", {.subject = subject}).value();
    fmt::print("the order with the subject {}: deduplicated {}\n", subject, sent.deduplicated);
  }
  if (const auto moved = node.open_queue(prefix + "moved_home"); moved.error() != errc::queue_not_found) {
    fmt::print("the moved queue has the home {}\n", moved.value().options().value().home);
    moved->send("to the new home").value();
  }
  for (const QueueDescription& one : node.list_queues({.prefix = prefix}).value()) {
    fmt::print("deliveries of {}\n", one.name);
    const Queue again = node.create_queue(one.name, one.options).value();
    for (const Delivery& job : again.receive({.max_messages = 100, .visibility_timeout = 12h}).value())
      fmt::print("  '{}' subject '{}' receives {}\n", job.body(), job.subject(), job.receive_count());
  }
}

void print_seventh_content(Node& node, const std::string& half) {
  fifth_release().print_content(node, half);
  const std::string prefix = "seventh." + half;
  for (const char* name : {"steps", "spread_steps"}) {
    const Queue queue = node.open_queue(prefix + name).value();
    test::wait_until("the rejected message has expired",
                     [&] { return queue.statistics().value().expired == 1; });
  }
  print_listing(node, prefix, written_at + 20min);
  print_private_outcomes(node, prefix);
  print_seventh_behaviour(node, prefix);
}

void print_seventh_import(Node& node, const std::string& half) {
  fifth_release().print_imported(node, half);
  print_seventh_behaviour(node, "seventh." + half);
}

}  // namespace

Release seventh_release() {
  // The options of the peer that was opened last, with which a further peer can reach the others.
  const auto cluster = std::make_shared<std::optional<ClusterOptions>>();
  Release release = fifth_release();
  release.name = "seventh";
  release.configure_peer = [cluster](ClusterOptions& options, const std::string& name) {
    fifth_release().configure_peer(options, name);
    *cluster = options;
  };
  release.add_content = [cluster](Node& node, const std::string& half) {
    add_seventh_content(node, half, *cluster);
  };
  release.print_content = print_seventh_content;
  release.print_imported = print_seventh_import;
  return release;
}

}  // namespace compatibility
#endif
