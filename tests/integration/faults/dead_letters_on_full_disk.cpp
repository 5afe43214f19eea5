// Bulk actions on more dead letters than one step examines, after a restart and without disk space.

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/dead_letter_search.hpp"

namespace peerq::test {

TEST_CASE("on a full disk dead letters can be deleted, but not retried (S54, S108)", "[disk]") {
  const TemporaryDirectory directory;
  DeadLetterOptions options{.filter = {.reason = "order # is late", .text = "XX"}};
  {
    Node node = Node::open({.data_dir = directory.inside("data")}).value();
    const Queue jobs = node.create_queue("jobs", {.dead_letter_queue = "failed"}).value();
    for (int i = 0; i < 11; ++i) {
      REQUIRE(jobs.send_each(std::vector<Message>(1'000, Message{.body = std::string(200, 'x')})));
      const auto received = jobs.receive({.max_messages = 1'000}).value();
      REQUIRE(jobs.reject(received, i % 10 == 0 ? "order 7 is late" : "invalid"));
    }
    options.cursor = search_dead_letters(node.open_queue("failed").value()).value().progress.snapshot;
    REQUIRE(node.close());
  }
  Node node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 2 << 20}).value();
  const Queue failed = node.open_queue("failed").value();
  REQUIRE(failed.send("more").error() == errc::storage_full);
  CHECK(retry_dead_letters(failed, options).error() == errc::storage_full);
  DeadLetterChanges changes;
  int steps = 0;
  for (; !options.cursor.empty(); ++steps) {
    changes = delete_dead_letters(failed, options).value();
    options.cursor = changes.progress.next;
  }
  CHECK(steps > 1);
  CHECK(changes.done == 2'000);
  CHECK(changes.progress.examined == 11'000);
  CHECK(failed.statistics().value().ready == 9'000);
  CHECK(node.close());
}

}  // namespace peerq::test
