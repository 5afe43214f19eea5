#pragma once
// Counts the nodes of this process that were closed or destroyed, and whose last steps are still running in
// the background. Their directories are still locked.

#include <atomic>
#include <memory>

namespace peerq::detail {

/// **Thread** any.
class EndingNodes {
 public:
  /// Counts one node until the result is destroyed.
  static std::shared_ptr<void> add() {
    ++count();
    return {nullptr, [](void*) { --count(); }};
  }
  static bool any() noexcept { return count().load() != 0; }

 private:
  static std::atomic<int>& count() noexcept {
    static std::atomic<int> nodes{0};
    return nodes;
  }
};

}  // namespace peerq::detail
