// Writes log lines to standard error.

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <new>

#include "api/monitoring/default_log.hpp"
#include "os/cancellation.hpp"
#include "os/standard_error.hpp"
#include "peerq/base/time.hpp"
#include "peerq/detail/log_support.hpp"
#include "peerq/observer.hpp"

namespace peerq {

namespace {

/// systemd sets JOURNAL_STREAM to the device and inode of the stream that it reads.
bool stderr_is_journal() {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat file{};
  return stream != nullptr && ::fstat(STDERR_FILENO, &file) == 0 &&
         fmt::format("{}:{}", file.st_dev, file.st_ino) == stream;
}

/// Returns 0 or the error number. If the descriptor is non-blocking and full, a new line is dropped, but the
/// reader gets some time to take the rest of one that has begun.
int write_all_to_stderr(std::string_view line) noexcept {
  constexpr int reader_wait_ms = 1'000;
  for (std::size_t done = 0; done < line.size();) {
    const ssize_t written = ::write(STDERR_FILENO, line.data() + done, line.size() - done);
    if (written > 0) {
      done += static_cast<std::size_t>(written);
      continue;
    }
    if (written == 0) return EIO;
    if (errno == EINTR) continue;
    if (errno != EAGAIN || done == 0) return errno;
    pollfd writable{STDERR_FILENO, POLLOUT, 0};
    if (::poll(&writable, 1, reader_wait_ms) == 0) return EAGAIN;
  }
  return 0;
}

class StderrObserver final : public Observer {
 public:
  using Print = void (*)(LogLevel, std::string_view);

  StderrObserver(LogLevel minimum, Print print) noexcept : minimum_(minimum), print_(print) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    if (level < minimum_) return;
    const os::CancellationDisabled no_cancellation;
    try {
      print_(level, line);
    } catch (const std::bad_alloc&) {
      // Losing a line is better than ending the process.
    }
  }

  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    detail::log_silent_event(*this, event);
  }

 private:
  const LogLevel minimum_;
  const Print print_;
};

}  // namespace

std::string detail::rfc3339_text(std::chrono::system_clock::time_point time) {
  const auto ms = std::chrono::duration_cast<Milliseconds>(time.time_since_epoch());
  const std::time_t seconds = std::chrono::duration_cast<std::chrono::seconds>(ms).count();
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(seconds), ms.count() % 1'000);
}

std::string detail::format_log_line(LogLevel level, std::string_view text) {
  return fmt::format("{} {:<7} {}", rfc3339_text(std::chrono::system_clock::now()), name_of(level),
                     printable(text));
}

std::string detail::journal_prefix(LogLevel level) {
  constexpr std::array syslog_priorities{"<7>", "<6>", "<4>", "<3>"};
  static const bool is_journal = stderr_is_journal();
  return is_journal ? syslog_priorities.at(static_cast<std::size_t>(level)) : "";
}

/// The stream's lock also keeps the application's output out of a line. Unlike a mutex, it is free after a
/// fork.
void detail::write_stderr_line(std::string line) {
  line += '\n';
  const os::CancellationDisabled no_cancellation;
  const int callers_errno = errno;
  ::flockfile(stderr);
  os::write_without_signals([&line] { return write_all_to_stderr(line); });
  ::funlockfile(stderr);
  errno = callers_errno;
}

void detail::log_silent_event(Observer& observer, NodeEvent event) noexcept {
  switch (event) {
    case NodeEvent::storage_full:
      return observer.log(LogLevel::error,
                          "storage_full: the disk or `max_disk_bytes` is full, so sends are refused");
    case NodeEvent::storage_freed:
      return observer.log(LogLevel::info, "storage_freed: sends are accepted again");
    case NodeEvent::clock_suspect:
      return observer.log(
          LogLevel::error,
          "clock_suspect: the wall clock jumped more than a day ahead, which older messages ignore");
    case NodeEvent::clock_confirmed:
      return observer.log(LogLevel::info, "clock_confirmed: expiry has resumed");
    default: return;
  }
}

std::shared_ptr<Observer> stderr_observer(LogLevel minimum) {
  return std::make_shared<StderrObserver>(minimum, [](LogLevel level, std::string_view line) {
    detail::write_stderr_line(detail::journal_prefix(level) + detail::format_log_line(level, line));
  });
}

std::shared_ptr<Observer> detail::observer_or_default(std::shared_ptr<Observer> given) {
  if (given != nullptr) return given;
  const auto print = [](LogLevel level, std::string_view line) { print_log_entry(level, printable(line)); };
  return std::make_shared<StderrObserver>(LogLevel::warning, print);
}

}  // namespace peerq
