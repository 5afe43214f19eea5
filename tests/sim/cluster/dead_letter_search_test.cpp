// Searching, counting, retrying and deleting many dead letters.
#include "peerq/dead_letter_search.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include "api/calls.hpp"
#include "api/dead_letters/cursor.hpp"
#include "peerq/testkit/node.hpp"
#include "sim/scenario.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test::letters {
namespace {

struct Queues {
  explicit Queues(QueueService& service, QueueOptions options = {}, const std::string& name = "jobs")
      : jobs(create(service, options, name)), failed(service.open_queue("failed").value()) {}
  /// For a queue that parks its messages.
  explicit Queues(const Queue& queue) : jobs(queue), failed(queue) {}

  static Queue create(QueueService& service, QueueOptions& options, const std::string& name) {
    options.dead_letter_queue = "failed";
    return service.create_queue(name, options).value();
  }

  MessageId fail(const std::string& body, const std::string& reason = "bad",
                 const SendOptions& options = {}) const {
    const MessageId id = jobs.send(body, options).value().id;
    jobs.receive({.wait = 5s}).value().at(0).reject(reason).value();
    return id;
  }
  /// Returns the bodies, oldest first.
  Bodies fail_many(std::size_t count, const SendOptions& options = {}) const {
    Bodies bodies = numbered(count);
    for (const std::string& body : bodies) fail(body, "bad", options);
    return bodies;
  }
  std::string snapshot() const { return count_dead_letters(failed).value().progress.snapshot; }

  Bodies find(const DeadLetterFilter& filter = {}) const {
    DeadLetterOptions options{.filter = filter, .max_messages = 7};
    Bodies bodies;
    do {
      const DeadLetterPage page = search_dead_letters(failed, options).value();
      for (const MessageSummary& message : page.messages) bodies.push_back(message.body);
      options.cursor = page.progress.next;
    } while (!options.cursor.empty());
    return bodies;
  }
  DeadLetterChanges finish(decltype(retry_dead_letters)* step, DeadLetterOptions options) const {
    if (options.cursor.empty()) options.cursor = snapshot();
    for (;;) {
      DeadLetterChanges changes = step(failed, options).value();
      options.cursor = changes.progress.next;
      if (options.cursor.empty()) return changes;
    }
  }
  /// Retries until it has to wait, and returns why.
  Error retry_until_full(std::string& cursor) const {
    for (;;) {
      const auto step = retry_dead_letters(failed, {.cursor = cursor});
      if (!step) return step.error();
      cursor = step->progress.next;
    }
  }
  void drain_into(Bodies& bodies) const {
    for (const std::string& body : drain_bodies(jobs, 2s)) bodies.push_back(body);
  }

  Queue jobs;
  Queue failed;
};

TEST_CASE("S107 a reason's pattern hides what varies, and is its own pattern") {
  const std::vector<std::pair<std::string, std::string>> cases{
      {"", ""},
      {"order 4711: HTTP 503", "order #: HTTP 503"},
      {"order 503 took 1.5s.", "order # took #."},
      {"urllib3.ReadTimeout: S3 said HTTP/1.1 503", "#.ReadTimeout: S3 said HTTP/# 503"},
      {"no user ann.lee@example.org (123e4567-e89b-12d3-a456-abcdefabcdef)", "no user # (#)"},
      {" a\r\n\tb\xff \xc3\xa9 deadbeef\n", "a b? \xc3\xa9 #"},
      {std::string(200, '!'), std::string(200, '!')},
      {std::string(199, '!') + "\xc3\xa9", std::string(199, '!') + "\xc3\xa9"}};
  for (const auto& [reason, pattern] : cases) {
    CHECK(reason_pattern(reason) == pattern);
    CHECK(reason_pattern(pattern) == pattern);
  }
}

TEST_CASE("S107 a reason's pattern keeps status and error codes in any wording") {
  for (const std::string reason : {"HTTPError: 404",
                                   "404 Client Error: Not Found",
                                   "upstream said 502",
                                   "<Response [429]>",
                                   "Fehler 503",
                                   "cannot fetch the order: 404",
                                   "rejected the order with 409",
                                   "invalid 422",
                                   "statusCode=404",
                                   "HTTP/2 503",
                                   "HTTP/1.0 503",
                                   "Http404",
                                   "404_NOT_FOUND",
                                   "upstream-503",
                                   "550 5.1.1 unknown",
                                   "[WinError 10061]",
                                   "SQLSTATE[42P01]",
                                   "ORA-00942: no table",
                                   "E11000 duplicate",
                                   "(1062, 'Duplicate')",
                                   "curl: (28) slow",
                                   "connect() failed (111: refused)",
                                   "error 0x80070005",
                                   "error #1205",
                                   "Error: P2002",
                                   "ERR_42",
                                   "rc=-9",
                                   "exited with 3",
                                   "failed with 1062",
                                   "exit code 3221225477",
                                   "the status was 7",
                                   "S3Error",
                                   "POST 503",
                                   "GET /api/order 404",
                                   "fetchUser 404",
                                   "550-5.1.1 unknown",
                                   "upstream gave 5xx",
                                   "1213"})
    CHECK(reason_pattern(reason) == reason);
  CHECK(reason_pattern("GET /orders/404 -> 503 after 500 ms") == "GET /orders/# -> 503 after # ms");
  CHECK(reason_pattern("HTTPError: 404 retries: 3") == "HTTPError: 404 retries: #");
  CHECK(reason_pattern("POST 503 ms=20") == "POST 503 ms=#");
  CHECK(reason_pattern("fetch_user 404, HTTP request 503") == "fetch_user 404, HTTP request 503");
  CHECK(reason_pattern("HTTP/1.0 503") != reason_pattern("HTTP/1.1 503"));
}

TEST_CASE("S107 a reason's pattern ignores ids that resemble codes") {
  for (const std::string reason :
       {"order 404 is late", "order #404", "order no. 404", "ORD-404: declined", "user_id=503",
        "parcelId: 503", "KeyError: 4711", "zip code 90210", "line 412", "took 503ms", "example.org:443",
        "at 12:00:01,404", "Error: 1893456000", "ValueError: ORD-17 is late", "parcel 4711", "costs $500",
        "failed with 17 errors", "<Job at 0x7f3a2c1b9d60>", "error: ann1@example.org"}) {
    const std::string pattern = reason_pattern(reason);
    CAPTURE(reason);
    CHECK(pattern.find_first_of("0123456789") == std::string::npos);
  }
}

TEST_CASE("S107 a pattern selects its reasons, and is no longer than they are") {
  const Bodies pieces{"HTTP/1.1 ", "HTTP/1.0 ", "error ", "IOError: ",   "code=",
                      "order ",    "404 ",      "7 ",     "1893456000 ", "12345678-abcd-ef01-2345 ",
                      "ms\n"};
  Bodies reasons{""};
  for (std::size_t shorter = 0; reasons.size() < 16'000; ++shorter) {
    for (const std::string& piece : pieces) reasons.push_back(reasons[shorter] + piece);
  }
  for (const std::string& reason : reasons) {
    CAPTURE(reason);
    const std::string pattern = reason_pattern(reason);
    REQUIRE(reason_pattern(pattern) == pattern);
    REQUIRE(pattern.size() <= reason.size());
  }
}

TEST_CASE("S107 a dead letter matches if it meets every condition of the filter") {
  SimulatedServer served;
  const Queues queues(served.client);
  const MessageId apple = queues.fail("Apple", "order 1 is late", {.attributes = {{"shop", "North"}}});
  queues.fail("pear", "order 22 is late", {.attributes = {{"shop", ""}}, .subject = "fruit"});
  const MessageId plum = queues.fail("plum", "");
  const MessageId direct = queues.failed.send("apple, but no dead letter").value().id;
  CHECK(queues.find() == Bodies{"plum", "pear", "Apple"});
  CHECK(queues.find({.cause = FailureCause::rejected, .reason = "order # is late"}) ==
        Bodies{"pear", "Apple"});
  CHECK(queues.find({.cause = FailureCause::attempts}).empty());
  CHECK(queues.find({.reason = ""}) == Bodies{"plum"});
  CHECK(queues.find({.exact_reason = "order 22 is late"}) == Bodies{"pear"});
  CHECK(queues.find({.exact_reason = "order 22"}).empty());
  CHECK(queues.find({.exact_reason = ""}) == Bodies{"plum"});
  CHECK(queues.find({.source = "other"}).empty());
  for (const std::string& text : Bodies{"aPP", "north", "order 1", to_string(apple)})
    CHECK(queues.find({.source = "jobs", .text = text}) == Bodies{"Apple"});
  CHECK(queues.find({.text = "fruit"}) == Bodies{"pear"});
  CHECK(queues.find({.attribute = "shop"}) == Bodies{"pear", "Apple"});
  CHECK(queues.find({.attribute = "shop", .attribute_value = ""}) == Bodies{"pear"});
  CHECK(queues.find({.attribute = "peerq.subject"}).empty());
  CHECK(queues.find({.ids = std::vector{apple, plum, direct, apple}}) == Bodies{"plum", "Apple"});
  CHECK(queues.finish(delete_dead_letters, {.filter = {.ids = std::vector{MessageId()}}}).done == 0);
  CHECK(queues.finish(delete_dead_letters, {}).done == 3);
  CHECK(queues.failed.get(direct));
}

TEST_CASE("S107 S108 a bad filter or cursor is refused, and deletes nothing") {
  SimulatedServer served;
  const Queues queues(served.node);
  queues.fail_many(2);
  const DeadLetterProgress seen = search_dead_letters(queues.failed, {.max_messages = 1}).value().progress;
  CHECK((seen.examined == 1 && seen.total == 2));
  const std::string& cursor = seen.snapshot;
  const std::string longest(limits::filter_text_size_max, 'x');
  std::vector<DeadLetterOptions> bad{{.cursor = seen.next},
                                     {.cursor = cursor, .target = "jobs"},
                                     {.filter = {.ids = std::vector<MessageId>()}, .cursor = cursor},
                                     {.filter = {.attribute_value = "a"}, .cursor = cursor},
                                     {.filter = {.source = ""}, .cursor = cursor},
                                     {.filter = {.text = ""}, .cursor = cursor},
                                     {.filter = {.attribute = ""}, .cursor = cursor},
                                     {.filter = {.text = longest + "x"}, .cursor = cursor}};
  for (std::size_t size = 0; size < cursor.size(); ++size) bad.push_back({.cursor = cursor.substr(0, size)});
  auto repeated = peerq::detail::ScanCursor::parse(cursor).value();
  repeated.lanes.push_back(repeated.lanes.front());
  bad.push_back({.cursor = repeated.text()});
  for (const DeadLetterOptions& options : bad)
    CHECK(delete_dead_letters(queues.failed, options).error() == errc::invalid_argument);
  CHECK(queues.find({.text = longest}).empty());
  std::stop_source stop;
  stop.request_stop();
  CHECK(delete_dead_letters(queues.failed, {.cursor = cursor, .stop = stop.get_token()}).error() ==
        errc::cancelled);
  CHECK(queues.find().size() == 2);

  REQUIRE(served.node.delete_queue("jobs"));
  REQUIRE(served.node.delete_queue("failed"));
  const Queues again(served.node);
  again.fail("new");
  CHECK(delete_dead_letters(again.failed, {.cursor = cursor}).error() == errc::invalid_argument);
}

TEST_CASE("S107 counts keep the largest groups, however many reasons came first") {
  SimulatedServer served;
  const Queues queues(served.node);
  for (int i = 0; i < 3; ++i) queues.fail("a", "order " + std::to_string(i));
  for (std::size_t i = 0; i < limits::reason_groups_max; ++i) queues.fail("b", std::string(i, 'x'));
  const DeadLetterCounts counts = count_dead_letters(queues.failed).value();
  REQUIRE(counts.groups.size() == limits::reason_groups_max);
  CHECK((counts.matched == 103 && counts.other == 1));
  CHECK(counts.groups[0].reason == "order #");
  CHECK(counts.groups[0].example == "order 2");
  CHECK(counts.groups[0].count == 3);
  const DeadLetterCounts twice = count_dead_letters(queues.failed, {}, counts).value();
  CHECK(twice.groups[0].count == 6);
  REQUIRE(twice.sources.size() == 1);
  CHECK(twice.sources[0].count == 206);
}

TEST_CASE("S107 S108 the order and the filter hold across priorities, parts and gaps") {
  SimRig rig({.full_stack = true, .spread = true});
  rig.run_for(3s);
  Node& follower = rig.node(rig.follower);
  REQUIRE(follower.create_queue("failed", spread_over(3)));
  const Queues queues(follower, {.partitions = 3, .beside = "failed"});
  Bodies all;
  Bodies kept;
  std::vector<MessageId> kept_ids;
  for (int i = 0; i < 60; ++i) {
    const std::string body = std::to_string(i);
    const bool is_kept = i % 7 == 0;
    const MessageId id =
        queues.fail(body, (is_kept ? "invalid " : "late ") + body,
                    {.priority = static_cast<std::uint8_t>(i % 2), .group_id = i % 3 == 0 ? body : ""});
    rig.run_for(5ms);
    all.insert(all.begin(), body);
    if (!is_kept) continue;
    kept.insert(kept.begin(), body);
    kept_ids.push_back(id);
  }
  REQUIRE(kept_ids.size() == 9);
  REQUIRE(std::ranges::count(kept_ids, kept_ids[0].incarnation, &MessageId::incarnation) < 9);
  CHECK(queues.find() == all);
  CHECK(queues.find({.ids = kept_ids}) == kept);
  CHECK(queues.finish(retry_dead_letters, {.filter = {.reason = "late #"}}).done == 51);
  CHECK(queues.find() == kept);
  CHECK(queues.finish(retry_dead_letters, {.filter = {.ids = kept_ids}, .target = "jobs"}).done == 9);
  CHECK(std::ranges::is_permutation(drain_bodies(queues.jobs, 2s), all));
}

TEST_CASE("S108 a bulk action leaves what arrived after its snapshot, even for the second time") {
  SimulatedServer served;
  const Queues queues(served.client);
  const MessageId twice = queues.fail("twice");
  queues.fail("once");
  const std::string cursor = queues.snapshot();
  const DeadLetterOptions selection{.filter = {.ids = std::vector{twice}}, .cursor = cursor};
  CHECK(queues.finish(retry_dead_letters, selection).done == 1);
  REQUIRE(queues.jobs.receive().value().at(0).reject("bad"));
  queues.fail("later", "bad", {.priority = 9});
  CHECK(queues.finish(retry_dead_letters, selection).done == 0);
  CHECK(queues.finish(delete_dead_letters, {.cursor = cursor}).done == 1);
  CHECK(queues.find() == Bodies{"later", "twice"});
}

TEST_CASE("S108 a retry keeps the order of a group although its destination fills up") {
  const Durability durability = GENERATE(Durability::sync, Durability::memory);
  SimulatedServer served;
  REQUIRE(served.node.create_queue("failed", {.type = QueueType::fifo}));
  QueueOptions small{.type = QueueType::fifo};
  small.durability = durability;
  small.max_messages = 40;
  const Queues queues(served.client, small);
  const Bodies bodies = queues.fail_many(70, {.group_id = "g"});
  served.run_for(1s);
  DeadLetterOptions options{.cursor = queues.snapshot()};
  Bodies retried;
  if (durability == Durability::sync) {
    const DeadLetterChanges first = retry_dead_letters(queues.failed, options).value();
    CHECK(first.done == 40);
    options.cursor = first.progress.next;
    CHECK(retry_dead_letters(queues.failed, options).error() == errc::queue_full);
    queues.drain_into(retried);
  }
  const DeadLetterChanges last = queues.finish(retry_dead_letters, options);
  CHECK((last.done == 70 && last.progress.examined == 70));
  queues.drain_into(retried);
  CHECK(retried == bodies);
}

TEST_CASE("S108 full sources keep their order, and hold up no other source") {
  SimulatedServer served;
  const Queues stuck(served.client, {.max_messages = 10}, "stuck");
  const Queues slow(served.client, {.max_messages = 30}, "slow");
  const Queues roomy(served.client, {}, "roomy");
  const Queues gone(served.client, {}, "gone");
  Bodies bodies;
  for (int i = 0; i < 40; ++i) {
    bodies.push_back(std::to_string(i));
    for (const Queues* source : {&stuck, &slow, &gone, &roomy})
      source->fail(bodies.back(), "bad", {.priority = static_cast<std::uint8_t>(i < 20)});
    served.run_for(1ms);
  }
  REQUIRE(served.node.delete_queue("gone"));
  std::string cursor = stuck.snapshot();
  CHECK(stuck.retry_until_full(cursor).detail.starts_with(R"(queues "slow", "stuck" are full)"));
  CHECK(roomy.jobs.statistics().value().ready == 40);

  Bodies from_slow;
  slow.drain_into(from_slow);
  CHECK(stuck.retry_until_full(cursor).detail.starts_with(R"(queue "stuck" is full)"));
  slow.drain_into(from_slow);
  CHECK(from_slow == bodies);

  for (std::size_t size = 0; size < cursor.size(); ++size)
    CHECK_FALSE(peerq::detail::ScanCursor::parse(cursor.substr(0, size)));
  Bodies from_stuck;
  for (int i = 0; i < 2; ++i) {
    stuck.drain_into(from_stuck);
    CHECK(stuck.retry_until_full(cursor) == errc::queue_full);
  }
  stuck.drain_into(from_stuck);
  const DeadLetterChanges last = stuck.finish(retry_dead_letters, {.cursor = cursor});
  CHECK((last.done == 120 && last.failed == 40 && last.progress.examined == 160));
  stuck.drain_into(from_stuck);
  CHECK(from_stuck == bodies);
}

TEST_CASE("S108 a retry passes 100 full sources, and waits at the next") {
  const int count = GENERATE(100, 101);
  SimulatedServer served;
  std::vector<Queues> full;
  full.reserve(static_cast<std::size_t>(count));
  for (int i = 0; i < count; ++i)
    full.emplace_back(served.node, QueueOptions{.max_messages = 1}, "full" + std::to_string(i)).fail_many(2);
  const Queues roomy(served.node);
  roomy.fail("last");
  std::string cursor = roomy.snapshot();
  CHECK(roomy.retry_until_full(cursor) == errc::queue_full);
  CHECK(roomy.jobs.statistics().value().ready == (count == 100 ? 1 : 0));
  for (const Queues& source : full) REQUIRE(source.jobs.purge());
  roomy.finish(retry_dead_letters, {.cursor = cursor});
  CHECK(roomy.find().empty());
}

TEST_CASE("S108 a full source on another shard holds up no other source there") {
  SimulatedServer served;
  REQUIRE(served.node.create_queue("failed"));
  QueueOptions options{.durability = Durability::memory};
  const Queues roomy(served.node, options, "roomy");
  options.max_messages = 1;
  const Queues stuck(served.node, options, "stuck");
  for (std::uint64_t i = 0; i < limits::moving_max + 2; ++i) {
    stuck.fail("first");
    while (stuck.jobs.statistics().value().moving != 0) served.run_for(1ms);
  }
  roomy.fail("last");
  served.run_for(1s);
  std::string cursor = stuck.snapshot();
  CHECK(stuck.retry_until_full(cursor) == errc::queue_full);
  CHECK(roomy.jobs.statistics().value().ready == 1);
  CHECK(stuck.failed.statistics().value().moving == limits::moving_max);
}

TEST_CASE("S107 S108 parked messages are counted, searched, retried and deleted, but only on request") {
  SimRig rig({.full_stack = true, .spread = true});
  rig.run_for(3s);
  Node& follower = rig.node(rig.follower);
  const Queues queues(follower.create_queue("jobs", spread_over(3)).value());
  Bodies expected = queues.fail_many(40);
  const MessageId hopeless = queues.fail("hopeless", "HTTPError: 404");
  for (int i = 0; i < 120; ++i) REQUIRE(queues.jobs.send(expected.emplace_back("healthy")));
  CHECK(queues.find().empty());
  CHECK(queues.finish(delete_dead_letters, {}).done == 0);

  const DeadLetterFilter parked{.parked = true};
  DeadLetterCounts counts;
  do {
    counts =
        count_dead_letters(queues.jobs, {.filter = parked, .cursor = counts.progress.next}, counts).value();
  } while (!counts.progress.next.empty());
  CHECK((counts.matched == 41 && counts.groups.at(0).count == 40));
  CHECK(queues.find({.source = "jobs", .text = "h", .parked = true}) == Bodies{"hopeless"});
  CHECK(queues.find({.ids = std::vector{hopeless}, .parked = true}) == Bodies{"hopeless"});

  const std::string& cursor = counts.progress.snapshot;
  for (const DeadLetterOptions& bad :
       std::vector<DeadLetterOptions>{{.cursor = cursor},
                                      {.filter = parked, .cursor = queues.snapshot()},
                                      {.filter = parked, .cursor = cursor, .target = "other"}})
    CHECK(retry_dead_letters(queues.jobs, bad).error() == errc::invalid_argument);
  CHECK(queues.finish(retry_dead_letters, {.filter = {.reason = "bad", .parked = true}, .cursor = cursor})
            .done == 40);
  CHECK(queues.finish(delete_dead_letters, {.filter = parked, .cursor = cursor}).done == 1);
  CHECK(std::ranges::is_permutation(drain_bodies(queues.jobs, 2s), expected));
}

TEST_CASE("S108 a bulk action leaves what was parked after the count, even for the second time") {
  SimulatedServer served;
  const Queues queues(served.client.create_queue("jobs").value());
  const MessageId twice = queues.fail("twice");
  queues.fail("once");
  REQUIRE(queues.jobs.send("later"));
  DeadLetterOptions options{.filter = {.parked = true}};
  options.cursor = count_dead_letters(queues.jobs, options).value().progress.snapshot;
  REQUIRE(queues.jobs.receive().value().at(0).reject("order 1"));
  served.run_for(1ms);
  REQUIRE(queues.jobs.kick(std::vector{twice}));
  REQUIRE(queues.jobs.receive().value().at(0).reject("order 2"));
  CHECK(queues.finish(delete_dead_letters, options).done == 1);
  CHECK(queues.find(options.filter) == Bodies{"later", "twice"});
  CHECK(count_dead_letters(queues.jobs, {.filter = options.filter}).value().groups.at(0).example ==
        "order 2");
}

TEST_CASE("S108 a bulk delete spares every parked message that a kick has reached first") {
  const bool is_spread = GENERATE(false, true);
  const bool names_ids = GENERATE(false, true);
  SimRig rig({.full_stack = true, .spread = is_spread});
  rig.run_for(3s);
  const Queues queues(
      rig.node(rig.follower).create_queue("jobs", is_spread ? spread_over(3) : QueueOptions()).value());
  constexpr std::uint64_t all = 100;
  std::vector<MessageId> ids;
  while (ids.size() < all) ids.push_back(queues.fail("job"));
  DeadLetterOptions options{.filter = {.parked = true}};
  options.cursor = count_dead_letters(queues.jobs, options).value().progress.snapshot;

  const Queue at_leader = rig.queue_at(rig.first, "jobs");
  const auto& kicker = peerq::detail::Access::handle(at_leader);
  std::uint64_t kicked = 0;
  for (std::size_t i = 0; i < 40; ++i) {
    rig.after(i * 500us, [&, i, queue = kicker] {
      engine::Kick kick{.queue = queue->id, .ids = {}, .max_messages = 1};
      if (names_ids) kick.ids = std::span(ids).subspan(i * 7 % all, 1);
      auto request = node::make_command(kick);
      peerq::detail::address_once(*request, *queue);
      request->on_done = [&kicked](node::Request& ended) { kicked += ended.reply.affected(); };
      queue->node->submit(std::move(request), queue->timeout, RunOn::any_thread);
    });
  }
  const DeadLetterChanges deleted = queues.finish(delete_dead_letters, options);
  rig.run_for(1s);
  const QueueStatistics left = queues.jobs.statistics().value();
  CHECK(kicked > 0);
  CHECK(left.ready == kicked);
  CHECK(left.parked == deleted.failed);
  CHECK(deleted.done + deleted.failed + kicked == all);
}

TEST_CASE("S108 a message that is in flight or has lost its source stays, and counts as failed") {
  SimulatedServer served;
  const Queues queues(served.client);
  queues.fail_many(3);
  REQUIRE(served.node.delete_queue("jobs"));
  const DeadLetterChanges orphans = queues.finish(retry_dead_letters, {});
  CHECK((orphans.done == 0 && orphans.failed == 3 && orphans.last_error == errc::queue_deleted));
  const Queue other = served.node.create_queue("other").value();
  const auto held = queues.failed.receive().value();
  const DeadLetterChanges moved = queues.finish(retry_dead_letters, {.target = "other"});
  CHECK((moved.done == 2 && moved.failed == 1 && moved.last_error == errc::lease_held));
  CHECK(other.statistics().value().ready == 2);
}

TEST_CASE("S82 S108 a retry is refused if its messages cannot reach the target") {
  SimRig rig({.full_stack = true});
  rig.run_for(3s);
  const Queues queues(rig.node(0));
  REQUIRE(rig.node(0).create_queue("local", {.durability = Durability::memory}));
  queues.fail_many(2);
  const std::string cursor = queues.snapshot();
  CHECK(retry_dead_letters(queues.failed, {.cursor = cursor, .target = "local"}).error() ==
        errc::invalid_argument);
  CHECK(queues.finish(retry_dead_letters, {.cursor = cursor, .target = "jobs"}).done == 2);
}

TEST_CASE("S108 a retry continues from its cursor after the leader has lost power") {
  SimRig rig({.full_stack = true});
  rig.run_for(3s);
  const Queues queues(rig.node(rig.follower), {.max_messages = 30});
  const Bodies bodies = queues.fail_many(50);
  const DeadLetterChanges first = retry_dead_letters(queues.failed, {.cursor = queues.snapshot()}).value();
  REQUIRE(first.done == 30);
  rig.cut_power(rig.first);
  rig.run_for(5s);
  Bodies retried;
  queues.drain_into(retried);
  CHECK(queues.finish(retry_dead_letters, {.cursor = first.progress.next}).done == 50);
  queues.drain_into(retried);
  CHECK(retried == bodies);
}

TEST_CASE("S107 S108 a bulk action needs its rights, and writes one audit line") {
  SimRig rig({.full_stack = true});
  rig.run_for(3s);
  Node& owner = rig.node(rig.first);
  Queues queues(owner);
  for (int i = 0; i < 70; ++i) queues.fail("a\"\n");
  const DeadLetterOptions options{.filter = {.reason = "bad", .text = "\"\n"}, .cursor = queues.snapshot()};
  REQUIRE(owner.add_user("ann"));
  REQUIRE(owner.grant("ann", "*", Right::manage));
  Client ann = rig.connect("ann", {rig.first}).value();
  queues.failed = ann.open_queue("failed").value();
  CHECK(count_dead_letters(queues.failed).error() == errc::permission_denied);
  CHECK(retry_dead_letters(queues.failed, options).error() == errc::permission_denied);
  REQUIRE(owner.grant("ann", "*", Right::look));
  CHECK(retry_dead_letters(queues.failed, {.cursor = options.cursor, .target = "jobs"}).error() ==
        errc::permission_denied);
  CHECK(queues.finish(retry_dead_letters, options).done == 70);
  REQUIRE(owner.revoke("ann", "*", Right::manage));
  queues.fail("b");
  CHECK(delete_dead_letters(queues.failed, {.cursor = queues.snapshot()}).error() == errc::permission_denied);

  Bodies lines = rig.observer(rig.first).lines(LogLevel::info);
  std::erase_if(lines, [](const std::string& line) { return !line.starts_with("audit: user"); });
  const std::string by_ann = R"(audit: user "ann": )";
  const Bodies expected{
      by_ann + R"(retry dead letters of queue "failed" in queue "jobs", selecting "all": denied)",
      by_ann + R"(retry dead letters of queue "failed", selecting "reason 'bad', text '\x22\x0a'": started)",
      by_ann + R"(delete dead letters of queue "failed", selecting "all": denied)"};
  CHECK(lines == expected);
}

}  // namespace
}  // namespace peerq::test::letters
