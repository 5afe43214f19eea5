#include "trial.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <filesystem>
#include <utility>

#include "harness/history/pipeline_checker.hpp"
#include "harness/history/recorder.hpp"

namespace peerq::partition {

namespace {

constexpr std::uint64_t small_disk_mebibytes = 96;

void recover(Trial& trial) {
  trial.network.heal();
  trial.network.remove_limits();
  trial.clients.regain_majority();
  const std::int64_t repaired_us = history::monotonic_us();
  wait_until("every client sends again", [&] { return trial.clients.have_sent_since(repaired_us); });
  // The load goes on while the servers rejoin, since that can disturb the others.
  const std::uint64_t target = trial.cluster.latest_applied();
  for (const Host server : trial.cluster.members()) {
    trial.cluster.owner_of(server);
    wait_until(trial.cluster.address_of(server) + " has caught up",
               [&] { return trial.cluster.applied_by(server) >= target; });
  }
  trial.cluster.await_settled();
  pause_for(Duration(300));
}

void perform(const Fault& fault, Trial& trial, const std::string& directory) {
  trial.cluster.form();
  trial.clients.prepare();
  trial.cluster.await_settled();
  if (!trial.cluster.shape().auto_join) trial.cluster.make_leader(leader);
  const std::uint64_t first_term = trial.cluster.latest_term();
  // Otherwise the follower's client might move to the leader before the fault begins.
  trial.network.without_route(trial.clients.at_follower(), leader, [&] {
    trial.clients.start({leader, fault.load.blocks ? follower + 1 : leader, follower});
    pause_for(Duration(200 + trial.random.below(300)));
  });
  fault.inject(trial);
  recover(trial);
  trial.result.elections = trial.cluster.latest_term() - first_term;
  trial.clients.stop();
  drain_queues(trial.cluster.owner_of(follower), directory, fault.load);
  trial.cluster.check_agreement();
}

void check_history(Trial& trial, const std::string& directory) {
  std::vector<std::string> files;
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    if (entry.path().extension() == ".history") files.push_back(entry.path());
  }
  std::vector<std::string> fifo_queues;
  for (const SteadyQueue& queue : trial.clients.load().queues()) {
    if (queue.type == QueueType::fifo) fifo_queues.emplace_back(queue.name);
  }
  history::History recorded = history::read_files(files);
  for (const auto& check : trial.checks) check(recorded);
  const history::PipelineChecker checker(std::move(recorded), fifo_queues);
  const auto& periods = trial.clients.reachable_periods();
  const std::chrono::microseconds limit = gap_limit + trial.extra_gap;
  TrialResult& result = trial.result;
  for (const auto& findings : {checker.check_safety(), checker.check_gaps(periods, limit.count())}) {
    for (const auto& [problem, text] : findings)
      result.violations.push_back(fmt::format("{}: {}", name_of(problem), text));
  }
  for (const history::ReachablePeriod& period : periods)
    result.longest_gap_ms = std::max(result.longest_gap_ms, checker.longest_gap_us(period) / 1000);
  if (const std::size_t excused = trial.clients.excused().size(); excused != 0)
    result.add_note(fmt::format("excused_streams {}/{}", excused, trial.clients.streams().size()));
  result.acknowledged = checker.count_sends(history::Outcome::ok);
  result.unacknowledged =
      checker.count_sends(history::Outcome::fail) + checker.count_sends(history::Outcome::info);
}

}  // namespace

TrialResult run_trial(const Fault& fault, const ClusterShape& shape, const std::string& directory,
                      test::Random random) {
  std::filesystem::create_directory(directory);
  std::optional<sandbox::SmallDisk> small_disk;
  if (fault.small_disk)
    small_disk.emplace(Cluster::disk_of(directory, *fault.small_disk), small_disk_mebibytes);
  Network network(directory, shape.host_count() + Clients::host_count);
  Processes processes(network, directory);
  Cluster cluster(network, processes, directory, shape);
  Clients clients(network, processes, cluster, directory, fault.load);
  TrialResult result;
  Trial trial{network, processes, cluster, clients, small_disk, random, result};
  try {
    perform(fault, trial, directory);
  } catch (const std::exception& error) {
    result.violations.push_back(fmt::format("aborted: {}", error.what()));
    clients.lose_majority();
  }
  // A signal from the terminal has also ended the children, which is no violation.
  if (was_signalled()) throw Interrupted();
  const std::vector<std::string>& deaths = processes.deaths();
  result.violations.insert(result.violations.begin(), deaths.begin(), deaths.end());
  for (const Host host : network.all()) cluster.kill(host);
  check_history(trial, directory);
  return result;
}

}  // namespace peerq::partition
