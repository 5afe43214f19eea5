#include "drain.hpp"

#include <thread>
#include <vector>

#include "workload.hpp"

namespace peerq::progress {

namespace {

using namespace std::chrono_literals;

/// Repeats `step` for as long as a call may take, and returns whether it succeeded.
template <class Step>
bool reaches(CheckedNode& node, Step step) {
  const auto deadline = std::chrono::steady_clock::now() + call_timeout;
  while (node.ledger().violation().empty() && std::chrono::steady_clock::now() < deadline) {
    if (step()) return true;
    std::this_thread::sleep_for(1ms);
  }
  return false;
}

/// Consumes until only parked messages and those of paused or parked groups are left. Returns their number.
std::uint64_t drain(CheckedNode& node, const Queue& queue) {
  QueueStatistics left;
  const bool is_drained = reaches(node, [&] {
    for (;;) {
      const auto deliveries = node.receive(queue, {.max_messages = 1'000, .visibility_timeout = 10min});
      if (deliveries.empty()) break;
      node.erase(queue, deliveries);
    }
    left = node.call("statistics", Space::not_needed, [&] { return queue.statistics(); }).value();
    const bool groups_wait = left.paused_groups + left.parked_groups != 0;
    return left.paused || (left.in_flight + left.delayed == 0 && left.ready == (groups_wait ? left.held : 0));
  });
  if (!is_drained) {
    node.ledger().violate("queue {} does not drain: {} ready, {} held, {} in flight, {} delayed",
                          queue.name(), left.ready, left.held, left.in_flight, left.delayed);
  }
  return left.ready + left.in_flight + left.delayed + left.parked + left.moving;
}

/// Returns the number of messages that are left in all queues.
std::uint64_t kick_and_drain(CheckedNode& node, const std::vector<Queue>& queues) {
  std::uint64_t left = 0;
  for (const Queue& queue : queues) {
    while (node.call("kick_all", Space::not_needed, [&] { return queue.kick_all(); }).value() != 0) {
    }
    left += drain(node, queue);
  }
  return left;
}

/// Undoes whatever holds messages back or adds new ones.
void lift_holds(CheckedNode& node, const Queue& queue) {
  const auto require = [&](const char* name, auto call) { (void)node.call(name, Space::not_needed, call); };
  require("resume", [&] { return queue.resume(); });
  require("stop_redrive", [&] { return queue.stop_redrive(); });
  require("remove_schedule", [&] { return queue.remove_schedule("hourly"); });
  for (std::uint64_t i = 0; i < managed_group_count; ++i) {
    const std::string group = fmt::format("g{}", i);
    require("resume_group", [&] { return queue.resume_group(group); });
    require("resume_parked_group", [&] { return queue.resume_parked_group(group); });
  }
}

/// A spread queue whose creation was interrupted may lack the space to open, but not to be deleted.
void delete_incomplete_queue(CheckedNode& node) {
  const std::string_view name = queue_names.at(static_cast<std::size_t>(QueueKind::spread));
  (void)node.call("delete_queue", Space::not_needed, [&] { return node.node().delete_queue(name); });
  const auto queue = node.call("open_queue", Space::not_needed, [&] { return node.node().open_queue(name); });
  if (queue.error() != errc::queue_not_found)
    node.ledger().violate("opening the deleted spread queue gives {}", name_of(queue.error().code));
}

void check_timers(CheckedNode& node) {
  const auto require = [&](const char* name, auto call) {
    return node.call(name, Space::not_needed, call).value();
  };
  const Queue queue = require("create_queue", [&] { return node.node().create_queue("timers"); });
  const auto now = std::chrono::system_clock::now();
  require("send", [&] { return queue.send("later", {.deliver_at = now + 10min}); });
  require("send", [&] { return queue.send("soon", {.deliver_at = now + 10ms}); });
  const auto due =
      require("receive", [&] { return queue.receive({.max_messages = 2, .wait = call_timeout / 2}); });
  if (due.size() != 1 || due.front().body() != "soon")
    node.ledger().violate("of the messages for 10 ms and for 10 minutes from now, {} arrived", due.size());
}

}  // namespace

void drain_under_faults(CheckedNode& node, bool purge) {
  for (std::size_t i = 0; i < queue_names.size(); ++i) {
    const auto kind = static_cast<QueueKind>(i);
    const auto queue = node.find(kind);
    if (queue && purge) node.purge(kind, *queue);
    if (queue) drain(node, *queue);
  }
  if (!node.ledger().has_spread_queue) delete_incomplete_queue(node);
}

void check_recovery(CheckedNode& node) {
  std::vector<Queue> queues;
  for (std::size_t i = 0; i < queue_names.size(); ++i) {
    if (auto queue = node.find(static_cast<QueueKind>(i))) queues.push_back(std::move(*queue));
  }
  if (!reaches(node, [&] { return node.node().readiness().ready; }))
    node.ledger().violate("the node does not become ready: {}", node.node().readiness().reason);
  for (const Queue& queue : queues) lift_holds(node, queue);
  // The backlog takes many calls, each with its own deadline. The wait below is only for what then remains.
  std::uint64_t left = kick_and_drain(node, queues);
  // Messages move between the queues, so all must be empty twice in a row.
  int empty_rounds = 0;
  const bool is_empty = reaches(node, [&] {
    left = kick_and_drain(node, queues);
    empty_rounds = left == 0 ? empty_rounds + 1 : 0;
    return empty_rounds == 2;
  });
  if (!is_empty) node.ledger().violate("{} messages stay parked, held or moving", left);
  node.ledger().check_nothing_is_left();
  const SessionId session = node.ledger().session;
  if (session != SessionId{} &&
      node.call("open_session", Space::not_needed, [&] { return node.node().open_session(session); }))
    node.ledger().violate("a session that was idle for hours has not expired");
  check_timers(node);
}

}  // namespace peerq::progress
