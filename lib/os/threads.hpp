#pragma once
// Starting threads inside a host process.

#include <pthread.h>

#include <thread>
#include <utility>

#include "os/sanitizer.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::os {

/// Starts a named thread that leaves the process's signals to the host's threads. An exception that leaves
/// `run` ends the process, because no caller could handle it. **Errors** as for `std::thread`.
template <class Run>
std::thread start_thread(const char* name, Run run) {
  const port::SignalsBlocked blocked;
  return std::thread([name, run = std::move(run)]() mutable noexcept {
    ::pthread_setname_np(::pthread_self(), name);
    ApplicationSanitizer::enter_library();
    run();
    ApplicationSanitizer::leave_library();
  });
}

}  // namespace peerq::os
