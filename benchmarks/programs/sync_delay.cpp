// A library for LD_PRELOAD that simulates an ordinary disk. Each call that makes data durable does its real
// work, and then sleeps for `sync_delay`. The delays of different threads overlap.
//
// It sees only calls to the C library's exported functions. It misses raw system calls, writes through a
// `FILE`, and the O_DSYNC of a descriptor that came through `exec` or a socket.

#include "sync_delay.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <ctime>

namespace {

template <class Function>
Function* original(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

/// The default timer slack would add up to 50 us. It is restored, so that the thread's other timers behave as
/// they do without this library.
void sleep_for_delay() {
  constexpr long second_ns = 1'000'000'000;
  timespec end{};
  clock_gettime(CLOCK_MONOTONIC, &end);
  end.tv_nsec += std::chrono::nanoseconds(peerq::bench::sync_delay).count();
  end.tv_sec += end.tv_nsec / second_ns;
  end.tv_nsec %= second_ns;
  const int slack_ns = prctl(PR_GET_TIMERSLACK);
  prctl(PR_SET_TIMERSLACK, 1UL);
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, nullptr) == EINTR) continue;
  if (slack_ns > 0) prctl(PR_SET_TIMERSLACK, static_cast<unsigned long>(slack_ns));
}

/// Marks the descriptors that were opened with O_DSYNC, so that writes to the others need no further system
/// call. The size is Linux's default ceiling for the number of descriptors.
std::array<std::atomic<bool>, 1 << 20> marks;

bool can_mark(int file) { return file >= 0 && static_cast<std::size_t>(file) < marks.size(); }

bool is_marked(int file) { return can_mark(file) && marks[static_cast<std::size_t>(file)]; }

void set_mark(int file, bool value) {
  if (can_mark(file)) marks[static_cast<std::size_t>(file)] = value;
}

/// A mark outlives its descriptor, whose number a socket may reuse, so the kernel confirms it.
bool is_synchronous(int file) {
  if (can_mark(file) && !is_marked(file)) return false;
  const long flags = syscall(SYS_fcntl, file, F_GETFL);
  if (flags >= 0 && (flags & O_DSYNC) != 0) return true;
  set_mark(file, false);
  return false;
}

int after_open(int file, int flags) {
  static_assert((O_SYNC & O_DSYNC) == O_DSYNC);
  set_mark(file, (flags & O_DSYNC) != 0);
  return file;
}

int after_duplicate(int copy, int file) {
  set_mark(copy, is_marked(file));
  return copy;
}

int after_sync(int result) {
  if (result == 0) sleep_for_delay();
  return result;
}

ssize_t after_write(ssize_t result, int file, int flags = 0) {
  if (result > 0 && ((flags & (RWF_DSYNC | RWF_SYNC)) != 0 || is_synchronous(file))) sleep_for_delay();
  return result;
}

bool takes_mode(int flags) { return (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE; }

}  // namespace

#define PEERQ_INTERPOSE extern "C" __attribute__((visibility("default")))

/// Defines the function `name`. It returns `result`, in which `next` is the C library's function.
#define PEERQ_WRAP(type, name, parameters, result)              \
  PEERQ_INTERPOSE type name parameters {                        \
    static auto* const next = original<type parameters>(#name); \
    return result;                                              \
  }

/// Like `PEERQ_WRAP`, for a form of `open` whose parameters end with `flags` and an optional `mode`.
#define PEERQ_WRAP_OPEN(name, parameters, call)                        \
  PEERQ_INTERPOSE int name parameters {                                \
    static auto* const next = original<int parameters>(#name);         \
    va_list rest;                                                      \
    va_start(rest, flags);                                             \
    const mode_t mode = takes_mode(flags) ? va_arg(rest, mode_t) : 0U; \
    va_end(rest);                                                      \
    return after_open(call, flags);                                    \
  }

/// As in the C library, the optional argument is passed on as a pointer, whatever its type is.
#define PEERQ_WRAP_FCNTL(name)                                                                  \
  PEERQ_INTERPOSE int name(int file, int command, ...) {                                        \
    static auto* const next = original<int(int, int, ...)>(#name);                              \
    va_list rest;                                                                               \
    va_start(rest, command);                                                                    \
    const int result = next(file, command, va_arg(rest, void*));                                \
    va_end(rest);                                                                               \
    if (command == F_DUPFD || command == F_DUPFD_CLOEXEC) return after_duplicate(result, file); \
    return result;                                                                              \
  }

// The journal, SQLite and the bare programs write and then call one of these.

PEERQ_WRAP(int, fsync, (int file), after_sync(next(file)))
PEERQ_WRAP(int, fdatasync, (int file), after_sync(next(file)))
PEERQ_WRAP(int, syncfs, (int file) noexcept, after_sync(next(file)))

PEERQ_INTERPOSE int msync(void* start, size_t size, int flags) {
  static auto* const next = original<int(void*, size_t, int)>("msync");
  if ((flags & MS_SYNC) == 0) return next(start, size, flags);
  return after_sync(next(start, size, flags));
}

// LMDB commits by writing its meta page to a descriptor that it opened with O_DSYNC.

PEERQ_WRAP(ssize_t, write, (int file, const void* bytes, size_t size),
           after_write(next(file, bytes, size), file))
PEERQ_WRAP(ssize_t, pwrite, (int file, const void* bytes, size_t size, off_t offset),
           after_write(next(file, bytes, size, offset), file))
PEERQ_WRAP(ssize_t, pwrite64, (int file, const void* bytes, size_t size, off64_t offset),
           after_write(next(file, bytes, size, offset), file))
PEERQ_WRAP(ssize_t, writev, (int file, const iovec* parts, int count),
           after_write(next(file, parts, count), file))
PEERQ_WRAP(ssize_t, pwritev, (int file, const iovec* parts, int count, off_t offset),
           after_write(next(file, parts, count, offset), file))
PEERQ_WRAP(ssize_t, pwritev64, (int file, const iovec* parts, int count, off64_t offset),
           after_write(next(file, parts, count, offset), file))
PEERQ_WRAP(ssize_t, pwritev2, (int file, const iovec* parts, int count, off_t offset, int flags),
           after_write(next(file, parts, count, offset, flags), file, flags))
PEERQ_WRAP(ssize_t, pwritev64v2, (int file, const iovec* parts, int count, off64_t offset, int flags),
           after_write(next(file, parts, count, offset, flags), file, flags))

PEERQ_WRAP_OPEN(open, (const char* path, int flags, ...), next(path, flags, mode))
PEERQ_WRAP_OPEN(open64, (const char* path, int flags, ...), next(path, flags, mode))
PEERQ_WRAP_OPEN(openat, (int folder, const char* path, int flags, ...), next(folder, path, flags, mode))
PEERQ_WRAP_OPEN(openat64, (int folder, const char* path, int flags, ...), next(folder, path, flags, mode))

// Code that was built with _FORTIFY_SOURCE calls these when it passes no mode.
// NOLINTBEGIN(clang-diagnostic-reserved-identifier, readability-identifier-naming)
PEERQ_WRAP(int, __open_2, (const char* path, int flags), after_open(next(path, flags), flags))
PEERQ_WRAP(int, __open64_2, (const char* path, int flags), after_open(next(path, flags), flags))
PEERQ_WRAP(int, __openat_2, (int folder, const char* path, int flags),
           after_open(next(folder, path, flags), flags))
PEERQ_WRAP(int, __openat64_2, (int folder, const char* path, int flags),
           after_open(next(folder, path, flags), flags))
// NOLINTEND(clang-diagnostic-reserved-identifier, readability-identifier-naming)

PEERQ_WRAP(int, dup, (int file) noexcept, after_duplicate(next(file), file))
PEERQ_WRAP(int, dup2, (int file, int copy) noexcept, after_duplicate(next(file, copy), file))
PEERQ_WRAP(int, dup3, (int file, int copy, int flags) noexcept,
           after_duplicate(next(file, copy, flags), file))
PEERQ_WRAP_FCNTL(fcntl)
PEERQ_WRAP_FCNTL(fcntl64)
