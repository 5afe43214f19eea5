#pragma once
// Objects with threads or descriptors whose last owner may be the application, such as transports.

#include <memory>
#include <utility>

#include "os/cancellation.hpp"

namespace peerq::os {

/// Like `std::make_shared`, but `pthread_cancel` interrupts neither the construction nor the destruction.
template <class T, class... Arguments>
std::shared_ptr<T> make_uncancellable(Arguments&&... arguments) {
  const auto destroy = [](T* object) {
    const CancellationDisabled during_destruction;
    delete object;
  };
  const CancellationDisabled during_construction;
  return std::shared_ptr<T>(new T(std::forward<Arguments>(arguments)...), destroy);
}

}  // namespace peerq::os
