#pragma once
// Somebody who operates the queues of a simulated cluster: what its other clients never ask for. One thing at
// a time, between two faults or while a peer dies, and he waits for it. What he does would blur what they
// prove, so he does it to queues of his own.
//
// Coins go from one queue to the other by transactions, are rejected, redriven, parked and kicked. Whatever
// becomes of a call, in the end each is there once (I1).

#include <cstdint>
#include <random>

#include "harness/sim/admin_workload.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_duties.hpp"

namespace peerq::test {

/// **Thread** one; its members not from an event.
class ClusterOperator {
 public:
  explicit ClusterOperator(ClusterWorld& world);

  /// Makes his queues, and the coins.
  void begin(Node& node);
  /// Does something, wherever it is served.
  void act();
  /// In peace: nothing of his holds up others any more, and nothing happens by itself.
  void finish();
  /// In the end.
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
  /// Does a part of it.
  AdminWorkload admin_workload_;
  /// Of its own, so that what else a seed decides does not depend on what he does.
  std::mt19937_64 random_;
  /// Whether queues of others may be paused.
  bool is_paused_ = false;
};

}  // namespace peerq::test
