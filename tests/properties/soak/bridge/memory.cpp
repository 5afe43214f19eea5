#include "memory.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <stdexcept>

#include "harness/history/numbered_messages.hpp"
#include "harness/partition/waiting.hpp"
#include "peerq/client.hpp"
#include "support/net/child.hpp"
#include "support/net/process_facts.hpp"
#include "support/paths.hpp"

namespace peerq::bridge_soak {

namespace {

void create_backlog(const std::string& directory, std::uint64_t backlog) {
  Node node = Node::open({.data_dir = directory}).value();
  history::send_numbered(node.create_queue("readings", {.type = QueueType::fifo}).value(), 0, backlog);
  node.close(std::chrono::minutes(1)).value();
}

}  // namespace

std::uint64_t peak_memory_kib(const std::string& parent, std::uint64_t backlog) {
  const std::string directory = fmt::format("{}/backlog{}", parent, backlog);
  std::filesystem::create_directory(directory);
  create_backlog(directory + "/device", backlog);
  create_backlog(directory + "/hub", 0);
  const std::string tool = test::program_dir() + "peerq";
  const std::string address = "shm://" + directory + "/socket";
  test::Child bridge(directory, "bridge",
                     {tool, "--dir=device", "bridge", "readings", "--to", address, "--until-empty"});
  // Until the child has executed the tool, its memory is that of this process.
  const auto runs_tool = [&] {
    return std::filesystem::equivalent(fmt::format("/proc/{}/exe", bridge.id()), tool);
  };
  if (!partition::holds_within(std::chrono::minutes(1), runs_tool))
    throw std::runtime_error("the bridge does not start; see " + bridge.log());
  std::uint64_t peak = 0;
  const auto sample = [&] {
    peak = std::max<std::uint64_t>(peak, test::size_in_status("RssAnon", std::to_string(bridge.id())));
    return bridge.ended().has_value();
  };
  if (partition::holds_within(std::chrono::seconds(2), sample))
    throw std::runtime_error("the bridge has ended while it was offline; see " + bridge.log());
  const test::Child server(directory, "hub", {tool, "serve", "hub", "--listen", address});
  if (!partition::holds_within(std::chrono::minutes(30), sample))
    throw std::runtime_error("the bridge does not finish; see " + bridge.log());
  bridge.finish();
  Client hub = Client::connect({address}).value();
  if (history::check_numbered(hub.open_queue("readings").value(), backlog).violations() != 0)
    throw std::runtime_error("the backlog has not arrived once and in order in " + directory);
  return peak / 1'024;
}

}  // namespace peerq::bridge_soak
