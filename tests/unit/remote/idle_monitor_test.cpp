// When a server considers a connection dead, and when it pings.

#include "remote/server/idle_monitor.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>

namespace peerq::remote {
namespace {

using namespace std::chrono_literals;

TEST_CASE("idle monitor: a minute without frames, traffic or throttling is silence") {
  const SteadyTime start = SteadyTime() + 1h;
  IdleMonitor idle(start);
  idle.sample(start + 10s, {0, 100}, false);
  CHECK_FALSE(idle.is_silent(start + 59s));
  CHECK(idle.is_silent(start + 60s));
  SECTION("a frame") { idle.on_frame(start + 20s); }
  SECTION("received bytes") { idle.sample(start + 20s, {1, 100}, false); }
  SECTION("sent bytes") { idle.sample(start + 20s, {0, 99}, false); }
  SECTION("throttled") { idle.sample(start + 20s, {0, 100}, true); }
  CHECK_FALSE(idle.is_silent(start + 79s));
  CHECK(idle.is_silent(start + 80s));
}

TEST_CASE("idle monitor: a granted keep-alive has a limit, and is followed by half a minute of grace") {
  IdleMonitor idle({});
  CHECK(idle.grant(20min) == 20min);
  CHECK(idle.grant(20min + 1ms) == 20min);
  CHECK_FALSE(idle.is_silent(SteadyTime() + 20min + 29s));
  CHECK(idle.is_silent(SteadyTime() + 20min + 30s));
}

TEST_CASE("idle monitor: it pings once per interval while bytes move and no frame completes") {
  const SteadyTime start = SteadyTime() + 1h;
  IdleMonitor idle(start);
  const auto pings = [&](std::chrono::seconds after, std::uint64_t received) {
    idle.sample(start + after, {received, 0}, false);
    return idle.take_ping(start + after, 10s);
  };
  CHECK_FALSE(pings(9s, 1));
  CHECK(pings(10s, 2));
  CHECK_FALSE(pings(19s, 3));
  CHECK_FALSE(pings(20s, 3));
  CHECK(pings(21s, 4));
}

}  // namespace
}  // namespace peerq::remote
