#pragma once
// Waits for a condition that another thread makes true.

#include <chrono>
#include <future>
#include <thread>
#include <utility>

namespace peerq::test {

/// A lease that a consumer keeps although the machine stalls for a second. It is extended after half of its
/// length and counts as lost after nine tenths. Test anything more exact in virtual time.
inline constexpr std::chrono::milliseconds stall_proof_lease{3'000};

/// Whether `condition` comes true; the limit of 10 s is for a test that fails.
template <class Condition>
bool eventually(Condition condition) {
  for (int i = 0; i < 2'000; ++i) {
    if (condition()) return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return false;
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
