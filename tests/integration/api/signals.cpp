// Signals that the application handles do not disturb calls that are blocked in the library.

#include <pthread.h>

#include <catch2/catch_test_macros.hpp>
#include <csignal>
#include <thread>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

/// Handles SIGUSR1 without SA_RESTART, so that the signal interrupts system calls.
class InterruptingHandler {
 public:
  InterruptingHandler() {
    struct sigaction action{};
    action.sa_handler = [](int) {};
    REQUIRE(sigaction(SIGUSR1, &action, &previous_) == 0);
  }
  InterruptingHandler(const InterruptingHandler&) = delete;
  InterruptingHandler& operator=(const InterruptingHandler&) = delete;
  ~InterruptingHandler() { sigaction(SIGUSR1, &previous_, nullptr); }

 private:
  struct sigaction previous_{};
};

TEST_CASE("a blocked receive goes on waiting after a signal", "[api][ways][every_way]") {
  const InterruptingHandler handler;
  Opened opened;
  auto queue = opened.create("orders");
  auto sent = soon([&, receiver = pthread_self()] {
    for (int i = 0; i < 10; ++i) {
      pthread_kill(receiver, SIGUSR1);
      std::this_thread::sleep_for(10ms);
    }
    return queue.send("late");
  });
  const auto received = queue.receive({.wait = wait_limit});
  CHECK(sent.get());
  REQUIRE(received);
  CHECK(received->size() == 1);
}

}  // namespace
}  // namespace peerq::test
