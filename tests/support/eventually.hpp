#pragma once
// Waits for a condition that another thread or another process makes true.
// The compatibility program compiles this against old releases, so it may use only the standard library.

#include <chrono>
#include <future>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>

namespace peerq::test {

using namespace std::chrono_literals;

/// How long a test waits for anything that must happen. Only a test that fails waits so long. It exceeds the
/// default lease and the default timeout of a call, so neither may be able to end such a wait.
inline constexpr std::chrono::seconds wait_limit{60};

/// A lease that a consumer keeps although the machine stalls for a second. It is extended after half of its
/// length and counts as lost after nine tenths. Test anything more exact in virtual time.
inline constexpr std::chrono::milliseconds stall_proof_lease{3'000};

/// Polls `condition` and returns whether it comes true. Only the pauses count towards `limit`, so a slow
/// condition or a stalled machine lengthens the wait. Pass a longer `pause` if the condition is costly.
template <class Condition>
bool eventually(Condition condition, std::chrono::milliseconds limit = wait_limit,
                std::chrono::milliseconds pause = 5ms) {
  for (auto paused = 0ms; !condition(); paused += pause) {
    if (paused >= limit) return false;
    std::this_thread::sleep_for(pause);
  }
  return true;
}

/// Like `eventually`, but throws std::runtime_error after `limit`, so that forks and soak programs can use
/// it.
template <class Condition>
void wait_until(const std::string& what, Condition condition, std::chrono::milliseconds limit = wait_limit,
                std::chrono::milliseconds pause = 5ms) {
  if (!eventually(std::move(condition), limit, pause))
    throw std::runtime_error("timed out waiting until " + what);
}

/// How long `work` takes. Bound it from above only where a fault takes many seconds longer.
template <class Work>
std::chrono::nanoseconds time_of(Work work) {
  const auto begin = std::chrono::steady_clock::now();
  work();
  return std::chrono::steady_clock::now() - begin;
}

/// What `act` gives: another thread does it in a moment, in which the caller can begin to wait for it.
template <class Act>
auto soon(Act act, std::chrono::milliseconds moment = std::chrono::milliseconds(30)) {
  return std::async(std::launch::async, [act = std::move(act), moment] {
    std::this_thread::sleep_for(moment);
    return act();
  });
}

}  // namespace peerq::test
