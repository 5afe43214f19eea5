// A handler that fails: its message backs off, and the failure is logged.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

TEST_CASE("a failing message backs off on a queue without a retry policy", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("bad"));
  for (int i = 0; i < 10; ++i) REQUIRE(queue.send("good"));
  std::vector<std::chrono::steady_clock::time_point> attempts;
  std::atomic<int> failures = 0;
  Consumer consumer(queue, [&](const Delivery& delivery) {
    if (delivery.body() == "good") return;
    attempts.push_back(std::chrono::steady_clock::now());
    ++failures;
    throw std::runtime_error("boom");
  });
  CHECK(eventually([&] { return queue.statistics().value().deleted == 10 && failures >= 2; }));
  consumer.stop();
  // 1 s, less up to a fifth of jitter and the rounding of timestamps.
  REQUIRE(attempts.size() >= 2);
  CHECK(attempts[1] - attempts[0] >= 795ms);
}

TEST_CASE("a retry policy set while a consumer runs replaces its backoff", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  Consumer consumer(queue, [](const Delivery&) { return retry(); });
  REQUIRE(opened.node.update_queue("jobs", QueueOptions{.retry = {.base = 1h, .cap = 1h}}));
  REQUIRE(queue.send("bad"));
  REQUIRE(eventually([&] { return consumer.statistics().failed == 1; }));
  consumer.stop();
  CHECK(queue.receive().value().empty());
  CHECK(queue.list().value().messages.at(0).due_at > std::chrono::system_clock::now() + 30min);
}

TEST_CASE("a handler's failure is logged", "[api][consumer]") {
  LoggedNode opened;
  auto queue = opened.node.create_queue("jobs").value();
  const MessageId id = queue.send("bad").value().id;
  Consumer consumer(queue, [](const Delivery&) { throw std::runtime_error("boom"); });
  REQUIRE(eventually([&] { return consumer.statistics().failed >= 1; }));
  consumer.stop();
  CHECK_THAT(opened.log->warnings(),
             Catch::Matchers::ContainsSubstring("queue jobs: the handler failed on attempt 1 of message " +
                                                to_string(id) + ": boom"));
}

}  // namespace
}  // namespace peerq::test
