// Frames are read in place: texts of questions, names and payloads are views into the frame's bytes.

#include <peer.capnp.h>
#include <protocol.capnp.h>

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <utility>

#include "adapters/wire/entry.hpp"
#include "adapters/wire/frame.hpp"
#include "adapters/wire/peer_envelopes.hpp"
#include "adapters/wire/protocol.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_plain.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "peerq/base/limits.hpp"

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

/// Fixed numbers of bytes: nonces, ids of clusters.
template <std::size_t size>
void read_exactly(capnp::Data::Reader from, std::array<std::byte, size>& to) {
  const Bytes bytes = from_data(from);
  require(bytes.size() == size, "wrong field length");
  std::copy(bytes.begin(), bytes.end(), to.begin());
}

void read_hello(schema::Hello::Reader from, port::Hello& hello) {
  hello.version_min = from.getVersionMin();
  hello.version_max = from.getVersionMax();
  hello.features = from.getFeatures();
  read_exactly(from.getNonce(), hello.nonce);
  if (from.hasCluster()) read_exactly(from.getCluster(), hello.cluster.emplace().bytes);
}

void read_greeting(schema::Greeting::Reader from, port::Greeting& greeting) {
  greeting.version = from.getVersion();
  greeting.features = from.getFeatures();
  greeting.peer = PeerId(from.getPeer());
  read_exactly(from.getNonce(), greeting.nonce);
  read_exactly(from.getCluster(), greeting.cluster.bytes);
}

void read_login(schema::Login::Reader from, port::Login& login) {
  login.method = enumerator(from.getMethod(), port::LoginMethod::peer, "an unknown login method");
  login.user = from_text(from.getUser());
  login.proof = as_text(from_data(from.getProof()));
  login.peer = PeerId(from.getPeer());
  login.joining_address = from_text(from.getAddress());
}

void read_members(capnp::List<schema::Welcome::Peer>::Reader from, std::size_t words,
                  std::vector<port::Server>& members) {
  require(fits<schema::Welcome::Peer>(from.size(), words), "more peers than fit");
  for (const auto peer : from) {
    const auto role = enumerator(peer.getRole(), port::ServerRole::spare, "an unknown role");
    members.push_back({PeerId(peer.getId()), std::string(from_text(peer.getAddress())), role});
  }
}

void read_founding(schema::Founding::Reader from, std::size_t words, port::BootstrapStatus& founding) {
  founding.peer = PeerId(from.getPeer());
  founding.entry_version = from.getEntryVersion();
  read_members(from.getMembers(), words, founding.members);
  if (!from.hasCluster()) return;
  port::Identity& identity = founding.identity.emplace();
  identity.first_queue = QueueId(from.getFirstQueue());
  read_exactly(from.getCluster(), identity.cluster.bytes);
  read_exactly(from.getReceiptKey(), identity.receipt_key);
}

void read_welcome(schema::Welcome::Reader from, std::size_t words, port::Welcome& welcome) {
  welcome.principal = PrincipalId(from.getPrincipal());
  welcome.now = {from.getNowNs()};
  welcome.proof = as_text(from_data(from.getProof()));
  read_members(from.getPeers(), words, welcome.peers);
  welcome.peers_as_of = LogIndex(from.getAsOf());
  require(from.getFounders().size() <= limits::peers_max, "more founders than a cluster has peers");
  for (const auto address : from.getFounders()) welcome.founders.emplace_back(from_text(address));
  if (from.hasCluster()) read_exactly(from.getCluster(), welcome.cluster.emplace().bytes);
  welcome.has_quorum = from.getHasQuorum();
}

void read_request(schema::PageRequest::Reader from, engine::PageRequest& page) {
  page.queue = QueueId(from.getQueue());
  page.after = {from.getAfter()};
  page.max_messages = from.getMaxMessages();
  page.deliverable_only = from.getDeliverableOnly();
  page.with_payload = !from.getWithoutPayload();
  page.scan = enumerator(from.getScan(), engine::LaneScan::backward, "an unknown scan");
  page.part = from.getPart();
  if (from.getHasState()) page.state = message_state(from.getState());
}

port::Ask read_ask(schema::Ask::Reader from) {
  port::Ask ask;
  ask.question = enumerator(from.getQuestion(), port::Question::bridges, "an unknown query");
  if (ask.question == port::Question::backup) ask.backup = read_backup(from);
  ask.queue = QueueId(from.getQueue());
  ask.max = from.getMax();
  ask.name = from_text(from.getName());
  ask.after = from_text(from.getAfter());
  if (from.hasId()) ask.id = message_id(from.getId());
  if (from.getGroupState() != 0) {
    ask.group_state = enumerator(from.getGroupState() - 1U, GroupState::paused, "an unknown group state");
  }
  ask.stale_ok = from.getStaleOk();
  ask.allows_partial = from.getAllowsPartial();
  ask.of_topics = from.getOfTopics();
  if (from.hasPage()) read_request(from.getPage(), ask.page);
  return ask;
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
    case FrameKind::hello:
      return read_hello(head_alone<schema::Hello>(head, frame), message_.emplace<port::Hello>());
    case FrameKind::greeting:
      return read_greeting(head_alone<schema::Greeting>(head, frame), message_.emplace<port::Greeting>());
    case FrameKind::login:
      return read_login(head_alone<schema::Login>(head, frame), message_.emplace<port::Login>());
    case FrameKind::welcome:
      return read_welcome(head_alone<schema::Welcome>(head, frame), words, message_.emplace<port::Welcome>());
    case FrameKind::refusal: {
      const auto from = head_alone<schema::Refusal>(head, frame);
      require(from.getError() != 0, "a refusal without an error");
      message_ = port::Refusal{{error_numbered(from.getError()), std::string(from_text(from.getDetail()))}};
      return;
    }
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
      const port::Ask ask = read_ask(from);
      require(ask.name.size() + ask.after.size() <= frame.head.size(), "overlapping texts");
      call.body = ask;
      return;
    }
    case FrameKind::cancel_call: {
      const auto from = head_alone<schema::CancelCall>(head, frame);
      message_ = port::CancelCall{from.getNumber(), from.getMayAskAgain()};
      return;
    }
    case FrameKind::answer:
      return read_answer(head.root<schema::Answer>(), words, frame.rest, message_.emplace<port::Answer>());
    case FrameKind::words:
      return read_peer_envelopes(head.root<schema::PeerWords>(), words, frame.rest,
                                 message_.emplace<port::PeerEnvelopes>());
    case FrameKind::founding:
      return read_founding(head_alone<schema::Founding>(head, frame), words,
                           message_.emplace<port::BootstrapStatus>());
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
