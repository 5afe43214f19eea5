// The threads that the library starts of its own: how many, their names, and the signals that they leave
// alone.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <csignal>
#include <functional>
#include <string>
#include <thread>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/runtime/thread_executor.hpp"
#include "support/library_threads.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using port::Lane;

namespace {

void run_on(port::Executor& executor, Lane lane, const std::function<void()>& work) {
  std::atomic<std::uint32_t> done{0};
  executor.post(lane, [&] {
    work();
    done = 1;
    executor.wake(done);
  });
  while (done == 0) executor.wait(done, 0, SteadyTime::never());
}

}  // namespace

TEST_CASE("an idle executor has three threads, and helpers and callbacks come with their first task") {
  const auto executor = runtime::make_thread_executor().value();
  for (const auto lane : {Lane::core, Lane::writer, Lane::checkpoint}) run_on(*executor, lane, [] {});
  CHECK(test::threads_become({"peerq-checkpt", "peerq-core", "peerq-writer"}));
  run_on(*executor, Lane::helper, [] {});
  run_on(*executor, Lane::helper, [] {});
  CHECK(test::threads_become({"peerq-checkpt", "peerq-core", "peerq-helper", "peerq-writer"}));
  run_on(*executor, Lane::callback, [] {});
  CHECK(test::threads_become(
      {"peerq-callback", "peerq-checkpt", "peerq-core", "peerq-helper", "peerq-writer"}));
  executor->stop();
  CHECK(test::threads_become({}));
}

TEST_CASE("the library's threads take no signal that is meant for the process") {
  sigset_t before;
  pthread_sigmask(SIG_SETMASK, nullptr, &before);
  const auto executor = runtime::make_thread_executor().value();
  for (const auto lane : {Lane::core, Lane::writer, Lane::checkpoint, Lane::helper, Lane::callback}) {
    sigset_t mask;
    run_on(*executor, lane, [&] { pthread_sigmask(SIG_SETMASK, nullptr, &mask); });
    for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGCHLD, SIGALRM, SIGUSR1, SIGUSR2, SIGPIPE}) {
      CHECK(sigismember(&mask, signal) == 1);
    }
    CHECK(sigismember(&mask, SIGSEGV) == 0);
  }
  sigset_t after;
  pthread_sigmask(SIG_SETMASK, nullptr, &after);
  for (int signal = 1; signal < 32; ++signal)
    CHECK(sigismember(&before, signal) == sigismember(&after, signal));
}

TEST_CASE("the system's clock goes forward and knows the calendar") {
  const auto clock = runtime::make_system_clock();
  auto last = clock->steady();
  for (int i = 0; i < 10'000; ++i) {
    const auto now = clock->steady();
    REQUIRE(now >= last);
    last = now;
  }
  const auto calendar = [] { return std::chrono::system_clock::now().time_since_epoch() / Milliseconds(1); };
  const auto before = calendar();
  const auto wall = clock->wall().ms;
  CHECK(wall > before - 1'000);
  CHECK(wall < calendar() + 1'000);
}
