#pragma once
// Limits the size of a client's receives, so that even on a slow link each answer arrives in time, before the
// receive times out and before the leases of its messages expire (S123).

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
  /// Applies the current size limit to a receive that is about to be sent. A message that exceeds the limit
  /// is not stuck, because a receive always gets at least one message.
  void limit(node::ReceiveRequest& request, const port::Clock& clock) const {
    request.max_bytes = std::min(request.max_bytes, bytes_max_);
    if (request.arrived_at == SteadyTime()) request.arrived_at = clock.steady();
  }

  /// Records that a receive was abandoned, which means that it timed out while in flight. Its messages may
  /// still be on their way.
  void on_abandoned() noexcept { may_have_abandoned_ = true; }
  /// Records that the connection ended before an abandoned receive was answered, and lowers the size limit as
  /// a precaution. The answer may have been too large for the link, and since it never arrived, there is no
  /// transfer time from which to compute a better limit.
  void on_answer_lost() noexcept { bytes_max_ = std::clamp(bytes_max_ / 2, bytes_min, bytes_after_loss); }

  /// Holds the receive back and returns true if an abandoned receive for the same queue is still unanswered.
  /// If the new receive were sent now, its answer would be stuck behind that late answer on the connection.
  /// The new receive would then time out too, and its messages would each use up a delivery attempt for
  /// nothing.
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
  /// Removes and returns the numbers of the held calls. Some of those calls may have finished meanwhile.
  std::vector<std::uint64_t> take_held() noexcept { return std::exchange(held_, {}); }

  /// Adjusts the size limit after an answer with messages. An answer must arrive within the receive's
  /// timeout, and before its leases expire; the shorter of the two is the allowed time. The limit stays at
  /// its maximum until an answer takes more than half of the allowed time. From then on, it is set so that an
  /// answer takes about a quarter of the allowed time.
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
    // The transit time of a small answer is mostly latency, so a small answer may raise the limit but never
    // lowers it.
    const auto limit = static_cast<std::uint64_t>(fitting);
    if (limit > bytes_max_ || (is_late && bytes > bytes_min)) bytes_max_ = limit;
  }

 private:
  static constexpr std::uint64_t bytes_min = 8 * 1024;
  static constexpr std::uint64_t bytes_after_loss = 256 * 1024;
  /// The least time that `on_messages` allows for an answer, even if the timeout or the lease is shorter. A
  /// busy machine can miss a very short timeout even on a fast link, and that is no reason to lower the size
  /// limit.
  static constexpr std::chrono::seconds allowed_min{2};

  std::uint64_t bytes_max_ = limits::receive_bytes_max;
  /// Whether the `CallTable` may contain an abandoned receive. While the flag is false, `hold` need not
  /// search that table.
  bool may_have_abandoned_ = false;
  std::vector<std::uint64_t> held_;
};

}  // namespace peerq::remote
