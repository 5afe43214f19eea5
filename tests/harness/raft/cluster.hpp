#pragma once
// Several RaftReplicators in virtual time, with slow disks that lose unsynced writes and a network that
// drops, duplicates and delays. Raft's safety properties are checked after every event
// (docs/contributing/testing.md, I13).

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "adapters/replication/raft_replicator.hpp"
#include "peerq/testkit/scheduler.hpp"
#include "testkit/sim_log.hpp"

namespace peerq::support {

struct RaftFaults {
  testkit::Duration disk{Microseconds(100), Microseconds(2'000)};
  testkit::Duration network{Microseconds(50), Microseconds(1'000)};
  /// Each fault hits one in this many messages; 0 = never.
  std::uint64_t lost = 0;
  std::uint64_t repeated = 0;
  /// Delayed by up to 3 s.
  std::uint64_t late = 0;
};

struct RaftClusterOptions {
  std::uint64_t seed = 1;
  /// The number of machines, and how many are initial members; the others start empty.
  std::size_t machines = 3;
  std::size_t founders = 3;
  RaftFaults faults{};
  std::size_t cache_bytes_max = 4096;
};

/// **Thread** one.
class RaftCluster {
 public:
  explicit RaftCluster(const RaftClusterOptions& options);
  ~RaftCluster();

  testkit::SimScheduler& scheduler() noexcept { return scheduler_; }
  /// Runs until `reached()`; false if that takes longer than `at_most` of virtual time.
  bool run_until(const std::function<bool()>& reached, std::chrono::nanoseconds at_most) {
    return scheduler_.run_until(reached, scheduler_.now() + at_most);
  }
  /// Runs until there is exactly one leader; false after ten seconds.
  bool elect() {
    return run_until([this] { return leaders() == 1; }, std::chrono::seconds(10));
  }
  std::size_t size() const noexcept { return machines_.size(); }
  void set_faults(const RaftFaults& faults) { options_.faults = faults; }
  void set_disk(std::size_t machine, testkit::Duration disk);

  /// Cuts the power; any prefix of the pending writes may have reached the disk.
  void crash(std::size_t machine);
  void restart(std::size_t machine);
  bool runs(std::size_t machine) const;
  /// Whether the other running machines are a majority in every configuration that may take effect.
  bool can_spare(std::size_t machine) const;
  /// Drops all messages from `from` to `to` until `heal`.
  void cut(std::size_t from, std::size_t to) { cuts_.insert({from, to}); }
  void heal() { cuts_.clear(); }

  /// Proposes an entry at the leader; false if there is none.
  bool propose();
  /// Proposes `times` entries, `gap` apart.
  void propose_every(std::chrono::nanoseconds gap, int times);
  void transfer();
  /// Sets the desired voters; the leader reconciles the membership.
  void want(std::vector<std::size_t> voters);
  /// Whether the leader has reached the desired membership.
  bool has_wanted() const noexcept { return has_wanted_; }
  /// The number of voters in the newest configuration known to a leader.
  std::size_t voters() const;
  /// The number of proposed configurations, and of elections won.
  std::size_t changes() const noexcept { return configurations_.size(); }
  std::size_t elections() const noexcept { return led_.size(); }
  /// Compacts part of the log that this machine has applied.
  void trim(std::size_t machine);
  std::size_t leaders() const;
  bool leads(std::size_t machine) const;
  /// Entries that a leader saw committed and could acknowledge to its client.
  std::uint64_t acknowledged() const noexcept { return acknowledged_; }
  /// The longest time from proposal to acknowledgement.
  std::chrono::nanoseconds slowest() const noexcept { return slowest_; }
  void forget_slowest() noexcept { slowest_ = {}; }

  /// Whether there is one leader and every running member has applied all committed entries.
  bool agrees() const;
  /// One line per machine, for debugging a failed seed.
  std::string describe() const;
  /// The violations of Raft's safety properties found so far.
  const std::vector<std::string>& violations() const noexcept { return violations_; }

 private:
  struct Machine;

  void carry_out(Machine& machine, replication::RaftUpdate&& update);
  void write(Machine& machine);
  void send(Machine& from, port::PeerMessage&& message);
  void read(Machine& machine, const replication::RecordsWanted& wanted);
  void plan_wake(Machine& machine);
  void send_heartbeats(Machine& machine);
  void reconcile_members(Machine& machine);
  void send_state(Machine& from, PeerId to);
  bool is_wanted(std::size_t machine) const;
  bool is_held(const Machine& machine, LogIndex index, Term term) const;
  void look_at(Machine& machine);
  void look_at_commits(Machine& machine, LogIndex committed);
  void look_at_commit(LogIndex index, Term term);
  void look_at_vote(const Machine& from, const port::PeerMessage& message);
  void look_at_acknowledgement(const Machine& from, const port::PeerMessage& message);
  void look_at_campaign(const Machine& from, const std::vector<port::PeerMessage>& messages);
  void note(const Machine& machine, const port::LogRecord& record);
  void violated(std::string what);

  RaftClusterOptions options_;
  testkit::SimScheduler scheduler_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::set<std::pair<std::size_t, std::size_t>> cuts_;
  std::map<std::pair<std::size_t, std::size_t>, SteadyTime> arrivals_;

  std::vector<std::size_t> wanted_;
  bool has_wanted_ = false;
  /// The newest configuration known to a leader, and the previous one.
  std::vector<port::Server> members_;
  std::vector<port::Server> members_before_;

  /// Every configuration that was proposed.
  std::map<std::pair<LogIndex, Term>, std::vector<port::Server>> configurations_;

  std::map<Term, PeerId> led_;
  std::map<std::pair<LogIndex, Term>, std::string> contents_;
  std::map<LogIndex, Term> committed_;
  std::map<LogIndex, std::pair<Term, SteadyTime>> proposed_;
  std::uint64_t proposals_ = 0;
  std::uint64_t acknowledged_ = 0;
  std::chrono::nanoseconds slowest_{0};
  std::vector<std::string> violations_;
};

}  // namespace peerq::support
