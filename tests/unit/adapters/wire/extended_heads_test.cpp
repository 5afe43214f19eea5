// The fields that only the longer forms of a login, a call and an answer have.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <memory>
#include <variant>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "support/joined.hpp"

namespace peerq::test {
namespace {

/// A message that was encoded and decoded.
template <class Message>
struct Transmitted {
  explicit Transmitted(const Message& sent)
      : frame(decoder->decode(joined(codec->encode(sent))).value()),
        message(std::get<Message>(*frame.message)) {}

  std::unique_ptr<port::ProtocolCodec> codec = wire::make_protocol_codec();
  std::unique_ptr<port::FrameDecoder> decoder = codec->make_decoder();
  port::DecodedFrame frame;
  const Message& message;
};

}  // namespace

TEST_CASE("the login of a joining peer carries its address") {
  const Transmitted received(port::Login{port::LoginMethod::peer, "", "proof", PeerId(7), "tls://d:7400"});
  CHECK(received.message.joining_address == "tls://d:7400");
  CHECK(received.message.user.empty());
  CHECK(received.message.proof == "proof");
  CHECK(received.message.peer == PeerId(7));
}

TEST_CASE("a send carries its avoided parts, also if it is otherwise a plain one") {
  const engine::SendItem item{.payload = as_bytes("12345678"), .counted_bytes = 8};
  port::Call call;
  call.body = engine::Command{{SessionId(5), 9, {}}, engine::Send{.queue = QueueId(7), .items = {&item, 1}}};
  call.in_order = GENERATE(false, true);
  call.avoided_parts = 0x8000'0000'0000'0005;
  const Transmitted received(call);
  CHECK(received.message.avoided_parts == call.avoided_parts);
  CHECK(received.message.in_order == call.in_order);
  CHECK(received.message.expected_version == 0);
}

TEST_CASE("a query says whether it allows a partial answer") {
  port::Ask ask;
  ask.question = GENERATE(port::Question::facts, port::Question::backup);
  ask.allows_partial = GENERATE(false, true);
  port::Call call;
  call.body = ask;
  const Transmitted received(call);
  const auto& decoded = std::get<port::Ask>(received.message.body);
  CHECK(decoded.allows_partial == ask.allows_partial);
  CHECK_FALSE(decoded.stale_ok);
  CHECK(decoded.id == MessageId());
}

TEST_CASE("an answer reports an outage beside its usual fields") {
  port::Answer answer;
  answer.error = {errc::no_quorum, "detail"};
  answer.reply.count = 3;
  SECTION("a shard is down") { answer.is_shard_down = true; }
  SECTION("parts are to be avoided") { answer.parts_to_avoid = 6; }
  SECTION("shards are missing") { answer.missing_shards = {4, 70'000}; }
  const Transmitted received(answer);
  CHECK(received.message.is_shard_down == answer.is_shard_down);
  CHECK(received.message.parts_to_avoid == answer.parts_to_avoid);
  CHECK(received.message.missing_shards == answer.missing_shards);
  CHECK(received.message.error.detail == "detail");
  CHECK(received.message.reply.count == 3);
  CHECK_FALSE(received.message.reply.skipped);
}

}  // namespace peerq::test
