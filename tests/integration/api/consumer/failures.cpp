// A handler that fails: its message backs off, and the failure is logged.

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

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
