#pragma once
// A remote client that sends to one FIFO group without waiting for answers, and never repeats a send. What
// the queue holds in the end must be in call order (S61), including sends that timed out.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "harness/history/sends.hpp"
#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

/// The first violation among pipelined sends; empty if there is none. `outcomes`: of the calls, in call
/// order. `stored`: the indices of the calls whose messages the queue holds, in its order.
std::string check_call_order(const std::vector<history::Outcome>& outcomes,
                             const std::vector<std::size_t>& stored);

class ClusterPipeliner {
 public:
  /// A FIFO queue from which nobody receives.
  static constexpr const char* target = "stream";

  ClusterPipeliner(ClusterWorld& world, std::uint32_t number, const Client& client);

  /// Sends at a steady pace for at least `duration` from now.
  void send_for(Milliseconds duration);
  /// The call time of the newest send that was acknowledged.
  SteadyTime newest_acknowledged() const noexcept { return newest_acknowledged_; }
  bool is_idle() const noexcept { return !is_sending_ && unanswered_ == 0; }
  /// Compares the answers with the queue, as the leader `peer` has it.
  void check(std::size_t peer);

 private:
  void send_next();
  void send_one(SteadyTime now);
  void answered(std::size_t call, SteadyTime called, const Result<Sent>& sent);

  ClusterWorld& world_;
  const std::uint32_t number_;
  const Queue queue_;
  std::mt19937_64 random_;
  std::vector<history::Outcome> outcomes_;
  std::size_t unanswered_ = 0;
  SteadyTime newest_acknowledged_;
  bool is_sending_ = false;
  SteadyTime until_;
  Milliseconds timeout_{0};
};

}  // namespace peerq::test
