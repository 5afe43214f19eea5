#pragma once
// The operator of a simulated cluster makes the calls that other clients never make, one blocking call at a
// time, between faults or during a crash. It uses its own queues, so that it does not weaken the other
// clients' checks.
//
// Coins are messages that move between queues in transactions, and are rejected, redriven, parked and kicked.
// Whatever the outcome of a call, each coin must exist exactly once at the end (I1).

#include <cstdint>
#include <random>

#include "harness/sim/admin_workload.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_duties.hpp"

namespace peerq::test {

/// **Thread** one; do not call its methods from a scheduler event.
class ClusterOperator {
 public:
  explicit ClusterOperator(ClusterWorld& world);

  /// Creates its queues and the coins.
  void begin(Node& node);
  /// Performs one random action at the leader.
  void act();
  /// After healing: resumes what it paused and stops its background activity.
  void finish();
  /// Checks at the end that each coin exists exactly once.
  void check();

 private:
  using Duty = DutyOf<ClusterOperator>;

  std::uint64_t below(std::uint64_t end) { return random_() % end; }
  const Duty& draw();
  static Queue pile(Node& node);
  void resume(Node& node);
  SendOptions any_options();

  bool pay(Node& node);
  bool reject(Node& node);
  bool redrive(Node& node);
  bool stop_redrive(Node& node);
  bool kick(Node& node);
  bool release(Node& node);
  bool purge(Node& node);
  bool cancel(Node& node);
  bool update(Node& node);
  bool replace(Node& node);
  bool ask(Node& node);
  bool schedule(Node& node);
  bool pause(Node& node);
  bool change_users(Node& node);
  bool hand_over(Node& node);
  bool count(Node& node);
  bool read_stale(Node& node);

  ClusterWorld& world_;
  /// Performs some of the actions.
  AdminWorkload admin_workload_;
  /// A separate generator, so that its draws do not affect the scheduler's random sequence.
  std::mt19937_64 random_;
  /// Whether the other clients' queues may be paused.
  bool is_paused_ = false;
};

}  // namespace peerq::test
