#pragma once
// The clocks of this process. The program replaces `clock_gettime`, so hours can pass between two runs.

#include <chrono>

namespace peerq::progress {

/// Advances the wall clock and the boot clock. Processes forked afterwards inherit it.
void skip_time(std::chrono::milliseconds time) noexcept;
/// Makes the wall clock of this process wrong by `error`.
void set_wall_clock_error(std::chrono::milliseconds error) noexcept;
/// The time since boot, including what was skipped.
std::chrono::milliseconds true_time() noexcept;

}  // namespace peerq::progress
