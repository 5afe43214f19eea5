#include "api/monitoring/default_log.hpp"

#include <fmt/format.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <exception>
#include <mutex>
#include <semaphore>
#include <string>
#include <thread>

#include "os/cancellation.hpp"
#include "os/process_id.hpp"
#include "os/standard_error.hpp"
#include "os/threads.hpp"
#include "peerq/detail/log_support.hpp"

namespace peerq::detail {

namespace {

/// Drops the middle, because the end of a traceback says the most.
void shorten_to_pipe_size(std::string& entry) {
  constexpr std::size_t kept = (PIPE_BUF - sizeof("...")) / 2;
  const auto is_within_character = [&entry](std::size_t at) {
    return (static_cast<unsigned char>(entry[at]) & 0xc0U) == 0x80U;
  };
  std::size_t from = kept;
  while (is_within_character(from)) --from;
  std::size_t to = entry.size() - kept;
  while (is_within_character(to)) ++to;
  entry.replace(from, to - from, "...");
}

/// A pipe takes up to `PIPE_BUF` bytes whole or not at all, so the entries of several writers never mix.
bool try_print_entry(LogLevel level, std::string_view text) {
  std::string entry = fmt::format("{}peerq: {}: ", journal_prefix(level), name_of(level));
  for (std::size_t end = 0; (end = text.find('\n')) != std::string_view::npos; text.remove_prefix(end + 1))
    entry += printable(text.substr(0, end)) + '\n';
  entry += printable(text);
  if (entry.size() >= PIPE_BUF) shorten_to_pipe_size(entry);
  return os::try_write_to_stderr(entry + '\n');
}

/// Limits the rate at which a process prints, and reports how much it has left out. **Thread** any.
class LimitedPrinter {
 public:
  /// The printer of this process. It is never destroyed, because a node may outlive the static objects. A
  /// forked child makes its own, because the parent's has locks and a thread.
  static LimitedPrinter& instance() {
    static const ReportAtExit report_at_exit;
    LimitedPrinter* known = current.load();
    if (known != nullptr && known->process_ == os::process_id()) return *known;
    auto made = std::make_unique<LimitedPrinter>();
    return current.compare_exchange_strong(known, made.get()) ? *made.release() : *known;
  }

  void print(LogLevel level, std::string_view text) {
    Tally& tally = tallies_[level == LogLevel::error ? 1 : 0];
    if (take_turn(tally) && report(tally) && try_print_entry(level, text)) return;
    ++tally.left_out;
    report_later();
  }

 private:
  using Clock = std::chrono::steady_clock;

  /// Errors have their own, so that a flood of warnings cannot hide one.
  struct Tally {
    const LogLevel level;
    /// Both are guarded by `mutex_`.
    Clock::time_point interval_end = {};
    std::uint32_t turns = 0;
    std::atomic<std::uint64_t> left_out = 0;
  };

  /// It also ends the thread before the library can be unloaded.
  struct ReportAtExit {
    ~ReportAtExit() {
      LimitedPrinter* const printer = current.load();
      if (printer != nullptr && printer->process_ == os::process_id()) printer->finish();
    }
  };

  static constexpr std::uint32_t turns_max = 100;
  static constexpr std::chrono::seconds interval{10};
  static constexpr std::chrono::seconds report_delay{1};

  bool take_turn(Tally& tally) {
    const Clock::time_point now = Clock::now();
    const std::lock_guard lock(mutex_);
    if (now >= tally.interval_end) {
      tally.interval_end = now + interval;
      tally.turns = 0;
    }
    if (tally.turns == turns_max) return false;
    ++tally.turns;
    return true;
  }

  /// Returns whether nothing is left to report.
  static bool report(Tally& tally) noexcept {
    const std::uint64_t count = tally.left_out.exchange(0);
    if (count == 0) return true;
    try {
      const std::string text = fmt::format(
          "{} more {}{} not shown, because there were too many or standard error was full; an observer or a "
          "log handler gets all",
          count, name_of(tally.level), count == 1 ? " was" : "s were");
      if (try_print_entry(tally.level, text)) return true;
    } catch (const std::bad_alloc&) {
      // A later report has the count.
    }
    tally.left_out += count;
    return false;
  }

  void report_all() noexcept {
    for (Tally& tally : tallies_) report(tally);
  }

  /// No further line may come to bring the count, so a short-lived thread prints it.
  void report_later() {
    if (is_report_due_.exchange(true)) return;
    const std::lock_guard lock(mutex_);
    if (reporter_.joinable()) reporter_.join();
    if (is_finished_) return;
    try {
      reporter_ = os::start_thread("peerq-log", [this] {
        if (exiting_.try_acquire_for(report_delay)) return;
        is_report_due_ = false;
        report_all();
      });
    } catch (const std::exception&) {
      is_report_due_ = false;
    }
  }

  /// A signal handler may call `exit` on a thread that holds the mutex.
  void finish() noexcept {
    const os::CancellationDisabled no_cancellation;
    is_finished_ = true;
    exiting_.release();
    const std::unique_lock lock(mutex_, std::try_to_lock);
    if (lock && reporter_.joinable()) reporter_.join();
    report_all();
  }

  static inline std::atomic<LimitedPrinter*> current = nullptr;

  const pid_t process_ = os::process_id();
  std::array<Tally, 2> tallies_{{{LogLevel::warning}, {LogLevel::error}}};
  std::atomic<bool> is_report_due_ = false;
  std::atomic<bool> is_finished_ = false;
  std::binary_semaphore exiting_{0};
  /// Guards `reporter_`, whose thread does not take it.
  std::mutex mutex_;
  std::thread reporter_;
};

}  // namespace

void print_log_entry(LogLevel level, std::string_view text) noexcept {
  const os::CancellationDisabled no_cancellation;
  const int callers_errno = errno;
  try {
    LimitedPrinter::instance().print(level, text);
  } catch (const std::bad_alloc&) {
    // Losing a line is better than ending the process.
  }
  errno = callers_errno;
}

}  // namespace peerq::detail
