#pragma once
// An owning file descriptor.

#include <unistd.h>

#include <utility>

#include "os/close_on_fork.hpp"

namespace peerq::os {

/// Closes the descriptor on destruction. A negative number means that there is none.
class Descriptor {
 public:
  Descriptor() = default;
  explicit Descriptor(int number) noexcept : number_(number) {}
  Descriptor(Descriptor&& other) noexcept
      : number_(std::exchange(other.number_, -1)), close_on_fork_(std::move(other.close_on_fork_)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(number_, other.number_);
    std::swap(close_on_fork_, other.close_on_fork_);
    return *this;
  }
  ~Descriptor() {
    close_on_fork_ = {};
    if (number_ >= 0) ::close(number_);
  }

  /// For sockets and locks, which must end with this process even if a forked child lives on. `create`
  /// returns the new descriptor, or -1.
  template <class Create>
  static Descriptor closed_on_fork(Create create) {
    Descriptor descriptor;
    descriptor.close_on_fork_ = os::CloseOnFork::of_new(create);
    descriptor.number_ = descriptor.close_on_fork_.descriptor();
    return descriptor;
  }

  int number() const noexcept { return number_; }
  explicit operator bool() const noexcept { return number_ >= 0; }

  /// Gives up the ownership without closing the descriptor.
  void release() noexcept {
    close_on_fork_ = {};
    number_ = -1;
  }

 private:
  int number_ = -1;
  os::CloseOnFork close_on_fork_;
};

}  // namespace peerq::os
