// The short forms of calls work, and the forms with all arguments keep their meaning.

#include <array>
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <list>
#include <memory_resource>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {
namespace call_forms {

using Bodies = std::vector<std::string>;
using Texts = TypedQueue<std::string, StringCodec>;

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
concept SendableInBraces =
    requires(Queue queue, Second second) { queue.send_async({"a", second}, AnyAnswer()); };
static_assert(SendableInBraces<std::size_t> && !SendableInBraces<const char*>);

template <class Answer>
concept AnswersSend = requires(Queue queue, Answer answer) { queue.send_async("a", answer); };
static_assert(AnswersSend<void (*)(Result<Sent>)> && !AnswersSend<void (*)()> && !AnswersSend<SendOptions>);

/// A range of bytes with its own conversion to `Text`.
template <class Text>
struct PaddedText : std::array<char, 8> {
  operator Text() { return data(); }  // NOLINT(google-explicit-constructor)
};

/// A type of the application that is no range.
template <class To>
struct ConvertsTo {
  operator To() const { return value; }  // NOLINT(google-explicit-constructor)
  To value;
};

/// The direct initialization of a `std::string_view` could take either conversion.
struct ViewOrPointer {
  operator std::string_view() && { return "ab"; }   // NOLINT(google-explicit-constructor)
  operator const char*() const { return "wrong"; }  // NOLINT(google-explicit-constructor)
};

// A view of what these return would dangle, or would have to guess its length.
static_assert(!Sendable<ConvertsTo<std::string>> && !Sendable<ConvertsTo<const char*>> &&
              !Sendable<std::list<char>> && !Sendable<const unsigned char*> && !Sendable<char> &&
              !Sendable<std::nullptr_t>);

// It is passed in two registers, like a string view.
static_assert(std::is_trivially_copyable_v<BodyView> && sizeof(BodyView) == sizeof(std::string_view));

/// A queue that is the subscriber of a topic, and the `reply_to` of a delivery.
struct Targets {
  Targets() { queue.send("question", {.reply_to = "jobs"}).value(); }

  Bodies take(std::size_t count) const {
    eventually([&] { return queue.statistics().value().ready >= count; });
    return drain_bodies(queue);
  }

  Opened opened;
  Topic topic = opened.node.declare_topic("news").value();
  Queue queue = topic.subscribe("jobs").value();
  RequestOptions for_an_hour{.timeout = std::chrono::hours(1)};
};

/// Passes the argument, which may be a list in braces, to each call that takes a view of a body.
#define PEERQ_CHECK_SENDS(expected, ...)                                                          \
  static_assert(std::is_same_v<decltype(to.queue.request(__VA_ARGS__)), Result<RequestOutcome>>); \
  to.queue.send(__VA_ARGS__).value();                                                             \
  to.queue.send_request(__VA_ARGS__, to.for_an_hour).value();                                     \
  to.topic.publish(__VA_ARGS__).value();                                                          \
  question.reply(__VA_ARGS__).value();                                                            \
  to.queue.send_async(__VA_ARGS__, AnyAnswer());                                                  \
  to.queue.send_async(__VA_ARGS__, {}, AnyAnswer());                                              \
  to.queue.request_async(__VA_ARGS__, to.for_an_hour, AnyAnswer());                               \
  to.queue.send_request_async(__VA_ARGS__, to.for_an_hour, AnyAnswer());                          \
  to.topic.publish_async(__VA_ARGS__, AnyAnswer());                                               \
  to.topic.publish_async(__VA_ARGS__, {}, AnyAnswer());                                           \
  CHECK(to.take(10) == Bodies(10, expected))

TEST_CASE("every send takes what converts to a string view", "[api]") {
  const Targets to;
  const Delivery question = to.queue.receive_and_delete().value().at(0);
  const char* const pointer = "ab";
  char buffer[8] = "ab";
  const std::string with_nul("a\0b", 3);
  PEERQ_CHECK_SENDS("ab", "ab");
  PEERQ_CHECK_SENDS("ab", pointer);
  PEERQ_CHECK_SENDS("ab", buffer);
  PEERQ_CHECK_SENDS("ab", &buffer[0]);
  PEERQ_CHECK_SENDS(with_nul, with_nul);
  PEERQ_CHECK_SENDS(with_nul, std::string_view(with_nul));
  PEERQ_CHECK_SENDS(std::string(100, 't'), std::string(100, 't'));
  PEERQ_CHECK_SENDS("ab", std::pmr::string("ab"));
  PEERQ_CHECK_SENDS("ab", ConvertsTo<std::string_view>{"ab"});
  PEERQ_CHECK_SENDS("ab", ViewOrPointer());
  PEERQ_CHECK_SENDS("ab", PaddedText<std::string_view>{{{'a', 'b'}}});
}

TEST_CASE("every send takes what converts to a span of bytes", "[api]") {
  const Targets to;
  const Delivery question = to.queue.receive_and_delete().value().at(0);
  const std::string expected("a\0\xff", 3);
  std::vector<std::uint8_t> bytes(expected.begin(), expected.end());
  const unsigned char built_in[] = {'a', 0, 255};
  PEERQ_CHECK_SENDS(expected, bytes);
  PEERQ_CHECK_SENDS(expected, built_in);
  PEERQ_CHECK_SENDS(expected, std::span(bytes));
  PEERQ_CHECK_SENDS(expected, std::span(built_in));
  PEERQ_CHECK_SENDS(expected, std::span(expected));
  PEERQ_CHECK_SENDS(expected, peerq::as_bytes(expected));
  PEERQ_CHECK_SENDS(expected, std::vector{'a', '\0', '\xff'});
  PEERQ_CHECK_SENDS(expected, std::array{std::byte{'a'}, std::byte{0}, std::byte{255}});
  PEERQ_CHECK_SENDS(expected, ConvertsTo<Bytes>{peerq::as_bytes(expected)});
  PEERQ_CHECK_SENDS("", Bytes());
  PEERQ_CHECK_SENDS(std::string("ab") + std::string(6, '\0'), PaddedText<std::string>{{{'a', 'b'}}});
}

TEST_CASE("every send takes the lists in braces that make a string view", "[api]") {
  const Targets to;
  const Delivery question = to.queue.receive_and_delete().value().at(0);
  const std::string text = "abc";
  const std::vector<std::uint8_t> bytes{'a', 'b'};
  char buffer[8] = "abc";
  PEERQ_CHECK_SENDS("abc", {"abc"});
  PEERQ_CHECK_SENDS("abc", {text});
  PEERQ_CHECK_SENDS("ab", {bytes});
  PEERQ_CHECK_SENDS("abc", {ConvertsTo<const char*>{"abc"}});
  PEERQ_CHECK_SENDS("ab", {"abc", 2});
  PEERQ_CHECK_SENDS("", {"abc", 0});
  PEERQ_CHECK_SENDS("abc", {text.data(), text.size()});
  PEERQ_CHECK_SENDS("abc", {text.begin(), text.end()});
  PEERQ_CHECK_SENDS("ab", {buffer, buffer + 2});

  to.queue.send({}, {.priority = 1}).value();
  to.queue.send_async({}, SendOptions(), AnyAnswer());
  to.queue.send_request({}, to.for_an_hour).value();
  to.topic.publish({}).value();
  question.reply({}).value();
  CHECK(to.take(5) == Bodies(5, ""));
}

#undef PEERQ_CHECK_SENDS

#define PEERQ_CHECK_ADDS(expected, ...)                                                                      \
  to.opened.node.transact(Transaction().send(to.queue, __VA_ARGS__).publish(to.topic, __VA_ARGS__)).value(); \
  CHECK(drain_bodies(to.queue) == Bodies(2, expected))

TEST_CASE("a transaction takes bytes, and whatever makes a string", "[api]") {
  Targets to;
  drain_bodies(to.queue);
  const std::string text = "abc";
  const std::list<char> letters{'a', 'b'};
  const std::vector<std::uint8_t> bytes{'a', 'b'};
  PEERQ_CHECK_ADDS("ab", "ab");
  PEERQ_CHECK_ADDS("abc", text.c_str());
  PEERQ_CHECK_ADDS("abc", text);
  PEERQ_CHECK_ADDS("ab", text.substr(0, 2));
  PEERQ_CHECK_ADDS("ab", std::filesystem::path("ab"));
  PEERQ_CHECK_ADDS("ab", PaddedText<std::string>{{{'a', 'b'}}});
  PEERQ_CHECK_ADDS("ab", bytes);
  PEERQ_CHECK_ADDS("abc", std::string_view(text));
  PEERQ_CHECK_ADDS("", {});
  PEERQ_CHECK_ADDS("ab", {"abc", 2});
  PEERQ_CHECK_ADDS("ab", {'a', 'b'});
  PEERQ_CHECK_ADDS("bc", {text, 1, 2});
  PEERQ_CHECK_ADDS("abc", {text.begin(), text.end()});
  PEERQ_CHECK_ADDS("ab", {letters.begin(), letters.end()});
}

#undef PEERQ_CHECK_ADDS

/// The concept lets a codec return anything that converts to a string.
template <class Encoded>
struct CodecTo {
  static Encoded encode(const std::string& value) { return value.c_str(); }
  static std::optional<std::string> decode(std::string_view body) { return std::string(body); }
};

template <class Codec>
void check_typed_sends(Targets& to) {
  const TypedQueue<std::string, Codec> queue(to.queue);
  const TypedTopic<std::string, Codec> topic(to.topic);
  queue.send("ab").value();
  topic.publish({"abc", 2}).value();
  queue.send_async(std::string("ab"), AnyAnswer());
  topic.publish_async("ab", {}, AnyAnswer());
  to.opened.node.transact(Transaction().send(queue, "ab").publish(topic, "ab")).value();
  async_send(queue, "ab", boost::asio::use_future).get().value();
  CHECK(to.take(7) == Bodies(7, "ab"));
}

TEST_CASE("typed queues and topics send what their codec returns", "[api]") {
  Targets to;
  drain_bodies(to.queue);
  check_typed_sends<StringCodec>(to);
  check_typed_sends<CodecTo<const char*>>(to);
}

TEST_CASE("an Asio operation keeps a temporary body until it starts", "[api][asio]") {
  const Targets to;
  drain_bodies(to.queue);
  const auto long_text = [] { return std::string(100, 't'); };
  auto send = async_send(to.queue, long_text());
  auto publish = async_publish(to.topic, {long_text().data(), 100});
  auto request = async_send_request(to.queue, std::filesystem::path(long_text()), to.for_an_hour);
  const auto sent = std::move(send)(boost::asio::use_future).get();
  const auto published = std::move(publish)(boost::asio::use_future).get();
  const auto requested = std::move(request)(boost::asio::use_future).get();
  REQUIRE((sent && published && requested));
  const auto coroutine = [&]() -> boost::asio::awaitable<void> {
    (co_await async_send(to.queue, long_text(), boost::asio::use_awaitable)).value();
  };
  boost::asio::io_context io;
  auto ended = boost::asio::co_spawn(io, coroutine, boost::asio::use_future);
  io.run();
  ended.get();
  CHECK(drain_bodies(to.queue) == Bodies(4, long_text()));
}

TEST_CASE("settling takes any range of deliveries, and any text as a receipt", "[api]") {
  Opened opened;
  const Queue queue = opened.create("jobs");
  REQUIRE(queue.send_all(std::vector<Message>(7)));
  std::vector<Delivery> leased = queue.receive({.max_messages = 7}).value();
  const std::string receipt = leased.at(6).receipt();
  REQUIRE(all_succeeded(queue.extend(leased, std::chrono::minutes(1))));
  REQUIRE(all_succeeded(queue.erase(std::array{leased[0], leased[1]})));
  REQUIRE(all_succeeded(queue.erase(std::span(leased).subspan(2, 1))));
  REQUIRE(all_succeeded(queue.erase({&leased[3], 1})));
  REQUIRE(queue.erase(leased[4].receipt().c_str()));
  REQUIRE(queue.done(leased[5].receipt(), {"result", 3}));
  REQUIRE(queue.done({receipt.data(), receipt.size()}, {}));
  CHECK(queue.statistics().value().deleted == 7);
}

TEST_CASE("a request and its result take bytes", "[api]") {
  Opened opened;
  const Queue queue = opened.create("jobs");
  const Consumer echo(queue, [](const Delivery& request) { return request.done(request.bytes()); });
  CHECK(queue.request(std::vector<std::uint8_t>{'a', 0, 255}).value().result == std::string("a\0\xff", 3));
}

TEST_CASE("send_async takes generic lambdas and empty braces, with and without options", "[api]") {
  std::atomic<std::size_t> answered = 0;
  Opened opened;
  const Queue queue = opened.create("jobs");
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
  CHECK(drain_bodies(queue) == Bodies(16, "a"));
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
  const Texts texts(opened.create("jobs"));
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
