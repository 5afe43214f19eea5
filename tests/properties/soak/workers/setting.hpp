#pragma once
// Both workloads on one kind of service.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "harness/crash/soak_program.hpp"
#include "integration/support/forked_process.hpp"
#include "ledger.hpp"
#include "peers.hpp"
#include "workload.hpp"

namespace peerq::workers {

/// What a phase must reach before it ends.
struct Goal {
  /// Of each workload. At least half as many must hit an open window, in each stage.
  std::uint64_t kills = 0;
  std::uint64_t failovers = 0;
  /// If false, no kill of a FIFO worker may hit an open window.
  bool opens_fifo_window = true;
};

struct Totals {
  std::uint64_t pipeline_kills = 0;
  std::uint64_t fifo_kills = 0;
  std::uint64_t failovers = 0;
  std::uint64_t jobs = 0;
  std::uint64_t lost = 0;
  std::uint64_t violations = 0;
};

/// Each step prints a line of counts, and throws if a process fails. Doing too little counts as a violation.
class Setting {
 public:
  /// Without `peers`, the processes of each lane share a data directory, and so the kills hit its host too.
  Setting(const crash::SoakProgram& program, std::string name, const std::string& directory, Peers* peers,
          Totals& totals);

  void run(const Goal& goal);
  /// Upgrades the first peer while the FIFO workers run, and goes on like `run`. Those same workers must
  /// open their windows.
  void run_with_upgrade(const upgrade::Version& version, const Goal& goal);
  /// Drains and checks all lanes.
  void finish();

 private:
  void start_phase();
  void end_phase(const std::string& name, const Goal& goal);
  /// The run goes on, because the history may show what went wrong.
  void report(const std::string& violation);
  void fail_over(std::size_t peer);
  /// What the phase has not reached yet, if anything.
  std::optional<std::string> lack(const Goal& goal) const;
  void start_lanes(const std::function<void(const Lane&)>& step);
  void await_lanes();
  /// Polls `condition`, and throws as soon as a lane fails.
  void await(const std::function<bool()>& condition);

  const crash::SoakProgram& program_;
  const std::string name_;
  Peers* const peers_;
  Totals& totals_;
  const test::SharedWithForks<Ledger> ledger_;
  std::vector<Lane> lanes_;
  /// The processes that run the lanes, by the lane's index.
  std::map<std::size_t, test::ForkedProcess> running_;
};

}  // namespace peerq::workers
