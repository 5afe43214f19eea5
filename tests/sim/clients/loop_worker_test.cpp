// The loops of C and Python, which may pause or end at any point, in virtual time.

#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

#include "consumer/loop_worker.hpp"
#include "peerq/peerq.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::loop_worker {
namespace {

using detail::LoopPtr;
using Answer = std::shared_ptr<std::optional<Result<detail::LoopJob>>>;

struct Loops : NodeRig {
  Loops(const QueueOptions& queue, std::uint32_t prefetch)
      : NodeRig({.disk = {.log_sync = {1ms, 1ms}}}),
        jobs(create("jobs", queue)),
        worker(std::make_shared<detail::LoopWorker>(detail::with_consumer_role(jobs),
                                                    detail::WorkerOptions{.prefetch = prefetch})) {}
  ~Loops() {
    worker->stop();
    run_for(100ms);
  }

  static LoopPtr open(Milliseconds wait = 0ms) {
    return std::make_shared<detail::JobLoop>(detail::LoopOptions{.wait = wait, .is_worker = true});
  }
  Answer ask(const LoopPtr& loop, std::stop_token stop = {}) const {
    auto answer = std::make_shared<Answer::element_type>();
    worker->next(loop, std::move(stop), [answer](Result<detail::LoopJob> job) { *answer = std::move(job); });
    return answer;
  }
  /// Requires that the answer is a job.
  Delivery job_of(const Answer& answer) {
    REQUIRE(run_until([&] { return answer->has_value(); }));
    const detail::HeldPtr held = answer->value_or(errc::timeout).value().held;
    REQUIRE(held != nullptr);
    return held->delivery;
  }
  Delivery next(const LoopPtr& loop) { return job_of(ask(loop)); }
  std::uint64_t leased() const { return jobs.statistics().value().in_flight; }

  Queue jobs;
  std::shared_ptr<detail::LoopWorker> worker;
};

TEST_CASE("S42 a loop that does not wait for its delete gets the next job of the group that it holds") {
  Loops rig({.type = QueueType::fifo}, 4);
  REQUIRE(rig.jobs.send("first", {.group_id = "other"}));
  for (const char* body : {"1", "2", "3"}) REQUIRE(rig.jobs.send(body, {.group_id = "group"}));
  const LoopPtr loop = Loops::open();
  Delivery job = rig.next(loop);
  rig.run_for(10ms);
  REQUIRE(rig.leased() == 4);
  for (const char* body : {"1", "2", "3"}) {
    rig.worker->erase(loop, job, [](const Error& error) { CHECK(error == errc::ok); });
    job = rig.next(loop);
    CHECK(job.body() == body);
  }
}

TEST_CASE("S65 a loop that has paused gets no prefetched job whose lease has ended") {
  Loops rig({.visibility_timeout = 1s, .max_lease_time = 1s}, 1);
  for (const char* body : {"first", "second"}) REQUIRE(rig.jobs.send(body));
  const LoopPtr loop = Loops::open();
  const Delivery first = rig.next(loop);
  rig.worker->erase(loop, first, [](const Error&) {});
  rig.run_for(10ms);
  REQUIRE(rig.leased() == 1);
  rig.run_for(3s);
  CHECK(rig.next(loop).lease_left() > 900ms);
}

TEST_CASE("S71 a job that must run alone does not wait for a loop that has settled its job and paused") {
  Loops rig({.max_receives = 2}, 0);
  for (const char* body : {"last", "settled"}) REQUIRE(rig.jobs.send(body));
  const Delivery last = rig.jobs.receive().value().at(0);
  const LoopPtr paused = Loops::open();
  REQUIRE(rig.next(paused).erase());
  REQUIRE(last.extend(1ms));
  rig.run_for(10ms);
  CHECK(rig.next(Loops::open()).body() == "last");
}

TEST_CASE("S93 a flush waits for the receive of a call that was stopped, and spares that of another") {
  const bool is_stopped = GENERATE(false, true);
  Loops rig({}, 0);
  REQUIRE(rig.jobs.send("job"));
  std::stop_source stop;
  bool is_flushed = false;
  rig.scheduler().after(500us, [&] {  // during the sync of the lease
    if (is_stopped) stop.request_stop();
    CHECK(rig.worker->flush() == is_stopped);
    rig.worker->after_flush([&is_flushed] { is_flushed = true; });
  });
  const Answer answer = rig.ask(Loops::open(20s), stop.get_token());
  REQUIRE(rig.run_until([&] { return is_flushed && answer->has_value(); }));
  CHECK(rig.leased() == (is_stopped ? 0 : 1));
  CHECK(rig.jobs.statistics().value().received == 1);
}

}  // namespace
}  // namespace peerq::test::loop_worker
