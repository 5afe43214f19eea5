#pragma once
// Shared by the runs of kill.hpp and kill_peers.hpp: a directory for their processes, and violation
// reporting.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "harness/crash/kill.hpp"
#include "harness/history/checkers.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::crash {

class AnyKillRun {
 protected:
  explicit AnyKillRun(const KillOptions& options)
      : options_(&options), directory_("kill", test::TemporaryDirectory::Where::disk) {}
  ~AnyKillRun() = default;
  AnyKillRun(const AnyKillRun&) = delete;
  AnyKillRun& operator=(const AnyKillRun&) = delete;

  /// A file of the directory.
  std::string inside(const char* name) const { return directory_.path() + "/" + name; }
  /// The tail of the processes' output, from the file `log`.
  std::string last_words() const;

  void count_cycle();
  /// Counts a violation, and reports the first 20.
  void violation(const std::string& what);
  void take(const history::Findings& findings);
  void count_records(const history::History& history);
  /// Whether the draining process exited cleanly; reports a violation if not.
  bool has_healed(const std::optional<Ended>& ended);
  /// Records the recovery times of killed processes, in milliseconds.
  void take_recoveries(std::vector<std::uint64_t> recoveries);
  /// Returns the run's result. The directory is kept if there were violations.
  const KillResult& finish();

  const KillOptions* options_;
  test::TemporaryDirectory directory_;
  KillResult result_;
};

/// The numbers in a file, one a line.
std::vector<std::uint64_t> numbers_in(const std::string& file);

}  // namespace peerq::crash
