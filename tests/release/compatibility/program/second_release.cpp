#include "second_release.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <peerq/node_access.hpp>
#include <peerq/peerq.hpp>

#include "content.hpp"
#include "directories.hpp"
#include "listing.hpp"
#include "support/eventually.hpp"
#include "wall_clock.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

/// The part of the content that is in a checkpoint, and the part that is only in the journal.
const std::vector<std::string> halves{"checkpointed.", "logged."};

/// A FIFO queue with three parts and a queue beside it. One group is leased and one is paused.
void add_spread_groups(QueueService& service, const std::string& prefix) {
  const Queue fifo = service
                         .create_queue(prefix + "fifo", {.type = QueueType::fifo,
                                                         .partitions = 3,
                                                         .deduplication_window = 7 * 24h,
                                                         .deduplication_scope = DeduplicationScope::group,
                                                         .placement = QueuePlacement::spread})
                         .value();
  const Queue beside =
      service.create_queue(prefix + "beside", {.partitions = 3, .beside = fifo.name()}).value();
  fifo.send("moved", {.group_id = "moved"}).value();
  const Delivery moved = fifo.receive({.wait = 30s}).value().at(0);
  service.transact(Transaction().erase(moved).send(beside, "from a transaction", {.group_id = "moved"}))
      .value();
  fifo.send("leased 0", {.group_id = "leased"}).value();
  const Delivery leased = fifo.receive({.wait = 30s, .visibility_timeout = 12h}).value().at(0);
  service.create_queue("notes." + prefix + "receipt").value().send(leased.receipt()).value();
  fifo.pause_group("paused").value();
  for (const char* id : {"1", "10"}) {
    for (const char* group : {"leased", "paused", "a", "b", "c", "d", "e", "f"})
      fifo.send(fmt::format("{} {}", group, id), {.group_id = group, .deduplication_id = id}).value();
  }
}

/// A spread queue with one part, whose dead letter has crossed to a shared queue.
void add_spread_source(QueueService& service, const std::string& prefix) {
  const Queue dead = service.create_queue(prefix + "dead").value();
  const Queue source = service
                           .create_queue(prefix + "source", {.dead_letter_queue = dead.name(),
                                                             .placement = QueuePlacement::spread})
                           .value();
  source.send("rejected").value();
  source.receive({.wait = 30s}).value().at(0).reject("bad address").value();
  test::wait_until("the dead letter has arrived", [&] { return dead.statistics().value().ready == 1; });
  source.send("delayed", {.delay = 365 * 24h}).value();
  source.send("ready", {.time_to_live = 30 * 24h, .attributes = {{"type", "order"}}, .priority = 7}).value();
}

void add_second_content(Node& service, const Release& release, const std::string& half) {
  populate(service, half);
  add_spread_groups(service, "spread." + half);
  add_spread_source(service, "spread." + half);
  for (const char* id : {"kept", "removed"})
    service.add_access_key(half + "producer", {.id = half + id, .secret = half + "a-long-enough-secret"})
        .value();
  service.remove_access_key(half + "producer", half + "removed").value();
  if (release.add_content) release.add_content(service, half);
}

void add_checkpointed_content(Node& node, const Release& release) {
  node.configure_shards({.replicas_per_peer = 3}).value();
  add_second_content(node, release, halves.front());
  add_key_user(node);
}

/// Takes every message that can be delivered. The parts answer in any order, so the groups are sorted.
void print_drained(const Queue& queue) {
  std::vector<std::pair<std::string, std::string>> all;
  for (std::vector<Delivery> batch;
       !(batch = queue.receive_and_delete({.max_messages = 100}).value()).empty();) {
    for (const Delivery& one : batch) all.emplace_back(one.group_id(), one.body());
  }
  std::stable_sort(all.begin(), all.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  fmt::print("deliveries of {}\n", queue.name());
  for (const auto& [group, body] : all) fmt::print("  '{}' group '{}'\n", body, group);
}

void print_spread_behaviour(Node& node, const std::string& prefix) {
  const Queue fifo = node.open_queue(prefix + "fifo").value();
  const Queue notes = node.open_queue("notes." + prefix + "receipt").value();
  const auto erased = fifo.erase(notes.peek().value().at(0).body);
  fmt::print("receipt: {}\n", erased ? "ok" : name_of(erased.error().code));
  const SendOptions repeated{.group_id = "c", .deduplication_id = "1"};
  fmt::print("deduplicated {}\n", fifo.send("again", repeated).value().deduplicated);
  for (const QueueDescription& one : node.list_queues({.prefix = prefix}).value())
    print_drained(node.open_queue(one.name).value());
}

void print_access_key(const Node& node, const std::string& id) {
  const auto found = NodeAccess(node).find_access_key(id);
  if (found) return fmt::print("access key {}: user {} secret {}\n", id, found->user.name, found->secret);
  fmt::print("access key {}: {}\n", id, name_of(found.error().code));
}

void print_placements(Node& node) {
  for (const QueueDescription& one : node.list_queues({.prefix = "spread."}).value())
    fmt::print("placement of {}: {}\n", one.name, static_cast<int>(one.options.placement));
}

void print_second_content(Node& node, const Release& release) {
  const ClusterStatus status = node.cluster_status().value();
  fmt::print("replicas per peer {}\n", status.shard_options.replicas_per_peer);
  for (const ShardSummary& shard : status.shards)
    fmt::print("shard {}: queues {} replicas {}\n", shard.id, shard.queues, shard.replicas.size());
  print_placements(node);
  for (const std::string& half : halves) {
    print_listing(node, "spread." + half, written_at + 20min);
    print_spread_behaviour(node, "spread." + half);
    print_access_key(node, half + "kept");
    print_access_key(node, half + "removed");
    if (release.print_content) release.print_content(node, half);
  }
}

/// Leaves the directories `node` and `backup`.
[[noreturn]] void write_second_node(const Release& release) {
  set_wall_clock(written_at);
  Node first = Node::open({.data_dir = "node"}).value();
  add_checkpointed_content(first, release);
  first.close(60s).value();
  Node second = Node::open({.data_dir = "node"}).value();
  add_second_content(second, release, halves.back());
  second.backup("backup").value();
  exit_without_closing();
}

[[noreturn]] void write_second_cluster(const Release& release) {
  set_wall_clock(written_at);
  std::vector<Node> peers = open_peers(3, release.configure_peer);
  add_checkpointed_content(peers.front(), release);
  close_all(std::move(peers));
  peers = open_peers(3, release.configure_peer);
  add_second_content(peers.front(), release, halves.back());
  wait_until_peers_agree(peers);
  if (release.closes_last_peer) peers.back().close(60s).value();
  exit_without_closing();
}

void read_second_node(const Release& release) {
  print_inspection("node");
  Node node = Node::open({.data_dir = "node"}).value();
  print_everything(node);
  print_second_content(node, release);
  node.close(60s).value();
  print_damage_count("node");
}

void read_second_cluster(const Release& release) {
  for (const std::string& name : peer_names) print_inspection(name);
  std::vector<Node> peers = open_peers(3, release.configure_peer);
  wait_until_peers_agree(peers);
  print_everything(peers.back());
  print_second_content(peers.back(), release);
  wait_until_peers_agree(peers);
  close_all(std::move(peers));
  for (const std::string& name : peer_names) print_damage_count(name);
}

void read_second_backup(const Release& release) {
  print_inspection("backup");
  restore("backup", "restored").value();
  Node node = Node::open({.data_dir = "restored"}).value();
  for (const std::string& half : halves) {
    wait_for_overdue_work(node, half);
    print_listing(node, half, written_at + 20min);
  }
  print_second_content(node, release);
  node.close(60s).value();
  print_damage_count("restored");
}

/// The message's times in whole days, because an import does not keep them to the millisecond.
void print_days(const MessageSummary& message) {
  const auto days = [](const std::optional<std::chrono::system_clock::time_point>& time) {
    return time ? std::chrono::round<std::chrono::days>(*time - written_at).count() : -1;
  };
  if (days(message.due_at) <= 0 && !message.expires_at) return;
  fmt::print("  '{}' due on day {}, expires on day {}\n", printable(message.body), days(message.due_at),
             days(message.expires_at));
}

/// Reads the directory `imported`, which the tool has made from the export.
void read_second_export(const Release& release) {
  Node node = Node::open({.data_dir = "imported"}).value();
  print_listing(node, "");
  print_placements(node);
  for (const QueueDescription& one : node.list_queues().value()) {
    fmt::print("times of {}\n", one.name);
    const ListPage page = node.open_queue(one.name).value().list({.max_messages = 1'000}).value();
    for (const MessageSummary& message : page.messages) print_days(message);
  }
  for (const std::string& half : halves) {
    if (release.print_imported) release.print_imported(node, half);
  }
  node.close(60s).value();
}

}  // namespace

bool run_release(const Release& release, const std::vector<std::string>& words) {
  using Words = std::vector<std::string>;
  if (words == Words{"write-" + release.name, "node"}) write_second_node(release);
  if (words == Words{"write-" + release.name, "cluster"}) write_second_cluster(release);
  for (const auto& [name, read] : {std::pair("node", &read_second_node),
                                   {"cluster", &read_second_cluster},
                                   {"backup", &read_second_backup},
                                   {"export", &read_second_export}}) {
    if (words != Words{"read-" + release.name, name}) continue;
    set_wall_clock(read_at);
    read(release);
    return true;
  }
  return false;
}

}  // namespace compatibility
