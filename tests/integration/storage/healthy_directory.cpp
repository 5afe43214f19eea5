// A directory that LMDB wrote without a fault is never refused.

#include <catch2/catch_test_macros.hpp>
#include <string>

#include "peerq/backup.hpp"
#include "peerq/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("a directory opens, is backed up and passes inspection after a large backlog was drained") {
  // With this many, LMDB shortens a free list and leaves it a spare overflow page.
  constexpr int count = 207;
  const TemporaryDirectory directory;
  const std::string data = directory.inside("data");
  const auto with_queue = [&](auto use) {
    auto node = Node::open({.data_dir = data});
    if (!node) FAIL(node.error().text());
    use(node->create_queue("orders", {.max_message_size = 16 << 20}).value());
    REQUIRE(node->close());
  };
  with_queue([&](const Queue& queue) {
    for (int i = 0; i < count; ++i) REQUIRE(queue.send(std::string(200'000, 'x')));
  });
  with_queue([&](const Queue& queue) {
    for (int left = count; left > 0;) {
      for (const auto& delivery : queue.receive({.max_messages = 10}).value()) {
        REQUIRE(delivery.erase());
        --left;
      }
    }
  });
  for (std::uint64_t round = 1; round <= 5; ++round) {
    CAPTURE(round);
    with_queue([&](const Queue& queue) {
      REQUIRE(queue.send("hello"));
      CHECK(queue.statistics().value().ready == round);
    });
    CHECK(inspect(data, {.check = true}).value().damage_count == 0);
    CHECK(backup(data, directory.inside("backup" + std::to_string(round))));
  }
}

}  // namespace
}  // namespace peerq::test
