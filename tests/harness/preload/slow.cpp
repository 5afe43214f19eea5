// Makes each fsync and fdatasync take 500 ms longer while the file that PEERQ_SLOW_WHILE names exists.

#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <thread>

#define PEERQ_EXPORT extern "C" __attribute__((visibility("default")))

namespace {

int sync_slowly(long call, int file) {
  static const char* const marker = std::getenv("PEERQ_SLOW_WHILE");
  if (marker != nullptr && access(marker, F_OK) == 0)
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  return static_cast<int>(syscall(call, file));
}

}  // namespace

PEERQ_EXPORT int fsync(int file) { return sync_slowly(SYS_fsync, file); }
PEERQ_EXPORT int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
