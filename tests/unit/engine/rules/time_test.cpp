// Rules that depend on time: due times, leases, rate limits and delivery windows.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S3 a message that became due and expired between two entries still sets its group's position") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  const QueueId queue = log.create(options);
  const auto at = [&](std::int64_t ms) { return log.now().wall + Milliseconds(ms); };
  log.send_to(queue, "a", limits::priority_default, at(10), 20);  // due at 10, expires at 30
  log.send_to(queue, "b", limits::priority_default, at(15));
  log.send_to(queue, "a", limits::priority_default, at(20));
  log.pass(Milliseconds(0), Milliseconds(100));
  // Group a is available from 10 on, first through its first message and then through its second.
  CHECK(log.receive_numbers(queue, 1) == std::vector<std::uint64_t>{3});
}

TEST_CASE("S3 retention expiries and due times are processed in time order") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.retention = Milliseconds(1000);
  const QueueId queue = log.create(options);
  log.send_to(queue, "");  // its retention would end at 1,000
  log.settle(queue, engine::Verb::erase, log.receive(queue, 1).grants.at(0).lease);
  log.pass(Milliseconds(0), Milliseconds(500));
  log.send_to(queue, "a");  // until 1,500
  log.pass(Milliseconds(0), Milliseconds(100));
  log.send_to(queue, "b");
  log.send_to(queue, "a", limits::priority_default, log.now().wall + Milliseconds(800));  // due at 1,400
  log.pass(Milliseconds(0), Milliseconds(950));
  // Group a gets its second message at 1,400, so it stays available when its first expires at 1,500.
  CHECK(log.receive_numbers(queue, 1) == std::vector<std::uint64_t>{3});
}

Milliseconds granted_after_change(Milliseconds before, Milliseconds after) {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.visibility_timeout = Milliseconds(1000);
  options.max_lease_time = before;
  const QueueId queue = log.create(options);
  log.send(queue, 1);
  const auto lease = log.receive(queue, 1).grants.at(0).lease;
  engine::Configure change{*log.system().config(queue), false};
  change.config.version += 1;
  change.config.options.max_lease_time = after;
  log.run(change);
  return Milliseconds(log.settle(queue, engine::Verb::extend, lease, 100'000).granted_ms);
}

TEST_CASE("S9 S35 a lease extension is limited by the max_lease_time in force when the lease was granted") {
  CHECK(granted_after_change(Milliseconds(5000), Milliseconds(5000)) == Milliseconds(5000));
  CHECK(granted_after_change(Milliseconds(5000), Milliseconds(2000)) == Milliseconds(5000));
  CHECK(granted_after_change(Milliseconds(5000), Milliseconds(60'000)) == Milliseconds(5000));
}

TEST_CASE("S30 a group's token bucket holds at most its burst, however long it is idle") {
  for (const auto type : {QueueType::standard, QueueType::fifo}) {
    SmallLog log(setting("naive").make());
    QueueOptions options;
    options.type = type;
    options.group_rate = {.per_second_thousandths = 1000, .burst = 1};
    const QueueId queue = log.create(options);
    for (int i = 0; i < 3; ++i) log.send_to(queue, "a");
    log.pass(Milliseconds(5000), Milliseconds(0));
    CHECK(log.receive(queue, 10).grants.size() == 1);
  }
}

TEST_CASE("S9 S30 a raised rate takes effect immediately, even for waiting receivers") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.rate = {.per_second_thousandths = 1, .burst = 1};
  const QueueId queue = log.create(options);
  log.send(queue, 2);
  CHECK(log.receive(queue, 2).grants.size() == 1);
  engine::Configure configure{*log.system().config(queue), false};
  configure.config.version = 2;
  configure.config.options.rate = {.per_second_thousandths = 1000, .burst = 1};
  log.run(configure);
  CHECK(log.system().next_due().lease <= log.now().lease + Milliseconds(1000));
}

TEST_CASE("S30 a bucket fills by the rate that is in force, not by one that is set later") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.rate = {.per_second_thousandths = 1, .burst = 1};
  const QueueId queue = log.create(options);
  log.send(queue, 2);
  CHECK(log.receive(queue, 2).grants.size() == 1);
  log.pass(Milliseconds(2000), Milliseconds(0));
  options.rate = {.per_second_thousandths = 1000, .burst = 1};
  log.change(queue, options);
  CHECK(log.receive(queue, 2).grants.empty());
  log.pass(Milliseconds(1000), Milliseconds(0));
  CHECK(log.receive(queue, 2).grants.size() == 1);
}

TEST_CASE("S30 raising the burst does not add tokens to a bucket") {
  const bool asked = GENERATE(false, true);
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.rate = {.per_second_thousandths = 1, .burst = 1};
  const QueueId queue = log.create(options);
  if (asked) log.receive(queue, 1);
  options.rate = {.per_second_thousandths = 1, .burst = 3};
  log.change(queue, options);
  log.send(queue, 3);
  CHECK(log.receive(queue, 3).grants.size() == 1);
}

TEST_CASE("S30 a rate that is removed and set again starts with a full bucket") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.rate = {.per_second_thousandths = 1, .burst = 1};
  const QueueId queue = log.create(options);
  log.send(queue, 3);
  CHECK(log.receive(queue, 3).grants.size() == 1);
  log.change(queue, {});
  log.change(queue, options);
  CHECK(log.receive(queue, 3).grants.size() == 1);
}

TEST_CASE("a state with delivery windows can be reopened after a checkpoint") {
  SmallLog log(setting("lmdb").make());
  QueueOptions options;
  options.windows.resize(1);
  const QueueId queue = log.create(options);
  const std::vector<std::int64_t> turns{log.now().wall.ms + 10};
  log.run(engine::SetWindow{queue, 1, false, turns});
  while (!log.system().checkpoint()) continue;
  REQUIRE_NOTHROW(log.system().restart());
  CHECK(log.receive(queue, 1).grants.empty());
}

TEST_CASE("S64 S78 a delivery window opens even while the wall clock is suspect") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.windows.resize(1);
  const QueueId queue = log.create(options);
  log.send(queue, 1);
  const std::vector<std::int64_t> turns{log.now().wall.ms + 10};
  log.run(engine::SetWindow{queue, 1, false, turns});
  CHECK(log.receive(queue, 1).grants.empty());
  log.halt(true);
  log.pass(Milliseconds(20), Milliseconds(20));
  CHECK(log.receive(queue, 1).grants.size() == 1);
}

}  // namespace
}  // namespace peerq::model
