#include "supervisor.hpp"

#include <fmt/format.h>

#include <fstream>
#include <memory>
#include <stdexcept>
#include <string>

#include "monitor.hpp"
#include "ports.hpp"
#include "process.hpp"
#include "report.hpp"
#include "roles.hpp"

namespace demo {

namespace {

/// The processes of a scenario. The first one owns the queues.
class ProcessGroup {
 public:
  ProcessGroup(Scenario scenario, const Workspace& workspace) : workspace_(workspace) {
    if (scenario == Scenario::embedded) {
      add(role_worker);
      return;
    }
    std::ofstream(workspace.tcp_address()) << reserve_address() << "\n";
    add(role_server);
    add(role_producer);
    add(role_consumer);
  }

  /// Returns false if the process had already ended.
  bool kill_queue_owner() { return members_.front().process->kill(); }
  void restart_queue_owner() { members_.front().process = start(members_.front().role); }

  /// Returns whether all processes but the server have ended. Throws if one failed.
  bool has_ended() {
    bool all = true;
    for (const Member& member : members_) {
      const auto status = member.process->ended();
      if (status.value_or(0) != 0)
        throw std::runtime_error(fmt::format("the {} ended with status {}", member.role, *status));
      all = all && (status || member.role == role_server);
    }
    return all;
  }

 private:
  struct Member {
    std::string role;
    std::unique_ptr<ChildProcess> process;
  };

  std::unique_ptr<ChildProcess> start(const std::string& role) const {
    return std::make_unique<ChildProcess>(
        std::vector<std::string>{"--role", role, "--data-dir", workspace_.root});
  }
  void add(const std::string& role) { members_.push_back({role, start(role)}); }

  Workspace workspace_;
  std::vector<Member> members_;
};

}  // namespace

Run supervise(Scenario scenario, const Options& options, const Workspace& workspace, std::size_t records) {
  using Clock = std::chrono::steady_clock;
  Run run;
  Monitor monitor(workspace, records);
  const auto begin = Clock::now();
  ProcessGroup processes(scenario, workspace);
  const auto has_ended = [&] { return processes.has_ended(); };
  while (run.kills.size() < options.kills) {
    const std::uint64_t target = records * (run.kills.size() + 1) / (options.kills + 1);
    const bool killed = monitor.until(target, has_ended) && processes.kill_queue_owner();
    monitor.pause();
    if (!killed) throw std::runtime_error("the work finished before the kill; use more records");
    run.kills.push_back(monitor.counts());
    print_kill(scenario, run.kills.back());
    processes.restart_queue_owner();
  }
  monitor.until(records + 1, has_ended);
  monitor.pause();
  run.time = Clock::now() - begin;
  return run;
}

}  // namespace demo
