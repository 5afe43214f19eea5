#pragma once
// Coalesces several of a client's unsent calls into one call. That call needs only one frame, one sequence
// number, and one stored reply in the client's session at the server.
//
// A coalesced call is an ordinary batch, and is resent and deduplicated like any other batch. The calls that
// it combines, its *members*, are consecutive, so coalescing does not change the order of calls. A request is
// coalesced only if its result cannot depend on the rest of the batch. The API marks such requests in
// `node::CallOptions::coalescing`.
//
// Whether a send can be coalesced depends on the queue's options, which may have changed since the
// application opened the queue. The first attempt of a coalesced send is therefore tentative: the server
// checks the current options first. If they forbid the batch, the server *skips* the call: it answers without
// executing the call. The server then skips all later calls too, until the client asks it to stop (see the
// constant `resume_calls` in forwarding.hpp). The client then resends the members as separate calls.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <utility>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// **Ownership** the table must outlive the coalescer. **Thread** one at a time.
class CallCoalescer {
 public:
  /// The limits of a coalesced call. Coalescing more would save little, and would delay the calls to other
  /// queues.
  static constexpr std::size_t members_max = 64;
  static constexpr std::size_t payload_bytes_max = 128 * 1024;
  /// The members' deadlines may differ by at most this time, and by at most 1 % of the time until the
  /// earliest deadline.
  static constexpr Milliseconds deadline_spread_max{10};

  explicit CallCoalescer(CallTable& calls) noexcept : calls_(calls) {}

  /// Coalesces `first` with as many calls from the front of `waiting` as possible, and removes the numbers of
  /// those calls from `waiting`.
  void coalesce(PendingCall& first, std::deque<std::uint64_t>& waiting, SteadyTime now);

  /// Records that the server has skipped the call, and returns whether it is the first since the last
  /// `take_skipped`. The first skipped call is always a coalesced send that its queue's options forbid, so
  /// the coalescer permanently stops coalescing sends to that queue.
  bool note_skipped(std::uint64_t number);
  /// Permanently stops coalescing sends to the queue.
  void note_refused(QueueId queue) { refused_queues_.insert(queue); }
  /// Returns whether the server is skipping calls. The client must send no calls during that time.
  bool is_skipping() const noexcept { return !skipped_.empty(); }
  /// Ends the skipping, and returns the numbers of the skipped calls in the order in which they were sent.
  std::vector<std::uint64_t> take_skipped() noexcept { return std::exchange(skipped_, {}); }

 private:
  CallTable& calls_;
  std::set<QueueId> refused_queues_;
  std::vector<std::uint64_t> skipped_;
};

}  // namespace peerq::remote
