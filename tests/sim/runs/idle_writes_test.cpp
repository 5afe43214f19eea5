// What an idle node writes while it has a session, which every client opens, or a lease (S2).
#include <cstdint>

#include "peerq/peerq.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test {

TEST_CASE("S2 an idle node logs timestamps for a lease, but not for a session") {
  NodeRig rig;
  const Queue queue = rig.create("q", {.visibility_timeout = 1h});
  const auto session = rig.node->open_session({.idle = 10min}).value();
  queue.send("x").value();
  const auto commits_during = [&](Milliseconds time) {
    const std::uint64_t before = rig.disk().facts().commits;
    rig.run_for(time);
    return rig.disk().facts().commits - before;
  };
  rig.run_for(1min);
  SECTION("only the session") {
    CHECK(commits_during(8min) == 0);
    rig.run_for(2min);
    CHECK(rig.node->open_session(session.id()).error() == errc::session_expired);
  }
  SECTION("a lease that ends after the session") {
    REQUIRE(queue.receive().value().size() == 1);
    CHECK(commits_during(65s) >= 6);
  }
}

}  // namespace peerq::test
