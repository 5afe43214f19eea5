// Batch calls whose one result says whether every item succeeded.

#include <catch2/catch_test_macros.hpp>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

TEST_CASE("send_all fails and stores nothing unless all messages fit (S14)", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs", {.max_message_size = 5, .max_messages = 4}).value();
  const std::vector<Message> three{{"a"}, {"b"}, {"c"}};
  const std::vector<Sent> sent = queue.send_all(three).value();
  REQUIRE(sent.size() == 3);
  CHECK(queue.get(sent[2].id).value().body == "c");

  CHECK(queue.send_all(three).error() == errc::queue_full);
  CHECK(queue.send_all(std::vector<Message>{{"d"}, {"too long"}}).error() == errc::message_too_large);
  CHECK(queue.statistics().value().ready == 3);

  const Error partial = all_succeeded(queue.send_each(three)).error();
  CHECK(partial == errc::queue_full);
  CHECK(partial.detail.starts_with("1 of 3 items succeeded; item 1: "));
  CHECK(queue.statistics().value().ready == 4);
}

TEST_CASE("all_succeeded reports a failed item of a settling batch", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  REQUIRE(queue.send_all(std::vector<Message>{{"a"}, {"b"}}));
  const auto deliveries = queue.receive({.max_messages = 2}).value();
  CHECK(all_succeeded(queue.extend(deliveries, std::chrono::minutes(1))).value().size() == 2);
  REQUIRE(deliveries[1].release());
  REQUIRE(queue.receive().value().size() == 1);
  CHECK(all_succeeded(queue.erase(deliveries)).error() == errc::stale_receipt);
  CHECK(queue.statistics().value().deleted == 1);
  CHECK(all_succeeded(queue.erase(std::span<const Delivery>())).error() == errc::invalid_argument);
}

TEST_CASE("all_succeeded does not hide an unknown outcome behind an earlier failure", "[api]") {
  const std::vector<Result<Sent>> items{errc::queue_full, Sent(), errc::outcome_unknown, errc::storage_full};
  CHECK(all_succeeded<Sent>(items).error() == errc::outcome_unknown);
}

}  // namespace
}  // namespace peerq::test
