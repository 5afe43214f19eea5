// What the API tells about a queue and about its redrive.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "integration/spread/spread.hpp"
#include "integration/support/acting_user.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {
namespace {

TEST_CASE("api descriptions: a queue keeps its time of creation", "[api][ways]") {
  Opened opened;
  const auto before = std::chrono::system_clock::now() - 1s;
  opened.create("jobs");
  const auto created = opened.node.describe_queue("jobs").value().created;
  CHECK(created >= before);
  opened.node.update_queue("jobs", QueueOptions{.visibility_timeout = 1h}).value();
  opened.node.open_queue("jobs").value().pause().value();

  opened.reopen();
  const QueueDescription jobs = opened.node.describe_queue("jobs").value();
  CHECK(jobs.name == "jobs");
  CHECK(jobs.options.visibility_timeout == 1h);
  CHECK(jobs.paused);
  CHECK(jobs.created == created);
  CHECK(opened.node.list_queues().value().at(0).created == created);
  CHECK(opened.node.describe_queue("none").error() == errc::queue_not_found);
  CHECK(opened.node.describe_queue("not a name").error() == errc::invalid_name);
}

RedriveStatus await_redrive_end(const Queue& queue) {
  REQUIRE(eventually([&] { return queue.redrive_status().value()->finished; }));
  return *queue.redrive_status().value();
}

TEST_CASE("api descriptions: a redrive shows its target, rate, total and how it ended", "[api][ways]") {
  Opened opened;
  QueueOptions options;
  SECTION("one shard") { options = {}; }
  SECTION("spread") { options = spread_over(2); }
  QueueOptions with_dead_letters = options;
  with_dead_letters.dead_letter_queue = "dead";
  const Queue jobs = opened.create("jobs", with_dead_letters);
  const Queue dead = opened.node.open_queue("dead").value();
  constexpr int count = 1'000;
  send_all(jobs, one_per_group(count));
  REQUIRE(eventually([&] {
    if (const auto got = jobs.receive({.max_messages = count}).value(); !got.empty())
      jobs.reject(got).value();
    return dead.statistics().value().ready == count;
  }));

  opened.create("other");
  dead.redrive({.target = "other", .rate = 2}).value();
  const RedriveStatus running = *dead.redrive_status().value();
  CHECK(running.target == "other");
  CHECK(running.rate == 2);
  CHECK_FALSE(running.stopped);
  dead.stop_redrive().value();
  const RedriveStatus stopped = await_redrive_end(dead);
  CHECK(stopped.stopped);
  CHECK(stopped.total == count);

  dead.redrive().value();
  const RedriveStatus complete = await_redrive_end(dead);
  CHECK(complete.target.empty());
  CHECK(complete.rate == 0);
  CHECK_FALSE(complete.stopped);
  CHECK(complete.total == count - stopped.moved);
}

}  // namespace
}  // namespace peerq::test
