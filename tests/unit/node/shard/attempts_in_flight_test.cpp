#include "node/shard/intake/intake.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::node {
namespace {

std::shared_ptr<ReceiveRequest> receive(const std::string& attempt_id) {
  auto request = std::make_shared<ReceiveRequest>();
  request->queue = QueueId(1);
  request->attempt_id = attempt_id;
  request->stage = Stage::proposed;
  return request;
}

TEST_CASE("S21 an attempt is in flight as long as one of its receives is, whichever ends first") {
  AttemptsInFlight attempts;
  auto first = receive("a");
  auto repeat = receive("a");
  attempts.add(first);
  attempts.add(repeat);
  repeat.reset();
  CHECK(attempts.has(QueueId(1), "a"));
  CHECK_FALSE(attempts.has(QueueId(2), "a"));
  CHECK_FALSE(attempts.has(QueueId(1), "b"));
  first->stage = Stage::waiting;
  CHECK_FALSE(attempts.has(QueueId(1), "a"));
  first.reset();
  for (int i = 0; i < 5'000; ++i) attempts.add(receive(std::to_string(i)));
  CHECK_FALSE(attempts.has(QueueId(1), "4999"));
}

TEST_CASE("S21 a receive that is proposed repeatedly is recorded once") {
  AttemptsInFlight attempts;
  const auto waiter = receive("a");
  for (int i = 0; i < 5'000; ++i) attempts.add(waiter);
  CHECK(attempts.size() == 1);
}

}  // namespace
}  // namespace peerq::node
