#include "harness/partition/waiting.hpp"

#include <signal.h>

#include <algorithm>
#include <atomic>
#include <thread>
#include <utility>

#include "support/eventually.hpp"

namespace peerq::partition {

namespace {

constexpr Duration poll_interval{25};

std::atomic<bool> signalled = false;

/// The first attempt ignores a signal, so that a wait that is already over succeeds during the cleanup.
auto interruptible(const std::function<bool()>& condition) {
  return [&condition, is_retry = false]() mutable {
    if (std::exchange(is_retry, true) && signalled) throw Interrupted();
    return condition();
  };
}

}  // namespace

void catch_signals() {
  struct sigaction action = {};
  action.sa_handler = [](int) { signalled = true; };
  action.sa_flags = SA_RESTART;
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGPIPE}) ::sigaction(number, &action, nullptr);
}

bool was_signalled() noexcept { return signalled; }

void pause_for(Duration time) {
  using Clock = std::chrono::steady_clock;
  const Clock::time_point end = Clock::now() + time;
  while (!was_signalled() && Clock::now() < end)
    std::this_thread::sleep_until(std::min(end, Clock::now() + poll_interval));
  if (was_signalled()) throw Interrupted();
}

bool holds_within(Duration limit, const std::function<bool()>& condition) {
  return test::eventually(interruptible(condition), limit, poll_interval);
}

void wait_until(const std::string& what, const std::function<bool()>& condition) {
  test::wait_until(what, interruptible(condition), test::wait_limit, poll_interval);
}

}  // namespace peerq::partition
