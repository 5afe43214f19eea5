// What a consumer does with a failed job when the disk is full.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

TEST_CASE("a consumer retries a message that a full disk cannot reject (S94)", "[api][consumer]") {
  const TemporaryDirectory directory;
  {
    auto unlimited = Node::open({.data_dir = directory.inside("data")}).value();
    const std::vector<Message> ballast(20, Message{.body = std::string(100'000, 'x')});
    REQUIRE(unlimited.create_queue("ballast").value().send_all(ballast));
    REQUIRE(unlimited.create_queue("jobs", {.retry = {.base = 10ms}}).value().send("bad"));
    REQUIRE(unlimited.close());
  }
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 1 << 20}).value();
  const Queue queue = node.open_queue("jobs").value();
  std::atomic<errc> reported = errc::ok;
  Consumer consumer(
      queue, {.visibility_timeout = 1h, .on_error = [&](const Error& error) { reported = error.code; }},
      [](const Delivery&) { return reject("unreadable"); });
  REQUIRE(eventually([&] { return consumer.statistics().failed >= 2; }));
  CHECK(eventually([&] { return reported == errc::storage_full; }));

  REQUIRE(node.open_queue("ballast").value().purge());
  CHECK(eventually([&] { return queue.statistics().value().parked == 1; }));
}

}  // namespace
}  // namespace peerq::test
