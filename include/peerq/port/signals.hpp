#pragma once
// Keeps the process's signals away from the threads that the library and its transports start.
#include "peerq/base/header_begin.ipp"

#include <csignal>
#include <initializer_list>

namespace peerq::port {

/// Sets the calling thread's signal mask until the end of the scope.
class SignalMask {
 public:
  explicit SignalMask(const sigset_t& mask) noexcept { pthread_sigmask(SIG_SETMASK, &mask, &previous_); }
  ~SignalMask() { pthread_sigmask(SIG_SETMASK, &previous_, nullptr); }
  SignalMask(const SignalMask&) = delete;
  SignalMask& operator=(const SignalMask&) = delete;

  const sigset_t& previous() const noexcept { return previous_; }

 private:
  sigset_t previous_{};
};

/// Blocks every signal except those that a thread's own faults raise. A thread started in this scope inherits
/// the mask.
class SignalsBlocked : public SignalMask {
 public:
  SignalsBlocked() noexcept : SignalMask(asynchronous_signals()) {}

 private:
  static sigset_t asynchronous_signals() noexcept {
    sigset_t set;
    sigfillset(&set);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT})
      sigdelset(&set, fault);
    return set;
  }
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
