#pragma once
// The declarations that a node or client has accepted from a catalog that may be out of date, because there
// was no quorum. It repeats them in their order until a leader has answered each (S48, S100).

#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>

#include "api/node_state.hpp"

namespace peerq::detail {

/// What the leader's catalog has under the names of a declaration.
struct DeclaredState {
  std::optional<engine::QueueConfig> topic;
  std::optional<engine::QueueConfig> queue;
};

/// The command that makes a declaration true; null if it is true already.
using DeclaringCommand = Result<std::shared_ptr<node::CommandRequest>>;

struct PendingDeclaration {
  /// A subscription has both names.
  std::string topic = {};
  std::string queue = {};
  /// Of the handle that the caller was given.
  QueueId id = {};
  /// It must neither block nor own the node.
  std::function<DeclaringCommand(NodeState&, const DeclaredState&)> plan = {};
};

/// **Thread** any. **Ownership** a part of the node's state.
class PendingDeclarations {
 public:
  explicit PendingDeclarations(NodeState& node) noexcept : node_(node) {}

  /// Logs a warning, and repeats the declaration with the rights of `user`.
  void add(PrincipalId user, PendingDeclaration declaration);
  bool empty() const noexcept { return is_empty_.load(); }
  /// Blocks while a declaration of this queue or topic is pending, because that could undo the caller's next
  /// change. Returns what is left of `timeout`. **Errors** no_quorum, timeout, unreachable, cancelled.
  Result<Milliseconds> await(std::string_view name, Milliseconds timeout,
                             const std::stop_token& stop = {}) const;

 private:
  class Attempt;
  struct Entry {
    PrincipalId user;
    PendingDeclaration declaration;
  };

  bool concerns(std::string_view name) const;
  void repeat_first(Milliseconds pause);
  void repeat_first_after(Milliseconds pause);
  void finish_first();

  NodeState& node_;
  mutable std::mutex mutex_;
  /// The first has exactly one attempt that is in flight or scheduled.
  std::list<Entry> entries_;
  /// Whether `entries_` is empty, for readers that must not block.
  std::atomic<bool> is_empty_{true};
};

}  // namespace peerq::detail
