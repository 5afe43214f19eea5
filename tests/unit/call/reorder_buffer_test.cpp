#include "call/reorder_buffer.hpp"

#include <catch2/catch_test_macros.hpp>
#include <vector>

namespace peerq::node {
namespace {

std::shared_ptr<SendRequest> send_of(std::uint64_t arrival, std::size_t bytes,
                                     SteadyTime deadline = SteadyTime::never()) {
  auto send = std::make_shared<SendRequest>();
  send->arrival = arrival;
  send->payload_bytes = bytes;
  send->deadline = deadline;
  return send;
}

std::vector<std::uint64_t> arrivals(const std::vector<RequestPointer>& requests) {
  std::vector<std::uint64_t> out;
  for (const auto& request : requests) out.push_back(request->arrival);
  return out;
}

TEST_CASE("sends leave the reorder buffer in the order in which they first reached the peer (S61)") {
  ReorderBuffer buffer;
  const auto third = send_of(3, 30);
  for (const auto& send : {send_of(5, 50), third, send_of(1, 10), send_of(4, 40)}) buffer.add(send);
  CHECK(buffer.bytes().value() == 130);
  CHECK(third->stage == Stage::held);
  CHECK(buffer.remove(*third) == third);
  CHECK(buffer.bytes().value() == 100);
  CHECK(arrivals(buffer.take_all()) == std::vector<std::uint64_t>{1, 4, 5});
  CHECK(buffer.empty());
  CHECK(buffer.bytes().value() == 0);
}

TEST_CASE("the reorder buffer releases expired requests and reports the next deadline") {
  ReorderBuffer buffer;
  buffer.add(send_of(1, 1, SteadyTime{30}));
  buffer.add(send_of(2, 1, SteadyTime{10}));
  buffer.add(send_of(3, 1, SteadyTime{20}));
  SteadyTime next = SteadyTime::never();
  CHECK(arrivals(buffer.take_late(SteadyTime{10}, next)) == std::vector<std::uint64_t>{2});
  CHECK(next == SteadyTime{20});
  CHECK(arrivals(buffer.take_late(SteadyTime{40}, next)) == std::vector<std::uint64_t>{1, 3});
  CHECK(buffer.empty());
}

TEST_CASE("only requests that send messages keep their order, not a transaction that only deletes") {
  CHECK(sends_messages(SendRequest()));
  CHECK_FALSE(sends_messages(SettleRequest()));
  TransactRequest transact;
  transact.parts.emplace_back();
  CHECK_FALSE(sends_messages(transact));
  transact.parts.emplace_back().sends.items.emplace_back();
  CHECK(sends_messages(transact));
}

}  // namespace
}  // namespace peerq::node
