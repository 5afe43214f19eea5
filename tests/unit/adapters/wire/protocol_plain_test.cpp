// The fixed layouts of a plain send and its answer.
#include "adapters/wire/protocol_plain.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <cstring>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "support/joined.hpp"

namespace peerq::wire {
namespace {

using FrameWords = std::vector<std::uint64_t>;

// clang-format off
/// These two were written by Cap'n Proto's builder, from `PlainSamples`.
const FrameWords plain_call_words{
    0xa'0000'0008, 0x2'0007'0000'0000, 0x11, 0x12, 0, 0x2'0000'0002, 0, 0x15, 0, 0, 0,
    0x1'0004'0000'0000, 3, 0, 0, 0, 0x2f'0000'0001, 0x2'0003'0000'0004, 0x24, 1, 0, 0x3'0000'0004,
    0x3'0001'0000'000c, 0x21, 0x22, 0x23, 0, 0xe'0000'0009, 0xc'0000'0009, 0, 0x82'0000'0005, 0x77,
    0x4141'4141'4141'4141, 0x4242'4242'4242'4242};
const FrameWords plain_answer_words{
    0x12'0000'000b, 0x4'0005'0000'0000, 0x31, 0x32, 0x33, 0, 0, 0, 0x4'0000'0000'0008, 0, 0,
    0xb'0000'000d, 0x17'0000'000d, 0, 0, 0, 0x2'0000'0004, 0x34, 0x35};
// clang-format on

struct PlainSamples {
  PlainSamples() {
    call.number = 0x11;
    call.shard = ShardId(2);
    call.timeout_ms = 0x12;
    call.deadline = {0x15};
    call.in_order = true;
    call.body = engine::Command{{SessionId(0x21), 0x22, PrincipalId(0x23)},
                                engine::Send{.queue = QueueId(0x24), .items = {&item, 1}}};
    answer.number = 0x31;
    answer.stamped_at = {0x32};
    answer.stamped_lease = {0x33};
    answer.reply.items.push_back({.id = {QueueId(0x34), Sequence{0x35}}});
  }

  engine::SendItem item{.payload = as_bytes("AAAAAAAABBBBBBBB"), .counted_bytes = 0x77};
  port::Call call;
  port::Answer answer;
};

FrameWords words_in(const std::vector<SharedBytes>& parts) {
  const SharedBytes frame = test::joined(parts);
  FrameWords words(frame.size() / sizeof(std::uint64_t));
  std::memcpy(words.data(), frame.bytes().data(), frame.size());
  return words;
}

/// The frame as it is decoded and encoded again; empty if it is refused.
FrameWords recoded(const FrameWords& words) {
  const auto decoder = make_frame_decoder();
  const auto decoded = decoder->decode(SharedBytes::copy(std::as_bytes(std::span(words))));
  return decoded ? words_in(make_protocol_codec()->encode(*decoded->message)) : FrameWords();
}

TEST_CASE("plain frames: they have the bytes of Cap'n Proto's builder, and are read back whole") {
  const PlainSamples samples;
  CHECK(words_in(encode_plain(samples.call)) == plain_call_words);
  CHECK(words_in(encode_plain(samples.answer)) == plain_answer_words);
  CHECK(recoded(plain_call_words) == plain_call_words);
  CHECK(recoded(plain_answer_words) == plain_answer_words);
}

TEST_CASE("plain frames: a flipped bit is either left to the general decoder or kept as a value") {
  for (const FrameWords& original : {plain_call_words, plain_answer_words}) {
    std::size_t values = 0;
    for (std::size_t bit = 64; bit != 64 * original.size(); ++bit) {
      FrameWords words = original;
      words[bit / 64] ^= std::uint64_t{1} << bit % 64;
      const SharedBytes frame = SharedBytes::copy(std::as_bytes(std::span(words)));
      const Bytes head = frame.bytes().subspan(8, 8 * (words[0] >> 32));
      const SharedBytes rest = frame.slice(frame.bytes().subspan(8 + head.size()));
      port::Call call;
      PlainSend send;
      port::Answer answer;
      if (!decode_plain(head, rest, call, send) && !decode_plain(head, rest, answer)) continue;
      ++values;
      if (recoded(words) != words) FAIL("bit " << bit << " was lost");
    }
    CHECK(values == 64 * (original == plain_call_words ? 10 : 5));
  }
}

TEST_CASE("plain frames: any option or further result takes the general encoder") {
  const auto is_plain_after = [](void (*change)(PlainSamples&)) {
    PlainSamples samples;
    change(samples);
    return !encode_plain(samples.call).empty() && !encode_plain(samples.answer).empty();
  };
  CHECK(is_plain_after([](PlainSamples&) {}));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.item.group_id = as_bytes("group"); }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.item.due = {1}; }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.call.in_order = false; }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.call.repeated = true; }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.answer.error = errc::timeout; }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.answer.reply.count = 1; }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.answer.reply.items[0].code = errc::queue_full; }));
  CHECK_FALSE(is_plain_after([](PlainSamples& s) { s.answer.reply.items[0].deduplicated = true; }));
}

TEST_CASE("plain frames: a single send and a settlement keep their request for the rules of SQS (S87)") {
  const auto arrives_with_flag = [](const port::Call& call) {
    const auto decoder = make_frame_decoder();
    const auto decoded = decoder->decode(test::joined(make_protocol_codec()->encode(call)));
    REQUIRE(decoded);
    const auto& arrived = std::get<port::Call>(*decoded->message);
    const engine::CommandBody& body = std::get<engine::Command>(arrived.body).body;
    if (const auto* send = std::get_if<engine::Send>(&body)) return send->items.front().sqs_rules;
    return std::get<engine::Settle>(body).items.front().sqs_rules;
  };
  for (const bool flag : {false, true}) {
    PlainSamples samples;
    samples.item.sqs_rules = flag;
    CHECK(arrives_with_flag(samples.call) == flag);
    const engine::SettleItem item{.lease = {Sequence{1}, 1}, .sqs_rules = flag};
    std::get<engine::Command>(samples.call.body).body =
        engine::Settle{QueueId(0x24), engine::Verb::erase, {&item, 1}};
    CHECK(arrives_with_flag(samples.call) == flag);
  }
}

}  // namespace
}  // namespace peerq::wire
