#include "directories.hpp"

#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <future>
#include <peerq/client.hpp>
#include <peerq/server.hpp>
#include <peerq/transports/inproc.hpp>
#include <stdexcept>

#include "content.hpp"
#include "harness/storage/rebuilt.hpp"
#include "listing.hpp"
#include "support/eventually.hpp"
#include "wall_clock.hpp"

namespace compatibility {

using namespace peerq;
using namespace std::chrono_literals;

std::vector<Node> open_peers(std::size_t count, const ConfigurePeer& configure) {
  const auto transport = make_inproc_transport();
  std::vector<std::string> addresses;
  for (const std::string& name : peer_names) addresses.push_back("inproc://" + name);
  std::vector<std::future<Result<Node>>> opening;
  for (std::size_t i = 0; i < count; ++i) {
    ClusterOptions cluster{
        .address = addresses[i], .peers = addresses, .election_timeout = 1s, .transports = {transport}};
    if (configure) configure(cluster, peer_names[i]);
    opening.push_back(std::async(std::launch::async, &Node::open,
                                 NodeOptions{.data_dir = peer_names[i], .cluster = cluster}));
  }
  std::vector<Node> peers;
  for (auto& one : opening) peers.push_back(one.get().value());
  return peers;
}

void close_all(std::vector<Node> nodes) {
  for (Node& node : nodes) node.close(60s).value();
}

void wait_until_peers_agree(std::vector<Node>& peers) {
  test::wait_until("all peers have the same state", [&] {
    const ClusterStatus first = peers.front().cluster_status().value();
    for (Node& peer : peers) {
      const ClusterStatus status = peer.cluster_status().value();
      if (status.applied != first.applied) return false;
      if (status.digest != first.digest)
        throw std::runtime_error(fmt::format("the peers' digests differ at entry {}", first.applied));
    }
    return true;
  });
  // A peer that differs from the majority is rebuilt and then agrees, but it keeps a copy of its files.
  for (const std::string& name : peer_names) {
    if (test::has_rebuilt_a_shard(name)) throw std::runtime_error(name + " had to be rebuilt");
  }
}

void add_key_user(Node& node) {
  node.add_user("checkpointed.with_key", {.keys = {create_login_key("login.key").value()}}).value();
}

void exit_without_closing() {
  // Interval queues are written a moment after they acknowledge.
  std::this_thread::sleep_for(1s);
  std::_Exit(0);
}

void print_inspection(const std::string& directory) {
  const Inspection found = inspect(directory, {.check = true}).value();
  fmt::print("directory {}: format {} cluster {} peer {} damaged places {}\n", directory, found.format,
             found.cluster_id, found.peer_id, found.damage_count);
  for (const ShardInspection& shard : found.shards)
    fmt::print("  {}: checkpoint at {}, log up to {}\n", shard.name, shard.applied_index, shard.last_index);
}

void print_damage_count(const std::string& directory) {
  fmt::print("damaged places after closing {}\n", inspect(directory, {.check = true}).value().damage_count);
}

void wait_for_overdue_work(Node& node, const std::string& prefix) {
  const auto counters = [&](const char* name) {
    return node.open_queue(prefix + name).value().statistics().value();
  };
  test::wait_until("the schedule has caught up", [&] { return counters("scheduled").sent >= 2; });
  test::wait_until("old messages have expired", [&] { return counters("retention").ready == 0; });
}

void print_everything(Node& node) {
  const std::string address = "shm://" + std::filesystem::absolute("socket").string();
  const Server server = Server::start(node, {address}).value();
  for (const std::string prefix : {"checkpointed.", "logged."}) {
    wait_for_overdue_work(node, prefix);
    print_listing(node, prefix, written_at + 20min);
    print_behaviour(node, prefix);
    print_logins(address, prefix);
  }
  const Credentials with_key{.user = "checkpointed.with_key", .key_file = "login.key"};
  Client::connect({address}, {.credentials = with_key, .connect_timeout = 60s}).value().close().value();
}

void write_node() {
  set_wall_clock(written_at);
  Node first = Node::open({.data_dir = "node"}).value();
  populate(first, "checkpointed.");
  add_key_user(first);
  first.close().value();
  Node second = Node::open({.data_dir = "node"}).value();
  populate(second, "logged.");
  second.backup("backup").value();
  exit_without_closing();
}

void write_cluster() {
  set_wall_clock(written_at);
  close_all(open_peers(3));
  std::vector<Node> two = open_peers(2);
  populate(two.front(), "checkpointed.");
  add_key_user(two.front());
  close_all(std::move(two));
  // A peer keeps the log entries that it has cached. After a restart it has none, and trims its log at the
  // next checkpoint.
  two = open_peers(2);
  two.front().create_queue("filler").value().send("filler").value();
  close_all(std::move(two));

  std::vector<Node> all = open_peers(3);
  populate(all.front(), "logged.");
  wait_until_peers_agree(all);
  exit_without_closing();
}

void read_node() {
  set_wall_clock(read_at);
  print_inspection("node");
  Node node = Node::open({.data_dir = "node"}).value();
  print_everything(node);
  node.close(60s).value();
  print_damage_count("node");
}

void read_backup() {
  set_wall_clock(read_at);
  print_inspection("backup");
  restore("backup", "restored").value();
  Node node = Node::open({.data_dir = "restored"}).value();
  for (const std::string prefix : {"checkpointed.", "logged."}) {
    wait_for_overdue_work(node, prefix);
    print_listing(node, prefix, written_at + 20min);
  }
  node.close(60s).value();
  print_damage_count("restored");
}

void read_cluster() {
  set_wall_clock(read_at);
  for (const std::string& name : peer_names) print_inspection(name);
  const Inspection third = inspect(peer_names.back()).value();
  if (third.format != 4) throw std::runtime_error("the third peer has never installed a snapshot");
  std::vector<Node> peers = open_peers(3);
  // The leader answers all calls, so this reads the state that came as a snapshot.
  test::wait_until("the third peer leads",
                   [&] { return peers.back().transfer_leadership(third.peer_id).has_value(); });
  print_everything(peers.back());
  wait_until_peers_agree(peers);
  close_all(std::move(peers));
  for (const std::string& name : peer_names) print_damage_count(name);
}

}  // namespace compatibility
