// No timed wait may depend on the wall clock. Here the process sees a later time than the kernel, which has
// the same effect on a wait as a step of the clock back while it lasts.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <latch>

#include "peerq/peerq.hpp"
#include "properties/soak/progress/clocks.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("a step back does not delay the timers of a spread queue") {
  progress::set_wall_clock_error(2h);
  const TemporaryDirectory directory("timers");
  Node node = Node::open({.data_dir = directory.path()}).value();
  const Queue queue = node.create_queue("jobs", {.placement = QueuePlacement::spread}).value();
  queue.send("later", {.delay = 100ms}).value();

  const auto deliveries = queue.receive({.wait = 20s}).value();

  REQUIRE(deliveries.size() == 1);
  CHECK(deliveries[0].body() == "later");
}

TEST_CASE("a step back does not extend the time limit of a stop") {
  progress::set_wall_clock_error(2h);
  Node node = Node::open_in_memory().value();
  const Queue queue = node.declare_queue("jobs").value();
  queue.send("slow").value();
  std::latch has_begun(1);
  std::latch may_end(1);
  Consumer consumer(queue, {}, [&](const Delivery&) {
    has_begun.count_down();
    may_end.wait();
    return done;
  });
  has_begun.wait();

  CHECK(consumer.stop_within(50ms).error() == errc::timeout);
  may_end.count_down();
}

}  // namespace
}  // namespace peerq::test
