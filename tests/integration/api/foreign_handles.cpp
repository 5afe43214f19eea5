// A restored backup has the queue ids of its original, so only the handle tells the two apart (S95).

#include <catch2/catch_test_macros.hpp>
#include <filesystem>

#include "integration/support/awaited.hpp"
#include "integration/support/opened.hpp"
#include "peerq/client.hpp"

namespace peerq::test {
namespace {

/// Each service has the queue `jobs` with one message.
void check_handles_stay_apart(QueueService& live, QueueService& copy) {
  const Queue live_jobs = live.open_queue("jobs").value();
  const Queue copied_jobs = copy.open_queue("jobs").value();
  const auto foreign = live_jobs.receive().value();
  const Delivery own = copied_jobs.receive().value().at(0);

  CHECK(copy.transact(Transaction().erase(own).send(live_jobs, "next")).error() == errc::invalid_argument);
  CHECK(copy.transact(Transaction().erase(own).erase(foreign.at(0))).error() == errc::invalid_argument);
  CHECK(copied_jobs.erase(foreign).error() == errc::invalid_argument);
  CHECK(copied_jobs.nack(foreign).error() == errc::invalid_argument);
  CHECK(copied_jobs.release(foreign).error() == errc::invalid_argument);
  CHECK(copied_jobs.reject(foreign).error() == errc::invalid_argument);
  CHECK(copied_jobs.extend(foreign, Milliseconds(0)).error() == errc::invalid_argument);
  const Awaited<Deleted> finished;
  copied_jobs.done_async(foreign.at(0), "result", {}, finished);
  CHECK(finished.get().error() == errc::invalid_argument);
  for (const Queue& queue : {live_jobs, copied_jobs}) {
    CHECK(queue.statistics().value().in_flight == 1);
    CHECK(queue.statistics().value().ready == 0);
  }
}

TEST_CASE("a restored backup refuses the queues and deliveries of its original (S95)", "[api]") {
  const TemporaryDirectory directory;
  Node live = Node::open({.data_dir = directory.inside("live"), .shared = true}).value();
  REQUIRE(live.declare_queue("jobs").value().send("job"));
  REQUIRE(live.backup(directory.inside("backup")));
  REQUIRE(restore(directory.inside("backup"), directory.inside("copy")));
  SECTION("as nodes") {
    Node copy = Node::open({.data_dir = directory.inside("copy")}).value();
    check_handles_stay_apart(live, copy);
  }
  SECTION("as clients") {
    Client guest = Client::open({.data_dir = directory.inside("live")}).value();
    Client copy = Client::open({.data_dir = directory.inside("copy")}).value();
    check_handles_stay_apart(guest, copy);
  }
}

TEST_CASE("a copied directory refuses the queues and deliveries of its original (S95)", "[api]") {
  OpenedNode first;
  REQUIRE(first.node.declare_queue("jobs").value().send("job"));
  REQUIRE(first.node.close());
  std::filesystem::copy(first.directory.inside("data"), first.directory.inside("copy"),
                        std::filesystem::copy_options::recursive);
  Node live = Node::open({.data_dir = first.directory.inside("data")}).value();
  Node copy = Node::open({.data_dir = first.directory.inside("copy")}).value();
  check_handles_stay_apart(live, copy);
}

TEST_CASE("deliveries are settled through a later handle of the same directory (S95)", "[api][ways]") {
  Opened opened;
  const Queue before = opened.node.declare_queue("jobs").value();
  REQUIRE(before.send("first"));
  REQUIRE(before.send("second"));
  const auto first = before.receive().value();
  const auto second = before.receive().value();
  opened.reopen();
  const Queue after = opened.node.open_queue("jobs").value();
  CHECK(all_succeeded(after.erase(first)));
  const Awaited<Deleted> finished;
  after.done_async(second.at(0), "result", {}, finished);
  CHECK(finished.get());
  CHECK(after.statistics().value().deleted == 2);
}

}  // namespace
}  // namespace peerq::test
