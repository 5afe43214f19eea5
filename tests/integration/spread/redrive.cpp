// Redrives from a dead-letter queue with several parts (S39, S84).

#include <cstdint>
#include <vector>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {
namespace {

/// Two queues of four parts that share a dead-letter queue.
struct SpreadDeadLetters : Opened {
  Queue create_source(const char* name) {
    QueueOptions options{.partitions = 4, .max_receives = 1, .beside = "dead"};
    options.dead_letter_queue = "dead";
    return node.create_queue(name, options).value();
  }
  static void fail_all(const Queue& source, const std::vector<Message>& messages) {
    send_all(source, messages);
    for (auto got = source.receive({.max_messages = 250}).value(); !got.empty();
         got = source.receive({.max_messages = 250}).value())
      REQUIRE(source.nack(got));
  }
  /// The depth of `jobs` after the running redrive.
  std::uint64_t redriven_jobs() const {
    REQUIRE(eventually([this] { return dead.redrive_status().value()->finished; }));
    return jobs.statistics().value().ready;
  }

  Queue dead = node.create_queue("dead", spread_over(4)).value();
  Queue jobs = create_source("jobs");
  Queue mail = create_source("mail");
};

TEST_CASE_METHOD(SpreadDeadLetters, "only the messages that a spread redrive moves count against its limit",
                 "[ways]") {
  fail_all(mail, one_per_group(200));
  RedriveOptions options{.max_messages = 30};
  SECTION("others are filtered out") { options.source = "jobs"; }
  SECTION("others have no source") {
    REQUIRE(node.delete_queue("mail"));
    // More than a page in one part.
    send_all(dead, std::vector<Message>(1'000, {"direct", {.group_id = "0"}}));
  }
  fail_all(jobs, one_per_group(40));
  CHECK(dead.redrive_dry_run(options).value() == 30);
  REQUIRE(dead.redrive(options));
  CHECK(redriven_jobs() == 30);
  REQUIRE(dead.redrive(options));
  CHECK(redriven_jobs() == 40);
  CHECK(dead.redrive_status().value()->moved == 10);
}

TEST_CASE_METHOD(SpreadDeadLetters, "a redrive that runs in one part keeps another from starting in any",
                 "[ways]") {
  fail_all(jobs, one_per_group(800));
  REQUIRE(dead.redrive({.rate = 1, .max_messages = 100}));
  CHECK(dead.redrive().error() == errc::in_use);
  REQUIRE(dead.stop_redrive());
  CHECK(redriven_jobs() < 100);
  CHECK(dead.redrive_status().value()->stopped);
  REQUIRE(dead.redrive());
  CHECK(redriven_jobs() == 800);
}

TEST_CASE_METHOD(SpreadDeadLetters, "the retry of a spread redrive moves nothing more (S18)", "[ways]") {
  fail_all(jobs, one_per_group(40));
  const Session session = node.open_session().value();
  for (int attempt = 0; attempt < 2; ++attempt) {
    REQUIRE(dead.in(session.request(1)).redrive({.max_messages = 20}));
    CHECK(redriven_jobs() == 20);
  }
  for (int attempt = 0; attempt < 2; ++attempt) CHECK(dead.in(session.request(2)).redrive({.rate = 1}));
}

TEST_CASE_METHOD(SpreadDeadLetters, "the parts that have messages share the rate of a redrive", "[ways]") {
  std::uint32_t rate = 1;
  SECTION("none has any") {}
  SECTION("one has all") { fail_all(jobs, std::vector<Message>(20, {"x", {.group_id = "0"}})); }
  SECTION("those that are deep have no dead letters") {
    for (int i = 0; i < 5; ++i) send_all(dead, std::vector<Message>(1'000, {"direct"}));
  }
  SECTION("all have some") {
    fail_all(jobs, one_per_group(40));
    rate = 5;
  }
  REQUIRE(dead.redrive({.rate = rate}));
  CHECK(dead.redrive_status().value()->rate == rate);
}

}  // namespace
}  // namespace peerq::test
