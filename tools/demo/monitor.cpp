#include "monitor.hpp"

#include <signal.h>

#include <chrono>
#include <stdexcept>
#include <thread>

#include "journal.hpp"

namespace demo {

namespace {

using namespace std::chrono_literals;

constexpr auto poll_interval = 5ms;
constexpr auto stall_timeout = 60s;

volatile sig_atomic_t interrupted = 0;

/// On Ctrl-C, the demo stops its child processes and removes its directory.
void install_signal_handlers() {
  struct sigaction action{};
  action.sa_handler = [](int) { interrupted = 1; };
  ::sigaction(SIGINT, &action, nullptr);
  ::sigaction(SIGTERM, &action, nullptr);
}

}  // namespace

Monitor::Monitor(const Workspace& workspace, std::uint64_t records)
    : workspace_(workspace), progress_(records) {
  install_signal_handlers();
}

Counts Monitor::counts() const {
  return {.acknowledged = count_lines(workspace_.acknowledged(), number_line_size),
          .processed = count_lines(workspace_.processed(), digested_line_size)};
}

bool Monitor::until(std::uint64_t target, const std::function<bool()>& has_ended) {
  using Clock = std::chrono::steady_clock;
  Counts last;
  auto changed = Clock::now();
  for (;; std::this_thread::sleep_for(poll_interval)) {
    const bool ended = has_ended();
    const Counts now = counts();
    progress_.show(now);
    if (ended) return false;
    if (now.acknowledged >= target && now.processed > 0) return true;
    if (interrupted != 0) throw std::runtime_error("interrupted");
    if (now != last) changed = Clock::now();
    if (Clock::now() - changed > stall_timeout) throw std::runtime_error("no progress for a minute");
    last = now;
  }
}

}  // namespace demo
