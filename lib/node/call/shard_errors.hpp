#pragma once
// The errors of calls that need a spread shard which does not answer (S85), or a part that is sealed (S86).

#include <string>

#include "call/request.hpp"

namespace peerq::node {

/// For a shard that is not known to be down, and may be back at any moment.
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

/// For a transaction that sends to a queue while its sends pass through the old parts (S86).
inline Error being_spread(const std::string& queue) {
  return {
      errc::cross_shard,
      "queue \"" + queue + "\" is being spread, and no transaction can send to it before the stage draining"};
}

/// Whether the request ends as soon as its shard is down. The node's own requests wait instead, because they
/// would only be repeated, except for `Configure`, for which a user may be waiting.
inline bool fails_if_shard_is_down(const Request& request) noexcept {
  return !request.is_background || holds<engine::Configure>(request);
}

/// For a request that is given up after an attempt that may have taken effect.
inline Error unanswered_change(const Error& cause) {
  const std::string why = cause.detail.empty() ? "" : " (" + cause.detail + ")";
  return {errc::outcome_unknown, std::string(name_of(cause.code)) + " before the server answered" + why +
                                     "; the operation may have taken effect"};
}

}  // namespace peerq::node
