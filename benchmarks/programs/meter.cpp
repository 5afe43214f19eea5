// A library for LD_PRELOAD that counts the log and network bytes of a peer, and makes all its logs share one
// slow disk. See scale/meter.hpp.

#include "benchmarks/scale/meter.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <string_view>
#include <thread>

#define PEERQ_INTERPOSE extern "C" __attribute__((visibility("default")))

namespace {

using peerq::bench::scale::Meter;

template <class Function>
Function* original(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

Meter& meter() {
  static Meter* const mapped = [] {
    const char* const path = std::getenv(peerq::bench::scale::meter_variable);
    const int file = path != nullptr ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void* const memory = mmap(nullptr, sizeof(Meter), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (memory == MAP_FAILED) {
      std::perror("cannot map the meter file");
      std::abort();
    }
    close(file);
    return static_cast<Meter*>(memory);
  }();
  return *mapped;
}

/// Descriptors are reused as replicas come and go, so the answer is not cached.
bool is_log(int file) {
  char link[32];
  char target[PATH_MAX];
  std::snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  const ssize_t size = readlink(link, target, sizeof target);
  const std::string_view path(target, size > 0 ? static_cast<std::size_t>(size) : 0);
  return path.ends_with("/log/journal") || path.ends_with("/log/data.mdb");
}

/// The disk serves one write at a time, in order of arrival, and earns no credit while it is idle.
void wait_for_disk(std::uint64_t bytes, std::uint64_t bytes_per_second) {
  using Clock = std::chrono::steady_clock;
  static std::mutex mutex;
  static Clock::time_point busy_until;
  std::unique_lock lock(mutex);
  const std::chrono::nanoseconds duration(bytes * 1'000'000'000 / bytes_per_second);
  const Clock::time_point done = busy_until = std::max(busy_until, Clock::now()) + duration;
  lock.unlock();
  std::this_thread::sleep_until(done);
}

ssize_t count_write(int file, ssize_t result) {
  if (result <= 0 || !is_log(file)) return result;
  const auto bytes = static_cast<std::uint64_t>(result);
  if (meter().log_bytes_per_second != 0) wait_for_disk(bytes, meter().log_bytes_per_second);
  meter().log_bytes += bytes;
  return result;
}

ssize_t count_send(ssize_t result) {
  if (result > 0) meter().network_bytes += static_cast<std::uint64_t>(result);
  return result;
}

}  // namespace

// The journal writes with pwrite, and LMDB with pwrite and writev.

PEERQ_INTERPOSE ssize_t pwrite(int file, const void* bytes, size_t size, off_t offset) {
  static auto* const next = original<ssize_t(int, const void*, size_t, off_t)>("pwrite");
  return count_write(file, next(file, bytes, size, offset));
}

PEERQ_INTERPOSE ssize_t pwrite64(int file, const void* bytes, size_t size, off64_t offset) {
  static auto* const next = original<ssize_t(int, const void*, size_t, off64_t)>("pwrite64");
  return count_write(file, next(file, bytes, size, offset));
}

PEERQ_INTERPOSE ssize_t writev(int file, const iovec* parts, int count) {
  static auto* const next = original<ssize_t(int, const iovec*, int)>("writev");
  return count_write(file, next(file, parts, count));
}

PEERQ_INTERPOSE ssize_t send(int socket, const void* bytes, size_t size, int flags) {
  static auto* const next = original<ssize_t(int, const void*, size_t, int)>("send");
  return count_send(next(socket, bytes, size, flags));
}

PEERQ_INTERPOSE ssize_t sendmsg(int socket, const msghdr* message, int flags) {
  static auto* const next = original<ssize_t(int, const msghdr*, int)>("sendmsg");
  return count_send(next(socket, message, flags));
}
