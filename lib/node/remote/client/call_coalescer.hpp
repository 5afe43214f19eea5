#pragma once
// Joins a client's unsent calls into one, which takes one frame, one session number and one stored reply.
//
// A coalesced call is an ordinary batch, so it is resent and deduplicated like one. Its members are
// consecutive calls, so none changes its place in the order. The API marks the requests whose result cannot
// depend on the rest of the batch (`node::CallOptions::coalescing`).
//
// For sends that depends on the queue's options, which may have changed since the handle was made. The first
// attempt of a coalesced send is therefore tentative, and the server can skip it (`resume_calls`).

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <utility>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// **Ownership** the table outlives it. **Thread** one at a time.
class CallCoalescer {
 public:
  /// The limits of a coalesced call. A larger one would save little, and delay the calls to other queues.
  static constexpr std::size_t members_max = 64;
  static constexpr std::size_t payload_bytes_max = 128 * 1024;
  /// The members' deadlines differ by at most this, and by at most a hundredth of the remaining time.
  static constexpr Milliseconds deadline_spread_max{10};

  explicit CallCoalescer(CallTable& calls) noexcept : calls_(calls) {}

  /// Joins to `first` as many calls from the front of `waiting` as can join it, and removes their numbers.
  /// `features` are those of the server.
  void coalesce(PendingCall& first, std::deque<std::uint64_t>& waiting, std::uint64_t features,
                SteadyTime now);

  /// Records that the server has skipped the call. Returns whether it is the first, which is the tentative
  /// send that the server has refused. The sends to its queue are never coalesced again.
  bool note_skipped(std::uint64_t number);
  /// Whether the server is skipping calls, so that none may be sent.
  bool is_skipping() const noexcept { return !skipped_.empty(); }
  /// Ends the skipping, and returns the numbers of the skipped calls in the order in which they were sent.
  std::vector<std::uint64_t> take_skipped() noexcept { return std::exchange(skipped_, {}); }

 private:
  CallTable& calls_;
  std::set<QueueId> refused_queues_;
  std::vector<std::uint64_t> skipped_;
};

}  // namespace peerq::remote
