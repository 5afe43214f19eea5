#pragma once
// What the runs of kill.hpp and kill_peers.hpp share: a directory for their processes, and how they tell what
// is wrong there.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "harness/crash/kill.hpp"
#include "harness/history/checkers.hpp"

namespace peerq::crash {

class AnyKillRun {
 protected:
  explicit AnyKillRun(const KillOptions& options)
      : options_(&options), directory_("kill", ScratchDirectory::Where::disk) {}
  ~AnyKillRun() = default;
  AnyKillRun(const AnyKillRun&) = delete;
  AnyKillRun& operator=(const AnyKillRun&) = delete;

  /// A file of the directory.
  std::string inside(const char* name) const { return directory_.path() + "/" + name; }
  /// The end of what the processes said, in the file `log`.
  std::string last_words() const;

  void count_cycle();
  /// Counts it, and tells the first ones.
  void violation(const std::string& what);
  void take(const history::Findings& findings);
  void count_records(const history::History& history);
  /// Of the process that drains.
  bool has_healed(const std::optional<Ended>& ended);
  /// How long killed processes took to come back to work, in milliseconds.
  void take_recoveries(std::vector<std::uint64_t> recoveries);
  /// What the run came to. The directory is kept if something was wrong.
  const KillResult& finish();

  const KillOptions* options_;
  ScratchDirectory directory_;
  KillResult result_;
};

/// The numbers in a file, one a line.
std::vector<std::uint64_t> numbers_in(const std::string& file);

}  // namespace peerq::crash
