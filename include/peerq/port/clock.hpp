#pragma once
// The source of time. The implementations are the system clock (lib/adapters/runtime) and the test kit's
// virtual clock.
#include "peerq/base/header_begin.ipp"

#include "peerq/base/time.hpp"

namespace peerq::port {

/// The monotonic clock and the wall clock of this process. **Thread** any.
class Clock {
 public:
  virtual ~Clock() = default;
  /// Returns monotonic time, which includes time spent in suspend if the system supports that.
  virtual SteadyTime steady() const noexcept = 0;
  /// Returns wall-clock time, which may jump forwards or backwards.
  virtual WallTime wall() const noexcept = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
