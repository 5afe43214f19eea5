#include "third_release.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <peerq/sqs_rules.hpp>
#include <set>

#include "imports.hpp"
#include "listing.hpp"
#include "support/eventually.hpp"
#include "wall_clock.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

const std::vector<std::string> spreading_groups{"a", "b", "c", "d", "e", "f"};

SpreadStage stage_of(Node& node, const std::string& name) {
  return node.describe_queue(name).value().spreading.value().stage;
}

/// A FIFO queue whose groups have messages in the old part and in the new ones. Deduplication ids hold it at
/// the stage `forwarding`; without them, its messages hold it at `draining`.
void add_spreading_queue(Node& node, const std::string& name, SpreadStage stage) {
  const QueueOptions options{
      .type = QueueType::fifo, .deduplication_window = 7 * 24h, .placement = QueuePlacement::shared};
  const Queue queue = node.create_queue(name, options).value();
  const auto send_to_each_group = [&](const std::string& body) {
    for (const std::string& group : spreading_groups) {
      const std::string id = stage == SpreadStage::forwarding ? group + body : "";
      queue.send(body, {.group_id = group, .deduplication_id = id}).value();
    }
  };
  send_to_each_group("before");
  node.spread_queue(name, {.shards = 2, .deduplicate_by_group = true}).value();
  test::wait_until(name + " has reached its stage", [&] { return stage_of(node, name) == stage; });
  send_to_each_group("during");
}

/// A FIFO group with two leases that an extension has separated, as only SQS clients can.
void add_separate_leases(Node& node, const std::string& name) {
  const QueueOptions options{.type = QueueType::fifo, .placement = QueuePlacement::shared};
  const Queue queue = with_sqs_rules(node.create_queue(name, options).value());
  for (const char* body : {"short lease", "long lease", "behind"})
    queue.send(body, {.group_id = "g"}).value();
  const auto leased = queue.receive({.max_messages = 2, .visibility_timeout = 12h}).value();
  queue.extend(leased.at(0).receipt(), 0s).value();
}

/// A dead letter and a parked message, as an import stores them.
void add_imported_pasts(Node& node, const std::string& prefix) {
  const Queue source = node.create_queue(prefix + "source").value();
  const Queue dead = node.create_queue(prefix + "dead").value();
  Failure failure;
  failure.cause = FailureCause::rejected;
  failure.last_error = "imported error";
  failure.source = source.name();
  failure.attempts = 3;
  const std::vector<Message> messages{{"dead letter", {}}, {"parked", {}}};
  const std::vector<MessagePast> pasts{
      {.sent_at = written_at - 24h, .is_dead_letter = true, .failure = failure},
      {.sent_at = written_at - 48h, .receive_count = 2, .parked = true}};
  for (const Result<Sent>& sent : send_with_pasts(dead, messages, pasts, {}).value()) sent.value();
}

/// Some systems have no files for these older names of time zones.
void add_older_zone_names(Node& node, const std::string& name) {
  const DeliveryWindow sunday_night{.zone = "Asia/Calcutta", .from = 3h, .to = 4h, .days = 0x40};
  const Queue queue = node.create_queue(name, {.windows = {sunday_night}}).value();
  const SendOptions message{.time_to_live = 48h,
                            .attributes = {{"type", "report"}},
                            .reply_to = "replies",
                            .correlation_id = "c-3",
                            .priority = 6};
  queue
      .put_schedule("nightly",
                    {.specification = "0 3 * * *", .zone = "US/Eastern", .body = "run", .message = message})
      .value();
}

void add_third_content(Node& node, const std::string& half) {
  const std::string prefix = "third." + half;
  test::wait_until("the zones are recorded", [&] {
    const auto peers = node.cluster_status().value().peers;
    const auto lacks_zone = [](const PeerStatus& peer) { return peer.zone.empty(); };
    return peers.size() < 2 || std::none_of(peers.begin(), peers.end(), lacks_zone);
  });
  add_spreading_queue(node, prefix + "forwarding", SpreadStage::forwarding);
  add_spreading_queue(node, prefix + "draining", SpreadStage::draining);
  add_separate_leases(node, prefix + "sqs");
  add_imported_pasts(node, prefix);
  add_older_zone_names(node, prefix + "zoned");
  node.add_user(prefix + "monitor", {.password = "monitor password"}).value();
  node.grant(prefix + "monitor", "*", Right::monitor).value();
}

/// Sends one more message to each group, and prints the order in which each group delivers its three.
void print_group_order(const Queue& queue) {
  for (const std::string& group : spreading_groups) queue.send("after", {.group_id = group}).value();
  std::map<std::string, std::vector<std::string>> bodies;
  for (std::size_t i = 0; i < 3 * spreading_groups.size(); ++i) {
    const Delivery one = queue.receive({.wait = 60s}).value().at(0);
    bodies[std::string(one.group_id())].emplace_back(one.body());
    one.erase().value();
  }
  fmt::print("deliveries of {}\n", queue.name());
  for (const auto& [group, order] : bodies) fmt::print("  group {}: {}\n", group, fmt::join(order, " "));
}

void print_third_behaviour(Node& node, const std::string& half) {
  const auto queue = [&](const char* name) { return node.open_queue("third." + half + name).value(); };
  print_group_order(queue("forwarding"));
  print_group_order(queue("draining"));
  for (const Delivery& one : with_sqs_rules(queue("sqs")).receive({.max_messages = 10}).value())
    fmt::print("delivered by the rules of SQS: '{}'\n", one.body());

  queue("dead").redrive().value();
  fmt::print("redriven to its source: '{}'\n", queue("source").receive({.wait = 60s}).value().at(0).body());

  const ScheduleOptions nightly = read_schedule(queue("zoned"), "nightly").value().value();
  const SendOptions& message = nightly.message;
  fmt::print("schedule sends '{}' type {} reply_to {} correlation {} priority {} ttl {}\n", nightly.body,
             message.attributes.at("type"), message.reply_to, message.correlation_id, message.priority,
             message.time_to_live.value().count());
}

void print_third_content(Node& node, const std::string& half) {
  const std::string prefix = "third." + half;
  std::set<std::string> zones;
  for (const PeerStatus& peer : node.cluster_status().value().peers) zones.insert(peer.zone);
  fmt::print("zones {}\n", fmt::join(zones, " "));
  print_listing(node, prefix, written_at + 20min);
  for (const char* name : {"forwarding", "draining"})
    fmt::print("stage of {}: {}\n", prefix + name, name_of(stage_of(node, prefix + name)));
  const Queue forwarding = node.open_queue(prefix + "forwarding").value();
  for (const char* id : {"abefore", "aduring"}) {
    const Sent sent = forwarding.send("again", {.group_id = "a", .deduplication_id = id}).value();
    fmt::print("deduplicated {}\n", sent.deduplicated);
  }
  print_third_behaviour(node, half);
  test::wait_until("spreading is complete",
                   [&] { return stage_of(node, prefix + "draining") == SpreadStage::complete; });
}

}  // namespace

Release third_release() {
  return {.name = "third",
          .configure_peer = [](ClusterOptions& options,
                               const std::string& name) { options.zone = "zone-" + name; },
          .add_content = add_third_content,
          .print_content = print_third_content,
          .print_imported = print_third_behaviour};
}

}  // namespace compatibility
