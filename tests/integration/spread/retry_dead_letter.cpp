// Retrying a dead letter in a queue that is on several shards.

#include <catch2/catch_test_macros.hpp>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"
#include "peerq/dead_letter.hpp"

namespace peerq::test {

TEST_CASE("a dead letter with a group is retried in a standard spread queue", "[api][ways][not_spread]") {
  Opened opened;
  const Queue jobs = opened.create("jobs", spread_over(4, {.dead_letter_queue = "failed"}));
  const Queue failed = opened.node.open_queue("failed").value();
  REQUIRE(jobs.send("job", {.group_id = "tenant"}));
  REQUIRE(jobs.receive().value().at(0).reject("broken"));
  REQUIRE(eventually([&] { return failed.statistics().value().ready == 1; }));

  const auto retried = retry_dead_letter(failed, failed.peek().value().at(0).id);
  REQUIRE(retried.error() == errc::ok);
  const auto received = jobs.receive({.max_messages = 10}).value();
  REQUIRE(received.size() == 1);
  CHECK(received[0].id() == retried->id);
  CHECK(received[0].group_id() == "tenant");
  CHECK(failed.statistics().value().ready == 0);

  // An application's id can recur in another group, however it begins.
  CHECK(jobs.send("job", {.group_id = "tenant", .deduplication_id = "retry-1"}).error() == errc::cross_shard);
}

}  // namespace peerq::test
