#include "harness/crash/tasks.hpp"

#include <fmt/format.h>

#include <cstdio>
#include <exception>
#include <functional>
#include <map>

#include "harness/crash/backup_worker.hpp"
#include "harness/crash/io_errors.hpp"
#include "harness/crash/kill.hpp"
#include "harness/crash/kill_passing_on.hpp"
#include "harness/crash/kill_peers.hpp"
#include "harness/crash/kill_shrink.hpp"
#include "harness/crash/process.hpp"
#include "harness/crash/recorded_shrink.hpp"
#include "harness/crash/recorded_take_over.hpp"
#include "harness/crash/recorded_upgrade.hpp"
#include "harness/crash/recorded_workload.hpp"
#include "harness/crash/transfer.hpp"
#include "harness/shm/crowd.hpp"
#include "harness/shm/killed_peers.hpp"

namespace peerq::crash {

std::optional<int> run_task() {
  const auto task = task_of_this_process();
  if (!task) return std::nullopt;
  static const std::map<std::string, std::function<int(const Task&)>> tasks = {
      {"record", run_record_task},
      {"kill", run_kill_task},
      {"heal", run_heal_task},
      {"scenario", run_scenario_task},
      {"crowd", test::run_crowd_task},
      {"killed_peers", test::run_killed_peers_task},
      {"backup", run_backup_task},
      {"take_over", run_take_over_task},
      {"kill_peer", run_kill_peer_task},
      {"heal_peers", run_heal_peers_task},
      {"giver", run_giver_task},
      {"getter", run_getter_task},
      {"upgrade", run_upgrade_task},
      {"shrink", run_shrink_task},
      {"kill_passing_on", run_kill_passing_on_task},
      {"kill_shrink", run_kill_shrink_task}};
  const auto found = tasks.find(task->name);
  if (found == tasks.end()) return 2;
  try {
    return found->second(*task);
  } catch (const std::exception& error) {
    fmt::print(stderr, "{}: {}\n", task->name, error.what());
    return 1;
  }
}

}  // namespace peerq::crash
