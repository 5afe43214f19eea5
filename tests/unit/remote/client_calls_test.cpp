// The components that track a client's calls, without a connection or a server.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "peerq/testkit/clock.hpp"
#include "peerq/testkit/entropy.hpp"
#include "remote/client/call_dispatcher.hpp"
#include "remote/client/connection_manager.hpp"
#include "remote/forwarding.hpp"

namespace peerq::remote {
namespace {

using namespace std::chrono_literals;
using CallNumbers = std::vector<std::uint64_t>;

struct DispatcherFixture {
  template <class Request>
  std::shared_ptr<Request> add() {
    auto request = std::make_shared<Request>();
    dispatcher.add(request);
    return request;
  }
  CallNumbers send() {
    CallNumbers numbers;
    const CallBatch batch = dispatcher.take_batch({}, false, done);
    for (const auto& [number, request] : batch.calls) numbers.push_back(number);
    return numbers;
  }
  void open_session(const Error& result = {}) {
    const auto requests = dispatcher.maybe_open_session();
    REQUIRE_FALSE(requests.empty());
    for (const auto& request : requests) dispatcher.on_session_reply(request->session, result, done);
  }
  void begin_direct() {
    dispatcher.begin_direct([](const engine::Send&) { return true; }, done);
  }
  void reject(std::uint64_t number, errc code) {
    port::Answer answer;
    answer.error = code;
    dispatcher.on_answer(*dispatcher.find(number), std::move(answer), {}, done);
  }

  ClientConfig config{.protocol = nullptr,
                      .entropy = std::make_shared<testkit::SeededEntropy>(1),
                      .identification = nullptr,
                      .transports = {},
                      .addresses = {}};
  testkit::SimClock clock;
  SteadyTime armed_at = SteadyTime::never();
  ClientTimer timer{[this](SteadyTime at) { armed_at = at; }};
  CallDispatcher dispatcher{config, clock, timer};
  node::Done done;
};

TEST_CASE("call dispatcher: an access key does not go unencrypted beyond loopback") {
  DispatcherFixture test;
  const auto add_at = [&](const char* address) {
    const auto request = node::make_command(engine::AddAccessKey{"ann", "id", "secret"});
    test.dispatcher.add(request);
    const CallBatch batch = test.dispatcher.take_batch({.address = address}, false, test.done);
    CHECK(batch.calls.size() == (request->error == errc::ok ? 1U : 0U));
    return request->error.code;
  };
  test.config.uses_session = false;
  for (const char* address :
       {"tcp://127.0.0.1:1", "tcp://localhost:1", "tcp://[::1]:1", "tls://far:1", "shm://a"})
    CHECK(add_at(address) == errc::ok);
  for (const char* address : {"tcp://192.0.2.1:1", "tcp://127.example:1", "tcp://localhost.example:1"})
    CHECK(add_at(address) == errc::config_insecure);
  test.config.allows_plain_secrets = true;
  CHECK(add_at("tcp://192.0.2.1:1") == errc::ok);
}

TEST_CASE("call table: asynchronous sends are limited in bytes until they are erased") {
  CallTable calls(1);
  const auto send = std::make_shared<node::SendRequest>();
  REQUIRE(calls.check_capacity(*send) == errc::ok);
  const PendingCall& call = calls.add(send);
  node::SendRequest next;
  CHECK(calls.check_capacity(next) == errc::limit_exceeded);
  next.holds_caller = true;
  CHECK(calls.check_capacity(next) == errc::ok);
  calls.erase(call);
  CHECK(calls.check_capacity(*send) == errc::ok);
}

TEST_CASE("call table: a change in flight fails as unknown, and a receive in flight stays as abandoned") {
  CallTable calls(1);
  node::Done done;
  calls.add(std::make_shared<node::SendRequest>());
  calls.add(std::make_shared<node::SendRequest>()).sent = true;
  calls.add(std::make_shared<node::ReceiveRequest>()).sent = true;
  calls.for_each([&](PendingCall& call) { calls.fail_unanswered(call, errc::timeout, done); });
  REQUIRE(done.size() == 3);
  CHECK(done[0]->error == errc::timeout);
  CHECK(done[1]->error == errc::outcome_unknown);
  CHECK(done[2]->error == errc::timeout);
  CHECK(calls.find(2) == nullptr);
  REQUIRE(calls.find(3) != nullptr);
  CHECK(calls.find(3)->is_abandoned);
  calls.fail_all(errc::closed, done);
  CHECK(done.size() == 3);
  CHECK(calls.empty());
}

TEST_CASE("client session: numbering stops before the server would forget a pending call (S18)") {
  CallTable calls(1);
  ClientSession session;
  CHECK_FALSE(session.can_assign(calls));
  for (const auto& request : session.open(SessionId(7), calls, {})) session.on_reply(request->session, {});
  std::uint64_t assigned = 0;
  for (; session.can_assign(calls); ++assigned)
    session.assign(calls.add(std::make_shared<node::SendRequest>()));
  CHECK(assigned == limits::session_window - 24);
  calls.erase(*calls.find(1));
  CHECK(session.can_assign(calls));

  CHECK(session.close(calls, {}).empty());
  node::Done done;
  calls.fail_all(errc::closed, done);
  const auto closes = session.close(calls, {});
  REQUIRE(closes.size() == 3);
  CHECK(closes[0]->verb == node::SessionRequest::Verb::close);
  CHECK(closes[0]->session == SessionId(7));
}

TEST_CASE("call dispatcher: blocking sends are coalesced only if many calls are open (S120)") {
  const auto [blocks, sends, frames] =
      GENERATE(table<bool, int, std::size_t>({{true, 15, 15}, {true, 16, 1}, {false, 2, 1}}));
  DispatcherFixture test;
  for (int i = 0; i < sends; ++i) {
    const auto send = std::make_shared<node::SendRequest>();
    send->items.resize(1);
    send->coalescing = node::Coalescing::freely;
    send->deadline = test.clock.steady() + 1s;
    send->holds_caller = blocks;
    test.dispatcher.add(send);
  }
  test.open_session();
  const CallBatch batch = test.dispatcher.take_batch({.address = {}}, false, test.done);
  CHECK(batch.calls.size() == frames);
}

TEST_CASE("call dispatcher: a direct call is repeated at the next host as its caller addressed it (S88)") {
  DispatcherFixture test;
  test.begin_direct();
  const auto transact = test.add<node::TransactRequest>();
  transact->shard = data_shard;
  transact->queue = transact->parts.emplace_back().queue = QueueId(7);
  transact->parts.front().epochs = {node::epoch_with_part(3, 2)};
  test.open_session();
  REQUIRE(test.send() == CallNumbers{1});
  const engine::Origin origin = transact->origin;
  const auto later = std::make_shared<node::SendRequest>();
  later->shard = data_shard;
  REQUIRE(test.dispatcher.add_direct(later) != nullptr);

  // The router chooses a part, and then the node fails.
  transact->queue = transact->parts.front().queue = QueueId(9);
  transact->parts.front().epochs = {3};
  transact->shard = node::undecided_shard;
  transact->error = later->error = errc::node_failed;
  for (const std::uint64_t number : {2U, 1U})
    test.dispatcher.on_direct_end(*test.dispatcher.find(number), false, test.done);
  CHECK(test.done.empty());
  CHECK_FALSE(test.dispatcher.is_direct());
  CHECK(test.send() == CallNumbers{1, 2});
  CHECK(transact->origin == origin);
  CHECK(transact->shard.load() == data_shard);
  CHECK(transact->queue == QueueId(7));
  CHECK(transact->parts.front().queue == QueueId(7));
  CHECK(transact->parts.front().epochs.front() == node::epoch_with_part(3, 2));
  CHECK(transact->error == errc::ok);
}

TEST_CASE("call dispatcher: a direct call whose session has expired is repeated in a new one (S18)") {
  DispatcherFixture test;
  test.begin_direct();
  const auto send = test.add<node::SendRequest>();
  test.open_session();
  REQUIRE(test.send() == CallNumbers{1});
  const SessionId expired = send->origin.session;
  send->stage = node::Stage::finished;
  send->error = errc::session_expired;
  test.dispatcher.on_direct_end(*test.dispatcher.find(1), false, test.done);
  test.open_session();
  REQUIRE(test.send() == CallNumbers{1});
  CHECK(send->origin.session != expired);
  CHECK(send->stage == node::Stage::fresh);
  CHECK_FALSE(send->may_have_happened);
  CHECK(test.done.empty());
}

TEST_CASE("call dispatcher: a refused direct repeat leaves the outcome of the first attempt unknown (S18)") {
  for (const errc code : {errc::session_expired, errc::no_quorum, errc::cancelled, errc::limit_exceeded}) {
    CAPTURE(code);
    DispatcherFixture test;
    const auto send = test.add<node::SendRequest>();
    test.open_session();
    REQUIRE(test.send() == CallNumbers{1});
    test.begin_direct();
    REQUIRE(test.send() == CallNumbers{1});
    send->error = code;
    test.dispatcher.on_direct_end(*test.dispatcher.find(1), false, test.done);
    CHECK_FALSE(test.dispatcher.has_unsent());
    CHECK(send->error.code == errc::outcome_unknown);
  }
}

TEST_CASE("call dispatcher: a direct send to a memory queue is repeated only if it had no effect (S88)") {
  for (const errc code : {errc::closed, errc::node_failed}) {
    DispatcherFixture test;
    test.begin_direct();
    const auto send = std::make_shared<node::SendRequest>();
    send->shard = memory_shard;
    REQUIRE(test.dispatcher.add_direct(send) != nullptr);
    CHECK(send->origin.session == SessionId());
    test.dispatcher.end_direct();
    send->error = code;
    test.dispatcher.on_direct_end(*test.dispatcher.find(1), false, test.done);
    CHECK(test.dispatcher.has_unsent() == (code == errc::closed));
    CHECK(send->error.code == (code == errc::closed ? errc::ok : errc::outcome_unknown));
  }
}

TEST_CASE("call dispatcher: small asynchronous sends linger behind many sends, for a bounded time") {
  DispatcherFixture fixture;
  CallDispatcher& dispatcher = fixture.dispatcher;
  const auto lingers = [&](std::size_t bytes = 100, bool blocks = false) {
    const auto send = std::make_shared<node::SendRequest>();
    send->items.resize(1);
    send->payload_bytes = bytes;
    send->holds_caller = blocks;
    dispatcher.add(send);
    return dispatcher.may_linger(*send);
  };
  CHECK_FALSE(lingers());
  fixture.open_session();
  for (std::size_t in_flight = fixture.send().size(); in_flight < 16; in_flight += fixture.send().size())
    CHECK_FALSE(lingers());

  for (int i = 1; i < 8; ++i) CHECK(lingers());
  CHECK_FALSE(lingers());
  CHECK(fixture.send().size() == 8);

  CHECK(lingers());
  const SteadyTime until = fixture.clock.steady() + 1ms;
  CHECK(fixture.armed_at == until);
  CHECK(dispatcher.next_deadline() == until);
  CHECK_FALSE(dispatcher.end_linger(fixture.clock.steady()));
  CHECK(dispatcher.end_linger(until));

  CHECK(lingers(CallBatch::small_send_bytes_max));
  CHECK_FALSE(lingers(CallBatch::small_send_bytes_max + 1));
  CHECK_FALSE(lingers(100, true));
}

TEST_CASE("call dispatcher: a send does not linger behind long polls or answered sends") {
  DispatcherFixture fixture;
  for (int i = 0; i < 32; ++i) fixture.add<node::SendRequest>()->items.resize(1);
  fixture.open_session();
  for (const std::uint64_t number : fixture.send()) fixture.reject(number, errc::queue_full);
  for (int i = 0; i < 32; ++i) {
    fixture.add<node::ReceiveRequest>();
    REQUIRE(fixture.send().size() == 1);
  }
  const auto send = fixture.add<node::SendRequest>();
  send->items.resize(1);
  CHECK_FALSE(fixture.dispatcher.may_linger(*send));
}

TEST_CASE("call dispatcher: a receive does not overtake an unsent send") {
  DispatcherFixture fixture;
  fixture.add<node::SendRequest>();
  fixture.open_session();
  fixture.add<node::ReceiveRequest>();
  CHECK(fixture.send() == CallNumbers{1, 2});
}

TEST_CASE("call dispatcher: a batch has many small sends, but few other calls") {
  DispatcherFixture fixture;
  for (std::size_t i = 0; i <= CallBatch::calls_max; ++i) fixture.add<node::SendRequest>()->items.resize(1);
  fixture.open_session();
  CHECK(fixture.send().size() == CallBatch::calls_max);
  CHECK(fixture.send().size() == 1);
  for (std::size_t i = 0; i <= CallBatch::large_calls_max; ++i)
    fixture.add<node::SendRequest>()->items.resize(2);
  CHECK(fixture.send().size() == CallBatch::large_calls_max);
}

TEST_CASE("call dispatcher: sends wait for a session, and keep order and sequence when resent (S61)") {
  DispatcherFixture fixture;
  const auto first = fixture.add<node::SendRequest>();
  const auto second = fixture.add<node::SendRequest>();
  CHECK(fixture.send().empty());
  fixture.open_session();
  CHECK(fixture.send() == CallNumbers{1, 2});
  const std::uint64_t number = first->origin.sequence;
  const auto third = fixture.add<node::SendRequest>();
  fixture.dispatcher.requeue_all(fixture.done);
  CHECK(fixture.send() == CallNumbers{1, 2, 3});
  CHECK(first->origin.sequence == number);
  CHECK(second->origin.sequence == number + 1);
  CHECK(third->origin.sequence > number + 1);
  CHECK(fixture.done.empty());
}

TEST_CASE("call dispatcher: a delete waits with a send that waits for a session (S61)") {
  DispatcherFixture fixture;
  fixture.add<node::SettleRequest>();
  const auto send = fixture.add<node::SendRequest>();
  const auto erase = fixture.add<node::SettleRequest>();
  fixture.add<node::ReceiveRequest>();
  REQUIRE(fixture.send() == CallNumbers{1, 4});
  SECTION("and follows it") {
    fixture.open_session();
    CHECK(fixture.send() == CallNumbers{2, 3});
  }
  SECTION("and needs no session once the send has failed for lack of one") {
    fixture.open_session(errc::limit_exceeded);
    CHECK(send->error == errc::limit_exceeded);
    CHECK(fixture.send() == CallNumbers{3});
    CHECK(erase->origin == engine::Origin());
  }
}

TEST_CASE("call dispatcher: a delete is refused with a send whose session has ended in a pause (S61)") {
  DispatcherFixture fixture;
  const auto add_send = [&] {
    const auto send = std::make_shared<node::SendRequest>();
    send->shard = data_shard;
    fixture.dispatcher.add(send);
    return send;
  };
  add_send();
  fixture.open_session();
  REQUIRE(fixture.send() == CallNumbers{1});
  fixture.reject(1, errc::queue_full);
  SECTION("after a pause") {
    fixture.clock.advance_to(fixture.clock.steady() + limits::session_idle_default);
    const auto send = add_send();
    const auto erase = fixture.add<node::SettleRequest>();
    REQUIRE(fixture.send() == CallNumbers{2, 3});
    REQUIRE(erase->origin.session == send->origin.session);
    fixture.reject(2, errc::session_expired);
    fixture.reject(3, errc::session_expired);
    CHECK(fixture.send().empty());
    fixture.open_session();
    CHECK(fixture.send() == CallNumbers{2, 3});
  }
  SECTION("otherwise it needs no sequence number") {
    fixture.clock.advance_to(fixture.clock.steady() + 1s);
    add_send();
    const auto erase = fixture.add<node::SettleRequest>();
    CHECK(fixture.send() == CallNumbers{2, 3});
    CHECK(erase->origin == engine::Origin());
  }
}

TEST_CASE("call dispatcher: calls fail if the server refuses the session, and wait if it does not answer") {
  DispatcherFixture fixture;
  const auto send = fixture.add<node::SendRequest>();
  fixture.open_session(errc::timeout);
  CHECK(fixture.done.empty());
  fixture.open_session(errc::limit_exceeded);
  REQUIRE(fixture.done.size() == 1);
  CHECK(send->error == errc::limit_exceeded);
}

TEST_CASE("call dispatcher: without a session, a send whose answer is lost is not resent") {
  DispatcherFixture fixture;
  fixture.config.uses_session = false;
  const auto send = fixture.add<node::SendRequest>();
  fixture.add<node::ReceiveRequest>();
  CHECK(fixture.send() == CallNumbers{1, 2});
  fixture.dispatcher.requeue_all(fixture.done);
  CHECK(send->error == errc::outcome_unknown);
  CHECK(fixture.send() == CallNumbers{2});
}

TEST_CASE("call dispatcher: a forwarded call that finds no leader is resent after a pause") {
  DispatcherFixture fixture;
  fixture.config.forwards = true;
  fixture.add<node::ReceiveRequest>();
  CHECK(fixture.send() == CallNumbers{1});
  fixture.reject(1, errc::no_quorum);
  CHECK(fixture.send().empty());
  CHECK(fixture.armed_at == fixture.clock.steady() + 20ms);
  CHECK_FALSE(fixture.dispatcher.resume_deferred(fixture.clock.steady() + 19ms));
  fixture.clock.advance_to(fixture.armed_at);
  CHECK(fixture.dispatcher.resume_deferred(fixture.clock.steady()));
  CHECK(fixture.send() == CallNumbers{1});
  CHECK(fixture.done.empty());
}

TEST_CASE("connection manager: past a silent replica, a peer tries the others in their order") {
  std::minstd_rand random;
  for (int round = 0; round < 16; ++round) {
    DispatcherFixture fixture;
    fixture.config.forwards = true;
    std::vector<std::string> dialled;
    ConnectionManager connections(fixture.config, fixture.clock, fixture.timer, random, fixture.dispatcher,
                                  [&dialled](const ClientLink& link, Milliseconds) {
                                    dialled.push_back(link.address);
                                    return nullptr;
                                  });
    fixture.add<node::SendRequest>();
    connections.redirect({"silent", "untried", "refused"}, fixture.done);
    fixture.clock.advance_to(connections.next_deadline());
    connections.poll(fixture.clock.steady());
    REQUIRE(dialled == std::vector<std::string>{"silent", "untried"});
  }
}

TEST_CASE("forward backoff: a rejected send asks for a restart, and other errors are final") {
  CallTable calls(1);
  PendingCall& send = calls.add(std::make_shared<node::SendRequest>());
  const SteadyTime now = SteadyTime() + 1s;
  ForwardBackoff backoff;
  CHECK_FALSE(backoff.should_retry(send, errc::queue_not_found, now));
  CHECK(backoff.restart_at() == SteadyTime::never());
  CHECK(backoff.should_retry(send, errc::no_quorum, now));
  CHECK(backoff.restart_at() == now + 20ms);
  backoff.on_disconnect();
  CHECK(backoff.next_deadline() == SteadyTime::never());
  CHECK(backoff.defer(send, now));
  backoff.unpause();
  backoff.on_disconnect();
  CHECK_FALSE(backoff.defer(send, now));
}

TEST_CASE("forward backoff: a send does not overtake one that is still deferred after the pause (S61)") {
  CallTable calls(1);
  SteadyTime now = SteadyTime() + 1s;
  ForwardBackoff backoff;
  REQUIRE(backoff.should_retry(calls.add(std::make_shared<node::ReceiveRequest>()), errc::no_quorum, now));
  const PendingCall& older = calls.add(std::make_shared<node::SendRequest>());
  const PendingCall& newer = calls.add(std::make_shared<node::SendRequest>());
  REQUIRE(backoff.defer(older, now));
  SECTION("when the timer is late") { now = now + 21ms; }
  SECTION("when the leader becomes known") { backoff.unpause(); }
  CHECK(backoff.defer(newer, now));
  CHECK(backoff.take_deferred(now + 20ms) == std::vector{older.number, newer.number});
  CHECK_FALSE(backoff.defer(older, now + 20ms));
}

}  // namespace
}  // namespace peerq::remote
