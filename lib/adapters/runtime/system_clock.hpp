#pragma once
// Implements the Clock port with the system's clocks.
//
// Steady time is CLOCK_BOOTTIME, which keeps counting during system suspend. A suspend is therefore not
// mistaken for a jump of the wall clock (S64), and leases expire at the time that was reported to their
// holders.

#include <memory>

#include "peerq/port/clock.hpp"

namespace peerq::runtime {

/// Reads the clock that the executors use for timers and deadlines.
SteadyTime steady_now() noexcept;

/// **Thread** any.
std::unique_ptr<port::Clock> make_system_clock();

}  // namespace peerq::runtime
