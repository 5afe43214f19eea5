#pragma once
// An owning file descriptor.

#include <unistd.h>

#include <utility>

#include "os/close_on_fork.hpp"

namespace peerq::shm {

/// Closes the descriptor on destruction. A negative number means that there is none.
class Descriptor {
 public:
  Descriptor() = default;
  explicit Descriptor(int value) noexcept : value_(value) {}
  Descriptor(Descriptor&& other) noexcept
      : value_(std::exchange(other.value_, -1)), close_on_fork_(std::move(other.close_on_fork_)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(value_, other.value_);
    std::swap(close_on_fork_, other.close_on_fork_);
    return *this;
  }
  ~Descriptor() {
    close_on_fork_ = {};
    if (value_ >= 0) ::close(value_);
  }

  /// For sockets and locks, which must end with this process even if a forked child lives on. `create`
  /// returns the new descriptor, or -1.
  template <class Create>
  static Descriptor closed_on_fork(Create create) {
    Descriptor descriptor;
    descriptor.close_on_fork_ = os::CloseOnFork::of_new(create);
    descriptor.value_ = descriptor.close_on_fork_.descriptor();
    return descriptor;
  }

  int get() const noexcept { return value_; }
  explicit operator bool() const noexcept { return value_ >= 0; }

 private:
  int value_ = -1;
  os::CloseOnFork close_on_fork_;
};

}  // namespace peerq::shm
