#include "tools/peerq/output/messages.hpp"

#include <fmt/format.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>
#include <cstring>
#include <thread>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

[[noreturn]] void fail_standard_output() {
  throw Failure{{errc::storage_full,
                 fmt::format("cannot write to standard output: {}; the remaining messages stay in the queue",
                             std::strerror(errno))},
                true};
}

/// The events that occur on standard output within `wait`.
int poll_standard_output(short events, Milliseconds wait) {
  pollfd output{.fd = STDOUT_FILENO, .events = events, .revents = 0};
  const int ms = static_cast<int>(std::max<std::int64_t>(wait.count(), 0));
  return ::poll(&output, 1, ms) == 1 ? output.revents : 0;
}

std::uint64_t unread_output_bytes() {
  int unread = 0;
  if (::ioctl(STDOUT_FILENO, FIONREAD, &unread) != 0) fail_standard_output();
  return static_cast<std::uint64_t>(unread);
}

}  // namespace

MessageOutput::MessageOutput(bool await_reader) {
  (void)std::signal(SIGPIPE, SIG_IGN);
  struct stat status {};
  if (::fstat(STDOUT_FILENO, &status) != 0) fail_standard_output();
  is_file_ = S_ISREG(status.st_mode);
  can_close_ = S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode);
  awaits_reader_ = await_reader && S_ISFIFO(status.st_mode);
}

void MessageOutput::begin(std::string text) {
  text_ = std::move(text);
  earlier_bytes_ += offset_;
  offset_ = 0;
}

bool MessageOutput::reader_has_started() const { return unread_output_bytes() < earlier_bytes_ + offset_; }

bool MessageOutput::is_closed() const {
  return can_close_ && (poll_standard_output(0, Milliseconds(0)) & (POLLERR | POLLHUP)) != 0;
}

MessageOutput::State MessageOutput::write_rest(Clock::time_point deadline) {
  while (offset_ < text_.size()) {
    if (poll_standard_output(POLLOUT, std::chrono::ceil<Milliseconds>(deadline - Clock::now())) == 0)
      return State::pending;
    // After POLLOUT, a pipe takes PIPE_BUF bytes without blocking.
    const std::size_t left = text_.size() - offset_;
    const std::size_t size = is_file_ ? left : std::min<std::size_t>(left, PIPE_BUF);
    const ssize_t accepted = ::write(STDOUT_FILENO, text_.data() + offset_, size);
    if (accepted >= 0)
      offset_ += static_cast<std::size_t>(accepted);
    else if (errno == EPIPE || errno == ECONNRESET)
      return State::closed;
    else if (errno != EINTR && errno != EAGAIN)
      fail_standard_output();
  }
  return State::written;
}

MessageOutput::State MessageOutput::advance(Clock::time_point deadline) {
  using namespace std::chrono_literals;
  if (const State state = write_rest(deadline); state != State::written || !awaits_reader_) return state;
  // No event reports that a pipe has become empty, so poll, less often the longer it takes.
  for (const auto start = Clock::now();;) {
    const bool closed = is_closed();  // first, or a reader that reads and exits in between would be missed
    if (unread_output_bytes() == 0) return State::written;
    if (closed) return State::closed;
    const auto now = Clock::now();
    if (now >= deadline) return State::pending;
    if (now - start < 200us)
      std::this_thread::yield();
    else
      std::this_thread::sleep_for(std::min<Clock::duration>((now - start) / 4, 20ms));
  }
}

void MessageOutput::sync() const {
  if (is_file_ && ::fdatasync(STDOUT_FILENO) != 0 && errno != EINVAL) fail_standard_output();
}

}  // namespace peerq::tool
