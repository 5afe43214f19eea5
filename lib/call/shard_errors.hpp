#pragma once
// Builds the errors for calls that need an unreachable spread shard (S85), or a queue that is being spread
// (S86).

#include <string>

#include "call/request.hpp"

namespace peerq::node {

/// Returns the error for a shard that has no reachable leader. The shard is not known to be down, and may be
/// back at any moment.
inline Error shard_unavailable(ShardId shard) {
  return {errc::no_quorum,
          "shard " + std::to_string(shard.value) + " has no leader that this peer can reach"};
}

inline Error shard_down(ShardId shard) {
  const std::string number = std::to_string(shard.value);
  const std::string remedy =
      "restart its peers or, if they are lost for good, run peerq cluster recover-shard ";
  return {errc::no_quorum, "shard " + number + " has no reachable majority; " + remedy + number};
}

/// Returns the error for a transaction that sends to a queue which is being spread, while the queue's sends
/// still pass through its old parts (S86).
inline Error being_spread(const std::string& queue) {
  return {
      errc::cross_shard,
      "queue \"" + queue + "\" is being spread, and no transaction can send to it before the stage draining"};
}

/// Returns whether the request should fail as soon as its shard is down. A background request waits for the
/// shard instead, because after a failure the node would just submit it again. The exception is a `Configure`
/// command, which fails at once because a user may be waiting for its result.
inline bool fails_if_shard_is_down(const Request& request) noexcept {
  return !request.is_background || holds<engine::Configure>(request);
}

/// Returns the error for a request that is abandoned after an attempt that may have taken effect.
inline Error unanswered_change(const Error& cause) {
  const std::string why = cause.detail.empty() ? "" : " (" + cause.detail + ")";
  return {errc::outcome_unknown, std::string(name_of(cause.code)) + " before the server answered" + why +
                                     "; the operation may have taken effect"};
}

}  // namespace peerq::node
