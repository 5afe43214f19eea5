// How much a cluster can store, and what nodes return after a drain.

#include <algorithm>
#include <filesystem>
#include <limits>
#include <thread>

#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"
#include "benchmarks/support/machine.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::scale {

namespace {

double allocated_mib(const std::filesystem::path& folder) {
  return static_cast<double>(folder_size(folder).allocated) / mebibyte;
}

/// The number of 1 KiB messages that are drained: 1 GiB, or a quarter of that in a quick run.
std::uint64_t backlog_messages(const Session& session) {
  return session.settings().scaled(256, 1'024) * mebibyte / kibibyte;
}

void fill_completely(std::span<const Queue> queues, Ledger& ledger, std::uint64_t messages) {
  if (fill_queues(queues, ledger, messages) != messages) throw CannotMeasure("the disk is full");
}

/// In MiB of message bodies.
double capacity_of(const Session& session, std::size_t peers) {
  PeerGroup group(session.settings().data, peers, {.max_disk_bytes = 256 * mebibyte});
  const auto names = group.create_queues("q", 72, spread_queue());
  const auto queues = group.open_everywhere(names, names.size());
  Ledger ledger(1, kibibyte);
  const std::uint64_t stored = fill_queues(queues, ledger, std::numeric_limits<std::uint32_t>::max());
  drain_queues(queues, ledger);
  return static_cast<double>(stored * kibibyte) / mebibyte;
}

/// The largest figures of any peer.
struct Footprint {
  double threads = 0;
  double memory_mib = 0;
  double replica_mib = 0;
};

Footprint footprint_of(const PeerGroup& group) {
  Footprint most;
  for (std::size_t peer = 0; peer < group.size(); ++peer) {
    const PeerProcess& process = group.process(peer);
    most.threads = std::max(most.threads, process.status("Threads"));
    most.memory_mib = std::max(most.memory_mib, process.status("RssAnon") / kibibyte);
    for (const auto& entry : std::filesystem::directory_iterator(process.directory() / "shards")) {
      if (entry.is_directory()) most.replica_mib = std::max(most.replica_mib, allocated_mib(entry.path()));
    }
  }
  return most;
}

}  // namespace

/// The bodies that nine peers store until all sends are refused for lack of space, against three peers.
void run_capacity(Session& session) {
  const double three = capacity_of(session, voters);
  report_once(session, scale_case("capacity/9-peers", "MiB", "3 peers", 2.5), Kind::rate,
              capacity_of(session, 9), three);
}

/// The allocated blocks of an embedded node that was filled and drained, and then serves 100 messages a
/// second.
void run_node_shrinking(Session& session) {
  constexpr double limit_mib = 64;
  const ScratchFolder folder(session.settings().data, "scale");
  Node node = Node::open({.data_dir = folder.path().string()}).value();
  const std::vector<Queue> queues{node.create_queue("q").value()};
  Ledger ledger(1, kibibyte);
  fill_completely(queues, ledger, backlog_messages(session));
  const double full_mib = allocated_mib(folder.path());
  drain_queues(queues, ledger);

  const auto begin = Clock::now();
  Workload workload(queues, {.batch = 1, .period = std::chrono::milliseconds(10)});
  double mib = full_mib;
  for (; mib >= limit_mib && seconds_since(begin) < 60; mib = allocated_mib(folder.path()))
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  const double seconds = seconds_since(begin);
  report_once(
      session, scale_case("shrinking/node/disk", "MiB", "limit"), Kind::latency, mib, limit_mib,
      {{"full_mib", full_mib}, {"seconds", seconds}, {"longest_cycle_ms", workload.finish().cycle_ms}});
  node.close().value();
}

/// Fills nine peers, removes six, drains the queues, and measures the remaining peers after an idle period.
void run_cluster_shrinking(Session& session) {
  PeerGroup group(session.settings().data, 9);
  const auto names = group.create_queues("q", 72, spread_queue());
  Ledger ledger(1, kibibyte);
  fill_completely(group.open_everywhere(names, names.size()), ledger, backlog_messages(session));
  const auto removed_at = Clock::now();
  group.shrink_to(voters);
  const double moving_seconds = seconds_since(removed_at);
  drain_queues(group.open_everywhere(names, names.size()), ledger);

  std::this_thread::sleep_for(scaled_seconds(session, 30, 55));
  const auto begin = Clock::now();
  const auto before = group.usage();
  std::this_thread::sleep_for(std::chrono::seconds(5));
  const auto used = usage_rates(before, group.usage(), seconds_since(begin));
  const Footprint most = footprint_of(group);
  const auto report = [&](const char* name, const char* unit, double value, double limit,
                          const Extras& extras) {
    report_once(session, scale_case(name, unit, "limit"), Kind::latency, value, limit, extras);
  };
  report("shrinking/cluster/cpu", "% of a core", 100 * busiest(used, &PeerUsage::cpu_seconds), 2,
         {{"moving_seconds", moving_seconds}});
  report("shrinking/cluster/threads", "threads", most.threads, 12, {});
  report("shrinking/cluster/memory", "MiB", most.memory_mib, 64, {});
  report("shrinking/cluster/disk", "MiB/replica", most.replica_mib, 32, {});
}

}  // namespace peerq::bench::scale
