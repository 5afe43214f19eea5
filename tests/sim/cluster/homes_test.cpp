// Queues that are stored on a single peer of a cluster, their home (S82), in virtual time. Forwarded requests
// go directly to the target's core, without serialization.

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "call/completion.hpp"
#include "call/forwarder.hpp"
#include "peerq/peerq.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// Forwards one peer's requests to the others. A request fails with no_quorum if its target is not running.
class Ways final : public node::Forwarder {
 public:
  Ways(SimRig& rig, std::size_t peer) : rig_(&rig), peer_(peer) {}

  void take(std::shared_ptr<node::Request> request) override {
    rig_->after(1ms, [rig = rig_, from = peer_, request = std::move(request)] {
      for (std::size_t i = 0; i < rig->size(); ++i) {
        const bool is_it = request->home == PeerId() ? rig->serves(i) : request->home == PeerId(i + 1);
        if (!is_it || !rig->runs(i)) continue;
        request->is_forwarded = true;
        request->arrival = 0;
        // Like the wire protocol, preserve the remaining time, because each machine has its own clock.
        const auto here = [&](SteadyTime there) {
          return rig->time(i).to_machine(rig->time(from).to_virtual(there));
        };
        request->deadline = here(request->deadline);
        auto* const receive = request->as<node::ReceiveRequest>();
        if (receive != nullptr) receive->wait_until = here(receive->wait_until);
        return rig->service(i)->submit(request);
      }
      request->error = errc::no_quorum;
      node::Done done{request};
      node::complete(rig->service(from)->executor(), done);
    });
  }
  void forward_cancellation(const node::Cancellation&) override {}
  void leader_changed(node::LeaderChange change) override {
    rig_->after(0ms, [rig = rig_, peer = peer_, done = std::move(change.done)]() mutable {
      if (rig->runs(peer)) done();
    });
  }

 private:
  SimRig* rig_;
  std::size_t peer_;
};

/// Each peer forwards through a `Ways`. The tests make `home` the home of their queues.
struct QueueHomes : SimRig {
  QueueHomes() {
    for (std::size_t peer = 0; peer < size(); ++peer) let_forward(peer);
    run_for(1s);
  }

  void let_forward(std::size_t peer) {
    local_node(peer).root()->set_forwarder(ways.emplace_back(std::make_shared<Ways>(*this, peer)));
  }
  /// Receives one message and deletes it.
  std::string received(std::size_t peer, const std::string& name) {
    const auto got = queue_at(peer, name).receive();
    if (got && !got->empty()) REQUIRE(got->front().erase());
    return summary_of(got);
  }

  const std::size_t home = follower;
  std::vector<std::shared_ptr<Ways>> ways;
};

QueueOptions in_memory() { return {.durability = Durability::memory}; }

}  // namespace

TEST_CASE("a memory queue's home is the peer that created it, and every peer can reach it (S82)") {
  QueueHomes rig;
  const Queue made = rig.node(rig.home).create_queue("cache", in_memory()).value();
  CHECK(made.send("at once"));
  CHECK(made.options().value().home == rig.home + 1);
  CHECK(rig.received(rig.third, "cache") == "at once");
  // Creating the queue again without naming a home opens the existing queue.
  CHECK(rig.node(rig.third).create_queue("cache", in_memory()).value().send("from the third"));
  CHECK(rig.queue_at(rig.first, "cache").send("from the leader"));
  CHECK(rig.received(rig.home, "cache") == "from the third");
  CHECK(rig.received(rig.third, "cache") == "from the leader");
  QueueOptions other = in_memory();
  other.home = rig.third + 1;
  check_error(rig.node(rig.third).create_queue("cache", other).error(), errc::queue_exists, "`home` is");
  other.home = 77;
  CHECK(rig.node(rig.third).create_queue("other", other).error() == errc::invalid_argument);
}

TEST_CASE("the home applies catalog changes: options, pause and delete (S82)") {
  QueueHomes rig;
  const Queue queue = rig.node(rig.home).create_queue("cache", in_memory()).value();
  REQUIRE(queue.send("one"));
  REQUIRE(rig.queue_at(rig.third, "cache").pause());
  rig.run_for(200ms);
  CHECK(rig.received(rig.first, "cache") == "empty");
  REQUIRE(rig.queue_at(rig.third, "cache").resume());
  QueueOptions options = in_memory();
  options.max_messages = 1;
  REQUIRE(rig.node(rig.first).update_queue("cache", options));
  rig.run_for(200ms);
  CHECK(rig.queue_at(rig.third, "cache").send("two").error() == errc::queue_full);
  CHECK(rig.received(rig.first, "cache") == "one");
  const Queue old = rig.queue_at(rig.third, "cache");
  REQUIRE(rig.node(rig.first).delete_queue("cache"));
  rig.run_for(200ms);
  CHECK(old.send("late").error() == errc::queue_deleted);
  CHECK(queue.send("late").error() == errc::queue_deleted);
}

TEST_CASE("a restarted home keeps interval queues, empties memory queues and drops deleted queues (S82)") {
  QueueHomes rig;
  Node& node = rig.node(rig.home);
  REQUIRE(node.create_queue("cache", in_memory()).value().send("lost"));
  REQUIRE(node.create_queue("log", {.durability = Durability::interval}).value().send("kept"));
  REQUIRE(node.create_queue("old", {.durability = Durability::interval}).value().send("deleted"));
  const Queue cache = rig.queue_at(rig.first, "cache");
  const Queue old = rig.queue_at(rig.first, "old");
  REQUIRE(rig.close(rig.home));
  CHECK(cache.send("nobody there").error() == errc::no_quorum);
  REQUIRE(rig.node(rig.first).delete_queue("old"));
  REQUIRE(rig.start(rig.home));
  rig.let_forward(rig.home);
  rig.run_for(2s);
  CHECK(rig.received(rig.third, "cache") == "empty");
  CHECK(cache.send("again"));  // the same queue
  CHECK(rig.received(rig.third, "cache") == "again");
  CHECK(rig.received(rig.third, "log") == "kept");
  CHECK(old.send("late").error() == errc::queue_deleted);
  CHECK(rig.local_node(rig.home).root()->store().queues(interval_shard).queues().size() == 1);
}

TEST_CASE("the home applies a session's request once, and such requests keep the session alive (S18, S82)") {
  QueueHomes rig;
  REQUIRE(rig.node(rig.home).create_queue("cache", in_memory()));
  Node& node = rig.node(rig.first);
  const Session session = node.open_session({.idle = 10s}).value();
  const auto send = [&](std::uint64_t number) {
    return rig.queue_at(rig.first, "cache").in(session.request(number)).send("one").value().id;
  };
  const MessageId first = send(1);
  CHECK(send(1) == first);
  for (std::uint64_t number = 2; number < 10; ++number) {
    rig.run_for(4s);
    CHECK(send(number) != first);
  }
  CHECK(send(1) == first);
  REQUIRE(session.close());
  rig.run_for(1s);
  const auto late = rig.queue_at(rig.first, "cache").in(session.request(1)).send("one");
  CHECK(late.error() == errc::session_expired);
  CHECK(rig.queue_at(rig.third, "cache").statistics().value().ready == 9);
}

TEST_CASE(
    "a dead-letter queue must have the same home as its source, which is checked at creation (S41, S82)") {
  QueueHomes rig;
  Node& node = rig.node(rig.home);
  REQUIRE(node.create_queue("everywhere"));
  QueueOptions options = in_memory();
  options.dead_letter_queue = "everywhere";
  check_error(node.create_queue("cache", options).error(), errc::not_supported, "same home");
  REQUIRE(node.create_queue("dead", {.durability = Durability::interval}));
  options.dead_letter_queue = "dead";
  const Queue cache = node.create_queue("cache", options).value();
  REQUIRE(cache.send("bad"));
  REQUIRE(cache.receive().value().front().reject("no use"));
  rig.run_for(1s);
  CHECK(rig.received(rig.third, "dead") == "bad");
}

TEST_CASE("an interval queue whose home has left the cluster reports that, and can be deleted (S82)") {
  QueueHomes rig;
  REQUIRE(rig.node(rig.home).create_queue("ledger", {.durability = Durability::interval}));
  Node& leading = rig.node(rig.first);
  const Queue queue = rig.queue_at(rig.first, "ledger");
  REQUIRE(leading.remove_peer(rig.home + 1));
  REQUIRE(rig.poll_until([&] { return rig.status().is_settled(); }));
  check_error(queue.send("one").error(), errc::no_quorum, "has left the cluster; delete the queue");
  REQUIRE(leading.delete_queue("ledger"));
  CHECK(queue.send("one").error() == errc::queue_deleted);
  CHECK(leading.create_queue("ledger", {.durability = Durability::interval}).value().send("one"));
}

}  // namespace peerq::test
