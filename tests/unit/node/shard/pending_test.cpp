#include "node/shard/intake/pending.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <memory>
#include <vector>

namespace peerq::node {
namespace {

TEST_CASE("pending requests keep their order and byte count when some are removed") {
  Pending pending;
  std::vector<std::shared_ptr<Request>> requests;
  for (std::size_t i = 0; i < 6; ++i) {
    requests.push_back(make_command(engine::Purge{}));
    pending.push(requests.back(), i + 1);
  }
  CHECK(pending.bytes().value() == 21);
  pending.remove(*requests[2]);
  pending.remove(*requests[0]);
  CHECK(pending.next(true) == requests[1].get());
  CHECK(pending.take_next() == requests[1]);
  CHECK(pending.take_next() == requests[3]);
  pending.push(requests[0], 10);
  pending.remove(*requests[5]);
  CHECK(pending.take_next() == requests[4]);
  CHECK(pending.bytes().value() == 10);
  CHECK(pending.take_next() == requests[0]);
  CHECK(pending.empty());
  CHECK(pending.bytes().value() == 0);
}

TEST_CASE("pending requests can be added and removed after the list is cleared") {
  Pending pending;
  for (int i = 0; i < 3; ++i) pending.push(make_command(engine::Purge{}), 5);
  pending.clear();
  CHECK(pending.empty());
  CHECK(pending.bytes().value() == 0);
  const auto next = make_command(engine::Purge{});
  pending.push(next, 7);
  pending.remove(*next);
  CHECK(pending.empty());
}

using PendingOrder = std::vector<RequestPointer>;

/// `session` 0 is none.
template <class T>
std::shared_ptr<T> request_for(std::uint64_t queue, std::uint64_t caller = 0, std::uint64_t session = 0) {
  auto request = std::make_shared<T>();
  request->queue = QueueId(queue);
  request->caller = caller;
  request->origin.session = SessionId(session);
  return request;
}

PendingOrder take_all_pending(Pending& pending) {
  PendingOrder order;
  while (const Request* const next = pending.next(true)) {
    order.push_back(pending.take_next());
    CHECK(order.back().get() == next);
  }
  CHECK(pending.empty());
  CHECK(pending.bytes().value() == 0);
  return order;
}

TEST_CASE("prompt requests pass the backlogs, which take turns") {
  Pending pending;
  PendingOrder sends;
  for (const std::uint64_t queue : {1U, 1U, 1U, 2U, 2U, 3U}) {
    sends.push_back(request_for<SendRequest>(queue));
    pending.push_backlog(sends.back(), 1);
  }
  CHECK(pending.next(false) == nullptr);
  const auto prompt = request_for<SendRequest>(4);
  pending.push(prompt, 1);
  CHECK(pending.next(false) == prompt.get());
  CHECK(take_all_pending(pending) ==
        PendingOrder{prompt, sends[0], sends[3], sends[5], sends[1], sends[4], sends[2]});
}

/// Whether the request passes a send to queue 1 by caller 10 in session 20. It need not follow another
/// backlog.
bool passes_backlog(const RequestPointer& request, bool is_sender_blocked = false) {
  Pending pending;
  const auto send = request_for<SendRequest>(1, 10, 20);
  const auto unrelated = request_for<SendRequest>(3, 30, 40);
  send->holds_caller = is_sender_blocked;
  pending.push_backlog(send, 1);
  pending.push_backlog(unrelated, 1);
  pending.push(request, 1);
  const PendingOrder order = take_all_pending(pending);
  const bool joins = request->kind == Kind::settle && order.at(0) != request;
  CHECK(order.at(joins ? 1 : 2) == unrelated);
  return order.at(0) == request;
}

TEST_CASE("a delete follows asynchronous sends that were coalesced with a blocking one (S61)") {
  Pending pending;
  const auto sends = request_for<SendRequest>(1, 10);
  sends->holds_caller = true;
  sends->calls = 2;
  const auto erase = request_for<SettleRequest>(2, 10);
  pending.push_backlog(sends, 1);
  pending.push(erase, 1);
  CHECK(take_all_pending(pending) == PendingOrder{sends, erase});
}

TEST_CASE("a caller's delete follows its sends in a backlog, and its sends and receives pass them") {
  CHECK_FALSE(passes_backlog(request_for<SettleRequest>(2, 10)));
  CHECK_FALSE(passes_backlog(request_for<TransactRequest>(2, 10)));
  CHECK(passes_backlog(request_for<SettleRequest>(1, 11)));
  CHECK(passes_backlog(request_for<SendRequest>(2, 10)));
  CHECK(passes_backlog(request_for<ReceiveRequest>(1, 10)));
  CHECK(passes_backlog(request_for<SettleRequest>(2, 10), true));
}

TEST_CASE("a command or a transaction follows the backlog of its queue") {
  const auto transaction = [](std::uint64_t queue) {
    auto request = request_for<TransactRequest>(2);
    request->parts.resize(2);
    request->parts[0].queue = QueueId(2);
    request->parts[1].queue = QueueId(queue);
    return request;
  };
  CHECK_FALSE(passes_backlog(transaction(1)));
  CHECK(passes_backlog(transaction(4)));
  CHECK_FALSE(passes_backlog(make_command(engine::Purge{QueueId(1)})));
  CHECK(passes_backlog(make_command(engine::Purge{QueueId(2)})));
}

TEST_CASE("S18 a session's requests and its close follow its sends in a backlog, except a client's sends") {
  CHECK_FALSE(passes_backlog(request_for<SendRequest>(2, 11, 20)));
  CHECK(passes_backlog(request_for<SendRequest>(2, 11, 21)));
  const auto of_client = request_for<SendRequest>(2, 10, 20);
  of_client->in_order = true;
  CHECK(passes_backlog(of_client));

  const auto passes = [](SessionRequest::Verb verb, std::uint64_t session) {
    const auto request = request_for<SessionRequest>(0);
    request->verb = verb;
    request->session = SessionId(session);
    return passes_backlog(request);
  };
  CHECK_FALSE(passes(SessionRequest::Verb::close, 20));
  CHECK(passes(SessionRequest::Verb::close, 21));
  CHECK(passes(SessionRequest::Verb::keep, 20));
}

TEST_CASE("S18 a session's sends keep their order across backlogs") {
  Pending pending;
  PendingOrder sends;
  for (const std::uint64_t queue : {2U, 2U, 1U, 2U}) {
    sends.push_back(request_for<SendRequest>(queue, 0, 20));
    pending.push_backlog(sends.back(), 1);
  }
  CHECK(take_all_pending(pending) == sends);
}

TEST_CASE("a delete follows a backlog however many callers that has") {
  Pending pending;
  for (std::uint64_t caller = 1; caller <= 2'000; ++caller)
    pending.push_backlog(request_for<SendRequest>(1, caller), 1);
  pending.push(request_for<SettleRequest>(2, 2'000), 1);
  CHECK(take_all_pending(pending).back()->kind == Kind::settle);
}

TEST_CASE("a flooder's deletes and receives wait in its backlog, and others still pass it") {
  Pending pending;
  const PendingOrder flooder{request_for<SendRequest>(1, 10, 20), request_for<SettleRequest>(2, 10, 20),
                             request_for<ReceiveRequest>(2, 10, 20), request_for<SettleRequest>(2, 10, 20)};
  pending.push_backlog(flooder[0], 1);
  for (std::size_t i = 1; i < flooder.size(); ++i) pending.push(flooder[i], 1);
  const auto other = request_for<SendRequest>(2, 11, 21);
  pending.push(other, 1);
  pending.remove(*flooder[3]);
  CHECK(take_all_pending(pending) == PendingOrder{other, flooder[0], flooder[1], flooder[2]});
  CHECK_FALSE(pending.has_backlogs());
}

TEST_CASE("a delete follows all backlogs with its caller's sends, and joins the longest") {
  Pending pending;
  PendingOrder sends;
  for (const std::uint64_t queue : {1U, 1U, 2U}) {
    sends.push_back(request_for<SendRequest>(queue, 10));
    pending.push_backlog(sends.back(), 1);
  }
  const auto erase = request_for<SettleRequest>(3, 10);
  const auto other = request_for<SendRequest>(3, 11);
  pending.push(erase, 1);
  pending.push(other, 1);
  CHECK(take_all_pending(pending) == PendingOrder{sends[2], other, sends[0], sends[1], erase});
}

TEST_CASE("the rest of a settlement takes turns with the sends of its queue, and a purge follows both") {
  Pending pending;
  PendingOrder sends;
  for (int i = 0; i < 3; ++i) {
    sends.push_back(request_for<SendRequest>(1, 10, 20));
    pending.push_backlog(sends.back(), 1);
  }
  const auto rest = request_for<SettleRequest>(1, 10, 20);
  pending.push_continued(rest, 1);
  SECTION("in turns") {
    CHECK(take_all_pending(pending) == PendingOrder{sends[0], rest, sends[1], sends[2]});
  }
  SECTION("before a purge") {
    const auto purge = make_command(engine::Purge{QueueId(1)});
    pending.push(purge, 1);
    CHECK(take_all_pending(pending) == PendingOrder{sends[0], sends[1], sends[2], rest, purge});
  }
}

TEST_CASE("a backlog keeps its order when requests are removed, and ends with the last one") {
  Pending pending;
  PendingOrder sends;
  for (int i = 0; i < 5; ++i) {
    sends.push_back(request_for<SendRequest>(i < 4 ? 1U : 2U, 10));
    pending.push_backlog(sends.back(), 1);
  }
  for (const std::size_t i : {2U, 0U, 4U}) pending.remove(*sends[i]);
  CHECK(pending.bytes().value() == 2);
  CHECK_FALSE(pending.has_backlog(QueueId(2)));
  PendingOrder expected{sends[1], sends[3]};
  SECTION("in its turn") {}
  SECTION("before a delete") {
    expected.push_back(request_for<SettleRequest>(2, 10));
    pending.push(expected.back(), 1);
  }
  CHECK(take_all_pending(pending) == expected);
  CHECK_FALSE(pending.has_backlogs());
}

}  // namespace
}  // namespace peerq::node
