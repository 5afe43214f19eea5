#pragma once
// Writing to the standard error of a host process without harming it.

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <csignal>
#include <string_view>

#include "os/descriptor.hpp"
#include "os/descriptors.hpp"

namespace peerq::os {

/// Calls `write`, which returns 0 or an error number, and returns that. Discards the signal that a broken
/// pipe or a file size limit raises, but not one that the application has yet to take. A background process
/// is not stopped by its terminal.
template <class Write>
int write_without_signals(Write write) noexcept {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGPIPE, SIGXFSZ, SIGTTOU}) sigaddset(&signals, number);
  sigset_t previous;
  ::pthread_sigmask(SIG_BLOCK, &signals, &previous);
  sigset_t pending;
  ::sigpending(&pending);
  const int error = write();
  const int raised = error == EPIPE ? SIGPIPE : SIGXFSZ;
  if ((error == EPIPE || error == EFBIG) && sigismember(&pending, raised) == 0) {
    sigemptyset(&signals);
    sigaddset(&signals, raised);
    const timespec at_once{};
    ::sigtimedwait(&signals, nullptr, &at_once);
  }
  ::pthread_sigmask(SIG_SETMASK, &previous, nullptr);
  return error;
}

/// Writes up to `PIPE_BUF` bytes to standard error if it takes them at once, and returns whether it did.
///
/// `O_NONBLOCK` cannot be set on the descriptor, because other processes share its flags. So a pipe or a
/// terminal is opened again. If that is not allowed, `poll` alone decides, and the write can block if another
/// process takes the last of the room in between.
inline bool try_write_to_stderr(std::string_view text) noexcept {
  // A descriptor that `exec` would close was not inherited: a file has taken the free number.
  struct stat file{};
  if (::fcntl(STDERR_FILENO, F_GETFD) != 0 || ::fstat(STDERR_FILENO, &file) != 0) return false;
  if ((::fcntl(STDERR_FILENO, F_GETFL) & O_ACCMODE) == O_RDONLY) return false;
  pollfd state{.fd = STDERR_FILENO, .events = POLLOUT, .revents = 0};
  if (::poll(&state, 1, 0) != 1 || state.revents != POLLOUT) return false;
  Descriptor own;
  if (S_ISFIFO(file.st_mode) || ::isatty(STDERR_FILENO) == 1) {
    reserve_standard_descriptors();
    own = Descriptor(::open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  }
  const auto write = [&] {
    const ssize_t written = S_ISSOCK(file.st_mode)
                                ? ::send(STDERR_FILENO, text.data(), text.size(), MSG_DONTWAIT)
                                : ::write(own ? own.number() : STDERR_FILENO, text.data(), text.size());
    return written < 0 ? errno : 0;
  };
  return write_without_signals(write) == 0;
}

}  // namespace peerq::os
