// What a client makes of a server's answers.

#include "remote/client/calls.hpp"

#include <catch2/catch_test_macros.hpp>
#include <utility>

namespace peerq::remote {
namespace {

errc taken(std::vector<engine::WeightedQueue> several, QueueId granted, std::size_t proofs = 1) {
  node::ReceiveRequest request;
  request.queue = several.empty() ? QueueId(1) : QueueId(0);
  request.several = std::move(several);
  port::Answer answer;
  answer.reply.grants.emplace_back().queue = granted;
  answer.proofs.resize(proofs);
  take_answer(request, std::move(answer), ServerTime());
  return request.error.code;
}

TEST_CASE("a server that gives messages of a queue nobody asked for is told from a good one") {
  CHECK(taken({}, QueueId(1)) == errc::ok);
  CHECK(taken({}, QueueId(2)) == errc::frame_invalid);
  CHECK(taken({{.queue = QueueId(3)}, {.queue = QueueId(4)}}, QueueId(4)) == errc::ok);
  CHECK(taken({{.queue = QueueId(3)}, {.queue = QueueId(4)}}, QueueId(5)) == errc::frame_invalid);
  CHECK(taken({}, QueueId(1), 0) == errc::frame_invalid);
}

}  // namespace
}  // namespace peerq::remote
