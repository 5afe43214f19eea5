// The processes of transfer.hpp.

#include <fmt/format.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <stdexcept>
#include <thread>

#include "harness/crash/transfer.hpp"
#include "harness/history/body.hpp"
#include "peerq/node.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::crash {

namespace {

using namespace std::chrono_literals;

/// Whether this peer received a snapshot. Catching up from the log is tested elsewhere.
class StateSeen final : public Observer {
 public:
  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    if (event == NodeEvent::state_received) seen_ = true;
  }
  bool is_seen() const noexcept { return seen_; }

 private:
  std::atomic<bool> seen_{false};
};

std::uint64_t count_whole(const Queue& queue) {
  std::uint64_t count = 0;
  ListOptions options{.max_messages = limits::page_max};
  for (;;) {
    const auto page = queue.list(options).value();
    for (const auto& message : page.messages) {
      const auto tag = history::read_body(as_bytes(message.body));
      if (!tag || tag->number != count) throw std::runtime_error(fmt::format("message {} is damaged", count));
      ++count;
    }
    if (!page.next) return count;
    options.after = *page.next;
  }
}

}  // namespace

int run_giver_task(const Task& task) {
  NodeOptions options = test::LocalPeers(task.at("directory")).options(0);
  options.memory_budget = limits::memory_budget_min;  // so that it is the transfer which is measured
  const Node node = Node::open(options).value();
  for (;;) std::this_thread::sleep_for(1s);
}

int run_getter_task(const Task& task) {
  const std::string& directory = task.at("directory");
  const auto seen = std::make_shared<StateSeen>();
  NodeOptions options = test::LocalPeers(directory).options(0);
  options.data_dir = directory + "/getter";
  options.memory_budget = limits::memory_budget_min;
  options.observer = seen;
  options.cluster->address = task.at("address");
  options.cluster->listen = task.at("listen");
  Node node = Node::open(options).value();
  std::ofstream(directory + "/let_in").flush();
  while (!std::filesystem::exists(directory + "/look")) std::this_thread::sleep_for(20ms);
  if (!seen->is_seen()) throw std::runtime_error("it got entries of the log, and no state");
  for (const PeerStatus& peer : node.cluster_status().value().peers) {
    if (peer.is_this) node.transfer_leadership(peer.id).value();
  }
  const std::uint64_t count = count_whole(node.open_queue("bulk").value());
  if (count != task.number("messages"))
    throw std::runtime_error(fmt::format("{} of {} messages are there", count, task.at("messages")));
  return 0;
}

}  // namespace peerq::crash
