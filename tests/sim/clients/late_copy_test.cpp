// A receive that its client has repeated may still reach the leader by its first route.
#include <stop_token>
#include <string>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// A cluster with an empty queue, and the results of the receives that wait for it.
struct LateCopies : SimRig {
  LateCopies() : SimRig({.full_stack = true}) { prepare("orders"); }

  void wait(const std::string& name, const Queue& orders, const ReceiveOptions& options) {
    polls.begin(orders, name + ": ", options);
    run_for(1s);
  }
  void send(const std::string& body) {
    REQUIRE(queue_at(follower, "orders").send(body));
    run_for(1s);
  }

  LongPolls polls;
};

TEST_CASE("S22 a receive that a deposed leader forwards late does not displace its repeat") {
  const bool is_paused = GENERATE(false, true);
  const bool copy_ends = GENERATE(false, true);
  CAPTURE(is_paused, copy_ends);
  LateCopies rig;
  rig.wait("copy", rig.queue_at(rig.first, "orders"), {.attempt_id = "once"});
  if (is_paused) {
    rig.set_paused(rig.first, true);
  } else {
    rig.isolate(rig.first);
  }
  rig.run_for(3s);
  rig.wait("repeat", rig.queue_at(rig.follower, "orders"), {.attempt_id = "once"});
  rig.wait("other", rig.queue_at(rig.follower, "orders"), {});
  if (is_paused) rig.set_paused(rig.first, false);
  rig.heal();
  rig.run_for(10s);
  REQUIRE(rig.polls.ended() == Bodies{});

  if (copy_ends) {
    REQUIRE(rig.close(rig.first));
    rig.run_for(1s);
  }
  rig.send("a");
  rig.send("b");
  CHECK(rig.polls.ended() == Bodies{copy_ends ? "copy: closed" : "copy: a", "repeat: a", "other: b"});
}

TEST_CASE("S21 a cancelled repeat leaves no earlier copy waiting, but outlives a cancelled copy") {
  LateCopies rig;
  std::stop_source copy;
  std::stop_source repeat;
  rig.wait("copy", rig.queue_at(rig.follower, "orders"), {.attempt_id = "once", .stop = copy.get_token()});
  rig.wait("other", rig.queue_at(rig.first, "orders"), {});
  rig.wait("repeat", rig.queue_at(rig.first, "orders"), {.attempt_id = "once", .stop = repeat.get_token()});
  const bool cancels_repeat = GENERATE(false, true);
  std::stop_source& cancelled = cancels_repeat ? repeat : copy;
  cancelled.request_stop();
  rig.run_for(1s);
  rig.send("a");
  if (cancels_repeat) {
    CHECK(rig.polls.ended() == Bodies{"repeat: cancelled", "copy: cancelled", "other: a"});
  } else {
    CHECK(rig.polls.ended() == Bodies{"copy: cancelled", "repeat: a"});
  }
}

// The leader gets both over one connection, and takes the copy for the repeat.
TEST_CASE("S22 a client repeats a receive that a late copy through the same follower has displaced") {
  LateCopies rig;
  Client& client = rig.add_client({rig.follower, rig.third});
  rig.run_for(100ms);
  const Queue orders = client.open_queue("orders").value();
  rig.set_paused(rig.follower, true);
  rig.polls.begin(orders, "repeat: ", {.attempt_id = "once"});
  rig.run_for(10ms);
  rig.kill(rig.follower);
  rig.run_for(500ms);
  rig.wait("copy", rig.client_queue("orders", {rig.third}), {.attempt_id = "once"});
  REQUIRE(rig.queue_at(rig.first, "orders").send("a"));
  rig.run_for(1s);
  CHECK(rig.polls.ended() == Bodies{"copy: cancelled", "repeat: a"});
}

}  // namespace
}  // namespace peerq::test
