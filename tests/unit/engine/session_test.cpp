// Sessions: S18, S70, S83 as far as the engine decides.

#include <catch2/generators/catch_generators.hpp>

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

class InSession : public Shard {
 public:
  InSession() { make(1); }

  Reply ask(std::uint64_t sequence, CommandBody body, SessionId as = SessionId(7)) {
    std::vector<Command> commands(1);
    commands.front().origin = {as, sequence, {}};
    commands.front().body = std::move(body);
    return std::move(apply(std::move(commands)).front());
  }
  Reply open(SessionId as = SessionId(7)) { return apply(OpenSession{as}); }
  Reply put(std::uint64_t sequence, std::string_view body) {
    const SendItem one = item(body);
    return ask(sequence, Send{queue, false, {&one, 1}});
  }

  QueueId queue{1};
};

TEST_CASE("S18 a request that is repeated is applied once and gets the same reply") {
  InSession shard;
  CHECK(shard.put(1, "x").code == errc::session_expired);
  CHECK(shard.open().code == errc::ok);
  const Reply first = shard.put(1, "x");
  CHECK(first.items.at(0).code == errc::ok);
  shard.restart();
  const Reply again = shard.put(1, "x");
  CHECK(again.items.at(0).id == first.items.at(0).id);
  CHECK(shard.counters(shard.queue).sent == 1);
  shard.put(2, "y");
  CHECK(shard.counters(shard.queue).sent == 2);
}

TEST_CASE("S18 a repeated receive gives the same leases while they live") {
  InSession shard;
  shard.open();
  shard.put(1, "x");
  Receive receive;
  receive.queue = shard.queue;
  const Reply first = shard.ask(2, receive);
  REQUIRE(first.grants.size() == 1);
  const Reply again = shard.ask(2, receive);
  REQUIRE(again.grants.size() == 1);
  CHECK(again.grants[0].lease == first.grants[0].lease);
  const SettleItem erase{first.grants[0].lease};
  CHECK(shard.ask(3, Settle{shard.queue, Verb::erase, {&erase, 1}}).items.at(0).code == errc::ok);
  CHECK_FALSE(shard.ask(3, Settle{shard.queue, Verb::erase, {&erase, 1}}).items.at(0).already_gone);
  CHECK(shard.ask(2, receive).grants.empty());
  shard.put(4, "y");
  receive.erase = true;
  CHECK(shard.ask(5, receive).grants.size() == 1);
  CHECK(shard.ask(5, receive).code == errc::outcome_unknown);
}

TEST_CASE("S18 the last 1,024 requests are remembered; older ones have an unknown outcome") {
  InSession shard;
  shard.check_every_entry = false;
  shard.open();
  for (std::uint64_t i = 1; i <= limits::session_window + 1; ++i) shard.put(i, "x");
  CHECK(shard.put(1, "x").code == errc::outcome_unknown);
  CHECK(shard.put(2, "x").code == errc::ok);
  CHECK(shard.counters(shard.queue).sent == limits::session_window + 1);
}

TEST_CASE("S18 a session is its opener's: another user is refused, and changes nothing") {
  InSession shard;
  const auto as = [&](std::uint64_t principal, std::uint64_t sequence, CommandBody body) {
    std::vector<Command> commands(1);
    const bool opens =
        std::holds_alternative<OpenSession>(body) || std::holds_alternative<CloseSession>(body);
    commands.front().origin = {SessionId(opens ? 0 : 7), sequence, PrincipalId(principal)};
    commands.front().body = std::move(body);
    return std::move(shard.apply(std::move(commands)).front());
  };
  const SendItem one = shard.item("x");
  const Send send{shard.queue, false, {&one, 1}};
  CHECK(as(5, 0, OpenSession{SessionId(7)}).code == errc::ok);
  CHECK(as(5, 1, send).code == errc::ok);
  shard.restart();
  for (const std::uint64_t other : {0, 6}) {
    CHECK(as(other, 0, OpenSession{SessionId(7)}).code == errc::permission_denied);
    CHECK(as(other, 1, send).code == errc::permission_denied);
    CHECK(as(other, 2, send).code == errc::permission_denied);
    CHECK(as(other, 0, CloseSession{SessionId(7)}).code == errc::permission_denied);
  }
  CHECK(shard.engine().session(SessionId(7)).value().principal == PrincipalId(5));
  CHECK_FALSE(shard.engine().session(SessionId(8)).has_value());
  CHECK(as(5, 1, send).items.at(0).code == errc::ok);
  CHECK(shard.counters(shard.queue).sent == 1);
  CHECK(as(5, 0, CloseSession{SessionId(7)}).code == errc::ok);
  CHECK(as(6, 0, OpenSession{SessionId(7)}).code == errc::ok);
}

TEST_CASE("S18 a session ends ten minutes after its last request") {
  InSession shard;
  shard.open();
  shard.tick(9min);
  shard.put(1, "x");
  shard.tick(9min);
  CHECK(shard.put(1, "x").code == errc::ok);
  shard.tick(10min);
  CHECK(shard.put(2, "x").code == errc::session_expired);
  CHECK(shard.tables.rows<SessionRow>().empty());
  CHECK(shard.tables.rows<SessionReplyRow>().empty());
  CHECK(shard.tables.rows<SessionTimerRow>().empty());
}

TEST_CASE("S70 leases bound to a session end with it as a nack, others stay") {
  InSession shard;
  shard.open();
  shard.put(1, "x");
  shard.put(2, "y");
  Receive bound;
  bound.queue = shard.queue;
  bound.bind_to_session = true;
  CHECK(shard.ask(3, bound).grants.size() == 1);
  Receive plain;
  plain.queue = shard.queue;
  CHECK(shard.ask(4, plain).grants.size() == 1);
  shard.apply(CloseSession{SessionId(7)});
  CHECK(shard.counters(shard.queue).ready == 1);
  CHECK(shard.counters(shard.queue).in_flight == 1);
  const Grant again = shard.receive_one(shard.queue);
  CHECK(again.receive_count == 2);
  CHECK(shard.get(shard.queue, again.id)->note.last_error == "session ended");
  CHECK(shard.tables.rows<SessionLeaseRow>().empty());
}

TEST_CASE("S3 S70 a session with more leases than an entry handles ends in several entries") {
  const bool closed = GENERATE(true, false);
  const bool fifo = GENERATE(true, false);  // then each receive leases a whole group
  InSession shard;
  shard.check_every_entry = false;
  QueueOptions options;
  options.visibility_timeout = 1h;
  if (fifo) options.type = QueueType::fifo;
  shard.make(2, options);
  const QueueId many{2};
  for (const std::string_view group : {"a", "b", "c"}) {
    SendItem one = shard.item("x");
    if (fifo) one.group_id = as_bytes(group);
    shard.send_batch(many, std::vector<SendItem>(1000, one));
  }
  shard.open();
  for (std::uint64_t request = 1; request <= 3; ++request) {
    Receive bound;
    bound.queue = many;
    bound.max_messages = 1000;
    bound.bind_to_session = true;
    REQUIRE(shard.ask(request, bound).grants.size() == 1000);
  }
  if (closed) {
    shard.apply(CloseSession{SessionId(7)});
  } else {
    shard.tick(limits::session_idle_default);
  }
  const auto left = shard.counters(many).in_flight;
  CHECK(left >= 2000);
  CHECK(shard.effects.more_due);
  CHECK(shard.effects.sessions.empty());
  CHECK(shard.put(4, "late").code == errc::session_expired);
  shard.tick();
  CHECK(shard.counters(many).in_flight < left);
  shard.tick();
  shard.tick();
  CHECK(shard.counters(many).in_flight == 0);
  CHECK(shard.counters(many).ready == 3000);
  CHECK_FALSE(shard.engine().session(SessionId(7)));
  CHECK_FALSE(shard.engine().next_due().more);
}

TEST_CASE("S18 a session ends when its own idle time is over, 10 s to 24 h") {
  InSession shard;
  const auto open = [&](std::uint64_t id, Milliseconds idle) {
    return shard.apply(OpenSession{SessionId(id), idle.count()}).code;
  };
  CHECK(open(1, 10s) == errc::ok);
  CHECK(open(2, 24h) == errc::ok);
  CHECK(open(3, 10s - 1ms) == errc::invalid_argument);
  CHECK(open(3, 24h + 1ms) == errc::invalid_argument);
  shard.pass(9s);
  shard.ask(1, Tick{}, SessionId(1));
  CHECK(open(1, 24h) == errc::ok);  // already open, so its idle time stays
  shard.pass(10s - 1ms);
  CHECK(shard.ask(2, Tick{}, SessionId(1)).code == errc::ok);
  shard.tick(10s);
  CHECK_FALSE(shard.engine().session(SessionId(1)));
  shard.pass(24h - 30s);
  CHECK(shard.ask(1, Tick{}, SessionId(2)).code == errc::ok);
  shard.tick(24h);
  CHECK_FALSE(shard.engine().session(SessionId(2)));
}

TEST_CASE("S83 65,536 sessions are taken, one more is limit_exceeded and names the limit") {
  InSession shard;
  shard.check_every_entry = false;
  CHECK(shard.open(SessionId(1)).code == errc::ok);
  shard.tables.rows<SessionCountRow>().begin()->second.open = limits::sessions_max - 1;
  CHECK(limits::sessions_max == 65'536);
  CHECK(shard.open(SessionId(2)).code == errc::ok);
  const Reply refused = shard.open(SessionId(3));
  CHECK(refused.code == errc::limit_exceeded);
  CHECK(refused.detail == "the limit of 65536 open sessions is reached");
  CHECK_FALSE(shard.engine().session(SessionId(3)));
  CHECK(shard.open(SessionId(1)).code == errc::ok);  // it is open already
  shard.apply(CloseSession{SessionId(1)});
  CHECK(shard.open(SessionId(3)).code == errc::ok);
}

TEST_CASE("S3 the timers of many sessions are set again over several entries") {
  InSession shard;
  constexpr std::uint64_t count = limits::due_rows_per_entry + 500;
  for (std::uint64_t i = 1; i <= count; ++i) shard.open(SessionId(i));
  shard.pass(limits::session_idle_default / 2);
  for (std::uint64_t i = 1; i <= count; ++i) shard.ask(1, Tick{}, SessionId(i));
  shard.tick(limits::session_idle_default / 2);
  CHECK(shard.effects.more_due);
  CHECK(shard.engine().next_due().lease <= shard.now.lease);
  shard.tick();
  CHECK_FALSE(shard.effects.more_due);
  CHECK(shard.engine().next_due().lease > shard.now.lease);
  CHECK(shard.engine().session(SessionId(count)));
}

TEST_CASE("S3 S18 the replies of sessions that end together go over several entries") {
  InSession shard;
  constexpr std::uint64_t sessions = 4;
  for (std::uint64_t id = 1; id <= sessions; ++id) {
    shard.open(SessionId(id));
    for (std::uint64_t i = 1; i <= 600; ++i) shard.ask(i, Tick{}, SessionId(id));
  }
  const std::size_t kept = shard.tables.rows<SessionReplyRow>().size();
  shard.tick(limits::session_idle_default);
  CHECK(kept - shard.tables.rows<SessionReplyRow>().size() <= 1'200);
  CHECK(shard.effects.more_due);
  shard.tick();
  shard.tick();
  CHECK(shard.tables.rows<SessionReplyRow>().empty());
  CHECK_FALSE(shard.engine().next_due().more);
}

}  // namespace
}  // namespace peerq::test
