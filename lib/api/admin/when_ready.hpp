#pragma once
// Repeats a declaration until a leader has answered it (S116).

#include <functional>
#include <stop_token>
#include <string>

#include "api/node_state.hpp"

namespace peerq::detail {

/// How the requests of a declaration wait.
struct DeclarationWait {
  /// Of each request.
  Milliseconds timeout{0};
  std::stop_token stop = {};
  /// If false, the peer's own catalog may answer when there is no quorum (S48).
  bool needs_leader = false;
};

/// Finds a value that is invalid whatever the queue's other options are, which only a leader could tell.
Error check_declared_values(const QueueDeclaration& declaration);

/// Calls `declare` until it succeeds, fails for a lasting reason, or is stopped. `goal` completes
/// "waiting to ...".
Result<Queue> declare_when_ready(NodeState& state, std::string goal, const std::stop_token& stop,
                                 const std::function<Result<Queue>(const DeclarationWait&)>& declare);

/// Repeats `attempt` for up to `timeout` while it fails with one of the `conflicts`, and returns a handle for
/// the configuration that it returns. `subject` names the queue or topic in the error of a timeout.
Result<Queue> repeat_on_conflict(const std::shared_ptr<NodeState>& state, std::string_view subject,
                                 Milliseconds timeout, std::initializer_list<errc> conflicts,
                                 const std::function<Result<engine::QueueConfig>()>& attempt);

}  // namespace peerq::detail
