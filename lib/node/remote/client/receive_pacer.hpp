#pragma once
// Limits a client's receives to what its link can carry within their timeouts and leases (S123).

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include "peerq/port/clock.hpp"
#include "remote/client/call_table.hpp"
#include "remote/client/server_time.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class ReceivePacer {
 public:
  /// Prepares a receive that is about to be sent. It gets its first message in any case.
  void limit(node::ReceiveRequest& request, const port::Clock& clock) const {
    request.max_bytes = std::min(request.max_bytes, bytes_max_);
    if (request.arrived_at == SteadyTime()) request.arrived_at = clock.steady();
  }

  /// A receive has timed out, and its messages may still be on their way.
  void on_abandoned() noexcept { may_have_abandoned_ = true; }
  /// The connection has ended before the answer to such a receive, so nothing is known of the link's rate.
  void on_answer_lost() noexcept { bytes_max_ = std::clamp(bytes_max_ / 2, bytes_min, bytes_after_loss); }

  /// Holds a receive back while the answer to an abandoned one of its queue is outstanding, and then returns
  /// true. Its messages would wait behind that answer, and use up an attempt.
  bool hold(const PendingCall& call, const CallTable& calls) {
    if (!may_have_abandoned_) return false;
    may_have_abandoned_ = calls.any_of([](const PendingCall& other) { return other.is_abandoned; });
    const auto is_ahead = [&call](const PendingCall& other) {
      return other.is_abandoned && other.request->queue == call.request->queue;
    };
    if (!calls.any_of(is_ahead)) return false;
    held_.push_back(call.number);
    return true;
  }
  /// Returns the numbers of the held calls, some of which may have finished.
  std::vector<std::uint64_t> take_held() noexcept { return std::exchange(held_, {}); }

  /// Once an answer has taken half of its time, later ones are sized for a quarter.
  void on_messages(const node::ReceiveRequest& request, const port::Answer& answer, const ServerTime& time,
                   SteadyTime now) noexcept {
    using std::chrono::nanoseconds;
    const auto& grants = answer.reply.grants;
    const nanoseconds transit = now - std::max(time.to_local(answer.stamped_at), request.arrived_at);
    nanoseconds allowed = request.deadline - std::max(request.wait_until, request.arrived_at);
    if (!request.erase)
      allowed = std::min(allowed, nanoseconds(grants.front().deadline - answer.stamped_lease));
    allowed = std::max<nanoseconds>(allowed, allowed_min);
    const bool is_late = transit > allowed / 2;
    if (!is_late && bytes_max_ == limits::receive_bytes_max) return;
    std::uint64_t bytes = 0;
    for (const engine::Grant& grant : grants) bytes += grant.payload.bytes.size();
    const double factor = std::chrono::duration<double>(allowed / 4) / std::max(transit, nanoseconds(1));
    const double fitting =
        std::clamp<double>(static_cast<double>(bytes) * factor, bytes_min, limits::receive_bytes_max);
    // The time of a small answer is mostly latency, so it can only show that more would fit.
    const auto limit = static_cast<std::uint64_t>(fitting);
    if (limit > bytes_max_ || (is_late && bytes > bytes_min)) bytes_max_ = limit;
  }

 private:
  static constexpr std::uint64_t bytes_min = 8 * 1024;
  static constexpr std::uint64_t bytes_after_loss = 256 * 1024;
  /// A busy machine can miss a shorter timeout or lease on any link.
  static constexpr std::chrono::seconds allowed_min{2};

  std::uint64_t bytes_max_ = limits::receive_bytes_max;
  /// False only if no call is abandoned. It saves a search of the calls for each receive.
  bool may_have_abandoned_ = false;
  std::vector<std::uint64_t> held_;
};

}  // namespace peerq::remote
