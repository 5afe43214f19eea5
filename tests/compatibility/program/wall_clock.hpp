#pragma once
// Sets the wall clock of this process, so that golden directories do not age.

#include <chrono>

namespace compatibility {

/// The wall clock runs on from `now`. Call it before other threads start.
void set_wall_clock(std::chrono::system_clock::time_point now);

}  // namespace compatibility
