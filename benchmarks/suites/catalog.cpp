// What a large catalog costs when a leader is lost, when all peers restart, and in a short-lived process.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <future>
#include <string>
#include <thread>
#include <vector>

#include "benchmarks/suites/cluster_members.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench::catalog {
namespace {

constexpr std::size_t few_queues = 10;
constexpr std::size_t cluster_queues = 99'000;
constexpr std::size_t cluster_schedules = 10'000;
constexpr std::size_t directory_queues = 100'000;

/// Calls `make` with each number below `count`, from enough threads to fill the commits.
void in_parallel(std::size_t count, const std::function<void(std::size_t)>& make) {
  constexpr std::size_t threads = 64;
  std::vector<std::future<void>> running(threads);
  for (std::size_t first = 0; first < threads; ++first) {
    running[first] = std::async(std::launch::async, [first, count, &make] {
      for (std::size_t i = first; i < count; i += threads) make(i);
    });
  }
  for (auto& thread : running) thread.get();
}

void create_queues(Node& node, std::size_t count) {
  in_parallel(count, [&node](std::size_t i) { node.create_queue(fmt::format("queue-{}", i)).value(); });
}

void report_against(Session& session, const Case& of, double value, double floor, Kind kind) {
  Rounds rounds(kind);
  rounds.add(value, floor);
  session.report(of, rounds);
}

void run_leader_losses(Session& session, ClusterMembers& large) {
  const ScratchFolder folder(session.settings().data, "catalog-small");
  ClusterMembers small(folder.path());
  create_queues(small.node(), few_queues);
  Rounds pauses(Kind::latency);
  std::uint64_t most_terms = 0;
  for (std::size_t round = 0; round < session.settings().rounds(); ++round) {
    large.let_lead(1);
    const std::uint64_t term = large.node().cluster_status().value().term;
    const double pause = large.gap_after_kill_ms(1);
    most_terms = std::max(most_terms, large.node().cluster_status().value().term - term);
    std::this_thread::sleep_for(std::chrono::seconds(2));  // the restarted peer must not disturb the floor
    pauses.add(pause, small.gap_after_kill_ms(1));
  }
  session.report({"catalog", "cluster/kill-leader/pause", "ms", "ten queues", 0.5}, pauses);
  report_against(session, {"catalog", "cluster/kill-leader/terms", "terms (most)", "two terms", 1},
                 static_cast<double>(most_terms), 2, Kind::latency);
}

/// The schedules that are up to date, and have sent one message for each minute since `before` was listed.
std::size_t count_exact_schedules(const Queue& runs, const std::vector<ScheduleSummary>& before) {
  const auto now = std::chrono::system_clock::now();
  const auto after = runs.schedules().value();
  std::size_t exact = 0;
  std::uint64_t sent = 0;
  for (std::size_t i = 0; i < after.size(); ++i) {
    sent += after[i].sent;
    if (!after[i].next || *after[i].next < now) continue;
    const auto minutes = std::chrono::round<std::chrono::minutes>(*after[i].next - before.at(i).next.value());
    if (after[i].sent - before[i].sent == static_cast<std::uint64_t>(minutes.count())) ++exact;
  }
  if (runs.statistics().value().ready != sent)
    throw CannotMeasure("the queue does not have the runs that were sent");
  return exact;
}

/// All schedules fall due while the peers are down or starting.
void run_restart(Session& session, ClusterMembers& large, const std::vector<ScheduleSummary>& before) {
  const auto due = std::chrono::ceil<std::chrono::minutes>(std::chrono::system_clock::now());
  std::this_thread::sleep_until(due - std::chrono::milliseconds(100));
  large.stop_all();
  const auto began = Clock::now();
  large.start_all();
  large.queue().send("first").value();
  report_against(session, {"catalog", "cluster/restart/first-send", "ms", "five seconds", 1},
                 1'000 * seconds_since(began), 5'000, Kind::latency);
  std::this_thread::sleep_for(std::chrono::seconds(10));
  const std::size_t exact = count_exact_schedules(large.node().open_queue("runs").value(), before);
  report_against(session, {"catalog", "cluster/restart/exact-schedules", "schedules", "all", 1},
                 static_cast<double>(exact), cluster_schedules, Kind::rate);
}

void run_cluster_cases(Session& session) {
  const bool kills = session.begins("cluster/kill-leader");
  const bool restarts = session.begins("cluster/restart");
  if (!kills && !restarts) return;
  ClusterMembers large(session.settings().data);
  large.let_lead(0);
  create_queues(large.node(), cluster_queues);
  const Queue runs = large.node().create_queue("runs").value();
  in_parallel(cluster_schedules, [&runs](std::size_t i) {
    const ScheduleOptions options{.specification = "* * * * *", .missed = MissedRuns::all, .body = "run"};
    runs.put_schedule(fmt::format("schedule-{}", i), options).value();
  });
  const auto before = runs.schedules().value();
  if (kills) run_leader_losses(session, large);
  if (restarts) run_restart(session, large, before);
}

void fill_directory(const std::filesystem::path& directory, std::size_t queues) {
  Node node = Node::open({.data_dir = directory}).value();
  create_queues(node, queues - 1);
  node.create_queue("sends").value();  // the last, by id and by name
  node.close().value();
}

double tool_send_cpu_ms(const std::filesystem::path& directory) {
  const auto tool = std::filesystem::path(self_with({}).front()).replace_filename("peerq");
  const ChildEnd end = run_program({tool.string(), "--dir", directory.string(), "send", "sends", "body"});
  if (end.status != 0) throw CannotMeasure(fmt::format("peerq send ended with {}", end.status));
  return 1'000 * end.cpu_seconds;
}

void run_tool_case(Session& session) {
  const Case of{"catalog", "tool/send", "ms of CPU", "ten queues", 0.2};
  if (!session.begins(of.name)) return;
  const ScratchFolder folder(session.settings().data, "catalog-tool");
  fill_directory(folder / "large", directory_queues);
  fill_directory(folder / "small", few_queues);
  Rounds rounds(Kind::latency);
  for (std::size_t round = 0; round < session.settings().rounds(); ++round) {
    const double large = tool_send_cpu_ms(folder / "large");
    rounds.add(large, tool_send_cpu_ms(folder / "small"));
  }
  session.report(of, rounds);
}

}  // namespace
}  // namespace peerq::bench::catalog

namespace peerq::bench {

void run_catalog_suite(Session& session) {
  catalog::run_tool_case(session);
  catalog::run_cluster_cases(session);
  session.finish_suite();
}

}  // namespace peerq::bench
