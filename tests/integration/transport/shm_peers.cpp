// Shared memory with processes that die, stop or misbehave; ./run soak --only shm is the long form.

#include <poll.h>

#include <catch2/catch_test_macros.hpp>

#include "harness/shm/crowd.hpp"
#include "harness/shm/hostile_peers.hpp"
#include "harness/shm/killed_peers.hpp"
#include "integration/support/recorder.hpp"
#include "peerq/transports/shm.hpp"
#include "support/temporary_directory.hpp"
#include "transports/shm/channel.hpp"
#include "transports/shm/socket_file.hpp"

namespace peerq::test {

namespace {

// A sanitizer's program makes many times as many steps, one by one, and its shadow takes memory too.
#ifdef _GLIBCXX_ASSERTIONS
constexpr std::uint64_t kills_by_step = 50;
constexpr std::size_t crowd_bytes_max = std::size_t{1'600} * 1024 * 1024;
#else
constexpr std::uint64_t kills_by_step = 1'000;
constexpr std::size_t crowd_bytes_max = std::size_t{400} * 1024 * 1024;
#endif

}  // namespace

TEST_CASE("shm: peers that are killed at a thousand moments leave whole frames", "[transport][kill][heavy]") {
  const auto result = run_killed_peers({.kills = 1'000, .seed = 1});
  INFO(result.first_violation);
  CHECK(result.violations == 0);
  CHECK(result.connections >= 500);
  CHECK(result.frames > 500);
}

TEST_CASE("shm: peers that are killed at every step of a ring operation leave whole frames",
          "[transport][kill][heavy]") {
  const auto result = run_killed_peers({.kills = kills_by_step, .is_by_step = true});
  INFO(result.first_violation << ", " << result.steps << " steps");
  CHECK(result.violations == 0);
  CHECK(result.connections == result.kills);
}

TEST_CASE("shm: peers that write anything into the shared memory disturb nobody", "[transport]") {
  const auto result = run_hostile_peers({.rounds = 5'000, .seed = 1});
  INFO(result.first_violation);
  CHECK(result.violations == 0);
  CHECK(result.ends.contains(errc::shm_corrupt));
  CHECK(result.ends.contains(errc::frame_invalid));
}

TEST_CASE("shm: a handshake after the listener stops fails as unreachable", "[transport]") {
  const TemporaryDirectory directory;
  const auto transport = make_shm_transport();
  RecordingHost host(*transport, "shm://" + directory.inside("socket"));
  os::Descriptor late = shm::make_socket();
  REQUIRE(shm::connect_to(late, directory.inside("socket")) == shm::ConnectResult::connected);
  // Accepted after it.
  REQUIRE(dial(*transport, host.address()).recorder->opens());
  host.stop();
  (void)shm::send_hello(late);  // on a slow machine the socket may be closed by now
  pollfd answer{late.number(), POLLIN, 0};
  REQUIRE(::poll(&answer, 1, 20'000) == 1);
  const auto welcome = shm::receive_welcome(std::move(late), true);
  CHECK(welcome.error() == errc::unreachable);
}

TEST_CASE("shm: ten thousand connections at a time", "[transport][heavy]") {
  const auto result = run_crowd(10'000);
  CHECK(result.connections == 10'000);
  CHECK(result.answers == 10'000);
  CHECK(result.resident_bytes < crowd_bytes_max);
  CHECK(result.descriptors < 15'000);
  CHECK(result.ended == "exit status 0");
}

}  // namespace peerq::test
