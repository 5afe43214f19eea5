#pragma once
// The unanswered calls of one server connection, and the limits on them.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "call/request.hpp"

namespace peerq::remote {

/// Each open call is either *active* or *waiting*:
/// - The node is working on the active calls. If they exceed a limit on their number or bytes, the server
///   stops reading from the connection.
/// - The waiting calls are long polls, queries that wait for a message's outcome, and sends that wait for
///   capacity. They never stop the server from reading, because the client's next call may be what ends their
///   wait, as when a delete makes room for a send. If too many calls are waiting, `add` refuses further ones.
/// **Thread** one at a time.
class OpenCalls {
 public:
  using Pointer = std::shared_ptr<node::Request>;

  /// Adds a call under its `call_number`. If `waits` is true, the call counts as waiting. When many receives
  /// are open, the `max_bytes` of a new receive is reduced, because the answers to all of them may have to be
  /// in memory at once.
  /// **Errors** limit_exceeded: too many calls are waiting; frame_invalid: the number is in use.
  Error add(Pointer request, bool waits);
  /// Records that an active call has begun to wait. A waiting call is normally cancelled when the connection
  /// ends. `outlives_connection` exempts the call from that rule.
  void mark_waiting(std::uint64_t number, bool outlives_connection = false);
  /// `find` and `remove` return null if there is no such call.
  Pointer find(std::uint64_t number) const;
  Pointer remove(std::uint64_t number);
  /// Returns the calls to cancel when the connection ends: all receives, all sends that have a session, and
  /// any other waiting call unless it is marked with `outlives_connection`.
  std::vector<Pointer> to_cancel_on_disconnect() const;

  /// Whether reading should pause.
  bool is_overloaded() const noexcept { return load_.exceeds(1); }
  /// Whether reading should resume: the load is down to half of each limit.
  bool has_drained() const noexcept { return !load_.exceeds(2); }

 private:
  struct Call {
    Pointer request;
    std::size_t bytes = 0;
    bool waits = false;
    bool outlives_connection = false;
  };
  /// The totals of the active calls.
  struct Load {
    std::size_t calls = 0;
    std::size_t bytes = 0;
    std::size_t queries = 0;
    /// Whether any count is above its limit divided by `divisor`.
    bool exceeds(std::size_t divisor) const noexcept;
  };

  using Calls = std::map<std::uint64_t, Call>;

  const Call& insert(std::uint64_t number, Call call);
  void count(const Call& call);
  void discount(const Call& call);

  /// The open calls by call number. Each call counts in either `load_.calls` or `waiting_`, so these two add
  /// up to the size of the map.
  Calls calls_;
  /// Empty map nodes, which are reused to save allocations. The allocator's per-thread cache cannot do this
  /// job, because one thread adds calls and another removes them.
  std::vector<Calls::node_type> spare_nodes_;
  Load load_;
  /// The number of calls with `Call::waits`.
  std::size_t waiting_ = 0;
  /// The sum of `max_bytes` over all open receives. Nothing may change a receive's `max_bytes` while it is in
  /// `calls_`.
  std::uint64_t receive_bytes_ = 0;
};

}  // namespace peerq::remote
