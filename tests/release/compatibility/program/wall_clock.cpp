#include "wall_clock.hpp"

#include <dlfcn.h>

#include <ctime>

namespace compatibility {

namespace {

std::time_t wall_clock_offset = 0;

}  // namespace

void set_wall_clock(std::chrono::system_clock::time_point now) {
  wall_clock_offset +=
      std::chrono::ceil<std::chrono::seconds>(now - std::chrono::system_clock::now()).count();
}

}  // namespace compatibility

// Takes the place of the C library's function for the whole process.
extern "C" __attribute__((visibility("default"))) int clock_gettime(clockid_t clock,
                                                                    timespec* time) noexcept {
  static const auto real =
      reinterpret_cast<int (*)(clockid_t, timespec*)>(::dlsym(RTLD_NEXT, "clock_gettime"));
  const int result = real(clock, time);
  if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += compatibility::wall_clock_offset;
  return result;
}
