// Settling batches of receipts.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>
#include <vector>

#include "integration/support/acting_user.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {
namespace {

std::string receipt_of_new_message(const Queue& queue) {
  queue.send("body").value();
  return await_delivery(queue).receipt();
}

TEST_CASE("api receipt batches: a bad receipt fails only its item", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", {.visibility_timeout = 1h});
  const std::string foreign = receipt_of_new_message(opened.create("other"));
  const std::string stale = receipt_of_new_message(queue);
  queue.release(stale).value();
  const std::string first = await_delivery(queue).receipt();
  const std::string second = receipt_of_new_message(queue);

  CHECK(erase_by_receipts(queue, {"junk", stale, first, foreign, second}).value() ==
        ItemCodes{errc::invalid_receipt, errc::stale_receipt, errc::ok, errc::invalid_receipt, errc::ok});
  CHECK(queue.statistics().value().deleted == 2);
  CHECK(erase_by_receipts(queue, {""}).value() == ItemCodes{errc::invalid_receipt});
  CHECK(erase_by_receipts(queue, {}).error() == errc::invalid_argument);
  std::vector<std::string> many(limits::batch_max, first);
  CHECK(erase_by_receipts(queue, many).value() == ItemCodes(limits::batch_max, errc::ok));
  many.push_back(first);
  CHECK(erase_by_receipts(queue, many).error() == errc::batch_too_large);
}

TEST_CASE("api receipt batches: each extension has its own duration, and 0 counts the receive",
          "[api][ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", {.visibility_timeout = 10min});
  const MessageId kept = queue.send("kept").value().id;
  const std::string longer = await_delivery(queue).receipt();
  const std::string returned = receipt_of_new_message(queue);

  CHECK(extend_by_receipts(queue, {{longer, -1ms}, {longer, 2h}, {"junk", 1s}, {returned, 0ms}}).value() ==
        ItemCodes{errc::invalid_argument, errc::ok, errc::invalid_receipt, errc::ok});
  CHECK(queue.get(kept).value().lease_left > 1h);
  const auto again = queue.receive({.max_messages = 10}).value();
  REQUIRE(again.size() == 1);
  CHECK(again[0].receive_count() == 2);
}

}  // namespace
}  // namespace peerq::test
