// Name look-ups that do not return, and the end of the threads that run them.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "integration/support/recorder.hpp"
#include "peerq/transports/tcp.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

TEST_CASE("look-ups that hang delay no other name, and not their own once it resolves again") {
  std::promise<void> release;  // its destructor ends the look-ups
  const auto hanging = std::make_shared<std::atomic<int>>(0);
  const auto is_back = std::make_shared<std::atomic<bool>>(false);
  const auto look_up = [=, released = release.get_future().share()](const std::string& name) {
    if (name != "healthy" && !*is_back) {
      ++*hanging;
      released.wait();
    }
    return Result<std::vector<std::string>>(std::vector<std::string>{"127.0.0.1"});
  };
  const auto transport = make_tcp_transport({.first_byte_time = {}, .look_up = look_up});
  RecordingHost host(*transport, "tcp://127.0.0.1:0");
  const std::string port = host.address().substr(host.address().rfind(':'));
  for (int i = 0; i < 40; ++i) {
    const std::string address = "tcp://dead-" + std::to_string(i % 10) + port;
    REQUIRE(dial(*transport, address, {.timeout = 1ms}).recorder->end() == errc::timeout);
  }
  REQUIRE(dial(*transport, "tcp://healthy" + port).recorder->opens());

  REQUIRE(eventually([&] { return *hanging >= 10; }));
  *is_back = true;
  CHECK(eventually(
      [&] { return dial(*transport, "tcp://dead-0" + port, {.timeout = 500ms}).recorder->opens(); }));
}

TEST_CASE("the thread of a finished look-up ends before its transport does") {
  static std::atomic<bool> has_exited = false;
  struct SlowExit {
    ~SlowExit() {
      std::this_thread::sleep_for(std::chrono::milliseconds(300));
      has_exited = true;
    }
  };
  const auto look_up = [](const std::string&) {
    thread_local const SlowExit at_exit;
    return Result<std::vector<std::string>>(Error(errc::unreachable, "no such name"));
  };
  auto transport = make_tcp_transport({.look_up = look_up});
  REQUIRE(dial(*transport, "tcp://unknown:1").recorder->end() == errc::unreachable);
  transport.reset();
  CHECK(has_exited);
}

}  // namespace peerq::test
