// The server's clock as a client uses it.

#include "remote/client/server_time.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::remote {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S65 a client whose machine has just started takes no lease for longer than it is") {
  const SteadyTime asked = SteadyTime() + 5s;
  const SteadyTime server = SteadyTime() + 72h;  // it has been up for longer
  ServerTime time;
  time.add_sample(asked, asked + 1ms, server);
  CHECK(time.to_local(server + 30s) == asked + 30s);
}

TEST_CASE("S65 of the answers of two minutes the one that took the shortest time counts") {
  const SteadyTime asked = SteadyTime() + 72h;
  ServerTime time;
  time.add_sample(asked, asked + 2s, SteadyTime() + 2s);
  CHECK(time.to_local(SteadyTime() + 2s) == asked);
  time.add_sample(asked + 10s, asked + 11s, SteadyTime() + 11s);
  CHECK(time.to_local(SteadyTime() + 1s) == asked);
  for (int i = 1; i <= 3; ++i)
    time.add_sample(asked + i * 2min, asked + i * 2min + 5s, SteadyTime() + i * 2min + 5s);
  CHECK(time.to_local(SteadyTime() + 5s) == asked);
}

TEST_CASE("S65 a client that has not pinged for long allows for the drift of the clocks") {
  const SteadyTime start = SteadyTime() + 72h;
  ServerTime time;
  time.add_sample(start, start, start);
  CHECK(time.to_local(start + 1'060s) == start + 1'059s);
  time.add_sample(start + 1'200s, start + 1'200s, start + 1'201s);
  CHECK(time.to_local(start + 1'201s) == start + 1'200s);
}

TEST_CASE("S65 a lease from a server on the same machine is not shortened after an idle day") {
  const SteadyTime start = SteadyTime() + 72h;
  ServerTime time;
  time.assume_same_clock();
  time.add_sample(start, start, start);
  CHECK(time.to_local(start + 24h) == start + 24h);
}

TEST_CASE("a local deadline is never taken for later than it is by the server's clock") {
  const SteadyTime local = SteadyTime() + 72h;
  const SteadyTime server = SteadyTime() + 5s;
  ServerTime time;
  time.add_sample(local, local + 40ms, server + 10ms);
  CHECK(time.to_server(local + 1s) == server + 970ms);
  time.add_sample(local + 1s, local + 1'002ms, server + 1'001ms);
  CHECK(time.to_server(local + 2s) == server + 1'999ms);
  // A pong that was held up for seconds costs only what the clocks may have drifted meanwhile.
  time.add_sample(local + 2s, local + 6'002ms, server + 2'001ms);
  CHECK(time.to_server(local + 7s) == server + 6'949ms);
  CHECK(time.to_server(SteadyTime()) == SteadyTime());
}

}  // namespace
}  // namespace peerq::remote
