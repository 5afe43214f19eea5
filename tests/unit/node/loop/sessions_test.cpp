// Sessions in virtual time (S18).

#include <catch2/catch_test_macros.hpp>

#include "api/node_state.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

struct Queues {
  Node node;
  Queue durable = node.create_queue("durable").value();
  Queue interval = node.create_queue("interval", {.durability = Durability::interval}).value();
  Queue memory = node.create_queue("memory", {.durability = Durability::memory}).value();
  Session session = node.open_session().value();

  explicit Queues(Simulation& sim) : node(open_node(sim).value()) {}
  Result<Sent> send(const Queue& queue, std::uint64_t number) const {
    return queue.in(session.request(number)).send("x");
  }
};

TEST_CASE("a session is opened on every shard at once, and can be resumed after a restart (S18)") {
  Simulation sim;
  SessionId id;
  {
    Queues queues(sim);
    id = queues.session.id();
    for (const auto& queue : {queues.durable, queues.interval, queues.memory}) {
      CHECK(queues.send(queue, 1));
    }
    REQUIRE(queues.node.close());
  }
  sim.boot();
  auto node = open_node(sim).value();
  const auto session = node.open_session(id).value();
  for (const char* name : {"durable", "interval", "memory"}) {
    const auto queue = node.open_queue(name).value();
    CHECK(queue.in(session.request(1)).send("x"));
    CHECK(queue.statistics().value().ready == 1);  // the memory shard lost both the message and the request
  }
}

TEST_CASE("a session ends 10 minutes after its last request, on every shard (S18)") {
  Simulation sim;
  Queues queues(sim);
  REQUIRE(queues.send(queues.durable, 1));
  sim.run_for(9min);
  REQUIRE(queues.send(queues.durable, 2));
  sim.run_for(9min);
  REQUIRE(queues.session.keep_alive());
  sim.run_for(9min);
  REQUIRE(queues.send(queues.durable, 3));
  sim.run_for(11min);
  for (const auto& queue : {queues.durable, queues.interval, queues.memory}) {
    CHECK(queues.send(queue, 4).error() == errc::session_expired);
  }
  CHECK(queues.node.open_session(queues.session.id()).error() == errc::session_expired);
}

TEST_CASE("a session expires after its own idle time, and stays alive on every shard until then (S18)") {
  Simulation sim;
  Queues queues(sim);
  queues.session = queues.node.open_session({.idle = 20s}).value();
  for (std::uint64_t number = 1; number <= 30; ++number) {
    sim.run_for(5s);
    REQUIRE(queues.send(queues.durable, number));
  }
  CHECK(queues.send(queues.interval, 31));
  CHECK(queues.send(queues.memory, 31));
  sim.run_for(21s);
  CHECK(queues.send(queues.durable, 32).error() == errc::session_expired);
  const Session patient = queues.node.open_session({.idle = 24h}).value();
  sim.run_for(23h);
  CHECK(queues.memory.in(patient.request(1)).send("x"));
  const Error short_one = queues.node.open_session({.idle = 9'999ms}).error();
  CHECK(short_one == errc::invalid_argument);
  CHECK(short_one.detail == "SessionOptions::idle is 9s999ms, but must be between 10s and 1d");
}

TEST_CASE("every shard rejects the maximum session id (S18)") {
  Simulation sim;
  const Queues queues(sim);
  const SessionId last(~std::uint64_t{0});
  node::Service& core = detail::Access::state(queues.node)->core();
  for (const ShardId shard : {data_shard, interval_shard, memory_shard}) {
    for (const auto verb : {node::SessionRequest::Verb::open, node::SessionRequest::Verb::keep}) {
      auto request = std::make_shared<node::SessionRequest>();
      request->session = last;
      request->shard = shard;
      request->verb = verb;
      core.call(request);
      CHECK(request->error == errc::invalid_argument);
    }
  }
}

TEST_CASE("the memory shard resumes a session with its original idle time (S18)") {
  Simulation sim;
  SessionId id;
  {
    Queues queues(sim);
    id = queues.node.open_session({.idle = 2h}).value().id();
    REQUIRE(queues.node.close());
  }
  sim.boot();
  auto node = open_node(sim).value();
  const Session session = node.open_session(id).value();
  const Queue memory = node.open_queue("memory").value();
  sim.run_for(90min);
  CHECK(memory.in(session.request(1)).send("x"));
}

TEST_CASE("requests to one durability's shard keep their session alive on the other shards (S18)") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    Simulation sim({.seed = seed});
    Queues queues(sim);
    const auto first = queues.send(queues.interval, 1).value().id;
    const auto in_memory = queues.send(queues.memory, 1).value().id;
    for (std::uint64_t number = 2; number <= 60; ++number) {
      REQUIRE(queues.send(queues.durable, number));
      sim.run_for(30s);
    }
    CHECK(queues.send(queues.interval, 1).value().id == first);
    CHECK(queues.send(queues.memory, 1).value().id == in_memory);
    CHECK(queues.send(queues.interval, 2));
  }
}

TEST_CASE("after a power cut a session replays acknowledged replies and executes no request twice (S18)") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Simulation sim({.seed = seed});
    std::vector<MessageId> ids;
    SessionId id;
    {
      Queues queues(sim);
      id = queues.session.id();
      for (std::uint64_t number = 1; number <= 5; ++number) {
        ids.push_back(queues.send(queues.durable, number).value().id);
      }
      queues.durable.in(queues.session.request(6)).send_async("x", {}, [](const Result<Sent>&) {});
      sim.run_for(std::chrono::microseconds(seed * 100));
      sim.cut_power();
    }
    sim.boot();
    auto node = open_node(sim).value();
    auto queue = node.open_queue("durable").value();
    const auto session = node.open_session(id).value();
    for (std::uint64_t number = 1; number <= 6; ++number) {
      const auto again = queue.in(session.request(number)).send("x").value();
      if (number <= 5) CHECK(again.id == ids[number - 1]);
    }
    CHECK(queue.statistics().value().sent == 6);
  }
}

}  // namespace
}  // namespace peerq::testkit
