#include "peers.hpp"

#include <fmt/format.h>

#include <chrono>
#include <fstream>
#include <map>
#include <peerq/peerq.hpp>
#include <stdexcept>
#include <thread>

#include "jobs.hpp"
#include "ports.hpp"
#include "retry.hpp"
#include "settings.hpp"

namespace demo {

namespace {

using namespace std::chrono_literals;

constexpr const char* operator_name = "operator";
constexpr auto start_timeout = 60s;

/// Every peer lists the initial members. A later peer is not among them, and so waits to be added.
peerq::ClusterOptions cluster_options(const Workspace& workspace, std::size_t number) {
  std::vector<std::string> addresses = peer_addresses(workspace);
  const std::string own = addresses.at(number - 1);
  // Peers 1 and 2 use shared memory between them.
  const std::map<std::string, std::string> local{
      {addresses.at(0), "shm://" + (workspace.root / "one").string()},
      {addresses.at(1), "shm://" + (workspace.root / "two").string()}};
  addresses.resize(initial_peers);
  peerq::ClusterOptions out{.address = own, .peers = addresses, .key_file = workspace.cluster_key()};
  if (number <= local.size()) out.local_addresses = local;
  return out;
}

peerq::Queue declare_spread_queue(peerq::Node& node) {
  peerq::QueueDeclaration options = queue_options();
  options.placement = peerq::QueuePlacement::spread;
  options.partitions = cluster_partitions;
  return node.declare_queue_when_ready(queue_name, options).value();
}

}  // namespace

void prepare_peers(const Workspace& workspace) {
  std::ofstream file(workspace.peers());
  for (std::size_t number = 1; number <= initial_peers + 1; ++number) file << reserve_address() << "\n";
  file.close();
  peerq::create_login_key(workspace.cluster_key()).value();
  peerq::create_login_key(workspace.key()).value();
}

std::vector<std::string> peer_addresses(const Workspace& workspace) {
  std::vector<std::string> out;
  std::ifstream file(workspace.peers());
  for (std::string address; file >> address;) out.push_back(address);
  return out;
}

/// A peer would refuse and log each login before the user exists, so this waits for the peers first.
peerq::Client connect_to_peers(const Workspace& workspace) {
  const auto until = std::chrono::steady_clock::now() + start_timeout;
  for (std::size_t number = 1; number <= initial_peers; ++number) {
    while (!exists(workspace.peer_ready(number))) {
      if (std::chrono::steady_clock::now() >= until)
        throw std::runtime_error(fmt::format("timed out waiting for peer {} to start", number));
      std::this_thread::sleep_for(20ms);
    }
  }
  const peerq::ClientOptions options{.credentials = {.user = operator_name, .key_file = workspace.key()}};
  return peerq::Client::connect(peer_addresses(workspace), options).value();
}

void work_as_peer(const Workspace& workspace, std::size_t number) {
  auto node = peerq::Node::open(
                  {.data_dir = workspace.queues_of(number), .cluster = cluster_options(workspace, number)})
                  .value();
  const auto queue = declare_spread_queue(node);
  const auto key = peerq::public_key_of(workspace.key()).value();
  const auto added =
      with_retries([&] { return node.add_user(operator_name, {.keys = {key}, .administrator = true}); });
  if (added.error() != peerq::errc::user_exists) added.value();  // another peer may add the user first
  std::ofstream(workspace.peer_ready(number)).close();
  const auto consumer = start_processing(queue, workspace);
  for (;; std::this_thread::sleep_for(50ms)) consumer.status().value();
}

void produce_for_peers(const Workspace& workspace) {
  auto client = connect_to_peers(workspace);
  const auto queue = with_retries([&] { return client.open_queue(queue_name); }).value();
  const auto dead = with_retries([&] { return client.open_queue(dead_letter_queue_name); }).value();
  const auto longest_gap = send_records(queue, workspace, sending_time);
  await_processing(queue, dead, workspace);
  std::ofstream(workspace.longest_gap()) << longest_gap.count() << "\n";
  if (const auto closed = client.close(); !is_temporary(closed.error())) closed.value();
}

}  // namespace demo
