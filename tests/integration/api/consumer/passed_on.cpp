// Handlers that pass their jobs on by `send_async`, under a load that makes the node hold sends back (S61).

#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <catch2/catch_test_macros.hpp>
#include <future>
#include <string>
#include <vector>

#include "integration/support/interposed.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

/// Jobs go from `source` to `target`, where they are large. A third queue is in light use. Syncs are slow.
struct PassedOnJobs {
  static constexpr std::uint64_t jobs = 600;

  PassedOnJobs() {
    source.send_each(std::vector<Message>(jobs, Message{"job"})).value();
    faults().sync_delay = 3ms;
  }

  void pass_on() const {
    target.send_async(output, [](const Result<Sent>& sent) { sent.value(); });
  }

  /// Returns the most jobs that were ever in neither queue, as a crash at that moment would have left them.
  std::uint64_t most_missing() const {
    const auto held_by = [](const Queue& queue) {
      const QueueStatistics counts = queue.statistics().value();
      return counts.ready + counts.in_flight;
    };
    std::uint64_t most = 0;
    const auto have_all_left = [&] {
      light.send("light").value();
      const std::uint64_t waiting = held_by(source);  // first, so that no job can move past both reads
      const std::uint64_t found = waiting + held_by(target);
      if (found < jobs) most = std::max(most, jobs - found);
      return waiting == 0;
    };
    REQUIRE(eventually(have_all_left, wait_limit, 1ms));
    REQUIRE(eventually([&] { return held_by(target) == jobs; }));
    return most;
  }

  Opened opened;
  Queue source = opened.create("source");
  Queue target = opened.create("target");
  Queue light = opened.create("light");
  std::string output = std::string(30'000, 'x');
  boost::asio::thread_pool pool{2};
  FaultsUntilEnd until_end;
};

TEST_CASE_METHOD(PassedOnJobs, "S61 a consumer's delete does not overtake the send of its handler",
                 "[api][ways][every_way][not_spread]") {
  const auto handler = [this](const Delivery&) { pass_on(); };
  SECTION("with default options") {
    const Consumer consumer(source, {.concurrency = 4}, handler);
    CHECK(most_missing() == 0);
  }
  SECTION("with one handler and a prefetch") {
    const Consumer consumer(source, {.prefetch = 50}, handler);
    CHECK(most_missing() == 0);
  }
  SECTION("if the handler returns another send, so that the delete is part of a transaction (S127)") {
    const Consumer consumer(source, {.concurrency = 4}, [this](const Delivery&) {
      pass_on();
      return done_and(Transaction().send(light, "passed on"));
    });
    CHECK(most_missing() == 0);
  }
  SECTION("on an executor") {
    const auto executor = [this](Task task) { boost::asio::post(pool, std::move(task)); };
    const Consumer consumer(source, {.concurrency = 32, .executor = executor}, handler);
    CHECK(most_missing() == 0);
  }
  SECTION("if the handler returns the future of a task that sends") {
    const Consumer consumer(source, {.concurrency = 32}, [this](const Delivery&) {
      return boost::asio::post(pool, boost::asio::use_future([this] { pass_on(); }));
    });
    CHECK(most_missing() == 0);
  }
}

TEST_CASE_METHOD(PassedOnJobs, "S61 a delete does not overtake a send that another thread has made",
                 "[api][ways][every_way][not_spread]") {
  const auto work_with = [this](auto settle) {
    return std::async(std::launch::async, [this, settle] {
      for (std::uint64_t taken = 0; taken < jobs;) {
        for (const Delivery& job : source.receive({.max_messages = 100}).value()) {
          pass_on();
          settle(job);
          ++taken;
        }
      }
    });
  };
  const auto erase = [this](const Delivery& job) {
    source.erase_async(job, [](const Result<Deleted>& deleted) { deleted.value(); });
  };
  std::future<void> worker;
  SECTION("if the answer to a second send deletes") {
    worker = work_with([=, this](const Delivery& job) {
      light.send_async("passed on", [=](const Result<Sent>&) { erase(job); });
    });
  }
  SECTION("if a pool deletes") {
    worker = work_with([=, this](const Delivery& job) { boost::asio::post(pool, [=] { erase(job); }); });
  }
  CHECK(most_missing() == 0);
  worker.get();
}

}  // namespace
}  // namespace peerq::test
