// What an idle node writes while it has a session, which every client opens, or a lease (S2).
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S2 an idle node logs timestamps for a lease, but not for a session") {
  Simulation sim;
  Node node = open_node(sim).value();
  const Queue queue = node.create_queue("q", {.visibility_timeout = 1h}).value();
  const auto session = node.open_session({.idle = 10min}).value();
  queue.send("x").value();
  const auto commits_during = [&](Milliseconds time) {
    const std::uint64_t before = sim.disk().facts().commits;
    sim.run_for(time);
    return sim.disk().facts().commits - before;
  };
  sim.run_for(1min);
  SECTION("only the session") {
    CHECK(commits_during(8min) == 0);
    sim.run_for(2min);
    CHECK(node.open_session(session.id()).error() == errc::session_expired);
  }
  SECTION("a lease that ends after the session") {
    REQUIRE(queue.receive().value().size() == 1);
    CHECK(commits_during(65s) >= 6);
  }
}

}  // namespace
}  // namespace peerq::testkit
