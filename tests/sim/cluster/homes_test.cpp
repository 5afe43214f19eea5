// Queues that are stored on a single peer of a cluster, their home (S82), in virtual time. Forwarded requests
// go directly to the target's core, without serialization.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "harness/sim/one_peer.hpp"
#include "node/call/completion.hpp"
#include "node/call/forwarder.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

/// Forwards one peer's requests to the others. A request fails with no_quorum if its target is not running.
class Ways final : public node::Forwarder {
 public:
  Ways(SimCluster& cluster, std::size_t peer) : cluster_(&cluster), peer_(peer) {}

  void take(std::shared_ptr<node::Request> request) override {
    cluster_->scheduler().after(1ms, [cluster = cluster_, from = peer_, request = std::move(request)] {
      for (std::size_t i = 0; i < cluster->size(); ++i) {
        const bool is_it = request->home == PeerId() ? cluster->serves(i) : request->home == PeerId(i + 1);
        if (!is_it || !cluster->runs(i)) continue;
        request->is_forwarded = true;
        request->arrival = 0;
        // Like the wire protocol, preserve the remaining time, because each machine has its own clock.
        const auto here = [&](SteadyTime there) {
          return cluster->time(i).to_machine(cluster->time(from).to_virtual(there));
        };
        request->deadline = here(request->deadline);
        auto* const receive = request->as<node::ReceiveRequest>();
        if (receive != nullptr) receive->wait_until = here(receive->wait_until);
        return test::service_of(*cluster, i)->submit(request);
      }
      request->error = errc::no_quorum;
      node::Done done{request};
      node::complete(test::service_of(*cluster, from)->executor(), done);
    });
  }
  void forward_cancellation(const node::Cancellation&) override {}
  void leader_changed(node::LeaderChange change) override {
    cluster_->scheduler().after(0ms,
                                [cluster = cluster_, peer = peer_, done = std::move(change.done)]() mutable {
                                  if (cluster->runs(peer)) done();
                                });
  }

 private:
  SimCluster* cluster_;
  std::size_t peer_;
};

struct World {
  World() {
    for (std::size_t i = 0; i < cluster.size(); ++i) start(i);
    leader = cluster.leader().value();
    home = (leader + 1) % 3;
    third = (leader + 2) % 3;
    cluster.scheduler().run_for(1s);
  }

  void start(std::size_t peer) {
    REQUIRE(cluster.start(peer));
    ways[peer] = std::make_shared<Ways>(cluster, peer);
    test::root_of(cluster, peer)->set_forwarder(ways[peer]);
  }

  Queue queue(std::size_t peer, const std::string& name) {
    return cluster.node(peer).open_queue(name).value();
  }
  std::string received(std::size_t peer, const std::string& name) {
    const auto got = queue(peer, name).receive();
    if (!got) return got.error().text();
    if (got->empty()) return "nothing";
    const auto erased = got->front().erase();
    return erased ? std::string(got->front().body()) : erased.error().text();
  }

  SimCluster cluster;
  std::vector<std::shared_ptr<Ways>> ways = std::vector<std::shared_ptr<Ways>>(3);
  std::size_t leader = 0;
  std::size_t home = 0;
  std::size_t third = 0;
};

QueueOptions in_memory() { return {.durability = Durability::memory}; }

}  // namespace

TEST_CASE("a memory queue's home is the peer that created it, and every peer can reach it (S82)") {
  World world;
  const Queue made = world.cluster.node(world.home).create_queue("cache", in_memory()).value();
  CHECK(made.send("at once"));
  CHECK(made.options().value().home == world.home + 1);
  CHECK(world.received(world.third, "cache") == "at once");
  // Creating the queue again without naming a home opens the existing queue.
  CHECK(world.cluster.node(world.third).create_queue("cache", in_memory()).value().send("from the third"));
  CHECK(world.queue(world.leader, "cache").send("from the leader"));
  CHECK(world.received(world.home, "cache") == "from the third");
  CHECK(world.received(world.third, "cache") == "from the leader");
  QueueOptions other = in_memory();
  other.home = world.third + 1;
  const Error taken = world.cluster.node(world.third).create_queue("cache", other).error();
  CHECK(taken == errc::queue_exists);
  CHECK(taken.detail.find("`home` is") != std::string::npos);
  other.home = 77;
  CHECK(world.cluster.node(world.third).create_queue("other", other).error() == errc::invalid_argument);
}

TEST_CASE("the home applies catalog changes: options, pause and delete (S82)") {
  World world;
  const Queue queue = world.cluster.node(world.home).create_queue("cache", in_memory()).value();
  REQUIRE(queue.send("one"));
  REQUIRE(world.queue(world.third, "cache").pause());
  world.cluster.scheduler().run_for(200ms);
  CHECK(world.received(world.leader, "cache") == "nothing");
  REQUIRE(world.queue(world.third, "cache").resume());
  QueueOptions options = in_memory();
  options.max_messages = 1;
  REQUIRE(world.cluster.node(world.leader).update_queue("cache", options));
  world.cluster.scheduler().run_for(200ms);
  CHECK(world.queue(world.third, "cache").send("two").error() == errc::queue_full);
  CHECK(world.received(world.leader, "cache") == "one");
  const Queue old = world.queue(world.third, "cache");
  REQUIRE(world.cluster.node(world.leader).delete_queue("cache"));
  world.cluster.scheduler().run_for(200ms);
  CHECK(old.send("late").error() == errc::queue_deleted);
  CHECK(queue.send("late").error() == errc::queue_deleted);
}

TEST_CASE("a restarted home keeps interval queues, empties memory queues and drops deleted queues (S82)") {
  World world;
  Node& node = world.cluster.node(world.home);
  REQUIRE(node.create_queue("cache", in_memory()).value().send("lost"));
  REQUIRE(node.create_queue("log", {.durability = Durability::interval}).value().send("kept"));
  REQUIRE(node.create_queue("old", {.durability = Durability::interval}).value().send("deleted"));
  const Queue cache = world.queue(world.leader, "cache");
  const Queue old = world.queue(world.leader, "old");
  REQUIRE(world.cluster.close(world.home));
  CHECK(cache.send("nobody there").error() == errc::no_quorum);
  REQUIRE(world.cluster.node(world.leader).delete_queue("old"));
  world.start(world.home);
  world.cluster.scheduler().run_for(2s);
  CHECK(world.received(world.third, "cache") == "nothing");
  CHECK(cache.send("again"));  // the same queue
  CHECK(world.received(world.third, "cache") == "again");
  CHECK(world.received(world.third, "log") == "kept");
  CHECK(old.send("late").error() == errc::queue_deleted);
  CHECK(test::root_of(world.cluster, world.home)->store().queues(interval_shard).queues().size() == 1);
}

TEST_CASE("the home applies a session's request once, and such requests keep the session alive (S18, S82)") {
  World world;
  REQUIRE(world.cluster.node(world.home).create_queue("cache", in_memory()));
  Node& node = world.cluster.node(world.leader);
  const Session session = node.open_session({.idle = 10s}).value();
  const auto send = [&](std::uint64_t number) {
    return world.queue(world.leader, "cache").in(session.request(number)).send("one").value().id;
  };
  const MessageId first = send(1);
  CHECK(send(1) == first);
  for (std::uint64_t number = 2; number < 10; ++number) {
    world.cluster.scheduler().run_for(4s);
    CHECK(send(number) != first);
  }
  CHECK(send(1) == first);
  REQUIRE(session.close());
  world.cluster.scheduler().run_for(1s);
  const auto late = world.queue(world.leader, "cache").in(session.request(1)).send("one");
  CHECK(late.error() == errc::session_expired);
  CHECK(world.queue(world.third, "cache").statistics().value().ready == 9);
}

TEST_CASE(
    "a dead-letter queue must have the same home as its source, which is checked at creation (S41, S82)") {
  World world;
  Node& node = world.cluster.node(world.home);
  REQUIRE(node.create_queue("everywhere"));
  QueueOptions options = in_memory();
  options.dead_letter_queue = "everywhere";
  const Error refused = node.create_queue("cache", options).error();
  CHECK(refused == errc::not_supported);
  CHECK(refused.detail.find("same home") != std::string::npos);
  REQUIRE(node.create_queue("dead", {.durability = Durability::interval}));
  options.dead_letter_queue = "dead";
  const Queue cache = node.create_queue("cache", options).value();
  REQUIRE(cache.send("bad"));
  REQUIRE(cache.receive().value().front().reject("no use"));
  world.cluster.scheduler().run_for(1s);
  CHECK(world.received(world.third, "dead") == "bad");
}

TEST_CASE("an interval queue whose home has left the cluster reports that, and can be deleted (S82)") {
  World world;
  REQUIRE(world.cluster.node(world.home).create_queue("ledger", {.durability = Durability::interval}));
  Node& leading = world.cluster.node(world.leader);
  const Queue queue = world.queue(world.leader, "ledger");
  REQUIRE(leading.remove_peer(world.home + 1));
  for (int i = 0; i < 100 && !leading.cluster_status().value().is_settled(); ++i)
    world.cluster.scheduler().run_for(100ms);
  const Error gone = queue.send("one").error();
  CHECK(gone == errc::no_quorum);
  CHECK(gone.detail.find("has left the cluster; delete the queue") != std::string::npos);
  REQUIRE(leading.delete_queue("ledger"));
  CHECK(queue.send("one").error() == errc::queue_deleted);
  CHECK(leading.create_queue("ledger", {.durability = Durability::interval}).value().send("one"));
}
