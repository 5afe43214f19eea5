// A consumer on a queue with several parts (S84).

#include <atomic>
#include <chrono>
#include <string>
#include <thread>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {

TEST_CASE("a consumer extends its leases and commits its handlers' transactions in every part (S84)",
          "[ways]") {
  Opened opened;
  const Queue in = opened.create("in", spread_fifo(4));
  const Queue out = opened.create("out", {.partitions = 4, .beside = "in"});
  REQUIRE(parts_among(send_all(in, one_per_group(12))) > 1);
  std::atomic<int> committed = 0;
  Consumer consumer(in, {.concurrency = 12, .visibility_timeout = 5s}, [&](const Delivery& job) {
    std::this_thread::sleep_for(5'200ms);  // longer than the lease
    Transaction transaction;
    transaction.erase(job).send(out, "result", {.group_id = std::string(job.group_id())});
    if (opened.node.transact(transaction)) ++committed;
  });
  REQUIRE(eventually([&] { return committed == 12; }));
  consumer.stop();
  CHECK(consumer.statistics().handled == 12);
  CHECK(in.statistics().value().received == 12);
  CHECK(in.statistics().value().deleted == 12);
  CHECK(drain_bodies(out).size() == 12);
}

}  // namespace peerq::test
