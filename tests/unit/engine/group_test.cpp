// Message groups and FIFO queues: S29, S32, S42-S47, S62 as far as the engine decides.

#include <catch2/generators/catch_generators.hpp>

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

/// One queue with groups.
class Grouped : public Shard {
 public:
  explicit Grouped(QueueOptions options = {}) : config(make(1, std::move(options))) {}

  MessageId put(std::string_view group, std::string_view body, std::uint8_t priority = 4) {
    SendItem one = item(body);
    one.group_id = as_bytes(group);
    one.priority = priority;
    Reply reply = send_batch(queue, {one});
    REQUIRE(reply.code == errc::ok);
    REQUIRE(reply.items.at(0).code == errc::ok);
    return reply.items.at(0).id;
  }
  /// The bodies that a receive gives, and their leases.
  std::string take(std::uint32_t max_messages = 1) {
    std::string out;
    for (Grant& grant : receive(queue, max_messages)) {
      out += as_text(grant.payload.bytes.bytes());
      leases.push_back(grant.lease);
      grants.push_back(std::move(grant));
    }
    return out;
  }
  LeaseRef last(std::size_t back = 0) const { return leases.at(leases.size() - 1 - back); }
  void reconfigure(auto change_options) {
    change_options(config.options);
    ++config.version;
    configure(config);
  }
  Reply change(GroupVerb verb, std::string_view group) {
    return apply(ChangeGroup{queue, verb, as_bytes(group)});
  }

  QueueId queue{1};
  QueueConfig config;
  std::vector<LeaseRef> leases;
  std::vector<Grant> grants;
};

QueueOptions fifo_of(QueueOptions options = {}) {
  options.type = QueueType::fifo;
  return options;
}

TEST_CASE("S42 a FIFO group is handed out in the order of its sends, groups are independent") {
  Grouped shard(fifo_of());
  shard.put("a", "1");
  shard.put("a", "2");
  shard.put("b", "3");
  shard.put("a", "4");
  CHECK(shard.take() == "1");
  CHECK(shard.take() == "3");
  CHECK(shard.take() == "");
  CHECK(shard.erase(shard.queue, shard.leases.at(0)).code == errc::ok);
  CHECK(shard.take() == "2");
  CHECK(shard.take() == "");
  shard.erase(shard.queue, shard.last());
  CHECK(shard.take() == "4");
}

TEST_CASE("S43 several of a group leave in one receive, in order, and lock the group") {
  Grouped shard(fifo_of());
  for (const char* body : {"1", "2", "3", "4"}) shard.put("a", body);
  shard.put("b", "5");
  CHECK(shard.take(3) == "123");
  CHECK(shard.grants.at(0).deadline == shard.grants.at(2).deadline);
  CHECK(shard.take(10) == "5");
  shard.erase(shard.queue, shard.leases.at(1));
  shard.erase(shard.queue, shard.leases.at(0));
  CHECK(shard.take() == "");
  shard.erase(shard.queue, shard.leases.at(2));
  CHECK(shard.take() == "4");
}

TEST_CASE("S44 a nack at the k-th returns it and the later ones, and only it counts") {
  Grouped shard(fifo_of());
  for (const char* body : {"1", "2", "3", "4"}) shard.put("a", body);
  CHECK(shard.take(4) == "1234");
  CHECK(shard.nack(shard.queue, shard.leases.at(1)).code == errc::ok);
  CHECK(shard.take(4) == "");  // the first is still leased
  shard.erase(shard.queue, shard.leases.at(0));
  CHECK(shard.take(4) == "234");
  CHECK(shard.grants.at(4).receive_count == 2);
  CHECK(shard.grants.at(5).receive_count == 1);
  CHECK(shard.grants.at(5).lease.attempt == 2);
  CHECK(shard.grants.at(6).receive_count == 1);
}

TEST_CASE("S44 release returns the later ones too, uncounted; reject leaves them leased") {
  Grouped shard(fifo_of());
  for (const char* body : {"1", "2", "3"}) shard.put("a", body);
  CHECK(shard.take(3) == "123");
  shard.release(shard.queue, shard.leases.at(1));
  CHECK(shard.counters(shard.queue).in_flight == 1);
  CHECK(shard.reject(shard.queue, shard.leases.at(0)).code == errc::ok);
  CHECK(shard.counters(shard.queue).parked == 1);
  CHECK(shard.take(3) == "23");
  CHECK(shard.grants.back().receive_count == 1);
}

TEST_CASE("S44 at expiry the first undeleted counts and all return; extend of one extends all") {
  Grouped shard(fifo_of());
  for (const char* body : {"1", "2", "3"}) shard.put("a", body);
  CHECK(shard.take(3) == "123");
  shard.erase(shard.queue, shard.leases.at(0));
  shard.pass(20s);
  CHECK(shard.extend(shard.queue, shard.leases.at(2), 30s).granted_ms == 30'000);
  shard.tick(20s);
  CHECK(shard.counters(shard.queue).in_flight == 2);
  shard.tick(10s);
  CHECK(shard.counters(shard.queue).in_flight == 0);
  CHECK(shard.events(EventKind::lease_lapsed, shard.queue) == 1);
  CHECK(shard.take(3) == "23");
  CHECK(shard.grants.at(3).receive_count == 2);
  CHECK(shard.grants.at(4).receive_count == 1);
}

TEST_CASE("S32 FIFO: a late delete succeeds only until another of its group is leased") {
  Grouped shard(fifo_of());
  for (const char* body : {"1", "2"}) shard.put("a", body);
  CHECK(shard.take(2) == "12");
  shard.tick(30s);
  CHECK(shard.take(1) == "1");
  CHECK(shard.erase(shard.queue, shard.leases.at(1)).code == errc::stale_receipt);
  shard.tick(30s);
  CHECK(shard.erase(shard.queue, shard.leases.at(2)).code == errc::ok);
}

TEST_CASE("S46 a retry delay holds the group; a delayed message blocks nobody before it is due") {
  Grouped shard(fifo_of());
  shard.put("a", "1");
  shard.put("a", "2");
  CHECK(shard.take() == "1");
  shard.nack(shard.queue, shard.last(), 10s);
  CHECK(shard.take() == "");
  CHECK(shard.counters(shard.queue).held == 2);
  shard.tick(10s);
  CHECK(shard.take() == "1");
  shard.erase(shard.queue, shard.last());
  SendItem late = shard.item("3");
  late.group_id = as_bytes("a");
  late.due = shard.now.wall + 5s;
  shard.send_batch(shard.queue, {late});
  shard.put("a", "4");
  CHECK(shard.take() == "2");
  shard.tick(5s);
  shard.erase(shard.queue, shard.last());
  CHECK(shard.take(2) == "34");
}

TEST_CASE("S36 S46 a retry delay with jitter holds its group until exactly the time that was drawn") {
  const RetryPolicy policy{.base = 10s};
  Grouped shard(fifo_of({.retry = policy}));
  shard.put("a", "1");
  shard.put("a", "2");
  CHECK(shard.take() == "1");
  CHECK(shard.settle(shard.queue, Verb::nack, shard.last()).code == errc::ok);
  const Milliseconds drawn(retry_delay_ms(policy, 1, shard.grants.at(0).id, 1));
  REQUIRE((drawn > 8s && drawn < 10s));
  shard.tick(drawn - 1ms);
  CHECK(shard.take() == "");
  CHECK(shard.counters(shard.queue).held == 2);
  SECTION("it ends") {
    shard.tick(1ms);
    CHECK(shard.take() == "1");
    shard.erase(shard.queue, shard.last());
    CHECK(shard.take() == "2");
  }
  SECTION("its message is deleted before") {
    CHECK(shard.erase(shard.queue, shard.last()).code == errc::ok);
    CHECK(shard.take() == "2");
  }
}

TEST_CASE("S45 poison: skip dead-letters or parks alone and goes on; park_group keeps the order") {
  Grouped block(fifo_of({.max_receives = 1}));
  block.put("a", "1");
  block.put("a", "2");
  CHECK(block.take() == "1");
  block.nack(block.queue, block.last());
  CHECK(block.counters(block.queue).parked == 1);
  CHECK(block.take() == "2");

  Grouped park(fifo_of({.max_receives = 1, .poison = Poison::park_group}));
  park.put("a", "1");
  park.put("a", "2");
  park.put("b", "3");
  CHECK(park.take() == "1");
  park.nack(park.queue, park.last());
  CHECK(park.take(5) == "3");
  park.put("a", "4");
  park.change(GroupVerb::unpark, "a");
  CHECK(park.take(5) == "124");
  CHECK(park.grants.at(2).receive_count == 1);
}

/// The message "1" of the group "a" is leased for its only attempt, and expires after an hour. "2" lives
/// longer.
struct FailingGroup : Grouped {
  explicit FailingGroup(bool by_retention = false, bool has_dead_letter_queue = false)
      : Grouped(fifo_of({.max_receives = 1, .poison = Poison::park_group})) {
    config.options.tags[poison_tag] = "park_group";
    if (has_dead_letter_queue) config.dead_letter = make(2).id;
    reconfigure([&](QueueOptions& options) {
      if (by_retention) options.retention = 1h;
      options.dead_letter_expired = has_dead_letter_queue;
    });
    SendItem first = item("1");
    first.group_id = as_bytes("a");
    if (!by_retention) first.time_to_live_ms = Milliseconds(1h).count();
    failed = send_batch(queue, {first}).items.at(0).id;
    pass(30min);
    put("a", "2");
    REQUIRE(take() == "1");
  }
  GroupInfo group() { return engine().groups(queue, "", 1, std::nullopt).value().groups.at(0); }
  /// How soon the command can lead to a parked group.
  std::optional<Microseconds> forecast(CommandBody body) {
    const Command command{{}, std::move(body)};
    const auto earliest = engine().earliest_parking({&command, 1}, now.lease);
    return earliest.transform([this](LeaseTime at) { return at - now.lease; });
  }

  MessageId failed;
};

TEST_CASE("S63 a group that a failure has parked continues when that message expires") {
  const bool by_retention = GENERATE(false, true);
  FailingGroup shard(by_retention, GENERATE(false, true));
  SECTION("a nack") { shard.nack(shard.queue, shard.last()); }
  SECTION("a reject") { shard.settle(shard.queue, Verb::reject, shard.last(), reject_may_park); }
  SECTION("an expired lease") { shard.tick(10min); }
  SECTION("an import or a corrupt body") {
    shard.change(GroupVerb::park_failed, "a");
    shard.release(shard.queue, shard.last());
  }
  CHECK(shard.take() == "");
  CHECK(shard.group().parked_by_failure);
  shard.restart();
  shard.version = entry_version_floor;
  shard.tick(30min);
  CHECK(shard.counters(shard.queue).parked_groups == 0);
  CHECK(shard.take() == "2");
}

TEST_CASE("S63 a group stays parked unless its recorded cause expires") {
  FailingGroup shard;
  const auto fail = [&] { shard.nack(shard.queue, shard.last()); };
  SECTION("an entry of 0.6.0 has parked it") {
    shard.version = 11;
    fail();
    shard.version = entry_version;
  }
  SECTION("an operator parks it after the failure") {
    fail();
    shard.version = 11;
    shard.change(GroupVerb::park, "a");
    CHECK(shard.change(GroupVerb::unpark_failed, "a").affected() == 0);
  }
  SECTION("an operator parks it before the failure") {
    shard.change(GroupVerb::park, "a");
    fail();
  }
  SECTION("an operator cancels the failed message, and a later one expires") {
    fail();
    shard.apply(Cancel{shard.queue, {&shard.failed, 1}});
    SendItem later = shard.item("3");
    later.group_id = as_bytes("a");
    later.time_to_live_ms = 1;
    shard.send_batch(shard.queue, {later});
  }
  shard.tick(1h);
  CHECK(shard.group().live == 1);
  CHECK(shard.group().parked);
  CHECK(shard.take() == "");
}

TEST_CASE("S45 the engine foresees the entries that can park a group") {
  FailingGroup shard;
  const SettleItem item{shard.last(), 5, {}};
  const auto settle = [&](Verb verb) { return Settle{shard.queue, verb, {&item, 1}}; };
  CHECK(shard.forecast(Tick{}) == std::nullopt);
  CHECK(shard.forecast(settle(Verb::erase)) == std::nullopt);
  CHECK(shard.forecast(settle(Verb::nack)) == 0ms);
  CHECK(shard.forecast(settle(Verb::extend)) == 5ms);
  CHECK(shard.forecast(Receive{.queue = shard.queue, .visibility_ms = 7}) == 7ms);
  const QueueConfig with_one_attempt = shard.config;
  shard.pass(1h);
  SECTION("the last lease expires") { CHECK(shard.forecast(Tick{}) == 0ms); }
  SECTION("an earlier lease expires") {
    shard.pass(-1h);
    shard.reconfigure([](QueueOptions& options) { options.max_receives = 2; });
    CHECK(shard.forecast(settle(Verb::nack)) == std::nullopt);
    CHECK(shard.forecast(Configure{with_one_attempt}) == 0ms);
    shard.pass(1h);
    CHECK(shard.forecast(Tick{}) == std::nullopt);
  }
}

TEST_CASE("S47 priority orders groups by their first message, never messages inside a group") {
  Grouped shard(fifo_of());
  shard.put("a", "1", 2);
  shard.put("a", "2", 9);
  shard.put("b", "3", 5);
  CHECK(shard.take() == "3");
  CHECK(shard.take() == "1");
  shard.put("c", "4", 6);
  shard.erase(shard.queue, shard.leases.at(1));
  CHECK(shard.take() == "2");
  CHECK(shard.take() == "4");
}

TEST_CASE("S29 backlogged groups of a standard queue are served in turn, those without a group as one") {
  Grouped shard;
  for (int i = 0; i < 4; ++i) shard.put("a", "a");
  for (int i = 0; i < 4; ++i) shard.put("b", "b");
  for (int i = 0; i < 4; ++i) shard.send(shard.queue, "-");
  std::string order;
  for (int i = 0; i < 12; ++i) order += shard.take();
  for (std::size_t i = 0; i < 12; i += 3) {
    const std::string round = order.substr(i, 3);
    CHECK(std::set<char>(round.begin(), round.end()).size() == 3);
  }
}

TEST_CASE("S26 strict: a lower level waits; weighted: each round holds each level's weight") {
  Grouped strict;
  strict.put("a", "1", 1);
  strict.put("b", "9", 9);
  strict.put("a", "5", 5);
  CHECK(strict.take(3) == "951");

  QueueOptions options{.priority_mode = PriorityMode::weighted};
  Grouped weighted(options);
  for (int i = 0; i < 120; ++i) {
    SendItem one = weighted.item(i % 2 == 0 ? "x" : "y");
    one.priority = i % 2 == 0 ? 9 : 4;
    weighted.send_batch(weighted.queue, {one});
  }
  const std::string round = weighted.take(15);
  CHECK(std::count(round.begin(), round.end(), 'x') == 10);
  CHECK(std::count(round.begin(), round.end(), 'y') == 5);
}

TEST_CASE("S26 weighted: levels get their weights from FIFO groups that give many messages at once") {
  Grouped shard(fifo_of({.priority_mode = PriorityMode::weighted}));
  shard.check_every_entry = false;
  SendItem one = shard.item("high");
  one.group_id = as_bytes("a");
  one.priority = 9;
  shard.send_batch(shard.queue, std::vector<SendItem>(200, one));
  one = shard.item("low");
  one.group_id = as_bytes("b");
  one.priority = 0;
  shard.send_batch(shard.queue, std::vector<SendItem>(200, one));
  std::map<std::string, int> given;
  for (int i = 0; i < 22; ++i) {
    for (const Grant& grant : shard.receive(shard.queue, 8)) {
      ++given[body_of(grant)];
      shard.erase(shard.queue, grant.lease);
    }
  }
  CHECK(given["high"] == 160);
  CHECK(given["low"] == 16);
}

TEST_CASE("S26 priority_aging raises what waits") {
  Grouped shard({.priority_aging = 10s});
  SendItem low = shard.item("low");
  low.priority = 3;
  shard.send_batch(shard.queue, {low});
  shard.pass(21s);
  shard.send(shard.queue, "new");
  CHECK(shard.take() == "low");
  CHECK(shard.take() == "new");
}

TEST_CASE("S30 a queue's rate: burst at once, then one token after the other") {
  Grouped shard({.rate = {.per_second_thousandths = 2'000, .burst = 3}});
  for (int i = 0; i < 10; ++i) shard.send(shard.queue, "x");
  CHECK(shard.take(10) == "xxx");
  CHECK(shard.take(10) == "");
  CHECK(shard.engine().deliverable(shard.queue) == 0);
  shard.tick(499ms);
  CHECK(shard.take() == "");
  shard.tick(1ms);
  CHECK(shard.ready(shard.queue));
  CHECK(shard.take(10) == "x");
  shard.pass(1h);
  CHECK(shard.take(10) == "xxx");
}

TEST_CASE("S30 a group's rate and cap hold that group only") {
  Grouped shard({.max_in_flight_per_group = 2, .group_rate = {.per_second_thousandths = 1'000, .burst = 3}});
  for (int i = 0; i < 5; ++i) shard.put("a", "a");
  CHECK(shard.take(5) == "aa");
  shard.put("b", "b");
  CHECK(shard.take(5) == "b");
  CHECK(shard.counters(shard.queue).held == 3);
  shard.erase(shard.queue, shard.leases.at(0));
  CHECK(shard.take(5) == "a");
  shard.erase(shard.queue, shard.leases.at(1));
  CHECK(shard.take(5) == "");
  shard.tick(1s);
  CHECK(shard.take(5) == "a");
}

TEST_CASE("S8 purge unlocks groups and voids their delays, S7 deleting takes them away") {
  Grouped shard(fifo_of());
  shard.put("a", "1");
  shard.put("a", "2");
  shard.put("b", "3");
  CHECK(shard.take() == "1");
  CHECK(shard.take() == "3");
  shard.nack(shard.queue, shard.last(), 1h);
  shard.apply(Purge{shard.queue});
  CHECK(shard.counters(shard.queue).held == 0);
  shard.put("a", "4");
  shard.put("b", "5");
  CHECK(shard.take(5) == "45");
  for (int i = 0; i < 5; ++i) shard.tick(2h);
  shard.configure(shard.config, true);
  for (int i = 0; i < 5; ++i) shard.tick();
  CHECK(shard.tables.rows<GroupRow>().empty());
  CHECK(shard.tables.rows<RankRow>().empty());
  CHECK(shard.tables.rows<GroupNameRow>().empty());
}

TEST_CASE("S9 a changed cap of groups counts at once, also for messages that are there") {
  Grouped shard({.max_in_flight_per_group = 1});
  for (const char* body : {"1", "2", "3", "4"}) shard.put("a", body);
  CHECK(shard.take(3) == "1");
  CHECK(shard.counters(shard.queue).held == 3);
  shard.reconfigure([](QueueOptions& options) { options.max_in_flight_per_group = 2; });
  CHECK(shard.effects.ready == std::vector{shard.queue});  // waiting receivers are woken
  CHECK(shard.counters(shard.queue).held == 0);
  CHECK(shard.take(3) == "2");
  shard.reconfigure([](QueueOptions& options) { options.max_in_flight_per_group = 0; });
  CHECK(shard.take() == "3");
  shard.reconfigure([](QueueOptions& options) { options.max_in_flight_per_group = 3; });
  CHECK(shard.counters(shard.queue).held == 1);
  CHECK(shard.take() == "");
}

TEST_CASE("S9 S30 a changed rate of groups counts at once; until then buckets fill by the former one") {
  Grouped shard({.group_rate = {.per_second_thousandths = 1, .burst = 1}});
  for (const char* body : {"1", "2", "3", "4", "5"}) shard.put("a", body);
  const auto done = [&](std::uint32_t max_messages) {
    std::string bodies = shard.take(max_messages);
    if (!bodies.empty()) shard.erase(shard.queue, shard.last());
    return bodies;
  };
  CHECK(done(5) == "1");
  shard.tick(500s);  // half a token
  shard.reconfigure(
      [](QueueOptions& options) { options.group_rate = {.per_second_thousandths = 1'000, .burst = 1}; });
  CHECK(done(5) == "");
  CHECK(shard.engine().next_due().lease == shard.now.lease + 500ms);
  shard.tick(499ms);
  CHECK(done(5) == "");
  shard.tick(1ms);
  CHECK(done(5) == "2");
  shard.reconfigure([](QueueOptions& options) { options.group_rate = {}; });
  CHECK(done(1) == "3");
  shard.reconfigure([](QueueOptions& options) {
    options.group_rate = {.per_second_thousandths = 1, .burst = 1};
  });  // a new bucket is full
  CHECK(done(5) == "4");
}

TEST_CASE(
    "S3 S9 more groups than one entry may look at find a changed cap in the next ones, over a restart") {
  Grouped shard({.max_in_flight_per_group = 1});
  shard.check_every_entry = false;
  const std::size_t groups = 3 * limits::reclaim_rows_per_entry;
  const auto name_all = [&](std::string_view body) {
    std::vector<std::string> names;
    for (std::size_t i = 0; i < groups; ++i) names.push_back(std::to_string(i));
    for (std::size_t i = 0; i < groups; i += limits::send_entries_max) {
      std::vector<SendItem> items(limits::send_entries_max, shard.item(body));
      for (std::size_t k = 0; k < items.size(); ++k) items[k].group_id = as_bytes(names[i + k]);
      REQUIRE(shard.send_batch(shard.queue, items).code == errc::ok);
    }
  };
  name_all("1");
  name_all("2");
  for (std::size_t i = 0; i < groups; i += limits::receive_messages_max) {
    REQUIRE(shard.take(limits::receive_messages_max).size() == limits::receive_messages_max);
  }
  const auto held = [&] { return shard.counters(shard.queue).held; };
  REQUIRE(held() == groups);
  shard.reconfigure([](QueueOptions& options) { options.max_in_flight_per_group = 2; });
  CHECK(held() > 0);
  CHECK(held() < groups);
  for (int entry = 0; entry < 2; ++entry) {
    CHECK(shard.engine().next_due().more);
    shard.restart();
    shard.tick();
  }
  CHECK(held() == 0);
  CHECK_FALSE(shard.engine().next_due().more);
  // After lowering the cap, receives skip groups that are not placed yet, within their skip budget.
  shard.reconfigure([](QueueOptions& options) { options.max_in_flight_per_group = 1; });
  CHECK(held() < groups);
  const Reply passed = shard.apply(Receive{.queue = shard.queue});
  CHECK(passed.grants.empty());
  CHECK(passed.skipped);
  shard.tick();
  CHECK(held() == groups);
  CHECK(broken_invariant(shard.tables, shard.now.wall) == "");
}

TEST_CASE("S45 parked and paused groups are counted, and listed by name") {
  Grouped shard(fifo_of({.max_receives = 1, .poison = Poison::park_group}));
  for (const char* group : {"a", "b", "c", "d"}) shard.put(group, group);
  const auto listed = [&](GroupState state, std::size_t max = 10, std::string_view after = {}) {
    std::string names;
    const GroupPage page = shard.engine().groups(shard.queue, after, max, state).value();
    for (const GroupInfo& group : page.groups) names += group.group_id;
    return names + (page.next ? "+" : "");
  };
  const auto counted = [&] {
    const QueueRow row = shard.counters(shard.queue);
    return std::pair(row.parked_groups, row.paused_groups);
  };
  CHECK(shard.take() == "a");
  shard.nack(shard.queue, shard.last());
  shard.change(GroupVerb::park, "c");
  shard.change(GroupVerb::park, "empty");
  shard.change(GroupVerb::pause, "c");
  shard.change(GroupVerb::pause, "d");
  shard.restart();
  CHECK(counted() == std::pair<std::uint64_t, std::uint64_t>(3, 2));
  CHECK(listed(GroupState::parked) == "acempty");
  CHECK(listed(GroupState::paused) == "cd");
  CHECK(listed(GroupState::parked, 1, "a") == "c+");
  CHECK(listed(GroupState::parked, 1, "x") == "");
  shard.change(GroupVerb::unpark, "a");
  CHECK(listed(GroupState::parked) == "cempty");
  shard.apply(Purge{shard.queue});
  CHECK(listed(GroupState::parked) == "");
  CHECK(counted() == std::pair<std::uint64_t, std::uint64_t>(0, 2));
  CHECK(shard.tables.rows<GroupMarkRow>().size() == 2);
  CHECK(shard.tables.rows<GroupRow>().size() == 2);
  shard.configure(shard.config, true);
  CHECK(shard.tables.rows<GroupMarkRow>().empty());
}

TEST_CASE("S66 cancel takes out what is delayed, ready or parked") {
  Grouped shard(fifo_of());
  const MessageId first = shard.put("a", "1");
  const MessageId second = shard.put("a", "2");
  CHECK(shard.take() == "1");
  const std::vector<MessageId> ids{first, second};
  const Reply reply = shard.apply(Cancel{shard.queue, ids});
  CHECK(reply.items.at(0).code == errc::lease_held);
  CHECK(reply.items.at(1).code == errc::ok);
  CHECK_FALSE(reply.items.at(1).already_gone);
  CHECK(shard.apply(Cancel{shard.queue, {&second, 1}}).items.at(0).already_gone);
  shard.erase(shard.queue, shard.last());
  CHECK(shard.take() == "");
  CHECK(shard.counters(shard.queue).cancelled == 1);
}

TEST_CASE("S62 a FIFO queue refuses a message without a group") {
  Grouped shard(fifo_of());
  const Reply reply = shard.send_batch(shard.queue, {shard.item("x")});
  CHECK(reply.items.at(0).code == errc::invalid_argument);
}

TEST_CASE("a paused group gives nothing, and is known while it has no messages") {
  Grouped shard;
  shard.change(GroupVerb::pause, "a");
  shard.put("a", "1");
  shard.put("b", "2");
  CHECK(shard.take(5) == "2");
  shard.change(GroupVerb::resume, "a");
  CHECK(shard.take(5) == "1");
  shard.erase(shard.queue, shard.leases.at(0));
  shard.erase(shard.queue, shard.leases.at(1));
  CHECK(shard.tables.rows<GroupRow>().empty());
}

TEST_CASE("S78 a closed window stops new leases only") {
  QueueOptions options;
  options.windows = {{}};
  Grouped shard(options);
  shard.send(shard.queue, "1");
  CHECK(shard.take() == "");
  const std::vector<std::int64_t> turns{(shard.now.wall + 10s).ms, (shard.now.wall + 20s).ms};
  SetWindow window;
  window.queue = shard.queue;
  window.version = shard.config.version;
  window.open = false;
  window.turns_ms = turns;
  shard.apply(window);
  CHECK(shard.take() == "");
  shard.tick(10s);
  CHECK(shard.ready(shard.queue));
  CHECK(shard.take() == "1");
  shard.tick(10s);
  shard.send(shard.queue, "2");
  CHECK(shard.erase(shard.queue, shard.last()).code == errc::ok);
  CHECK(shard.take() == "");
}

TEST_CASE("groups keep what they are over a restart") {
  Grouped shard(fifo_of());
  for (const char* body : {"1", "2", "3"}) shard.put("a", body);
  CHECK(shard.take(2) == "12");
  shard.restart();
  CHECK(shard.take() == "");
  shard.nack(shard.queue, shard.leases.at(0), 5s);
  shard.restart();
  CHECK(shard.take() == "");
  shard.tick(5s);
  shard.restart();
  CHECK(shard.take(5) == "123");
}

TEST_CASE("S3 groups whose leases end together return over several entries, each group whole") {
  Grouped shard(fifo_of());
  for (const std::string_view group : {"a", "b", "c"}) {
    std::vector<SendItem> items(700, shard.item("x"));
    for (SendItem& one : items) one.group_id = as_bytes(group);
    shard.send_batch(shard.queue, items);
  }
  for (int i = 0; i < 3; ++i) REQUIRE(shard.take(700).size() == 700);
  shard.tick(30s);
  CHECK(shard.counters(shard.queue).ready == 1'400);
  CHECK(shard.effects.more_due);
  shard.tick();
  CHECK(shard.counters(shard.queue).ready == 2'100);
  CHECK_FALSE(shard.effects.more_due);
}

TEST_CASE("S47 a group in flight, in retry delay or parked has no rank") {
  QueueOptions options = fifo_of();
  options.max_receives = 2;
  options.poison = Poison::park_group;
  Grouped shard(options);
  shard.put("flying", "f", 9);
  shard.put("flying", "F", 9);
  CHECK(shard.take() == "f");
  shard.put("delayed", "d", 8);
  CHECK(shard.take() == "d");
  shard.nack(shard.queue, shard.last(), 1h);
  shard.put("parked", "p", 7);
  for (int i = 0; i < 2; ++i) {
    CHECK(shard.take() == "p");
    shard.nack(shard.queue, shard.last());
  }
  shard.put("low", "l", 0);
  CHECK(shard.take(10) == "l");
  CHECK(shard.take(10) == "");
}

}  // namespace
}  // namespace peerq::test
