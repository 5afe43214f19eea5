// Frames are written head first, into one buffer with all payloads that are small; large ones are parts of
// their own, so that nobody copies a body on its way.

#include <capnp/any.h>
#include <peer.capnp.h>
#include <protocol.capnp.h>

#include <iterator>
#include <optional>
#include <variant>

#include "adapters/wire/entry.hpp"
#include "adapters/wire/frame.hpp"
#include "adapters/wire/peer_envelopes.hpp"
#include "adapters/wire/protocol.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_fields.hpp"
#include "adapters/wire/protocol_plain.hpp"
#include "adapters/wire/short_forms.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::wire {

namespace {

template <class Root>
constexpr std::size_t root_words = 1 + schema_words<Root>;

void put_prefix(std::span<std::byte> room, FrameKind kind, std::size_t head_words) noexcept {
  const FramePrefix prefix{.kind = kind, .head_words = static_cast<std::uint32_t>(head_words)};
  std::memcpy(room.data(), &prefix, sizeof prefix);
}

/// A frame with the head that `write` makes; room for `guess` words is taken first.
template <class Root, class Write>
FrameBuffer with_head(FrameKind kind, std::size_t guess, const PayloadPlan& plan, Write&& write,
                      std::optional<ShortForm> form) {
  FrameBuffer frame(1 + guess, plan);
  const auto prefix = frame.take(1);
  HeadBuilder builder(frame.take(guess));
  auto pointer = builder.getRoot<capnp::AnyPointer>();
  auto head = form ? form->init<Root>(pointer) : pointer.initAs<Root>();
  write(head);
  if (builder.fits()) {
    put_prefix(prefix, kind, builder.words());
    frame.give_back(guess - builder.words());
    return frame;
  }
  const auto root = head.asReader();
  const std::size_t words = 1 + root.totalSize().wordCount;
  FrameBuffer larger(1 + words, plan);
  put_prefix(larger.take(1), kind, words);
  const auto room = larger.take(words);
  capnp::FlatMessageBuilder flat(kj::arrayPtr(reinterpret_cast<capnp::word*>(room.data()), words));
  flat.setRoot(root);
  return larger;
}

/// A frame that is its head. `blobs`: bytes of texts and the like in it.
template <class Root, class Write>
std::vector<SharedBytes> head_only(FrameKind kind, std::size_t blobs, Write&& write,
                                   std::optional<ShortForm> form = {}) {
  return with_head<Root>(kind, root_words<Root> + words_of(blobs) + 8, {}, write, form).finish();
}

/// The same for a head that `map_fields` describes.
template <class Root>
std::vector<SharedBytes> head_of(FrameKind kind, std::size_t blobs, const auto& message) {
  return head_only<Root>(kind, blobs, [&](auto to) { write_fields(to, message); });
}

/// A frame with the head that `write` makes of `message`, followed by the message's payloads.
template <class Root, class Message, class Write>
std::vector<SharedBytes> with_payloads(FrameKind kind, const Message& message, Write write,
                                       std::optional<ShortForm> form = {}) {
  PayloadPlan plan;
  for_each_payload(message, [&](const SharedBytes& payload) { plan.add(payload.bytes(), &payload); });
  const auto write_head = [&](auto to) { write(to, message); };
  auto frame = with_head<Root>(kind, guess_words(message), plan, write_head, form);
  for_each_payload(message, [&](const SharedBytes& payload) { frame.add(payload.bytes(), &payload); });
  return frame.finish();
}

void write_call(schema::Call::Builder to, const port::Call& call) {
  to.setNumber(call.number);
  to.setTimeoutMs(call.timeout_ms);
  to.setWaitMs(call.wait_ms);
  to.setShard(call.shard.value);
  to.setGeneration(call.generation);
  if (call.proofs.empty()) return;
  set_each(to.initSeals(list_size(call.proofs)), call.proofs, [](auto& proof) { return proof.seal; });
  set_each(to.initEpochs(list_size(call.proofs)), call.proofs, [](auto& proof) { return proof.epoch; });
}

/// The fields that only a command has.
void write_conditions(schema::Call::Builder to, const port::Call& call) {
  to.setExpectedVersion(call.expected_version);
  to.setRepeated(call.repeated);
  to.setInOrder(call.in_order);
  to.setFirstTry(call.is_first_try);
  to.setDeadlineNs(call.deadline.ns);
  to.setFirstSentNs(call.first_sent_at.ns);
  to.setAvoidedParts(call.avoided_parts);
  to.setMayRelay(call.may_relay);
}

std::size_t call_words(const port::Call& call) noexcept {
  return root_words<schema::Call> + call.proofs.size() + words_of(call.proofs.size() * sizeof(std::uint32_t));
}

/// The command is an entry of its own, whose payloads the frame ends with.
std::vector<SharedBytes> encode_command(const port::Call& call, const engine::Command& command) {
  const std::span commands(&command, 1);
  const EntryWords entry = measure_entry(commands);
  PayloadPlan plan;
  for_each_payload(commands, [&](const auto& item) { plan.add(item.payload, item.own); });
  const std::size_t head_words = call_words(call);
  FrameBuffer frame(1 + head_words + entry.structure, plan);
  put_prefix(frame.take(1), FrameKind::call, head_words);
  HeadBuilder head(frame.take(head_words));
  auto to = head.initRoot<schema::Call>();
  write_call(to, call);
  write_conditions(to, call);
  PEERQ_ASSERT(head.fits() && head.words() == head_words);
  write_structure({.version = call_entry_version, .stamps = {}, .proposer = {}}, commands,
                  frame.take(entry.structure));
  for_each_payload(commands, [&](const auto& item) { frame.add(item.payload, item.own); });
  return frame.finish();
}

std::size_t bytes_of(const std::vector<port::Server>& members) {
  std::size_t bytes = 0;
  for (const auto& peer : members) bytes += peer.address.size() + 5 * word_size;
  return bytes;
}

/// The frame of a call, with a word before it on whose call it is.
std::vector<SharedBytes> forwarded(PrincipalId principal, std::vector<SharedBytes> call) {
  auto parts = head_only<schema::Forwarded>(FrameKind::forwarded, 0,
                                            [&](auto to) { to.setPrincipal(principal.value); });
  parts.insert(parts.end(), std::make_move_iterator(call.begin()), std::make_move_iterator(call.end()));
  return parts;
}

/// Writes each kind of frame.
struct Encoder {
  std::vector<SharedBytes> operator()(const port::Hello& hello) const {
    return head_of<schema::Hello>(FrameKind::hello, 64, hello);
  }
  std::vector<SharedBytes> operator()(const port::Greeting& greeting) const {
    return head_of<schema::Greeting>(FrameKind::greeting, 64, greeting);
  }
  std::vector<SharedBytes> operator()(const port::Login& login) const {
    const std::size_t blobs = login.user.size() + login.proof.size() + login.joining_address.size();
    return head_of<schema::Login>(FrameKind::login, blobs, login);
  }
  std::vector<SharedBytes> operator()(const port::Welcome& welcome) const {
    std::size_t blobs = welcome.proof.size() + bytes_of(welcome.peers) + sizeof(ClusterId);
    for (const std::string& address : welcome.founders) blobs += address.size() + 2 * word_size;
    return head_of<schema::Welcome>(FrameKind::welcome, blobs, welcome);
  }
  std::vector<SharedBytes> operator()(const port::Refusal& refusal) const {
    return head_of<schema::Refusal>(FrameKind::refusal, refusal.error.detail.size(), refusal);
  }
  std::vector<SharedBytes> operator()(const port::Ping& ping) const {
    const bool is_bare = ping.keep_alive_ms == 0;
    const auto write = [&](auto to) {
      to.setNumber(ping.number);
      if (!is_bare) to.setKeepAliveMs(ping.keep_alive_ms);
    };
    return head_only<schema::Ping>(FrameKind::ping, 0, write, short_ping.only_if(is_bare));
  }
  std::vector<SharedBytes> operator()(const port::Pong& pong) const {
    const bool is_bare = !pong.leader && !pong.has_no_leader && pong.keep_alive_ms == 0 && !pong.has_rival;
    const auto write = [&](auto to) {
      to.setNumber(pong.number);
      to.setNowNs(pong.now.ns);
      if (is_bare) return;
      to.setHasNoLeader(pong.has_no_leader);
      to.setKeepAliveMs(pong.keep_alive_ms);
      to.setHasRival(pong.has_rival);
      if (!pong.leader) return;
      to.setLeader(pong.leader->id.value);
      to.setAddress(to_text(pong.leader->address));
    };
    const std::size_t blobs = pong.leader ? pong.leader->address.size() : 0;
    return head_only<schema::Pong>(FrameKind::pong, blobs, write, short_pong.only_if(is_bare));
  }
  std::vector<SharedBytes> operator()(const port::CancelCall& cancel) const {
    return head_of<schema::CancelCall>(FrameKind::cancel_call, 0, cancel);
  }
  std::vector<SharedBytes> operator()(const port::Call& call) const {
    return call.principal ? forwarded(*call.principal, encode_call(call)) : encode_call(call);
  }
  static std::vector<SharedBytes> encode_call(const port::Call& call) {
    if (auto parts = encode_plain(call); !parts.empty()) return parts;
    if (const auto* command = std::get_if<engine::Command>(&call.body)) return encode_command(call, *command);
    const auto& ask = std::get<port::Ask>(call.body);
    const std::size_t blobs = call_words(call) * word_size + ask.name.size() + ask.after.size() + 64;
    return head_only<schema::Ask>(FrameKind::ask, blobs, [&](auto to) {
      write_call(to.initCall(), call);
      write_fields(to, ask);
    });
  }
  std::vector<SharedBytes> operator()(const port::Answer& answer) const {
    if (auto parts = encode_plain(answer); !parts.empty()) return parts;
    return with_payloads<schema::Answer>(FrameKind::answer, answer, write_answer,
                                         short_answer.only_if(is_short(answer)));
  }
  std::vector<SharedBytes> operator()(const port::PeerEnvelopes& said) const {
    return with_payloads<schema::PeerWords>(FrameKind::words, said, write_peer_envelopes);
  }
  std::vector<SharedBytes> operator()(const port::BootstrapStatus& founding) const {
    return head_of<schema::Founding>(FrameKind::founding, 64 + bytes_of(founding.members), founding);
  }
};

class FrameCodec final : public port::ProtocolCodec {
 public:
  std::vector<SharedBytes> encode(const port::ProtocolMessage& message) const override {
    return std::visit(Encoder{}, message);
  }
  std::unique_ptr<port::FrameDecoder> make_decoder() const override { return make_frame_decoder(); }
};

}  // namespace

std::unique_ptr<port::ProtocolCodec> make_protocol_codec() { return std::make_unique<FrameCodec>(); }

}  // namespace peerq::wire
