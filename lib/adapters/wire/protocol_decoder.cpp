// Frames are read in place: texts of questions, names and payloads are views into the frame's bytes.

#include <peer.capnp.h>
#include <protocol.capnp.h>

#include <span>
#include <string>
#include <utility>

#include "adapters/wire/entry.hpp"
#include "adapters/wire/frame.hpp"
#include "adapters/wire/peer_envelopes.hpp"
#include "adapters/wire/protocol.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_fields.hpp"
#include "adapters/wire/protocol_plain.hpp"
#include "adapters/wire/protocol_reading.hpp"

namespace peerq::wire {

namespace {

Error invalid_frame(const char* what) {
  return {errc::frame_invalid, std::string("malformed frame: ") + what};
}

/// A frame whose lengths are right.
struct Frame {
  FrameKind kind{};
  Bytes head;
  SharedBytes rest;
};

Result<Frame> split(const SharedBytes& frame) {
  const Bytes bytes = frame.bytes();
  if (!is_segment(bytes)) return invalid_frame("wrong size or alignment");
  FramePrefix prefix;
  std::memcpy(&prefix, bytes.data(), sizeof prefix);
  if (prefix.flags != 0) return invalid_frame("unknown flags");
  const Bytes behind = bytes.subspan(word_size);
  if (prefix.head_words == 0 || prefix.head_words > behind.size() / word_size) {
    return invalid_frame("wrong header size");
  }
  const std::size_t head_size = prefix.head_words * word_size;
  return Frame{prefix.kind, behind.first(head_size), frame.slice(behind.subspan(head_size))};
}

/// What a call may take beyond its frame when it is written again, to be logged or passed on.
constexpr std::size_t growth_words_max = 1024 * 1024 / word_size;

/// Parts that lie over each other are written one after the other: up to two frames, which no peer takes.
void require_apart(std::span<const engine::Command> command, std::size_t words) {
  if (words <= growth_words_max) return;
  const EntryWords needed = measure_entry(command);
  require(needed.structure + needed.payloads <= words + growth_words_max, "overlapping parts");
}

/// Larger memory is not kept for the next call.
constexpr std::size_t proofs_kept_max = 65'536;

class MessageDecoder final : public port::FrameDecoder {
 public:
  Result<port::DecodedFrame> decode(SharedBytes frame) override;
  Result<port::DecodedFrame> decode_from_peer(SharedBytes frame) override;
  Result<port::DecodedFrame> decode_handshake(SharedBytes frame) override;
  void release() override;

 private:
  Result<port::DecodedFrame> decode(const Frame& frame, SharedBytes whole);
  void read(const Frame& frame);
  bool read_plain(const Frame& frame);
  void read_forwarded(PrincipalId principal, const SharedBytes& call);
  void read_call(schema::Call::Reader from, port::Call& call);
  void read_command(const Frame& frame, port::Call& call);
  void release_entry();

  port::ProtocolMessage message_;
  std::unique_ptr<port::EntryDecoder> entries_ = make_entry_decoder(PayloadsAs::shares, 1);
  std::vector<port::LeaseProof> proofs_;
  PlainSend plain_send_;
  bool has_entry_ = false;
};

Result<port::DecodedFrame> MessageDecoder::decode(SharedBytes frame) {
  auto parts = split(frame);
  if (!parts) return std::move(parts).error();
  if (parts->kind >= FrameKind::words && parts->kind <= FrameKind::founding)
    return invalid_frame("only peers may send this type");
  return decode(*parts, std::move(frame));
}

Result<port::DecodedFrame> MessageDecoder::decode_from_peer(SharedBytes frame) {
  auto parts = split(frame);
  if (!parts) return std::move(parts).error();
  return decode(*parts, std::move(frame));
}

Result<port::DecodedFrame> MessageDecoder::decode_handshake(SharedBytes frame) {
  if (frame.size() > port::handshake_size_max) return invalid_frame("too large for a handshake");
  auto parts = split(frame);
  if (!parts) return std::move(parts).error();
  const FrameKind kind = parts->kind;
  if (kind == FrameKind::call || kind == FrameKind::ask || kind == FrameKind::cancel_call ||
      kind == FrameKind::forwarded) {
    return errc::auth_required;
  }
  if (kind != FrameKind::hello && kind != FrameKind::login && kind != FrameKind::ping) {
    return invalid_frame("this type is not allowed during the handshake");
  }
  return decode(*parts, std::move(frame));
}

void MessageDecoder::release() {
  message_.emplace<port::Ping>();
  release_entry();
}

/// An empty entry is none: what the decoder of entries held is gone.
void MessageDecoder::release_entry() {
  plain_send_.payload = {};
  if (std::exchange(has_entry_, false)) static_cast<void>(entries_->decode({}));
}

Result<port::DecodedFrame> MessageDecoder::decode(const Frame& frame, SharedBytes whole) {
  return guarded(errc::frame_invalid, "malformed frame", [&]() -> Result<port::DecodedFrame> {
    read(frame);
    return port::DecodedFrame{&message_, std::move(whole)};
  });
}

template <class Root>
typename Root::Reader head_alone(SegmentReader& head, const Frame& frame) {
  require(frame.rest.empty(), "unexpected bytes after the header");
  return head.root<Root>();
}

template <class Root, class Message>
void read_head(SegmentReader& head, const Frame& frame, port::ProtocolMessage& message) {
  read_fields(head_alone<Root>(head, frame), {frame.head.size() / word_size}, message.emplace<Message>());
}

port::Ping ping_of(schema::Ping::Reader from) { return {from.getNumber(), from.getKeepAliveMs()}; }

port::Pong pong_of(schema::Pong::Reader from) {
  port::Pong pong{.number = from.getNumber(),
                  .now = {from.getNowNs()},
                  .has_no_leader = from.getHasNoLeader(),
                  .keep_alive_ms = from.getKeepAliveMs(),
                  .has_rival = from.getHasRival()};
  if (from.getLeader() != 0)
    pong.leader = {PeerId(from.getLeader()), std::string(from_text(from.getAddress()))};
  return pong;
}

void read_conditions(schema::Call::Reader from, port::Call& call) {
  call.expected_version = from.getExpectedVersion();
  call.repeated = from.getRepeated();
  call.in_order = from.getInOrder();
  call.is_first_try = from.getFirstTry();
  call.deadline = {from.getDeadlineNs()};
  call.first_sent_at = {from.getFirstSentNs()};
  call.avoided_parts = from.getAvoidedParts();
  call.generation = from.getGeneration();
  call.may_relay = from.getMayRelay();
}

bool MessageDecoder::read_plain(const Frame& frame) {
  if (frame.kind == FrameKind::call)
    return decode_plain(frame.head, frame.rest, message_.emplace<port::Call>(), plain_send_);
  return frame.kind == FrameKind::answer &&
         decode_plain(frame.head, frame.rest, message_.emplace<port::Answer>());
}

void MessageDecoder::read(const Frame& frame) {
  release_entry();
  if (read_plain(frame)) return;
  SegmentReader head(frame.head);
  const std::size_t words = frame.head.size() / word_size;
  switch (frame.kind) {
    case FrameKind::hello: return read_head<schema::Hello, port::Hello>(head, frame, message_);
    case FrameKind::greeting: return read_head<schema::Greeting, port::Greeting>(head, frame, message_);
    case FrameKind::login: return read_head<schema::Login, port::Login>(head, frame, message_);
    case FrameKind::welcome: return read_head<schema::Welcome, port::Welcome>(head, frame, message_);
    case FrameKind::refusal: return read_head<schema::Refusal, port::Refusal>(head, frame, message_);
    case FrameKind::ping: message_ = ping_of(head_alone<schema::Ping>(head, frame)); return;
    case FrameKind::pong: message_ = pong_of(head_alone<schema::Pong>(head, frame)); return;
    case FrameKind::call: {
      auto& call = message_.emplace<port::Call>();
      const auto from = head.root<schema::Call>();
      read_call(from, call);
      read_conditions(from, call);
      return read_command(frame, call);
    }
    case FrameKind::ask: {
      const auto from = head_alone<schema::Ask>(head, frame);
      auto& call = message_.emplace<port::Call>();
      read_call(from.getCall(), call);
      call.generation = from.getCall().getGeneration();
      auto& ask = call.body.emplace<port::Ask>();
      read_fields(from, {words}, ask);
      require(ask.name.size() + ask.after.size() <= frame.head.size(), "overlapping texts");
      return;
    }
    case FrameKind::cancel_call:
      return read_head<schema::CancelCall, port::CancelCall>(head, frame, message_);
    case FrameKind::answer:
      return read_answer(head.root<schema::Answer>(), words, frame.rest, message_.emplace<port::Answer>());
    case FrameKind::words:
      return read_peer_envelopes(head.root<schema::PeerWords>(), words, frame.rest,
                                 message_.emplace<port::PeerEnvelopes>());
    case FrameKind::founding:
      return read_head<schema::Founding, port::BootstrapStatus>(head, frame, message_);
    case FrameKind::forwarded:
      return read_forwarded(PrincipalId(head.root<schema::Forwarded>().getPrincipal()), frame.rest);
  }
  throw Malformed{"an unknown kind"};
}

void MessageDecoder::read_forwarded(PrincipalId principal, const SharedBytes& call) {
  const auto frame = split(call);
  require(frame && (frame->kind == FrameKind::call || frame->kind == FrameKind::ask),
          "an invalid forwarded call");
  read(*frame);
  std::get<port::Call>(message_).principal = principal;
}

void MessageDecoder::read_call(schema::Call::Reader from, port::Call& call) {
  call.number = from.getNumber();
  call.timeout_ms = from.getTimeoutMs();
  call.wait_ms = from.getWaitMs();
  call.shard = ShardId(from.getShard());
  const auto seals = from.getSeals();
  const auto epochs = from.getEpochs();
  require(seals.size() == epochs.size(), "wrong column length");
  if (proofs_.capacity() > proofs_kept_max) proofs_ = {};  // of an unusual call
  proofs_.resize(seals.size());
  for (unsigned i = 0; i < seals.size(); ++i) proofs_[i] = {epochs[i], seals[i]};
  call.proofs = proofs_;
}

void MessageDecoder::read_command(const Frame& frame, port::Call& call) {
  has_entry_ = true;
  const auto entry = entries_->decode(frame.rest);
  if (!entry) throw Malformed{"an invalid command"};
  require(entry->commands.size() == 1, "a call must have exactly one command");
  require_apart(entry->commands, frame.rest.size() / word_size);
  call.body = entry->commands.front();
}

}  // namespace

std::unique_ptr<port::FrameDecoder> make_frame_decoder() { return std::make_unique<MessageDecoder>(); }

}  // namespace peerq::wire
