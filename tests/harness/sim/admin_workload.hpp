#pragma once
// Who has queues of a simulated cluster that hold messages back, are small, or live on one peer, and asks for
// what the others never ask for. Part of the operator. What he had no answer to blurs nothing of what he does
// later: groups, bodies and sessions are new each time.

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

/// **Thread** one; its members not from an event.
class AdminWorkload {
 public:
  explicit AdminWorkload(ClusterWorld& world);

  /// Makes his queues. Throws BadResult.
  void begin(Node& node);
  /// Does something, wherever it is served.
  void act();
  /// In peace: sees what he began end, and that nothing that was taken is there again.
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
  /// Of its own, as the operator's.
  std::mt19937_64 random_;
  /// Names what is new each time.
  std::uint64_t turns_ = 0;
  /// Since when there has been a queue with a rate.
  SteadyTime limited_since_;
  /// By receive_and_delete.
  std::set<MessageId> taken_;
  /// The peer that has the queues which live on one.
  std::size_t home_ = 0;
  /// What was sent there: how many messages have this body.
  std::map<std::string, std::uint64_t, std::less<>> batches_;
  std::set<MessageId> ids_at_home_;
  /// The peer that may be drained; 0 = none.
  std::uint64_t drained_ = 0;
};

}  // namespace peerq::test
