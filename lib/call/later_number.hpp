#pragma once
// Tells a client that its session is also in use by a *clone*: a copy of its process, restored from the same
// memory snapshot (S18). If a call is not executed because its session has gone on to a later number, the
// `count` of its reply has that number. A client that has never used the number knows that a clone has.

#include <algorithm>
#include <cstdint>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/reply.hpp"

namespace peerq::node {

struct LaterNumber {
  /// Stands for the numbers that have displaced the call's own from the session's stored replies.
  static constexpr std::uint64_t beyond_window = limits::session_request_max;

  static LaterNumber of(const engine::Reply& reply) noexcept {
    return {reply.count & beyond_window, reply.count > beyond_window};
  }
  void store(engine::Reply& reply) const noexcept {
    reply.count = may_be_applied ? number | ~beyond_window : number;
  }

  /// 0 if there is none.
  std::uint64_t number = 0;
  /// An earlier attempt of the call, or a part of its batch, may have taken effect all the same.
  bool may_be_applied = false;
};

/// Passes the later number of a failed part to the reply of its batch.
inline void join_later_number(const engine::Reply& part, engine::Reply& whole) noexcept {
  const std::uint64_t number = std::max(LaterNumber::of(part).number, LaterNumber::of(whole).number);
  if (number != 0) LaterNumber{number, true}.store(whole);
}

}  // namespace peerq::node
