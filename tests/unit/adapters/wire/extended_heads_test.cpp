// The last fields of a login, a call and an answer, and the frames that end before them.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <memory>
#include <span>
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

TEST_CASE("an answer carries each field that its short form lacks, beside its usual fields") {
  port::Answer answer;
  answer.error = {errc::no_quorum, "detail"};
  answer.reply.count = 3;
  SECTION("a shard is down") { answer.is_shard_down = true; }
  SECTION("parts are to be avoided") { answer.parts_to_avoid = 6; }
  SECTION("shards are missing") { answer.missing_shards = {4, 70'000}; }
  SECTION("the cluster") { answer.cluster.emplace().self = PeerId(1); }
  SECTION("the shards") { answer.shards.emplace().options.replicas = 5; }
  SECTION("a step of a backup") { answer.backup.emplace(); }
  SECTION("a queue is being spread") { answer.spreading.emplace_back(); }
  SECTION("a handover") { answer.handover.emplace(); }
  SECTION("a report") { answer.report = SharedBytes::copy(as_bytes("report")); }
  const Transmitted received(answer);
  CHECK(received.message.is_shard_down == answer.is_shard_down);
  CHECK(received.message.parts_to_avoid == answer.parts_to_avoid);
  CHECK(received.message.missing_shards == answer.missing_shards);
  CHECK(received.message.cluster == answer.cluster);
  CHECK(received.message.shards == answer.shards);
  CHECK(received.message.backup.has_value() == answer.backup.has_value());
  CHECK(received.message.spreading.size() == answer.spreading.size());
  CHECK(received.message.handover.has_value() == answer.handover.has_value());
  CHECK(equal(received.message.report.bytes(), answer.report.bytes()));
  CHECK(received.message.error.detail == "detail");
  CHECK(received.message.reply.count == 3);
  CHECK_FALSE(received.message.reply.skipped);
}

TEST_CASE("the frames of an idle connection leave out their unused fields") {
  const auto size_of = [](const port::ProtocolMessage& message) {
    return joined(wire::make_protocol_codec()->encode(message)).size();
  };
  CHECK(size_of(port::Ping{.number = 1}) == 24);
  CHECK(size_of(port::Pong{.number = 1, .now = {2}}) == 32);
  CHECK(size_of(port::Answer()) == 88);
}

TEST_CASE("an answer may list as many queues or users as fit at the size of their first version") {
  constexpr std::uint64_t count = 100;
  constexpr std::uint64_t first_version_words = 6;
  const bool lists_users = GENERATE(false, true);
  const auto is_read = [&](std::uint64_t element_words) {
    // The prefix, an answer that has only `shown`, its ten pointers, and a list of structs that are all 0.
    const std::uint64_t list_words = count * element_words;
    std::vector<std::uint64_t> words(17 + list_words);
    words[0] = 11 | (words.size() - 1) << 32;
    words[1] = std::uint64_t{4} << 48;
    words[5] = std::uint64_t{10} << 48;
    const std::uint64_t pointer = lists_users ? 15 : 6;
    words[pointer] = 1 | (15 - pointer) << 2 | std::uint64_t{7} << 32 | list_words << 35;
    words[16] = count << 2 | element_words << 32;
    return wire::make_frame_decoder()->decode(SharedBytes::copy(std::as_bytes(std::span(words)))).has_value();
  };
  CHECK(is_read(first_version_words));
  CHECK_FALSE(is_read(first_version_words - 1));
}

}  // namespace peerq::test
