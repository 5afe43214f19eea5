#pragma once
// Sets the wall clock of this process, so that golden directories do not age.

#include <chrono>

namespace compatibility {

/// When the golden files are written: a Wednesday, at noon.
inline constexpr auto written_at =
    std::chrono::sys_days(std::chrono::year(2025) / 1 / 15) + std::chrono::hours(12);
inline constexpr auto read_at = written_at + std::chrono::hours(1);

/// The wall clock runs on from `now`. Call it before other threads start.
void set_wall_clock(std::chrono::system_clock::time_point now);

}  // namespace compatibility
