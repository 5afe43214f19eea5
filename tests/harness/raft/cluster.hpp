#pragma once
// Several RaftReplicators in virtual time, with disks that are slow and lose what was not synced, and a
// network that loses, repeats and delays. What Raft promises is checked after every event
// (docs/internals/testing.md, I13).

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/testkit/scheduler.hpp"
#include "replication/raft_replicator.hpp"
#include "testkit/sim_log.hpp"

namespace peerq::support {

struct RaftFaults {
  testkit::Duration disk{Microseconds(100), Microseconds(2'000)};
  testkit::Duration network{Microseconds(50), Microseconds(1'000)};
  /// Each once in so many messages; 0 is never.
  std::uint64_t lost = 0;
  std::uint64_t repeated = 0;
  /// By up to 3 s.
  std::uint64_t late = 0;
};

struct RaftClusterOptions {
  std::uint64_t seed = 1;
  /// How many machines there are, and how many of them found the cluster; the others hold nothing yet.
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
  /// Runs until `reached()`; false when that is not so within this virtual time.
  bool run_until(const std::function<bool()>& reached, std::chrono::nanoseconds at_most) {
    return scheduler_.run_until(reached, scheduler_.now() + at_most);
  }
  /// Runs until somebody leads; false when nobody does for ten seconds.
  bool elect() {
    return run_until([this] { return leaders() == 1; }, std::chrono::seconds(10));
  }
  std::size_t size() const noexcept { return machines_.size(); }
  void set_faults(const RaftFaults& faults) { options_.faults = faults; }
  void set_disk(std::size_t machine, testkit::Duration disk);

  /// The power goes; any of the writes under way may be on the disk, from the front.
  void crash(std::size_t machine);
  void restart(std::size_t machine);
  bool runs(std::size_t machine) const;
  /// Whether those that run are a majority without it, whoever's members count in the end.
  bool can_spare(std::size_t machine) const;
  /// Nothing from one gets to the other, until `heal`.
  void cut(std::size_t from, std::size_t to) { cuts_.insert({from, to}); }
  void heal() { cuts_.clear(); }

  /// Gives whoever leads an entry; false when nobody does.
  bool propose();
  /// The same so many times from now on.
  void propose_every(std::chrono::nanoseconds gap, int times);
  void transfer();
  /// These machines are to be the voters; whoever leads sees to it.
  void want(std::vector<std::size_t> voters);
  /// The members are as wanted, for whoever leads.
  bool has_wanted() const noexcept { return has_wanted_; }
  /// How many vote, by the newest members that a leader knew of.
  std::size_t voters() const;
  /// How often other members were proposed, and somebody was elected.
  std::size_t changes() const noexcept { return configurations_.size(); }
  std::size_t elections() const noexcept { return led_.size(); }
  /// Forgets a part of what this machine has applied.
  void trim(std::size_t machine);
  std::size_t leaders() const;
  bool leads(std::size_t machine) const;
  /// Entries that a leader saw committed, so that its client was told.
  std::uint64_t acknowledged() const noexcept { return acknowledged_; }
  /// The longest that an entry took from its proposal until then.
  std::chrono::nanoseconds slowest() const noexcept { return slowest_; }
  void forget_slowest() noexcept { slowest_ = {}; }

  /// Every running peer has applied the same, all of it, and somebody leads.
  bool agrees() const;
  /// A line for each machine: what a failed seed is looked into with.
  std::string describe() const;
  /// What Raft does not allow and yet happened; empty when all is well.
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
  /// The newest voters that a leader knew, and those before them.
  std::vector<port::Server> members_;
  std::vector<port::Server> members_before_;

  /// All members that were ever proposed.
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
