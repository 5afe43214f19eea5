// A shard's background work: ticks, outcomes, schedules, moves and catalog maintenance.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "call/reply_queues.hpp"
#include "harness/sim/bare_shards.hpp"
#include "node/catalog/catalog_requests.hpp"
#include "node/catalog/queue_configurator.hpp"
#include "node/shard/message_mover.hpp"
#include "node/shard/restart_horizon.hpp"
#include "node/shard/time/schedule_resolver.hpp"
#include "node/shard/time/ticker.hpp"
#include "node/shard/waiting/outcome_waiters.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

/// Windows start closed and change state at two fixed times. Schedules run every hour.
struct HourlyCalendar final : port::Calendar {
  Result<void> check(std::span<const DeliveryWindow>) const override { return {}; }
  Result<void> check_schedule(std::string_view, std::string_view) const override { return {}; }
  Result<port::Turns> turns(std::span<const DeliveryWindow>, WallTime, std::size_t) const override {
    if (failure != errc::ok) return failure;
    return port::Turns{false, {WallTime{1'000}, WallTime{2'000}}};
  }
  Result<std::vector<WallTime>> runs(std::string_view, std::string_view, WallTime, WallTime after,
                                     std::size_t max) const override {
    std::vector<WallTime> times;
    while (times.size() < max) times.push_back(after = after + Milliseconds(1h));
    return times;
  }

  Error failure;
};

/// Its helpers use the queue `jobs` of the memory shard.
struct WorkingShards : test::BareShards {
  static constexpr QueueId jobs{7};
  static constexpr QueueId dead{8};

  explicit WorkingShards(Mode mode = Mode::single) : BareShards(mode) { memory.context.calendar = calendar; }

  /// The shard's only pending request, which must hold a `Command`.
  template <class Command>
  static Command only_pending(const Shard& shard) {
    REQUIRE(shard.runner.intake.pending.size() == 1);
    const auto* command = command_if<Command>(*shard.runner.intake.pending.next(true));
    REQUIRE(command != nullptr);
    return *command;
  }

  /// Applies the shard's pending commands, calls their `on_outcome`, and delivers the messages of those.
  void apply_pending(Shard& shard) {
    REQUIRE(shard.runner.batcher.propose());
    shard.runner.apply_next();
    while (const auto item = shard.context.results.take_handed_back()) {
      if (item->next != Results::Next::notify) continue;
      auto& command = item->request->get<CommandRequest>();
      command.on_outcome(command);
    }
    settle();
  }
  void configure_jobs(const QueueOptions& options = {}, QueueId dead_letter = {}) {
    memory.apply(make_command(engine::Configure{{jobs, 1, "jobs", options, dead_letter}}));
  }
  engine::SendItem item() const { return {.payload = payload.bytes(), .own = &payload, .counted_bytes = 4}; }
  /// Sends a message whose outcome is kept for a minute.
  MessageId send() {
    const auto request = std::make_shared<SendRequest>();
    request->queue = jobs;
    request->items = {item()};
    request->items[0].outcome_until = WallTime{-60'000};
    memory.apply(request);
    REQUIRE(request->reply.items.size() == 1);
    REQUIRE(request->reply.items[0].code == errc::ok);
    return request->reply.items[0].id;
  }
  OutcomeWaiters::Query await_outcome(MessageId id, Milliseconds timeout, QueueId queue = jobs) {
    auto query = make_query(AwaitOutcome{id});
    query->queue = queue;
    query->deadline = now() + timeout;
    memory.runner.outcomes.admit(query);
    return query;
  }
  /// Applies a change to the catalog only.
  RequestPointer change(engine::CommandBody command) {
    RequestPointer request = make_command(std::move(command));
    catalog.apply(request);
    REQUIRE(request->reply.code == errc::ok);
    return request;
  }
  engine::QueueConfig create(std::string_view name, const QueueOptions& options = {}) {
    return change(engine::CreateQueue{name, options})->reply.config.value();
  }
  void fill_disk(bool is_full) {
    store->space.accepts_sends = !is_full;
    shared.storage.refresh();
  }

  const SharedBytes payload = SharedBytes::copy(as_bytes(std::string_view("body")));
  const std::shared_ptr<HourlyCalendar> calendar = std::make_shared<HourlyCalendar>();
};

TEST_CASE("the ticker requests no tick for an idle shard, and an immediate one if an entry left due work") {
  WorkingShards test;
  Ticker& ticker = test.memory.runner.ticker;
  test.apply_pending(test.memory);  // the first tick of a new leader
  ticker.poll();
  CHECK_FALSE(ticker.wants_tick);
  CHECK(ticker.next_deadline() == SteadyTime::never());
  ticker.has_more_due = true;
  ticker.invalidate();
  CHECK(ticker.next_deadline() == test.now());
  ticker.poll();
  CHECK(ticker.wants_tick);
  CHECK(ticker.next_deadline() == SteadyTime::never());
}

TEST_CASE("S119 a receive takes no entry when it is only time to read the wall clock") {
  WorkingShards test;
  test.configure_jobs({.delay = 10min});
  test.send();
  ShardRunner& shard = test.memory.runner;
  test.advance(shard.ticker.due_at() - test.now());
  const auto receive = std::make_shared<ReceiveRequest>();
  receive->queue = WorkingShards::jobs;
  CHECK(shard.receivers.admit(receive).has_value());
  CHECK(shard.intake.pending.empty());
}

TEST_CASE("while a lease is live, the ticker requests an entry every stamp interval (S2)") {
  WorkingShards test;
  Ticker& ticker = test.memory.runner.ticker;
  const auto open = std::make_shared<SessionRequest>();
  open->session = SessionId(5);
  test.memory.apply(open);
  CHECK(ticker.next_deadline() == test.now() + limits::session_idle_default);
  test.configure_jobs();
  const auto send = std::make_shared<SendRequest>();
  send->queue = WorkingShards::jobs;
  send->items = {test.item()};
  test.memory.apply(send);
  const auto receive = std::make_shared<ReceiveRequest>();
  receive->queue = WorkingShards::jobs;
  test.memory.apply(receive);
  CHECK(ticker.next_deadline() == test.now() + 10s);
  test.advance(9'999ms);
  ticker.poll();
  CHECK_FALSE(ticker.wants_tick);
  test.advance(1ms);
  ticker.poll();
  CHECK(ticker.wants_tick);
}

TEST_CASE("while a wall-time timer is pending, the ticker reads the clock every second without a tick") {
  WorkingShards test;
  Ticker& ticker = test.memory.runner.ticker;
  test.configure_jobs();
  test.send();
  CHECK(ticker.next_deadline() == test.now() + 1s);
  test.advance(1s);
  ticker.poll();
  CHECK_FALSE(ticker.wants_tick);
  CHECK(ticker.next_deadline() == test.now() + 1s);
}

TEST_CASE("an outcome ends all waiters of its message and no others (S77)") {
  WorkingShards test;
  test.configure_jobs();
  const std::vector<MessageId> ids{test.send()};
  const auto other = test.await_outcome(test.send(), 9s);
  const auto first = test.await_outcome(ids[0], 1s);
  const auto second = test.await_outcome(ids[0], 2s);
  CHECK(first->stage == Stage::waiting);
  test.memory.apply(make_command(engine::Cancel{WorkingShards::jobs, ids}));
  for (const auto& query : {first, second, test.await_outcome(ids[0], 1s)}) {
    CHECK(query->stage == Stage::finished);
    REQUIRE(query->error == errc::ok);
    CHECK(query->result.fate == engine::Fate::cancelled);
  }
  CHECK(other->stage == Stage::waiting);
  CHECK(test.memory.runner.outcomes.next_deadline() == test.now() + 9s);
}

TEST_CASE("outcome waiters time out by deadline, and cannot ask about another queue's message (S77)") {
  WorkingShards test;
  OutcomeWaiters& waiters = test.memory.runner.outcomes;
  test.configure_jobs();
  const MessageId id = test.send();
  CHECK(test.await_outcome(id, 1s, WorkingShards::dead)->error == Error(errc::message_not_found));
  const auto patient = test.await_outcome(id, 1'001ms);
  const auto hasty = test.await_outcome(id, 1s);
  test.advance(1s);
  waiters.expire();
  CHECK(hasty->error == Error(errc::timeout));
  CHECK(waiters.next_deadline() == test.now() + 1ms);
  CHECK(waiters.take_all() == std::vector{patient});
  CHECK(waiters.next_deadline() == SteadyTime::never());
}

TEST_CASE("the resolver proposes a queue's windows, and retries an unreadable zone after a minute (S78)") {
  WorkingShards test;
  ScheduleResolver& resolver = test.memory.runner.resolver;
  test.configure_jobs({.windows = {{.from = 9h, .to = 17h}}});
  SECTION("the zone can be read") {}
  SECTION("the zone cannot be read at first") {
    const Error failure(errc::not_supported, "no tzdata");
    test.calendar->failure = failure;
    resolver.poll();
    CHECK(test.logged(LogLevel::error) ==
          std::vector<std::string>{"cannot compute the next times of the delivery windows of queue jobs: " +
                                   failure.text()});
    CHECK(resolver.next_deadline() == test.now() + 60s);
    test.calendar->failure = {};
    test.advance(59'999ms);
    resolver.poll();
    CHECK(test.memory.runner.intake.pending.empty());
    test.advance(1ms);
  }
  resolver.poll();
  const auto window = WorkingShards::only_pending<engine::SetWindow>(test.memory);
  CHECK(window.queue == WorkingShards::jobs);
  CHECK(window.version == 1);
  CHECK_FALSE(window.open);
  CHECK(std::vector(window.turns_ms.begin(), window.turns_ms.end()) ==
        std::vector<std::int64_t>{1'000, 2'000});
  CHECK(resolver.next_deadline() == SteadyTime::never());
}

TEST_CASE("the resolver fills up a schedule that has few runs left (S79)") {
  WorkingShards test;
  test.configure_jobs();
  const WallTime wall = test.memory.replica.stamper->peek().wall;
  const std::vector<std::int64_t> runs{wall.ms + 3'600'000};
  const auto put = make_command(engine::PutSchedule{.queue = WorkingShards::jobs,
                                                    .name = "hourly",
                                                    .specification = "every 1h",
                                                    .zone = "UTC",
                                                    .anchor = wall,
                                                    .item = test.item(),
                                                    .runs_ms = runs});
  test.memory.apply(put);
  REQUIRE(put->error == errc::ok);
  test.memory.runner.resolver.poll();
  const auto extend = WorkingShards::only_pending<engine::ExtendSchedule>(test.memory);
  CHECK(std::string(extend.name) == "hourly");
  CHECK(extend.after_ms == runs[0]);
  CHECK(extend.missed == 0);
  REQUIRE(extend.runs_ms.size() == limits::schedule_runs - 1);
  CHECK(extend.runs_ms.front() == runs[0] + 3'600'000);

  test.apply_pending(test.memory);
  test.memory.runner.resolver.resume();
  test.memory.runner.resolver.poll();
  CHECK(test.memory.runner.intake.pending.empty());
}

/// The memory shard has set a rejected message aside for the queue `dead` of the data shard.
struct DeadLetterInTransit : WorkingShards {
  DeadLetterInTransit() {
    data.apply(make_command(engine::Configure{{.id = dead, .version = 1, .name = "dead", .options = {}}}));
    const auto view = std::make_shared<CatalogView>();
    view->queues.set(dead, {"dead", data_shard, PeerId()});
    catalog.view.edit().catalog = view;
    configure_jobs({.dead_letter_queue = "dead"}, dead);
    id = send();
    const auto receive = std::make_shared<ReceiveRequest>();
    receive->queue = jobs;
    receive->visibility_ms = 30'000;
    memory.apply(receive);
    REQUIRE(receive->reply.grants.size() == 1);
    const auto reject = std::make_shared<SettleRequest>();
    reject->queue = jobs;
    reject->verb = engine::Verb::reject;
    reject->items.push_back({.lease = receive->reply.grants[0].lease});
    memory.apply(reject);
    REQUIRE(memory.replica.queues->queues_moving() == std::vector{jobs});
    settle();
    shared.strands.set_owner(owner);
    mover.resume();
  }

  /// The first round asks the target what fits, and the second offers that. The test stands in for the
  /// router.
  void ask_and_offer() {
    for (int round = 0; round < 2; ++round) {
      mover.poll();
      settle();
    }
    for (const auto& call : std::exchange(memory.context.forwards, {})) {
      offered = std::get<OutboundCall>(call).request;
      CHECK(offered->shard.load() == data_shard);
      data.runner.intake.push(offered);
    }
  }

  const std::shared_ptr<int> owner = std::make_shared<int>();
  RequestPointer offered;
  MessageId id;
  MessageMover mover{memory.runner};
};

TEST_CASE("the mover lets the source forget a message only after the target has applied it (S41)") {
  DeadLetterInTransit test;
  test.ask_and_offer();
  const auto arrive = WorkingShards::only_pending<engine::Arrive>(test.data);
  CHECK(arrive.id == test.id);
  CHECK(arrive.from == WorkingShards::jobs);
  CHECK(std::string(as_text(arrive.payload)) == "body");
  test.ask_and_offer();
  CHECK(test.data.runner.intake.pending.size() == 1);
  CHECK(test.memory.runner.intake.pending.empty());

  test.apply_pending(test.data);
  CHECK(test.data.replica.queues->depth(WorkingShards::dead).messages == 1);
  CHECK(test.memory.runner.intake.pending.empty());
  test.offered->on_done(*test.offered);
  CHECK(WorkingShards::only_pending<engine::Moved>(test.memory).refused == errc::ok);
  test.apply_pending(test.memory);
  CHECK(test.memory.replica.queues->queues_moving().empty());
  test.mover.poll();
  CHECK(test.mover.next_deadline() == SteadyTime::never());
}

TEST_CASE("the mover pauses while the target's disk is full (S41)") {
  DeadLetterInTransit test;
  test.fill_disk(true);
  test.ask_and_offer();
  CHECK(test.mover.next_deadline() == test.now() + limits::redrive_pause);
  test.fill_disk(false);
  test.ask_and_offer();
  CHECK(test.data.runner.intake.pending.empty());
  test.advance(limits::redrive_pause);
  test.ask_and_offer();
  CHECK(WorkingShards::only_pending<engine::Arrive>(test.data).id == test.id);
}

TEST_CASE("the mover returns a message whose target is gone, unless the catalog has stopped (S41)") {
  DeadLetterInTransit test;
  test.catalog.view.edit().catalog = std::make_shared<CatalogView>();
  SECTION("the catalog runs") {
    test.settle();
    test.ask_and_offer();
    CHECK(WorkingShards::only_pending<engine::Moved>(test.memory).refused == errc::queue_deleted);
  }
  SECTION("the catalog has stopped") {
    test.catalog.runner.stop(errc::corrupt);
    test.settle();
    test.ask_and_offer();
    CHECK(test.memory.runner.intake.pending.empty());
    CHECK(test.mover.next_deadline() == test.now() + limits::redrive_pause);
  }
  CHECK(test.data.runner.intake.pending.empty());
}

TEST_CASE("the restart horizon tracks changes of access apart from the rest, and shrinks with the log") {
  RestartHorizon horizon;
  horizon.include(LogIndex(5), true);
  horizon.include(LogIndex(9), false);
  CHECK_FALSE(horizon.covers_access(LogIndex(4)));
  CHECK(horizon.covers_access(LogIndex(5)));
  CHECK_FALSE(horizon.covers_state(LogIndex(8)));
  CHECK(horizon.covers_state(LogIndex(9)));
  CHECK(horizon.highest(LogIndex(3)) == LogIndex(9));
  CHECK(horizon.highest(LogIndex(10)) == LogIndex(10));
  horizon.truncate(LogIndex(5));
  CHECK(horizon.highest(LogIndex(0)) == LogIndex(4));
  CHECK_FALSE(horizon.covers_access(LogIndex(3)));
  CHECK(horizon.covers_access(LogIndex(4)));
}

TEST_CASE("the restart horizon covers nothing before an awaited snapshot or the peer's own membership") {
  RestartHorizon horizon;
  horizon.await_snapshot();
  CHECK_FALSE(horizon.covers_state(LogIndex(1'000'000)));
  CHECK_FALSE(horizon.covers_access(LogIndex(1'000'000)));
  horizon.snapshot_installed();
  CHECK(horizon.covers_state(LogIndex(0)));

  horizon.await_membership();
  CHECK_FALSE(horizon.covers_access(LogIndex(1'000'000)));
  horizon.became_member(LogIndex(20));
  horizon.became_member(LogIndex(30));
  CHECK_FALSE(horizon.covers_state(LogIndex(19)));
  CHECK(horizon.covers_state(LogIndex(20)));
  CHECK(horizon.covers_access(LogIndex(20)));
}

TEST_CASE("a close mark survives encoding, and an empty barrier is none") {
  const auto mark = CloseMark::decode(CloseMark{LogIndex(3), LogIndex(70'000)}.encode().bytes());
  REQUIRE(mark.has_value());
  CHECK(mark->catalog == LogIndex(3));
  CHECK(mark->data == LogIndex(70'000));
  CHECK_FALSE(CloseMark::decode({}).has_value());
}

TEST_CASE("the catalog answers a lookup once the queue's shard has it, also on a full disk (S6)") {
  WorkingShards test;
  QueueConfigurator configurator(test.catalog.runner);
  CatalogRequests requests(test.catalog.runner, configurator);
  const auto admit = [&requests](const RequestPointer& request) {
    requests.admit_queues(request);
    REQUIRE(request->stage == Stage::finished);
    return request;
  };
  const FindQueue find{"jobs"};
  const auto queue = test.create("jobs");
  test.fill_disk(true);
  const auto early = make_query(find);
  requests.admit_queues(early);
  test.settle();
  CHECK(early->stage != Stage::finished);
  CHECK(admit(make_command(engine::CreateQueue{"jobs", {}}))->error == Error(errc::storage_full));

  test.apply_pending(test.data);
  CHECK(early->stage == Stage::finished);
  CHECK(early->error == errc::ok);
  CHECK(early->result.config == queue);
  CHECK(result_in<FindQueue>(admit(make_query(find))).config == queue);
  const auto equal = admit(make_command(engine::CreateQueue{"jobs", {}}));
  CHECK(equal->error == errc::ok);
  CHECK(equal->reply.config == queue);
  CHECK(admit(make_command(engine::CreateQueue{"jobs", {.max_messages = 1}}))->error ==
        Error(errc::storage_full));
}

TEST_CASE("the catalog lists queues in pages, and the node's own only under their prefix") {
  using Names = std::vector<std::string>;
  WorkingShards test;
  const std::string own = reply_queue_name(SessionId(5));
  for (const std::string& name : Names{"A", own, "b", "c"}) test.create(name);
  const auto list = [&test](std::string_view prefix, std::string_view after, std::uint32_t max) {
    const auto query = make_query(ListQueues{std::string(prefix), std::string(after), max});
    QueueConfigurator configurator(test.catalog.runner);
    CatalogRequests(test.catalog.runner, configurator).admit_queues(query);
    Names names;
    for (const auto& entry : query->result) names.push_back(entry.config.name);
    return names;
  };
  CHECK(list("", "", 2) == Names{"A", "b"});
  CHECK(list("", "b", 2) == Names{"c"});
  CHECK(list("_sys.", "", 2) == Names{own});
}

TEST_CASE("the configurator answers a change after the queue's shard has applied it, or at its deadline") {
  WorkingShards test;
  QueueConfigurator configurator(test.catalog.runner);
  const auto request = test.change(engine::CreateQueue{"jobs", {}});
  const engine::QueueConfig queue = request->reply.config.value();
  request->deadline = test.now() + 1s;
  configurator.changed(request);
  test.settle();
  CHECK(WorkingShards::only_pending<engine::Configure>(test.data).config == queue);
  test.advance(999ms);
  configurator.expire();
  CHECK(request->stage == Stage::proposed);

  Error expected;
  SECTION("in time") {}
  SECTION("too late") {
    test.advance(1ms);
    configurator.expire();
    expected = errc::outcome_unknown;
  }
  test.apply_pending(test.data);
  CHECK(request->stage == Stage::finished);
  CHECK(request->error == expected);
  const auto configured = WorkingShards::only_pending<engine::Configured>(test.catalog);
  CHECK(configured.queue == queue.id);
  CHECK(configured.version == queue.version);
}

TEST_CASE("the configurator does not wait for a remote home (S82)") {
  WorkingShards test(WorkingShards::Mode::clustered);
  QueueConfigurator configurator(test.catalog.runner);
  const auto request =
      test.change(engine::CreateQueue{"jobs", {.durability = Durability::memory, .home = 2}});
  configurator.changed(request);
  CHECK(request->stage == Stage::finished);
  CHECK(request->error == errc::ok);
  test.settle();
  CHECK(test.memory.runner.intake.pending.empty());
  CHECK(WorkingShards::only_pending<engine::Configured>(test.catalog).queue == request->reply.config->id);
}

TEST_CASE("after a restart the configurator configures a dead-letter queue before its source") {
  WorkingShards test;
  const QueueId source = test.create("jobs").id;
  const QueueId target = test.create("dead").id;
  test.change(engine::UpdateQueue{"jobs", source, {.dead_letter_queue = "dead"}});
  QueueConfigurator configurator(test.catalog.runner);
  configurator.resume();
  test.settle();
  std::vector<QueueId> order;
  for (const auto& request : test.data.runner.intake.pending)
    order.push_back(command_if<engine::Configure>(*request)->config.id);
  CHECK(order == std::vector{target, source});
}

}  // namespace
}  // namespace peerq::node
