// When a consumer extends its leases, and when it tells a handler that a lease is lost, in virtual time.

#include <span>
#include <stop_token>
#include <string>
#include <string_view>

#include "peerq/consumer.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// A test that constructs it runs three times: on a node, with a spread queue, and through a client.
struct EachWay : SimRig {
  EachWay() : SimRig({.peers = 1, .full_stack = true, .spread = true}) {}

  Queue create_orders(QueueOptions options) {
    if (way == "spread") options.placement = QueuePlacement::spread;
    return caller(way == "client").create_queue("orders", options).value();
  }

  const std::string way = GENERATE("node", "spread", "client");
};

/// The handler of the first delivery works until its token is stopped.
void check_token_stops_in_time(const QueueOptions& options, const ConsumerOptions& consuming) {
  EachWay rig;
  INFO(rig.way);
  const Queue queue = rig.create_orders(options);
  bool is_stopped = false;
  Milliseconds left{0};
  const Consumer consumer(queue, consuming, [&](const Delivery& delivery, const std::stop_token& lease_lost) {
    if (delivery.attempt() > 1) return done;
    for (int i = 0; i < 2'000 && !lease_lost.stop_requested(); ++i) rig.run_for(2ms);
    left = delivery.lease_left();
    is_stopped = lease_lost.stop_requested();
    return release;
  });
  REQUIRE(queue.send("slow", {.group_id = options.type == QueueType::fifo ? "group" : ""}));
  rig.run_for(5s);
  CHECK(queue.statistics().value().deleted == 1);
  CHECK(is_stopped);
  CHECK(left > 0ms);
  CHECK(consumer.statistics().leases_lost == 1);
}

TEST_CASE("without extension the token is stopped before the lease ends (S65)") {
  check_token_stops_in_time({.visibility_timeout = 1s}, {.extend = false});
}

TEST_CASE("a prefetched message whose lease cannot be extended uses up no attempt (S65)") {
  EachWay rig;
  INFO(rig.way);
  const bool extends = GENERATE(false, true);
  const Queue queue = rig.create_orders({.visibility_timeout = 1s, .max_lease_time = 1s});
  for (int i = 0; i < 4; ++i) REQUIRE(queue.send("job"));
  int runs = 0;
  int runs_under_first_lease = 0;
  const Consumer consumer(queue, {.prefetch = 3, .extend = extends}, [&](const Delivery& delivery) {
    ++runs;
    if (delivery.receive_count() == 1 && delivery.lease_left() > 0ms) ++runs_under_first_lease;
    if (runs > 1) return;
    delivery.erase().value();
    rig.run_for(2500ms);
  });
  rig.run_for(10s);
  CHECK(runs == 4);
  CHECK(runs_under_first_lease == 4);
  CHECK(queue.statistics().value().redelivered == 0);
}

TEST_CASE("the token is stopped before a lease reaches max_lease_time (S35, S65)") {
  QueueOptions options{.visibility_timeout = 2s};
  options.max_lease_time = GENERATE(2'000ms, 2'225ms);
  options.type = GENERATE(QueueType::standard, QueueType::fifo);
  if (options.type == QueueType::fifo) options.deduplication_scope = DeduplicationScope::group;
  check_token_stops_in_time(options, {});
}

TEST_CASE("a job that always outlasts its lease uses up its attempts, however it is released (S65)") {
  EachWay rig;
  const std::string_view form = GENERATE("result", "delayed result", "delivery", "batch", "receipt",
                                         "asynchronous", "asynchronous batch");
  const bool extends = GENERATE(true, false);
  INFO(rig.way << ", " << form << ", " << extends);
  const Queue queue = rig.create_orders({.visibility_timeout = 1s, .max_lease_time = 2s, .max_receives = 2});
  int runs = 0;
  const Consumer consumer(queue, {.extend = extends}, [&](const Delivery& job, const std::stop_token& stop) {
    if (++runs > 2) return done;
    for (int i = 0; i < 2'000 && !stop.stop_requested(); ++i) rig.run_for(2ms);
    if (form == "delivery") job.release().value();
    if (form == "batch") queue.release(std::span(&job, 1)).value();
    if (form == "receipt") queue.release(job.receipt()).value();
    if (form == "asynchronous") queue.release_async(job, {});
    if (form == "asynchronous batch") queue.release_async(std::span(&job, 1), {});
    return form == "delayed result" ? release_in(50ms) : release;
  });
  REQUIRE(queue.send("slow"));
  rig.run_for(20s);
  CHECK(runs == 2);
  CHECK(queue.statistics().value().parked == 1);
}

TEST_CASE("a release within the lease uses no attempt, and waits for its delay (S36, S65)") {
  EachWay rig;
  const bool is_result = GENERATE(true, false);
  INFO(rig.way << ", " << is_result);
  const Queue queue = rig.create_orders({.visibility_timeout = 1s, .max_lease_time = 5s, .max_receives = 1});
  int runs = 0;
  const Consumer consumer(queue, [&](const Delivery& job, const std::stop_token&) {
    if (++runs == 3) return done;
    rig.run_for(2s);
    if (!is_result) job.release_in(10s).value();
    return release_in(10s);
  });
  REQUIRE(queue.send("not now"));
  rig.run_for(8s);
  CHECK(runs == 1);
  rig.run_for(30s);
  CHECK(runs == 3);
  CHECK(queue.statistics().value().deleted == 1);
  CHECK(consumer.statistics().failed == 0);
}

TEST_CASE("leases are extended by their own length after the queue's was lowered (S35)") {
  EachWay rig;
  INFO(rig.way);
  const Queue queue = rig.create_orders({.visibility_timeout = 30s});
  bool is_lost = false;
  int calls = 0;
  const auto handler = [&](const Delivery& delivery, const std::stop_token& lease_lost) {
    if (delivery.body() == "quick") return;
    ++calls;
    rig.run_for(2s);
    is_lost = lease_lost.stop_requested();
  };
  const Consumer consumer(queue, {.concurrency = 2}, handler);
  REQUIRE(queue.send("quick"));
  rig.run_for(1s);
  REQUIRE(queue.statistics().value().deleted == 1);
  QueueOptions lowered = queue.options().value();
  lowered.visibility_timeout = 800ms;
  REQUIRE(rig.leading().update_queue("orders", lowered));
  REQUIRE(queue.send("slow"));
  rig.run_for(4s);
  CHECK(queue.statistics().value().deleted == 2);
  CHECK(calls == 1);
  CHECK_FALSE(is_lost);
}

TEST_CASE("a longer lease that a handler asked for is not cut short (S35)") {
  EachWay rig;
  INFO(rig.way);
  const Queue queue = rig.create_orders({.visibility_timeout = 400ms});
  Milliseconds left{0};
  const Consumer consumer(queue, [&](const Delivery& delivery) {
    CHECK(delivery.extend(60s));
    rig.run_for(600ms);
    left = delivery.lease_left();
  });
  REQUIRE(queue.send("slow"));
  rig.run_for(2s);
  CHECK(queue.statistics().value().deleted == 1);
  CHECK(left > 59s);
}

}  // namespace
}  // namespace peerq::test
