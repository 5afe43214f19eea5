#pragma once
// The rule for how long a connection that owes an answer may make no progress (S121).
//
// Each kind of connection has a time that suits a fast network. On a slower one the time follows the round
// trip, as TCP's retransmissions do.

#include <algorithm>
#include <chrono>

namespace peerq::os {

/// No round trip raises a time beyond this.
inline constexpr std::chrono::nanoseconds patience_max = std::chrono::minutes(2);
/// The same for a connection whose remote side has not authenticated itself, whatever progress it makes.
inline constexpr std::chrono::nanoseconds unauthenticated_time_max = std::chrono::seconds(30);

/// After this time it is worth looking for another connection. It outlasts one retransmission.
constexpr std::chrono::nanoseconds stall_time(std::chrono::nanoseconds on_fast_network,
                                              std::chrono::nanoseconds round_trip) noexcept {
  return std::max(on_fast_network, std::min(4 * round_trip, patience_max));
}

/// After this time the connection is dead. It outlasts three retransmissions in a row.
constexpr std::chrono::nanoseconds give_up_time(std::chrono::nanoseconds on_fast_network,
                                                std::chrono::nanoseconds round_trip,
                                                std::chrono::nanoseconds limit = patience_max) noexcept {
  return std::max(on_fast_network, std::min(12 * round_trip, limit));
}

}  // namespace peerq::os
