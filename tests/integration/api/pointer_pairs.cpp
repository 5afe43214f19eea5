// A braced list of two strings must not compile as the range between two pointers.

#include <catch2/catch_test_macros.hpp>
#include <charconv>
#include <span>
#include <string>
#include <string_view>

#include "integration/support/opened.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

/// The call compiles with a pointer and a length, and not with two strings.
#define PEERQ_CHECK_REFUSES_PAIR(...)                                            \
  {                                                                              \
    const auto pair = [](auto a, auto b) { return requires { __VA_ARGS__; }; };  \
    CHECK(pair("a", std::size_t{1}));                                            \
    CHECK_FALSE(pair("a", "b"));                                                 \
    CHECK_FALSE(pair(static_cast<char*>(nullptr), static_cast<char*>(nullptr))); \
  }

/// For unevaluated operands.
template <class T>
T& some() {
  std::terminate();
}

struct IgnoresAnswer {
  template <class Answer>
  void operator()(const Answer&) const {}
};

TEST_CASE("no call of a queue takes two strings as one", "[api]"){
    PEERQ_CHECK_REFUSES_PAIR(some<Queue>().send({a, b})) PEERQ_CHECK_REFUSES_PAIR(
        some<Queue>().send({a, b}, {.priority = 1})) PEERQ_CHECK_REFUSES_PAIR(some<Queue>().request({a, b}))
        PEERQ_CHECK_REFUSES_PAIR(some<Queue>().send_request({a, b}, {})) PEERQ_CHECK_REFUSES_PAIR(
            some<Queue>().erase({a, b})) PEERQ_CHECK_REFUSES_PAIR(some<Queue>().nack({a, b}))
            PEERQ_CHECK_REFUSES_PAIR(some<Queue>().release({a, b}))
                PEERQ_CHECK_REFUSES_PAIR(some<Queue>().reject({a, b}))
                    PEERQ_CHECK_REFUSES_PAIR(some<Queue>().reject("receipt", {a, b}))
                        PEERQ_CHECK_REFUSES_PAIR(some<Queue>().reject(some<std::vector<Delivery>>(), {a, b}))
                            PEERQ_CHECK_REFUSES_PAIR(some<Queue>().extend({a, b}, Milliseconds(1)))
                                PEERQ_CHECK_REFUSES_PAIR(some<Queue>().done({a, b}, "result"))
                                    PEERQ_CHECK_REFUSES_PAIR(some<Queue>().done("receipt", {a, b}))
                                        PEERQ_CHECK_REFUSES_PAIR(some<Queue>().pause_group({a, b}))
                                            PEERQ_CHECK_REFUSES_PAIR(some<Queue>().resume_group({a, b}))
                                                PEERQ_CHECK_REFUSES_PAIR(some<Queue>().park_group({a, b}))
                                                    PEERQ_CHECK_REFUSES_PAIR(
                                                        some<Queue>().resume_parked_group({a, b}))}

TEST_CASE("no asynchronous call takes two strings as one", "[api]"){
    PEERQ_CHECK_REFUSES_PAIR(some<Queue>().send_async({a, b}, {}, IgnoresAnswer())) PEERQ_CHECK_REFUSES_PAIR(
        some<Queue>().request_async({a, b}, {}, IgnoresAnswer()))
        PEERQ_CHECK_REFUSES_PAIR(some<Queue>().send_request_async({a, b}, {}, IgnoresAnswer()))
            PEERQ_CHECK_REFUSES_PAIR(some<Queue>().done_async({a, b}, "result", {}, IgnoresAnswer()))
                PEERQ_CHECK_REFUSES_PAIR(some<Queue>().done_async("receipt", {a, b}, {}, IgnoresAnswer()))
                    PEERQ_CHECK_REFUSES_PAIR(some<Queue>().done_async(some<Delivery>(), {a, b}, {},
                                                                      IgnoresAnswer()))
                        PEERQ_CHECK_REFUSES_PAIR(some<Queue>().reject_async(some<Delivery>(), {a, b},
                                                                            IgnoresAnswer()))
                            PEERQ_CHECK_REFUSES_PAIR(async_send(some<Queue>(), {a, b}, SendOptions(),
                                                                IgnoresAnswer()))
                                PEERQ_CHECK_REFUSES_PAIR(async_request(some<Queue>(), {a, b}, {},
                                                                       IgnoresAnswer()))
                                    PEERQ_CHECK_REFUSES_PAIR(async_send_request(some<Queue>(), {a, b}, {},
                                                                                IgnoresAnswer()))
                                        PEERQ_CHECK_REFUSES_PAIR(async_done(some<Queue>(), some<Delivery>(),
                                                                            {a, b}, {}, IgnoresAnswer()))
                                            PEERQ_CHECK_REFUSES_PAIR(async_reject(some<Queue>(),
                                                                                  some<Delivery>(), {a, b},
                                                                                  IgnoresAnswer()))}

TEST_CASE("no other call that stores bytes takes two strings as one", "[api]") {
  PEERQ_CHECK_REFUSES_PAIR(some<Delivery>().done({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Delivery>().reply({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Delivery>().reject({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Transaction>().send(some<Queue>(), {a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Transaction>().publish(some<Topic>(), {a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Topic>().publish({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Topic>().publish_async({a, b}, IgnoresAnswer()))
  PEERQ_CHECK_REFUSES_PAIR(some<Queue>().done({a, b}, Bytes()))
  PEERQ_CHECK_REFUSES_PAIR(some<Transaction>().done(some<Delivery>(), {a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<TypedQueue<std::string, StringCodec>>().send({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(done_with({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Node>().add_peer({a, b}))
  PEERQ_CHECK_REFUSES_PAIR(some<Node>().remove_peer({a, b}))
  const auto sends_with_empty_options = [](auto body) {
    return requires { some<Queue>().send({body, {}}); };
  };
  CHECK_FALSE(sends_with_empty_options("body"));
}

TEST_CASE("no Asio call without options, and no typed asynchronous call, takes two strings as one", "[api]") {
  using Texts = TypedQueue<std::string, StringCodec>;
  PEERQ_CHECK_REFUSES_PAIR(async_publish(some<Topic>(), {a, b}));
  PEERQ_CHECK_REFUSES_PAIR(async_request(some<Queue>(), {a, b}, IgnoresAnswer()));
  PEERQ_CHECK_REFUSES_PAIR(async_send(some<Texts>(), {a, b}));
  PEERQ_CHECK_REFUSES_PAIR(async_send(some<Texts>(), {a, b}, some<SendOptions>()));
  PEERQ_CHECK_REFUSES_PAIR(some<Texts>().send_async({a, b}, IgnoresAnswer()));
  PEERQ_CHECK_REFUSES_PAIR(some<Texts>().send_async({a, b}, {}, IgnoresAnswer()));
}

TEST_CASE("real ranges in braces are sent, and a name that spans two strings is refused", "[api]") {
  OpenedNode opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  const std::string text = "text";
  char digits[8];
  REQUIRE(queue.send({text.data(), 2}));
  REQUIRE(queue.send({text.begin(), text.end()}));
  REQUIRE(queue.send({digits, std::to_chars(digits, digits + 8, 42).ptr}));
  std::string bodies;
  for (const auto& message : queue.peek(3).value()) bodies += message.body + " ";
  CHECK(bodies == "te text 42 ");

  const char* const first = "jobs\0more";
  const char* const second = first + 5;
  REQUIRE(opened.node.add_user("ann"));
  CHECK(opened.node.delete_queue({first, second}).error() == errc::invalid_name);
  CHECK(opened.node.declare_queue({first, second}).error() == errc::invalid_name);
  CHECK(opened.node.add_user({first, second}).error() == errc::invalid_name);
  CHECK(opened.node.grant("ann", {first, second}, Right::send).error() == errc::invalid_argument);
  CHECK(queue.remove_schedule({first, second}).error() == errc::invalid_name);
}

#undef PEERQ_CHECK_REFUSES_PAIR

}  // namespace
}  // namespace peerq::test
