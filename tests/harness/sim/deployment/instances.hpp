#pragma once
// Simulated instances that share one configuration with `auto_join`. Unlike those of `SimCluster`, they find
// their cluster and draw their ids as `Node::open` does.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"
#include "support/temporary_directory.hpp"
#include "testkit/sim_network.hpp"

namespace peerq::test {

/// The first `listed` instances are the initial members. Each process opens on a thread of its own, but only
/// one thread runs at a time, so a seed replays exactly.
class SimInstances {
 public:
  static constexpr std::size_t listed = 3;
  /// A name with one record for each instance that is started, whether or not it listens or is a member.
  static constexpr const char* service = "sim://service";
  /// A load balancer, which gives an instance's connections to the started instances in turn.
  static constexpr const char* balancer = "sim://balancer";

  SimInstances(std::uint64_t seed, std::size_t count, Milliseconds call_timeout = limits::timeout_default);
  ~SimInstances();
  SimInstances(const SimInstances&) = delete;
  SimInstances& operator=(const SimInstances&) = delete;

  testkit::SimScheduler& scheduler() noexcept { return scheduler_; }
  testkit::SimNetwork& network() noexcept { return network_; }
  std::size_t size() const noexcept { return machines_.size(); }
  /// Used from the instance's next start.
  ClusterOptions& options(std::size_t instance);
  /// Returns the path of a new cluster key.
  std::string make_key(const std::string& name) const;

  /// Does nothing if it is started. Like a supervisor, this restarts it whenever it fails to open.
  void start(std::size_t instance);
  void kill(std::size_t instance);
  /// Kills it and gives it an empty disk.
  void wipe(std::size_t instance);
  /// As `wipe`, but keeps the disk for `attach_volume`, which kills the instance and puts that disk back.
  void detach_volume(std::size_t instance);
  void attach_volume(std::size_t instance);
  /// Cuts all links of the instance, until the network is healed.
  void isolate(std::size_t instance);
  /// The host of a frozen instance accepts connections, but the instance does not react to them.
  void set_frozen(std::size_t instance, bool frozen);

  void run_for(Milliseconds time);
  /// Returns whether `condition` became true within `time`.
  bool run_until(const std::function<bool()>& condition, Milliseconds time = std::chrono::seconds(60));

  /// Null unless it is open.
  Node* node(std::size_t instance) const;
  /// What its readiness probe answers.
  bool is_ready(std::size_t instance) const { return readiness(instance).ready; }
  Readiness readiness(std::size_t instance) const;
  /// Of its data directory, if it has one.
  const std::optional<port::Identity>& identity(std::size_t instance) const;
  /// Why it last failed to open.
  const Error& failure(std::size_t instance) const;
  std::size_t replica_count(std::size_t instance) const;
  /// How many lines of its log, in all of its runs, contain `text`.
  std::size_t count_logged(std::size_t instance, const std::string& text) const;
  /// The latest log lines of all instances.
  std::string describe() const;

 private:
  struct Machine;
  struct Process;
  struct Volume;

  std::vector<std::string> started_addresses() const;
  void launch(Machine& machine);
  void open_store(Machine& machine, Process& process);
  void finish_opening(Machine& machine);
  void end(Machine& machine);
  void run_openings();

  const Milliseconds call_timeout_;
  TemporaryDirectory directory_;
  testkit::SimClusterOptions simulation_;
  testkit::SimScheduler scheduler_;
  testkit::SimNetwork network_{scheduler_, simulation_.links};
  std::vector<std::unique_ptr<Machine>> machines_;
  /// Killed while they were opening. They have no network, and give up at their forming timeout.
  std::vector<std::unique_ptr<Process>> killed_;
  std::size_t disks_ = 0;
};

}  // namespace peerq::test
