#pragma once
// Detects that the main thread has called `exit` in the middle of a call, as a signal handler may.

#include <utility>

#include "call/guard/exception_guard.hpp"
#include "os/process_id.hpp"

namespace peerq::node {

/// Marks a part of a call that takes locks, and is too short to pay for blocking signals. If the main thread
/// exits there, those locks are never released, so the exit must not close the service that `guard` protects.
///
/// `exit` destroys the calling thread's `thread_local` objects before it runs any `atexit` handler or static
/// destructor. That tells an exit from a completion handler that uses the service in the ordinary way.
class InterruptibleCall {
 public:
  explicit InterruptibleCall(const ExceptionGuard* guard) noexcept : outer_(std::exchange(running, guard)) {
    if (!is_watching && os::is_main_thread()) watch_for_exit();
  }
  ~InterruptibleCall() { running = outer_; }
  InterruptibleCall(const InterruptibleCall&) = delete;
  InterruptibleCall& operator=(const InterruptibleCall&) = delete;

  /// Returns the guard of the call in which the calling thread has called `exit`, or null.
  static const ExceptionGuard* left_by_exit() noexcept { return running_at_exit; }

 private:
  struct ExitWatch {
    ~ExitWatch() { running_at_exit = running; }
  };

  static void watch_for_exit() noexcept {
    is_watching = true;
    thread_local const ExitWatch watch;
  }

  static inline thread_local const ExceptionGuard* running = nullptr;
  static inline thread_local const ExceptionGuard* running_at_exit = nullptr;
  static inline thread_local bool is_watching = false;

  const ExceptionGuard* const outer_;
};

}  // namespace peerq::node
