#include "clocks.hpp"

#include <dlfcn.h>

#include <atomic>
#include <ctime>

namespace peerq::progress {

namespace {

std::chrono::nanoseconds skipped_time{0};
std::atomic<std::chrono::nanoseconds> wall_clock_error{std::chrono::nanoseconds(0)};

std::chrono::nanoseconds duration_of(const timespec& time) noexcept {
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

void advance(timespec& time, std::chrono::nanoseconds by) noexcept {
  const std::chrono::nanoseconds sum = duration_of(time) + by;
  time.tv_sec = sum / std::chrono::seconds(1);
  time.tv_nsec = (sum % std::chrono::seconds(1)).count();
}

}  // namespace

void skip_time(std::chrono::milliseconds time) noexcept { skipped_time += time; }

void set_wall_clock_error(std::chrono::milliseconds error) noexcept { wall_clock_error = error; }

std::chrono::milliseconds true_time() noexcept {
  timespec now = {};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  return std::chrono::floor<std::chrono::milliseconds>(duration_of(now));
}

}  // namespace peerq::progress

// The monotonic clock stays as it is, because the kernel measures timed waits by it.
extern "C" __attribute__((visibility("default"))) int clock_gettime(clockid_t clock,
                                                                    timespec* time) noexcept {
  using namespace peerq::progress;
  static const auto real =
      reinterpret_cast<int (*)(clockid_t, timespec*)>(::dlsym(RTLD_NEXT, "clock_gettime"));
  const int result = real(clock, time);
  if (result == 0 && clock == CLOCK_REALTIME) advance(*time, skipped_time + wall_clock_error.load());
  if (result == 0 && clock == CLOCK_BOOTTIME) advance(*time, skipped_time);
  return result;
}
