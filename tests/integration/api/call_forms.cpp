// The short forms of calls work, and the forms with all arguments keep their meaning.

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {
namespace call_forms {

using Bodies = std::vector<std::string>;
using Texts = TypedQueue<std::string, StringCodec>;

Bodies take_bodies(const Queue& queue) {
  const auto deliveries = queue.receive_and_delete({.max_messages = 100}).value();
  Bodies bodies;
  for (const Delivery& delivery : deliveries) bodies.emplace_back(delivery.body());
  return bodies;
}

struct AnyAnswer {
  void operator()(const auto&) const {}
};

template <class Body>
concept Sendable = requires(Queue queue, Body body) { queue.send(body); };
static_assert(Sendable<std::span<std::byte, 2>> && !Sendable<std::vector<int>> &&
              !Sendable<const std::byte*> && !Sendable<std::vector<bool>> && !Sendable<std::array<char, 8>>);

// The success of a call that does not say `each` means that everything was stored (S14).
template <class Target>
concept TakesBatchUnderPlainName =
    requires(Target target, std::vector<Message> batch) { target.send(batch); } ||
    requires(Target target, std::vector<Message> batch) { target.send_async(batch, AnyAnswer()); } ||
    requires(Target target, std::vector<Message> batch) { target.publish_batch(batch); } ||
    requires(Target target, std::vector<Message> batch) { target.publish_batch_async(batch, AnyAnswer()); };
static_assert(!TakesBatchUnderPlainName<Queue> && !TakesBatchUnderPlainName<Topic>);

template <class Second>
concept SendableInBraces = requires(Queue queue, Second second) {
  queue.send_async({"a", second}, AnyAnswer());
};
static_assert(SendableInBraces<std::size_t> && !SendableInBraces<const char*>);

template <class Answer>
concept AnswersSend = requires(Queue queue, Answer answer) { queue.send_async("a", answer); };
static_assert(AnswersSend<void (*)(Result<Sent>)> && !AnswersSend<void (*)()> && !AnswersSend<SendOptions>);

/// A range of bytes with its own conversion to `Text`.
template <class Text>
struct PaddedText : std::array<char, 8> {
  operator Text() { return data(); }  // NOLINT(google-explicit-constructor)
};

TEST_CASE("a span, vector or array of bytes is sent whole", "[api]") {
  Opened opened;
  const Queue queue = opened.node.create_queue("jobs").value();
  const std::string expected("a\0\xff", 3);
  std::vector<std::uint8_t> bytes(expected.begin(), expected.end());
  REQUIRE(queue.send(bytes));
  REQUIRE(queue.send(std::span(bytes), {}));
  REQUIRE(queue.send(peerq::as_bytes(expected)));
  REQUIRE(queue.send(std::vector{'a', '\0', '\xff'}));
  REQUIRE(queue.send_request(bytes, {.timeout = std::chrono::hours(1)}));
  REQUIRE(opened.node.transact(Transaction().send(queue, bytes)));
  CHECK(take_bodies(queue) == Bodies(6, expected));

  REQUIRE(queue.send(Bytes(), {.reply_to = "jobs"}));
  const Delivery empty = queue.receive_and_delete().value().at(0);
  CHECK(empty.body().empty());
  REQUIRE(empty.reply(bytes));
  CHECK(take_bodies(queue) == Bodies{expected});

  const Consumer echo(queue, [](const Delivery& request) { return done_with(std::string(request.body())); });
  CHECK(queue.request(bytes).value().result == expected);
}

TEST_CASE("a body that converts to text is not sent as a range of bytes", "[api]") {
  Opened opened;
  const Queue queue = opened.node.create_queue("jobs").value();
  char buffer[8] = "ab";
  REQUIRE(queue.send("ab"));
  REQUIRE(queue.send(buffer, {}));
  REQUIRE(queue.send({"abc", 2}));
  REQUIRE(queue.send(PaddedText<std::string_view>{{{'a', 'b'}}}));
  REQUIRE(opened.node.transact(Transaction().send(queue, PaddedText<std::string>{{{'a', 'b'}}})));
  CHECK(take_bodies(queue) == Bodies(5, "ab"));
}

TEST_CASE("send_async takes generic lambdas and empty braces, with and without options", "[api]") {
  std::atomic<std::size_t> answered = 0;
  Opened opened;
  const Queue queue = opened.node.create_queue("jobs").value();
  const std::vector<Message> batch{{.body = "a"}};
  const std::array bytes{std::byte{'a'}};
  // Neither compiles for the result of the other.
  const auto of_one = [&](const auto& sent) { answered += sent.value().deduplicated ? 0U : 1U; };
  const auto of_batch = [&](const auto& sent) { answered += sent.value().size(); };

  queue.send_async("a", {}, {});
  queue.send_async("a", SendOptions(), {});
  queue.send_async(bytes, {}, {});
  queue.send_each_async(batch, BatchOptions(), {});
  queue.request_async(bytes, {}, {});
  queue.send_request_async(bytes, {.timeout = std::chrono::hours(1)}, of_one);
  queue.send_async("a", {}, of_one);
  queue.send_async("a", {}, of_one, {});
  queue.send_async(bytes, {.correlation_id = "c"}, of_one);
  queue.send_each_async(batch, {}, of_batch);

  queue.send_async("a", of_one);
  queue.send_async({"ab", 1}, of_one);
  queue.send_async(bytes, of_one, RunOn::any_thread);
  queue.send_each_async(batch, of_batch);
  queue.send_each_async(std::span(batch), of_batch, RunOn::any_thread);
  queue.send_async(std::string("a"), UniqueFunction<void(Result<Sent>)>(of_one));
  REQUIRE(eventually([&] { return answered == 11 && queue.statistics().value().sent == 16; }));
  CHECK(take_bodies(queue) == Bodies(16, "a"));
}

/// Returns the result with which `handler` answers the request "job".
template <class F>
std::string result_of(const Texts& texts, F handler) {
  const Consumer consumer = texts.consume(std::move(handler));
  return texts.queue().request("job").value().result;
}

/// Its second form must not even be instantiated.
struct ValueOrMore {
  Outcome operator()(const std::string&) const { return done_with("value"); }
  auto operator()(const std::string&, const auto& other) const { return other.no_such_member; }
};

TEST_CASE("a typed handler may take the value and the delivery, and that form is tried last", "[api]") {
  Opened opened;
  const Texts texts(opened.node.create_queue("jobs").value());
  const auto both = [](const auto& value, const auto& delivery) {
    return done_with(value + std::to_string(delivery.receive_count()));
  };
  const auto any = [](const auto&... arguments) { return done_with(std::to_string(sizeof...(arguments))); };
  CHECK(result_of(texts, both) == "job1");
  CHECK(result_of(texts, any) == "3");
  CHECK(result_of(texts, ValueOrMore()) == "value");

  const Consumer with_options = texts.consume({}, both);
  CHECK(texts.queue().request("next").value().result == "next1");
}

}  // namespace call_forms
}  // namespace
}  // namespace peerq::test
