// A leader whose disk is full or stalled, in virtual time. It transfers leadership so that the cluster can
// use the other peers' disks.

#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// Triggers a write, so that the leader detects the condition of its disk.
void provoke_write(const Queue& queue) {
  queue.send_async("one", {}, [](const Result<Sent>&) {});
}

}  // namespace

TEST_CASE("a leader with a full disk transfers leadership to a peer with free space (S54)") {
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  rig.disk(rig.first).set_full(true);
  provoke_write(queue);
  rig.run_for(2s);
  CHECK(rig.await_leader() != rig.first);
  CHECK(rig.queue("orders").send("two"));
}

TEST_CASE("a leader with space refuses sends at once while a majority has none (S54)") {
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  const auto fill = [&](std::size_t follower, bool is_full) {
    rig.disk(rig.nth(follower)).set_full(is_full);
    if (is_full) provoke_write(queue);
    rig.run_for(2s);
  };
  fill(1, true);
  CHECK(queue.send("a majority has space"));
  fill(2, true);
  CHECK(queue.send("no majority", {.timeout = 1s}).error() == errc::storage_full);
  fill(1, false);
  CHECK(rig.queue("orders").send("a majority again"));
}

TEST_CASE("the leader keeps leading when every disk is full (S54)") {
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  for (std::size_t i = 0; i < 3; ++i) rig.disk(i).set_full(true);
  provoke_write(queue);
  rig.run_for(5s);
  CHECK(rig.serves(rig.first));
  for (std::size_t i = 0; i < 3; ++i) rig.disk(i).set_full(false);
  rig.run_for(1s);
  CHECK(rig.queue("orders").send("two"));
}

TEST_CASE("a leader with a stalled disk is replaced by another peer") {
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  rig.disk(rig.first).set_log_sync({10s, 10s});
  bool has_ended = false;
  std::size_t serving = rig.first;
  rig.after(6s, [&] {
    for (std::size_t i = 0; i < 3; ++i) serving = rig.serves(i) ? i : serving;
    has_ended = true;
  });
  provoke_write(queue);
  rig.run_for(7s);
  CHECK(has_ended);
  CHECK(serving != rig.first);
  rig.disk(rig.first).set_log_sync({100us, 1ms});
}

}  // namespace peerq::test
