// What a server takes on for one client: at each bound and one past it.

#include "remote/server/open_calls.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <memory>
#include <utility>

namespace peerq::remote {
namespace {

constexpr std::uint64_t one_mebibyte = 1024 * 1024;

template <class Request, class... Arguments>
std::shared_ptr<Request> call_of(std::uint64_t number, Arguments... arguments) {
  auto request = std::make_shared<Request>(arguments...);
  request->call_number = number;
  return request;
}

TEST_CASE("open calls: waiting calls do not pause reading, and their number is limited") {
  OpenCalls calls;
  std::uint64_t number = 0;
  while (number < limits::waiters_max)
    REQUIRE(
        calls.add(call_of<node::QueryOf<node::AwaitOutcome>>(++number, node::AwaitOutcome{}), true).code ==
        errc::ok);
  CHECK_FALSE(calls.is_overloaded());
  const Error refused =
      calls.add(call_of<node::QueryOf<node::AwaitOutcome>>(++number, node::AwaitOutcome{}), true);
  CHECK(refused.code == errc::limit_exceeded);
  CHECK(refused.detail == "too many waiting calls on one connection; the limit is 65536");
  CHECK(calls.remove(1) != nullptr);
  CHECK(calls.add(call_of<node::QueryOf<node::AwaitOutcome>>(number, node::AwaitOutcome{}), true).code ==
        errc::ok);
}

TEST_CASE("open calls: active calls are limited in number, and blocked sends do not count") {
  OpenCalls calls;
  for (std::uint64_t i = 1; i <= 8'192; ++i)
    CHECK(calls.add(call_of<node::SendRequest>(i), false) == errc::ok);
  CHECK_FALSE(calls.is_overloaded());
  CHECK(calls.add(call_of<node::SendRequest>(8'193), false) == errc::ok);
  CHECK(calls.is_overloaded());
  for (std::uint64_t i = 1; i <= 4'096; ++i) calls.mark_waiting(i);
  CHECK_FALSE(calls.has_drained());
  calls.mark_waiting(4'097);
  calls.mark_waiting(4'097);
  CHECK(calls.has_drained());
  for (std::uint64_t i = 1; i <= 8'193; ++i) CHECK(calls.remove(i) != nullptr);
  CHECK(calls.remove(1) == nullptr);
  CHECK(calls.has_drained());
}

TEST_CASE("open calls: active calls are limited in bytes and in number of queries") {
  OpenCalls calls;
  for (std::uint64_t i = 1; i <= 33; ++i) {
    CHECK_FALSE(calls.is_overloaded());
    auto send = call_of<node::SendRequest>(i);
    send->source = SharedBytes::allocate(one_mebibyte).first;
    CHECK(calls.add(std::move(send), false) == errc::ok);
  }
  CHECK(calls.is_overloaded());
  for (std::uint64_t i = 1; i <= 17; ++i) {
    CHECK_FALSE(calls.has_drained());
    calls.remove(i);
  }
  CHECK(calls.has_drained());
  for (std::uint64_t i = 101; i <= 133; ++i) {
    CHECK_FALSE(calls.is_overloaded());
    CHECK(calls.add(call_of<node::QueryOf<node::ReadUsage>>(i, node::ReadUsage{}), false) == errc::ok);
  }
  CHECK(calls.is_overloaded());
}

TEST_CASE("open calls: receives share what a connection can take, and each may have something") {
  OpenCalls calls;
  const auto granted_to = [&calls](std::uint64_t number, std::uint64_t wanted) {
    const auto receive = call_of<node::ReceiveRequest>(number);
    receive->max_bytes = wanted;
    CHECK(calls.add(receive, true) == errc::ok);
    return receive->max_bytes;
  };
  for (std::uint64_t i = 1; i <= 3; ++i) CHECK(granted_to(i, 64 * one_mebibyte) == 64 * one_mebibyte);
  CHECK(granted_to(4, 60 * one_mebibyte) == 60 * one_mebibyte);
  CHECK(granted_to(5, 60 * one_mebibyte) == 4 * one_mebibyte);
  CHECK(granted_to(6, 60 * one_mebibyte) == 64 * 1024);
  CHECK(granted_to(7, 10) == 10);
  for (std::uint64_t i = 1; i <= 7; ++i) calls.remove(i);
  CHECK(granted_to(8, 64 * one_mebibyte) == 64 * one_mebibyte);
}

TEST_CASE("open calls: a number is of one call at a time") {
  OpenCalls calls;
  CHECK(calls.add(call_of<node::SendRequest>(1), false) == errc::ok);
  CHECK(calls.add(call_of<node::SendRequest>(1), false).code == errc::frame_invalid);
  calls.remove(1);
  CHECK(calls.add(call_of<node::SendRequest>(1), false) == errc::ok);
}

}  // namespace
}  // namespace peerq::remote
