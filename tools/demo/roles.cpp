#include "roles.hpp"

#include <fmt/format.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <chrono>
#include <cstring>
#include <fstream>
#include <peerq/client.hpp>
#include <peerq/server.hpp>
#include <thread>

#include "jobs.hpp"
#include "journal.hpp"
#include "peers.hpp"
#include "records.hpp"
#include "settings.hpp"

namespace demo {

namespace {

using namespace std::chrono_literals;

constexpr const char* consumer_name = "consumer";

void work(const Workspace& workspace) {
  auto node = peerq::Node::open({.data_dir = workspace.queues()}).value();
  const auto queue = node.declare_queue(queue_name, queue_options()).value();
  const auto dead = node.open_queue(dead_letter_queue_name).value();
  auto consumer = start_processing(queue, workspace);
  send_records(queue, workspace);
  finish_processing(consumer, queue, dead, workspace);
  node.close().value();
}

/// TCP clients must log in, so the consumer gets a key and rights to the demo's queues.
void add_consumer_user(peerq::Node& node, const Workspace& workspace) {
  if (!exists(workspace.key())) peerq::create_login_key(workspace.key()).value();
  const auto added = node.add_user(consumer_name, {.keys = {peerq::public_key_of(workspace.key()).value()}});
  if (!added && added.error() != peerq::errc::user_exists) added.value();
  node.grant(consumer_name, fmt::format("{}*", queue_name), peerq::Right::receive | peerq::Right::look)
      .value();
}

std::string tcp_address(const Workspace& workspace) {
  std::string address;
  std::ifstream(workspace.tcp_address()) >> address;
  return address;
}

void serve(const Workspace& workspace) {
  auto node = peerq::Node::open({.data_dir = workspace.queues()}).value();
  node.declare_queue(queue_name, queue_options()).value();
  add_consumer_user(node, workspace);
  const auto server = peerq::Server::start(node, {workspace.shm_address(), tcp_address(workspace)}).value();
  std::ofstream(workspace.server_started()).close();
  for (;;) ::pause();  // until it is killed
}

void wait_for_server(const Workspace& workspace) {
  while (!exists(workspace.server_started())) std::this_thread::sleep_for(5ms);
}

void produce(const Workspace& workspace) {
  wait_for_server(workspace);
  auto client = peerq::Client::connect({workspace.shm_address()}).value();
  send_records(client.open_queue(queue_name).value(), workspace);
  client.close().value();
}

void consume(const Workspace& workspace) {
  wait_for_server(workspace);
  auto client = peerq::Client::connect({tcp_address(workspace)},
                                       {.credentials = {.user = consumer_name, .key_file = workspace.key()}})
                    .value();
  const auto queue = client.open_queue(queue_name).value();
  auto consumer = start_processing(queue, workspace);
  const auto records = read_records(workspace.records()).size();
  while (count_lines(workspace.acknowledged(), number_line_size) < records) std::this_thread::sleep_for(20ms);
  finish_processing(consumer, queue, client.open_queue(dead_letter_queue_name).value(), workspace);
  client.close().value();
}

}  // namespace

int run_role(const std::string& role, const Workspace& workspace) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // exit with the supervisor
  try {
    if (role == role_worker) work(workspace);
    if (role == role_server) serve(workspace);
    if (role == role_producer) produce(workspace);
    if (role == role_consumer) consume(workspace);
    if (role.starts_with(role_peer)) work_as_peer(workspace, std::stoul(role.substr(std::strlen(role_peer))));
    if (role == role_cluster_producer) produce_for_peers(workspace);
    return 0;
  } catch (const std::exception& error) {
    fmt::print(stderr, "{}: {}\n", role, error.what());
    return 1;
  }
}

}  // namespace demo
