// The executor that runs on a host's threads.

#include "adapters/runtime/hosted_executor.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <deque>
#include <thread>
#include <utility>

#include "adapters/runtime/system_clock.hpp"

namespace peerq::test {
namespace {

/// Each of its timers fires before `post_after` returns, as when the calling thread is preempted there.
class PreemptingHost final : public HostExecutor {
 public:
  void post(Task task) override { tasks_.push_back(std::move(task)); }
  void post_blocking(Task task) override { post(std::move(task)); }
  void post_after(std::chrono::nanoseconds delay, Task task) override {
    std::thread([&] {
      std::this_thread::sleep_for(delay);
      task();
    }).join();
  }

  void run_all() {
    while (!tasks_.empty()) {
      Task task = std::move(tasks_.front());
      tasks_.pop_front();
      task();
    }
  }

 private:
  std::deque<Task> tasks_;
};

TEST_CASE("a hosted executor keeps a timer that fires during the turn that asked for it") {
  PreemptingHost host;
  const auto executor = runtime::make_hosted_executor(host);
  int runs = 0;
  executor->set_timer(&runs, runtime::steady_now() + std::chrono::milliseconds(50), [&runs] { ++runs; });
  host.run_all();
  CHECK(runs == 1);
}

}  // namespace
}  // namespace peerq::test
