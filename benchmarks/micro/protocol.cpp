// Frames between client and server: sends, and an answer with messages.

#include <benchmark/benchmark.h>

#include <string>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"

namespace {

using namespace peerq;

constexpr std::size_t body_size = 1024;

/// Messages as a client or a server holds them: each a buffer of its own.
struct Held {
  explicit Held(std::int64_t count) {
    const auto codec = wire::make_codec();
    const std::string body(body_size, 'b');
    port::MessageParts parts;
    parts.body = as_bytes(body);
    for (std::int64_t i = 0; i < count; ++i) messages.push_back(codec->make_message(parts));
    for (const auto& own : messages) {
      items.push_back({.payload = own.bytes(), .own = &own, .counted_bytes = body_size});
    }
  }
  port::ProtocolMessage send() const {
    port::Call call;
    call.number = 1;
    call.body = engine::Command{{}, engine::Send{.queue = QueueId(1), .items = items}};
    return call;
  }
  port::ProtocolMessage answer() const {
    port::Answer answer;
    answer.proofs.resize(messages.size());
    for (const auto& own : messages) {
      auto& grant = answer.reply.grants.emplace_back();
      grant.queue = QueueId(1);
      grant.lease = {Sequence::make(4, answer.reply.grants.size()), 1};
      grant.id = {grant.queue, grant.lease.sequence};
      grant.payload.bytes = own;
    }
    return answer;
  }

  std::vector<SharedBytes> messages;
  std::vector<engine::SendItem> items;
};

port::ProtocolMessage answer_to_send() {
  port::Answer answer;
  answer.reply.items.emplace_back().id = {QueueId(1), Sequence::make(4, 1)};
  return answer;
}

void encode_message(benchmark::State& state, const port::ProtocolMessage& message) {
  const auto codec = wire::make_protocol_codec();
  for (auto _ : state) benchmark::DoNotOptimize(codec->encode(message));
}

void decode_message(benchmark::State& state, const port::ProtocolMessage& message) {
  const auto codec = wire::make_protocol_codec();
  const auto decoder = codec->make_decoder();
  std::string bytes;
  for (const auto& part : codec->encode(message)) bytes += as_text(part.bytes());
  const SharedBytes frame = SharedBytes::copy(as_bytes(bytes));
  for (auto _ : state) benchmark::DoNotOptimize(decoder->decode(frame));
}

void encode_send_frame(benchmark::State& state) { encode_message(state, Held(state.range(0)).send()); }
BENCHMARK(encode_send_frame)->Arg(1)->Arg(32);
void decode_send_frame(benchmark::State& state) { decode_message(state, Held(state.range(0)).send()); }
BENCHMARK(decode_send_frame)->Arg(1)->Arg(32);
void encode_messages_frame(benchmark::State& state) { encode_message(state, Held(state.range(0)).answer()); }
BENCHMARK(encode_messages_frame)->Arg(1)->Arg(32);
void decode_messages_frame(benchmark::State& state) { decode_message(state, Held(state.range(0)).answer()); }
BENCHMARK(decode_messages_frame)->Arg(1)->Arg(32);
void encode_sent_frame(benchmark::State& state) { encode_message(state, answer_to_send()); }
BENCHMARK(encode_sent_frame);
void decode_sent_frame(benchmark::State& state) { decode_message(state, answer_to_send()); }
BENCHMARK(decode_sent_frame);

}  // namespace
