#pragma once
// The part of the operator that covers queues with delivery limits, small queues and queues stored on one
// peer, and the calls that other clients never make. It uses fresh groups, bodies and sessions each time, so
// an unanswered call does not affect later checks.

#include <cstddef>
#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <string>
#include <string_view>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_duties.hpp"

namespace peerq::test {

/// **Thread** one; do not call its methods from a scheduler event.
class AdminWorkload {
 public:
  explicit AdminWorkload(ClusterWorld& world);

  /// Creates its queues. Throws BadResult.
  void begin(Node& node);
  /// Performs one random action at the leader.
  void act();
  /// After healing: waits for its sessions to end, and checks that no deleted message has reappeared.
  void finish();

 private:
  using Duty = DutyOf<AdminWorkload>;

  std::uint64_t below(std::uint64_t end) { return random_() % end; }
  const Duty& draw();
  void judge(std::string_view doing, const Error& error);
  void resume(Node& node);
  bool have_sessions_ended(Node& node);

  bool take_at_once(Node& node);
  bool park_group(Node& node);
  bool close_window(Node& node);
  bool limit(Node& node);
  bool wait_for_room(Node& node);
  bool end_session(Node& node);
  bool ask_home(Node& node);
  bool drain(Node& node);

  ClusterWorld& world_;
  /// A separate generator, like the operator's.
  std::mt19937_64 random_;
  /// Counter for unique group ids and bodies.
  std::uint64_t turns_ = 0;
  /// When the rate-limited queue was created.
  SteadyTime limited_since_;
  /// Messages returned by receive_and_delete.
  std::set<MessageId> taken_;
  /// The peer that stores the unreplicated queues.
  std::size_t home_ = 0;
  /// How many messages were sent to those queues, by body.
  std::map<std::string, std::uint64_t, std::less<>> batches_;
  std::set<MessageId> ids_at_home_;
  /// The peer that may be drained; 0 = none.
  std::uint64_t drained_ = 0;
};

}  // namespace peerq::test
