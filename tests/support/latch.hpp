#pragma once
// A latch whose waits the thread sanitizer can follow.

#include <latch>

namespace peerq::test {

/// The last load of `std::latch::wait` happens inside libstdc++, where the sanitizer cannot see it, so it
/// reports races with all that came before `count_down`. This latch loads its counter once more.
class Latch : public std::latch {
 public:
  using std::latch::latch;

  void wait() const noexcept {
    while (!try_wait()) std::latch::wait();
  }
  void arrive_and_wait() noexcept {
    count_down();
    wait();
  }
};

}  // namespace peerq::test
