// The maximum duration, passed to every call that takes a duration.

#include <catch2/catch_test_macros.hpp>
#include <future>
#include <thread>

#include "integration/support/awaited.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

constexpr Milliseconds for_ever = Milliseconds::max();

TEST_CASE("a receive may wait for ever", "[api][ways][every_way]") {
  Opened opened;
  auto queue = opened.create("orders");
  auto sent = soon([&] { return queue.send("late"); });
  const auto got = queue.receive({.wait = for_ever, .timeout = for_ever});
  CHECK(sent.get());
  REQUIRE(got);
  CHECK(got->size() == 1);
}

TEST_CASE("a send may take for ever, and ends as soon as it is durable", "[api][ways]") {
  Opened opened;
  auto queue = opened.create("orders");
  CHECK(queue.send("x", {.timeout = for_ever}));
  const std::vector<Message> batch{{"y", {}}};
  CHECK(queue.send_each(batch, {.timeout = for_ever}));
  const Awaited<Sent> sent;
  queue.send_async("z", {.timeout = for_ever}, sent);
  CHECK(sent.get());
}

/// Whether a handler that is running when `end` is called may finish without being told to stop.
template <class End>
bool finishes_in_peace(Opened& opened, End end) {
  auto queue = opened.create("orders");
  std::promise<void> begun;
  std::atomic<bool> told = false;
  Consumer consumer(queue, [&](const Delivery&, const std::stop_token& stop) {
    begun.set_value();
    std::this_thread::sleep_for(200ms);
    told = stop.stop_requested();
  });
  REQUIRE(queue.send("last"));
  begun.get_future().wait();
  end(consumer);
  consumer.stop();
  return !told && consumer.statistics().handled == 1;
}

TEST_CASE("a close that may take for ever lets handlers finish", "[api][consumer][ways]") {
  Opened opened;
  CHECK(finishes_in_peace(opened, [&](Consumer&) { CHECK(opened.node.close(for_ever)); }));
}

TEST_CASE("a consumer that may stop for ever lets handlers finish", "[api][consumer][ways]") {
  Opened opened;
  CHECK(finishes_in_peace(opened, [](Consumer& consumer) { consumer.stop(for_ever); }));
}

}  // namespace
}  // namespace peerq::test
