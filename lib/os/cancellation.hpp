#pragma once
// Keeps `pthread_cancel` from acting inside the library.

#include <pthread.h>

namespace peerq::os {

/// Defers the cancellation of the calling thread until the end of the scope. Cancellation unwinds the stack,
/// which aborts the process in a destructor or a `catch (...)`, and could leave a commit half written.
/// `ExceptionGuard` has one. A public call needs its own if it waits or uses files outside the guard.
class CancellationDisabled {
 public:
  CancellationDisabled() noexcept { ::pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &previous_); }
  ~CancellationDisabled() { ::pthread_setcancelstate(previous_, &previous_); }
  CancellationDisabled(const CancellationDisabled&) = delete;
  CancellationDisabled& operator=(const CancellationDisabled&) = delete;

 private:
  int previous_ = PTHREAD_CANCEL_ENABLE;
};

}  // namespace peerq::os
