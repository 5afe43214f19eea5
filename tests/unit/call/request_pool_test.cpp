// The reuse of requests.

#include "call/request_pool.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace peerq::node {
namespace {

TEST_CASE("request pool: a request comes back in its initial state, with the memory of its lists") {
  RequestPool pool;
  const SharedBytes payload = SharedBytes::copy(as_bytes("body"));
  RequestPointer used = pool.take<SendRequest>();
  auto& send = used->get<SendRequest>();
  send.items.resize(1);
  send.payloads = {payload};
  send.names.keep("group");
  send.payload_bytes = RequestPool::payload_bytes_max;
  send.stage = Stage::finished;
  send.error = errc::timeout;
  send.reply.items.resize(1);
  send.done = Request::ended;
  pool.put(used);
  REQUIRE(used == nullptr);

  const auto again = pool.take<SendRequest>();
  REQUIRE(again.get() == &send);
  CHECK(again->pool == &pool);
  CHECK(again->items.empty());
  CHECK(again->items.capacity() == 1);
  CHECK(again->payloads.empty());
  CHECK(payload.use_count() == 1);
  CHECK(again->names.empty());
  CHECK(again->payload_bytes == 0);
  CHECK(again->stage == Stage::fresh);
  CHECK(again->error == errc::ok);
  CHECK(again->reply.items.empty());
  CHECK_FALSE(again->finished());
  CHECK(pool.take<SendRequest>() != again);
}

TEST_CASE("request pool: it keeps no request that is shared or large, and only a limited number") {
  RequestPool pool;
  RequestPointer request = pool.take<SendRequest>();
  RequestPointer other_owner = request;
  pool.put(request);
  CHECK(request == other_owner);
  other_owner.reset();
  request->get<SendRequest>().payload_bytes = RequestPool::payload_bytes_max + 1;
  pool.put(request);
  CHECK(request != nullptr);

  std::vector<RequestPointer> requests(RequestPool::returned_max + 1);
  for (RequestPointer& one : requests) one = pool.take<SendRequest>();
  for (RequestPointer& one : requests) pool.put(one);
  CHECK(requests[RequestPool::returned_max - 1] == nullptr);
  CHECK(requests[RequestPool::returned_max] != nullptr);
}

RequestPointer detached_send(RequestPool& pool, std::size_t items) {
  auto send = pool.take_detached<SendRequest>();
  send->items.resize(items);
  return send;
}

TEST_CASE("request pool: a recycled request releases its frame at once") {
  RequestPool pool;
  const SharedBytes frame = SharedBytes::copy(as_bytes("frame"));
  std::vector<RequestPointer> requests{detached_send(pool, 1)};
  requests[0]->source = frame;
  requests[0]->get<SendRequest>().payloads = {frame};
  requests[0]->done = Request::ended;
  pool.recycle(requests);
  CHECK(requests.empty());
  CHECK(frame.use_count() == 1);

  const auto again = pool.take_detached<SendRequest>();
  CHECK(again->items.empty());
  CHECK(again->items.capacity() == 1);
  CHECK(again->pool == nullptr);
  CHECK_FALSE(again->finished());
}

TEST_CASE("request pool: a recycled settlement is reset, and keeps the memory of its lists") {
  RequestPool pool;
  std::vector<RequestPointer> requests{pool.take_detached<SettleRequest>()};
  requests[0]->get<SettleRequest>().seals.resize(1);
  pool.recycle(requests);
  CHECK(requests.empty());

  const auto again = pool.take_detached<SettleRequest>();
  CHECK(again->seals.empty());
  CHECK(again->seals.capacity() == 1);
}

TEST_CASE("request pool: it recycles a send only if it is single and unshared, and only a limited number") {
  RequestPool pool;
  const RequestPointer shared = detached_send(pool, 1);
  std::vector<RequestPointer> requests{shared, detached_send(pool, 2), std::make_shared<SettleRequest>()};
  pool.recycle(requests);
  CHECK(shared->get<SendRequest>().items.size() == 1);
  CHECK(pool.take_detached<SendRequest>()->items.capacity() == 0);

  while (requests.size() <= RequestPool::returned_max) requests.push_back(detached_send(pool, 1));
  pool.recycle(requests);
  std::size_t kept = 0;
  while (pool.take_detached<SendRequest>()->items.capacity() != 0) ++kept;
  CHECK(kept == RequestPool::returned_max);
}

TEST_CASE("request pool: a borrowed request is reset at once, and keeps only its small lists") {
  RequestPool pool;
  const SharedBytes result = SharedBytes::copy(as_bytes("result"));
  constexpr std::size_t epochs_max = RequestPool::list_bytes_max / sizeof(std::uint32_t);
  {
    const BorrowedRequest<SettleRequest> borrowed(pool);
    SettleRequest& settle = *borrowed;
    settle.epochs.resize(epochs_max);
    settle.seals.resize(RequestPool::list_bytes_max / sizeof(std::uint64_t) + 1);
    settle.reply.items.resize(1);
    settle.results = {result};
    settle.cancelled = true;
  }
  CHECK(result.use_count() == 1);
  CHECK(pool.take<SendRequest>()->reply.items.capacity() == 0);

  const auto again = pool.take<SettleRequest>();
  CHECK(again->epochs.empty());
  CHECK(again->epochs.capacity() == epochs_max);
  CHECK(again->seals.capacity() == 0);
  CHECK(again->reply.items.capacity() == 1);
  CHECK_FALSE(again->cancelled.load());
}

TEST_CASE("request pool: a borrowed request that has another owner is left as it is") {
  RequestPool pool;
  RequestPointer other_owner;
  {
    const BorrowedRequest<SendRequest> borrowed(pool);
    other_owner = borrowed.pointer();
    other_owner->error = errc::timeout;
  }
  CHECK(other_owner->error == errc::timeout);
  CHECK(other_owner.use_count() == 1);
}

TEST_CASE("request pool: a receive releases its grants at once, and one with an attempt id is not kept") {
  RequestPool pool;
  const SharedBytes payload = SharedBytes::copy(as_bytes("body"));
  RequestPointer request = pool.take<ReceiveRequest>();
  request->reply.grants.emplace_back().payload.bytes = payload;
  pool.put(request);
  CHECK(request == nullptr);
  CHECK(payload.use_count() == 1);

  request = pool.take<ReceiveRequest>();
  CHECK(request->reply.grants.capacity() == 1);
  request->get<ReceiveRequest>().attempt_id = "attempt";
  pool.put(request);
  CHECK(request != nullptr);
}

}  // namespace
}  // namespace peerq::node
