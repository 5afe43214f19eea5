// Stopping a consumer whose handler ignores its stop token.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <optional>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

TEST_CASE("every way of stopping warns of a handler that ignores its token", "[api][consumer]") {
  const std::string how = GENERATE("stop", "stop_async", "destructor", "close");
  INFO(how);
  LoggedNode opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  const std::string warning =
      "queue jobs: the handler of message " + to_string(queue.send("job").value().id) + " is still running";
  Latch began(1);
  std::optional<Consumer> consumer(std::in_place, queue, [&](const Delivery&) {
    began.count_down();
    (void)eventually([&] { return opened.log->count(LogLevel::warning, warning) > 0; });
  });
  began.wait();
  if (how == "stop") consumer->stop(10ms);
  if (how == "stop_async") consumer->stop_async(10ms, [](const Result<void>&) {});
  if (how == "destructor") consumer.reset();
  if (how == "close") (void)opened.node.close(400ms);
  CHECK(eventually([&] { return opened.log->count(LogLevel::warning, warning) > 0; }));
}

TEST_CASE("stop_within returns at its deadline, and the handler's result still counts",
          "[api][consumer][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  const std::string id = to_string(queue.send("job").value().id);
  Latch began(1);
  Latch may_finish(1);
  Consumer consumer(queue, [&](const Delivery&) {
    began.count_down();
    may_finish.wait();
  });
  began.wait();
  const Error error = consumer.stop_within(50ms).error();
  CHECK(error == errc::timeout);
  CHECK(error.detail == "queue jobs: the handler of message " + id + " is still running");
  CHECK(queue.statistics().value().in_flight == 1);
  may_finish.count_down();
  CHECK(consumer.stop_within(Milliseconds::max()));
  CHECK(queue.statistics().value().deleted == 1);
}

TEST_CASE("stop_within stops the tokens after the grace and settles the messages", "[api][consumer][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  REQUIRE(queue.send("job"));
  Latch began(1);
  Consumer consumer(queue, [&](const Delivery&, const std::stop_token& stop) {
    began.count_down();
    await_stop(stop);
  });
  began.wait();
  CHECK(consumer.stop_within(wait_limit, 10ms));
  CHECK(queue.statistics().value().ready == 1);
}

}  // namespace
}  // namespace peerq::test
