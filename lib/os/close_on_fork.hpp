#pragma once
// Keeps locks and sockets out of forked children. Linux has no O_CLOFORK.

#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

#include <cstddef>
#include <mutex>
#include <utility>
#include <vector>

#include "os/descriptors.hpp"

namespace peerq::os {

/// While this object exists, `fork` replaces the descriptor with a placeholder in the child. Otherwise a
/// child that outlives its parent would keep the directory locked, the port bound and the connections open.
/// The number stays occupied, so the child's copy of the owner can still close it.
///
/// Does not own the descriptor, and must be destroyed before it is closed. **Thread** any.
class CloseOnFork {
 public:
  CloseOnFork() = default;
  /// A negative descriptor is ignored.
  explicit CloseOnFork(int descriptor) : descriptor_(descriptor) { mark(true); }
  CloseOnFork(CloseOnFork&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}
  CloseOnFork& operator=(CloseOnFork&& other) noexcept {
    std::swap(descriptor_, other.descriptor_);
    return *this;
  }
  ~CloseOnFork() { mark(false); }

  /// Calls `create`, which returns a new descriptor or -1, and keeps `errno`. A `fork` in another thread
  /// waits meanwhile, so that no child gets the descriptor before it is marked.
  template <class Create>
  static CloseOnFork of_new(Create create) {
    CloseOnFork made;
    const std::lock_guard lock(registry().mutex);
    const int descriptor = create();
    try {
      if (descriptor >= 0) mark_locked(descriptor, true);
    } catch (...) {
      ::close(descriptor);
      throw;
    }
    made.descriptor_ = descriptor;
    return made;
  }

  int descriptor() const noexcept { return descriptor_; }

 private:
  struct Registry {
    std::mutex mutex;
    /// Indexed by descriptor.
    std::vector<bool> marked;
  };

  /// Never destroyed: a node may outlive the static objects.
  static Registry& registry() {
    static Registry* const instance = [] {
      auto* const created = new Registry;
      ::pthread_atfork([] { registry().mutex.lock(); }, [] { registry().mutex.unlock(); }, replace_in_child);
      return created;
    }();
    return *instance;
  }

  void mark(bool value) const {
    if (descriptor_ < 0) return;
    const std::lock_guard lock(registry().mutex);
    mark_locked(descriptor_, value);
  }

  static void mark_locked(int descriptor, bool value) {
    const auto index = static_cast<std::size_t>(descriptor);
    std::vector<bool>& marked = registry().marked;
    if (index >= marked.size()) marked.resize(index + 1);
    marked[index] = value;
  }

  /// Runs in the child of a multithreaded process, so it must not allocate.
  static void replace_in_child() noexcept {
    std::vector<bool>& marked = registry().marked;
    int placeholder = -1;
    bool is_spare = true;
    for (std::size_t index = 0; index < marked.size(); ++index) {
      if (!marked[index]) continue;
      marked[index] = false;  // the child may reuse the number and fork again
      const int descriptor = static_cast<int>(index);
      if (placeholder < 0) {
        ::close(descriptor);  // makes room if the process is at its limit
        placeholder = open_placeholder();
        is_spare = placeholder != descriptor;
      }
      if (placeholder != descriptor) ::dup3(placeholder, descriptor, O_CLOEXEC);
    }
    if (placeholder >= 0 && is_spare) ::close(placeholder);
    registry().mutex.unlock();
  }

  int descriptor_ = -1;
};

}  // namespace peerq::os
