// The path of a request into a shard: routing, admission, the order of sends, and sessions.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "harness/sim/bare_shards.hpp"
#include "node/loop/admission/admission.hpp"
#include "node/loop/admission/dispatcher.hpp"
#include "node/loop/admission/send_sequencer.hpp"
#include "node/loop/admission/session_keeper.hpp"
#include "node/shard/batcher.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;
using SessionVerbs = std::vector<SessionRequest::Verb>;

/// The fixture never flushes `Context::forwards`, so it only has to exist.
struct IdleForwarder final : Forwarder {
  void take(RequestPointer) override {}
  void forward_cancellation(const Cancellation&) override {}
  void leader_changed(LeaderChange) override {}
};

/// The routing components of one shard of queues.
struct ShardRouting {
  ShardRouting(ShardRunner& shard, const ForwardQueue& forwards)
      : sequencer(shard, forwards),
        sessions(shard),
        handover(shard, sequencer),
        admission(shard, sessions, sequencer, handover),
        dispatcher(shard, {sequencer, sessions, handover, admission, forwards, nullptr, nullptr}) {}

  RequestPointer route(const RequestPointer& request) {
    dispatcher.dispatch(request);
    return request;
  }
  RequestPointer admit(const RequestPointer& request) {
    admission.admit(request);
    return request;
  }

  SendSequencer sequencer;
  SessionKeeper sessions;
  Handover handover;
  Admission admission;
  Dispatcher dispatcher;
};

struct RoutedShards : test::BareShards {
  static constexpr QueueId queue{7};
  static constexpr SessionId session{5};

  explicit RoutedShards(Mode mode = Mode::clustered) : BareShards(mode) {
    shared.forwards.connect(forwarder);
  }

  /// A send whose messages have these sizes, but no payloads.
  static std::shared_ptr<SendRequest> send(std::initializer_list<std::uint32_t> sizes = {10},
                                           QueueId to = queue) {
    auto request = std::make_shared<SendRequest>();
    request->queue = to;
    for (const std::uint32_t size : sizes) {
      request->items.emplace_back().counted_bytes = size;
      request->payload_bytes += size;
    }
    return request;
  }
  /// Removes the shard's pending requests, which must all be about `session`.
  static SessionVerbs take_verbs(Shard& shard) {
    SessionVerbs verbs;
    for (Pending& pending = shard.runner.intake.pending; !pending.empty();) {
      const auto request = pointer_as<SessionRequest>(pending.take_next());
      CHECK(request->session == session);
      verbs.push_back(request->verb);
    }
    return verbs;
  }

  void configure(const QueueOptions& options) {
    data.apply(make_command(engine::Configure{{.id = queue, .version = 1, .name = "q", .options = options}}));
  }
  void follow_peer_2() {
    data.replica.serves = false;
    data.group().leader_id = PeerId(2);
    settle();
  }
  /// Opens `session` for a minute without the `SessionKeeper`, as an entry of another leader does.
  void open_session(Shard& shard, PrincipalId principal = {}) {
    const auto request = std::make_shared<SessionRequest>();
    request->session = session;
    request->idle_ms = 60'000;
    request->origin.principal = principal;
    shard.apply(request);
    REQUIRE(request->reply.code == errc::ok);
    settle();
  }

  const std::shared_ptr<IdleForwarder> forwarder = std::make_shared<IdleForwarder>();
  ShardRouting at_data{data.runner, shared.forwards};
  ShardRouting at_home{memory.runner, shared.forwards};
};

TEST_CASE("a follower's dispatcher forwards a request and its cancellation, but forwards nothing twice") {
  RoutedShards test;
  test.follow_peer_2();
  const Forwards& forwards = test.data.context.forwards;
  const auto own = test.at_data.route(RoutedShards::send());
  CHECK(own->stage == Stage::forwarded);
  test.at_data.dispatcher.cancel({own});
  REQUIRE(forwards.size() == 2);
  CHECK(std::get<RequestPointer>(forwards[0]) == own);
  CHECK(std::get<Cancellation>(forwards[1]).target == own);

  const auto foreign = RoutedShards::send();
  foreign->is_forwarded = true;
  CHECK(test.at_data.route(foreign)->error == Error(errc::no_quorum));
  CHECK(forwards.size() == 2);
}

TEST_CASE("a follower's dispatcher allows a stale read only once the peer has caught up (S28)") {
  RoutedShards test;
  test.configure({});
  test.follow_peer_2();
  const auto read = [&test](bool stale_ok) {
    const auto query = make_query(ReadStats{});
    query->queue = RoutedShards::queue;
    query->stale_ok = stale_ok;
    return test.at_data.route(query);
  };
  CHECK(read(false)->stage == Stage::forwarded);
  const auto answered = read(true);
  CHECK(answered->stage == Stage::finished);
  CHECK(answered->error == errc::ok);
  test.catalog.replica.raft.horizon.include(LogIndex(9), false);
  test.settle();
  CHECK(read(true)->error == errc::no_quorum);
}

TEST_CASE("the dispatcher sends a request to its queue's home, and holds it while the queue is new (S82)") {
  RoutedShards test;
  const auto catalog = std::make_shared<CatalogView>();
  catalog->queues.set(QueueId(1), {"here", memory_shard, PeerId(1)});
  catalog->queues.set(QueueId(2), {"remote", memory_shard, PeerId(2)});
  catalog->queues.set(QueueId(3), {"orphan", memory_shard, PeerId(9)});
  catalog->next_queue = QueueId(5);
  test.catalog.view.edit().catalog = catalog;
  test.settle();
  const auto route = [&test](std::uint64_t queue) {
    return test.at_home.route(RoutedShards::send({10}, QueueId(queue)));
  };
  CHECK(route(1)->stage == Stage::held);
  const auto remote = route(2);
  CHECK(remote->stage == Stage::forwarded);
  CHECK(remote->home == PeerId(2));
  CHECK(route(3)->stage == Stage::held);  // until the leader has given it a new home
  CHECK(route(4)->error == Error(errc::queue_deleted));
  CHECK(route(5)->stage == Stage::held);
}

TEST_CASE("a home holds requests while its peer is reading the catalog, which their checks need (S118)") {
  RoutedShards test;
  test.memory.apply(
      make_command(engine::Configure{{.id = RoutedShards::queue, .version = 1, .name = "q", .options = {}}}));
  test.catalog.view.edit().is_loading = true;
  test.settle();
  const auto send = test.at_home.route(RoutedShards::send());
  REQUIRE(send->stage == Stage::held);
  test.catalog.view.edit().is_loading = false;
  test.settle();
  test.at_home.sequencer.note_progress();
  REQUIRE(test.at_home.sequencer.take_released().size() == 1);
  CHECK(test.at_home.route(send)->stage == Stage::pending);
}

TEST_CASE("admission checks a send's queue, then its size, then the disk (S60)") {
  RoutedShards test(RoutedShards::Mode::single);
  test.configure({.max_message_size = 1'024});
  ShardRouting& shard = test.at_data;
  CHECK(shard.admit(RoutedShards::send({1'024}))->stage == Stage::pending);
  test.store->space.accepts_sends = false;
  test.shared.storage.refresh();
  CHECK(shard.admit(RoutedShards::send({1'025}, QueueId(8)))->error == Error(errc::queue_deleted));
  CHECK(shard.admit(RoutedShards::send({1'025}))->error ==
        Error(errc::message_too_large,
              "the message has 1025 bytes, more than the queue's `max_message_size` of 1 KiB"));
  CHECK(shard.admit(RoutedShards::send({1'024}))->error == Error(errc::storage_full));
  CHECK(test.data.runner.intake.pending.size() == 1);
}

TEST_CASE("admission refuses a batch with an oversized message only if it is atomic or has no other") {
  RoutedShards test(RoutedShards::Mode::single);
  test.configure({.max_message_size = 1'024});
  CHECK(test.at_data.admit(RoutedShards::send({10, 1'025}))->stage == Stage::pending);
  const auto atomic = RoutedShards::send({10, 1'025});
  atomic->atomic = true;
  CHECK(test.at_data.admit(atomic)->error == errc::message_too_large);

  const auto oversized = test.at_data.admit(RoutedShards::send({1'025, 1'026}));
  CHECK(oversized->stage == Stage::finished);
  CHECK(oversized->error == errc::ok);
  REQUIRE(oversized->reply.items.size() == 2);
  for (const auto& item : oversized->reply.items) CHECK(item.code == errc::message_too_large);
}

TEST_CASE("admission takes a delete on a full disk, and voids receipts of another epoch (S54, S58)") {
  RoutedShards test(RoutedShards::Mode::single);
  test.configure({});
  test.store->space.accepts_sends = false;
  test.shared.storage.refresh();
  const std::uint32_t epoch = test.data.replica.queues->receipt_epoch(RoutedShards::queue);
  const auto settle = std::make_shared<SettleRequest>();
  settle->queue = RoutedShards::queue;
  settle->items.resize(2);
  for (auto& item : settle->items) item.lease.attempt = 3;
  settle->epochs = {epoch, epoch + 1};
  SECTION("without a result") {
    CHECK(test.at_data.admit(settle)->stage == Stage::pending);
    CHECK(settle->items[0].lease.attempt == 3);
    CHECK(settle->items[1].lease.attempt == 0);
  }
  SECTION("a result needs space") {
    settle->results.push_back(SharedBytes::copy(as_bytes("result")));
    CHECK(test.at_data.admit(settle)->error == Error(errc::storage_full));
  }
}

TEST_CASE("a new leader's sequencer holds sends until it is active, then releases them in order (S61)") {
  RoutedShards test;
  SendSequencer& sequencer = test.at_data.sequencer;
  const std::vector<RequestPointer> sends{RoutedShards::send(), RoutedShards::send(), RoutedShards::send()};
  CHECK_FALSE(sequencer.intercept(sends[0]));
  test.data.replica.serves = false;
  CHECK(sequencer.intercept(sends[1]));
  CHECK(sequencer.intercept(sends[0]));  // it has come back
  CHECK_FALSE(sequencer.intercept(std::make_shared<ReceiveRequest>()));
  CHECK(sequencer.take_released().empty());

  test.data.replica.serves = true;
  CHECK(sequencer.intercept(sends[2]));
  CHECK(sequencer.take_released() == sends);
  CHECK_FALSE(sequencer.intercept(RoutedShards::send()));
}

TEST_CASE("the sequencer keeps a delete behind the sends that it holds (S61)") {
  RoutedShards test;
  SendSequencer& sequencer = test.at_data.sequencer;
  std::vector<RequestPointer> calls{RoutedShards::send(), std::make_shared<SettleRequest>()};
  SECTION("a settlement") {}
  SECTION("a transaction that sends nothing") { calls[1] = std::make_shared<TransactRequest>(); }
  calls[1]->caller = 1;
  sequencer.pause();
  CHECK_FALSE(sequencer.intercept(calls[1]));
  CHECK(sequencer.intercept(calls[0]));
  CHECK(sequencer.intercept(calls[1]));
  sequencer.resume();
  CHECK(sequencer.take_released() == calls);
  CHECK_FALSE(sequencer.intercept(calls[1]));
}

TEST_CASE("the sequencer holds no more than max_waiting_bytes, except for blocked callers") {
  RoutedShards test;
  test.data.context.max_waiting_bytes = 100;
  test.data.replica.serves = false;
  CHECK(test.at_data.route(RoutedShards::send({99}))->stage == Stage::held);
  CHECK(test.at_data.route(RoutedShards::send({1}))->stage == Stage::held);
  CHECK(test.at_data.route(RoutedShards::send({1}))->error ==
        Error(errc::limit_exceeded,
              "sends of 100 bytes are already pending, and `max_waiting_bytes` is 100 bytes; let some "
              "complete first"));
  const auto blocked = RoutedShards::send({5});
  blocked->holds_caller = true;
  CHECK(test.at_data.route(blocked)->stage == Stage::held);
  CHECK(test.shared.storage.waiting_bytes.value() == 105);
  test.at_data.dispatcher.cancel({blocked});
  CHECK(blocked->error == Error(errc::cancelled));
  CHECK(test.shared.storage.waiting_bytes.value() == 100);
}

TEST_CASE("once a held send of another peer is late, the sequencer refuses its whole connection (S61)") {
  RoutedShards test;
  SendSequencer& sequencer = test.at_data.sequencer;
  const auto connection = std::make_shared<ForwardingConnection>();
  const auto late = RoutedShards::send();
  const auto next = RoutedShards::send();
  late->is_forwarded = next->is_forwarded = true;
  late->forwarded_on = next->forwarded_on = connection;
  late->deadline = test.now() + 1s;
  test.data.replica.serves = false;
  REQUIRE(sequencer.intercept(late));
  test.advance(999ms);
  CHECK(sequencer.expire() == 1);
  CHECK(late->stage == Stage::held);
  test.advance(1ms);
  CHECK(sequencer.expire() == 1);
  CHECK(late->error == Error(errc::no_quorum));

  test.data.replica.serves = true;
  CHECK(sequencer.intercept(next));
  CHECK(next->error == Error(errc::no_quorum));
}

TEST_CASE("the send fence stops a send behind a later one of the same session and queue (S61)") {
  SendFence fence;
  const auto numbered = [](std::uint64_t sequence, std::uint64_t session = 1, std::uint64_t queue = 1) {
    auto send = RoutedShards::send({10}, QueueId(queue));
    send->origin = {SessionId(session), sequence, PrincipalId()};
    send->in_order = true;
    return send;
  };
  CHECK_FALSE(fence.is_overtaken(*numbered(5)));
  CHECK_FALSE(fence.is_overtaken(*numbered(5)));
  CHECK(fence.is_overtaken(*numbered(3)));
  CHECK(fence.is_overtaken(*numbered(4)));
  CHECK_FALSE(fence.is_overtaken(*numbered(4, 2, 1)));
  CHECK_FALSE(fence.is_overtaken(*numbered(4, 1, 2)));
  const auto numbered_by_caller = numbered(4);
  numbered_by_caller->in_order = false;
  CHECK_FALSE(fence.is_overtaken(*numbered_by_caller));

  fence.withdraw(*numbered(4));
  CHECK(fence.is_overtaken(*numbered(4)));
  fence.withdraw(*numbered(5));
  CHECK_FALSE(fence.is_overtaken(*numbered(4)));
  CHECK(fence.is_overtaken(*numbered(3, 2, 1)));
  fence.clear();
  CHECK_FALSE(fence.is_overtaken(*numbered(3, 2, 1)));
}

TEST_CASE("the send fence forgets only the senders that have been idle for longest (S61)") {
  SendFence fence;
  const auto send = RoutedShards::send({10}, QueueId(1));
  send->in_order = true;
  const auto is_overtaken = [&](std::uint64_t session, std::uint64_t sequence) {
    send->origin = {SessionId(session), sequence, PrincipalId()};
    return fence.is_overtaken(*send);
  };
  std::size_t forgotten = 0;
  for (std::uint64_t session = 1; session <= 100'000; ++session) {
    is_overtaken(session, 2);
    if (session > 10'000 && !is_overtaken(session - 10'000, 1)) ++forgotten;
  }
  CHECK(forgotten == 0);
  CHECK_FALSE(is_overtaken(1, 1));
}

/// The memory shard of a peer is a home.
struct HomeSessions : RoutedShards {
  HomeSessions() {
    advance(1h);
    request->origin.session = session;
  }

  /// Removes the calls that the home has made of the data shard, and returns their number.
  std::size_t take_keeps() {
    const Forwards calls = std::exchange(memory.context.forwards, {});
    for (const auto& call : calls)
      CHECK(std::get<OutboundCall>(call).request->get<SessionRequest>().verb == SessionRequest::Verb::keep);
    return calls.size();
  }

  SessionCopier copier{memory.runner, at_home.sequencer};
  const std::shared_ptr<SendRequest> request = send();
};

TEST_CASE("a home keeps a session at the data shard at once, then every tenth of its idle time (S18)") {
  HomeSessions test;
  test.open_session(test.data);
  const auto keeps_after = [&](Milliseconds pause) {
    test.advance(pause);
    REQUIRE(test.copier.admit(test.request));
    return test.take_keeps();
  };
  CHECK(keeps_after(0ms) == 1);
  CHECK(RoutedShards::take_verbs(test.memory) == SessionVerbs{SessionRequest::Verb::open});
  CHECK(keeps_after(5'999ms) == 0);
  CHECK(keeps_after(1ms) == 1);
  CHECK(keeps_after(5'999ms) == 0);
  CHECK(RoutedShards::take_verbs(test.memory).empty());
}

TEST_CASE("a home waits one second to learn of a session, and does not open an unknown one") {
  HomeSessions test;
  CHECK_FALSE(test.copier.admit(test.request));
  CHECK(test.memory.context.next_deadline == test.now() + 1s);
  test.advance(999ms);
  test.copier.poll();
  REQUIRE(test.request->stage == Stage::unopened);
  SECTION("it learns of it") {
    test.open_session(test.data);
    test.copier.poll();
    CHECK(test.memory.context.results.take_handed_back().value().request == test.request);
    CHECK(RoutedShards::take_verbs(test.memory) == SessionVerbs{SessionRequest::Verb::open});
  }
  SECTION("it does not") {
    test.advance(1ms);
    test.copier.poll();
    CHECK(test.request->error == errc::session_expired);
    CHECK(RoutedShards::take_verbs(test.memory).empty());
  }
  CHECK(test.take_keeps() == 0);
}

TEST_CASE("a home does not call a session expired while its peer is still reading the sessions (S118)") {
  HomeSessions test;
  test.data.view.edit().is_loading = true;
  test.settle();
  CHECK_FALSE(test.copier.admit(test.request));
  test.advance(2s);
  test.copier.poll();
  REQUIRE(test.request->stage == Stage::unopened);
  test.data.view.edit().is_loading = false;
  SECTION("the session is among them") {
    test.open_session(test.data);
    test.copier.poll();
    CHECK(test.memory.context.results.take_handed_back().value().request == test.request);
  }
  SECTION("it is not") {
    test.settle();
    test.advance(1s);
    test.copier.poll();
    CHECK(test.request->error == errc::session_expired);
  }
}

TEST_CASE("a session that a home never finds delays no other, and waiting sends count against the limit") {
  HomeSessions test;
  const auto unknown = RoutedShards::send({100});
  unknown->origin.session = SessionId(99);
  REQUIRE_FALSE(test.copier.admit(unknown));
  REQUIRE_FALSE(test.copier.admit(test.request));
  CHECK(test.shared.storage.waiting_bytes.value() == 110);
  test.open_session(test.data);
  test.copier.poll();
  CHECK(test.memory.context.results.take_handed_back().value().request == test.request);
  CHECK(unknown->stage == Stage::unopened);

  test.memory.context.max_waiting_bytes = 100;
  const auto refused = RoutedShards::send();
  refused->origin.session = SessionId(99);
  CHECK_FALSE(test.copier.admit(refused));
  CHECK(refused->error == errc::limit_exceeded);
}

TEST_CASE("a restarted home closes a session that the data shard lacks, once that has caught up") {
  HomeSessions test;
  test.open_session(test.memory, PrincipalId(3));
  test.data.replica.raft.horizon.await_snapshot();
  test.settle();
  test.copier.resume();
  test.copier.poll();
  CHECK(RoutedShards::take_verbs(test.memory) == SessionVerbs{SessionRequest::Verb::keep});

  test.data.replica.raft.horizon = {};
  test.settle();
  test.advance(2s);
  test.copier.poll();
  REQUIRE(test.memory.runner.intake.pending.size() == 1);
  CHECK(test.memory.runner.intake.pending.next(true)->origin.principal == PrincipalId(3));
  CHECK(RoutedShards::take_verbs(test.memory) == SessionVerbs{SessionRequest::Verb::close});
  CHECK(test.take_keeps() == 0);
}

}  // namespace
}  // namespace peerq::node
