#pragma once
// The messages between clients, servers and peers as plain data, and the codec that turns them into frames.
// The codec is in lib/wire; see docs/internals/protocol.md and docs/internals/wire_formats.md.
//
// Input is untrusted: the decoder checks views against frame and limits, and the server checks the meaning.

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/state_machine.hpp"
#include "peerq/port/store.hpp"

namespace peerq::port {

/// Versions of the protocol that this library speaks.
inline constexpr std::uint16_t protocol_version_min = 1;
inline constexpr std::uint16_t protocol_version_max = 1;
/// Feature bit: the server checks `Call::expected_version` and `Call::repeated`. Others would ignore them.
inline constexpr std::uint64_t feature_guarded_calls = 1;

using Nonce = std::array<std::byte, 32>;

// The handshake: Hello, Greeting, Login, then Welcome or Refusal.

/// First frame of the client.
struct Hello {
  std::uint16_t version_min = protocol_version_min;
  std::uint16_t version_max = protocol_version_max;
  std::uint64_t features = 0;        ///< those that the client knows; the greeting has those that both know
  std::optional<ClusterId> cluster;  ///< only this one will do; none = any
  Nonce nonce{};
};

/// First frame of the server.
struct Greeting {
  /// The one that both speak from now on.
  std::uint16_t version = protocol_version_max;
  std::uint64_t features = 0;
  ClusterId cluster;
  PeerId peer;
  Nonce nonce{};
};

enum class LoginMethod : std::uint8_t {
  none,      ///< the transport's word on who the client is will do
  password,  ///< `proof` is the password
  key,       ///< `proof` is an Ed25519 signature over both hellos and the channel
  peer  ///< a peer of the cluster; `proof` is a signature with the cluster's key, where that is asked for
};

struct Login {
  LoginMethod method = LoginMethod::none;
  std::string user;
  std::string proof;
  /// With `LoginMethod::peer`.
  PeerId peer = {};
};

struct Welcome {
  PrincipalId principal;
  /// The server's monotonic clock; see `Pong`.
  SteadyTime now;
  /// To a peer: the same proof from the other side, and who is in the cluster as it is known there.
  std::string proof = {};
  std::vector<Server> peers = {};
  LogIndex peers_as_of = {};  ///< the log's entry that names them
};

/// The last frame before the connection ends.
struct Refusal {
  Error error;
};

// Afterwards.

/// Either side may ask; the other answers at once. Who hears nothing for too long takes the other for gone.
struct Ping {
  std::uint64_t number = 0;
};
struct Pong {
  std::uint64_t number = 0;
  /// The answering side's monotonic clock. What happened there at time T happened here no earlier than T -
  /// now + the time at which the ping was sent: so a deadline is never taken for later than it is (S65).
  SteadyTime now;
  std::optional<Server> leader = {};  ///< to a client, from a peer that passes calls on: who serves them
  bool has_no_leader = false;         ///< to a client: this peer can neither serve nor forward calls now
};

/// What a lease must show besides its numbers: the epoch of its receipt, and the seal that the server gave
/// with it.
struct LeaseProof {
  std::uint32_t epoch = 0;
  std::uint64_t seal = 0;
};

/// Questions that change nothing.
enum class Question : std::uint8_t {
  find_queue,   ///< `name`
  list_queues,  ///< names with prefix `name`, after `after`, up to `max`
  facts,        ///< of `queue`, as all that follow
  page,         ///< `page`
  get,          ///< `id`
  explain,      ///< `id`
  groups,       ///< after `after`, up to `max`
  redrive_status,
  schedules,
  outcome,     ///< `id`: waits for what becomes of it
  usage,       ///< of the server's disk
  list_users,  ///< after `after`, up to `max`
  cluster      ///< as the peer that is asked sees it
};

struct Ask {
  Question question = Question::find_queue;
  QueueId queue{};
  std::string_view name{};
  std::string_view after{};
  std::uint32_t max = 0;
  MessageId id{};
  /// Carried with `Question::page` only, its own queue too.
  engine::PageRequest page{};
  std::optional<GroupState> group_state{};  ///< groups: only those in this state
  bool stale_ok = false;                    ///< the peer that is asked answers, however old its state is
};

/// A request. **Ownership** views point into the frame, or into what the encoder's caller holds.
struct Call {
  /// Chosen by the client, of each connection anew; the answer has it too.
  std::uint64_t number = 0;
  ShardId shard;
  std::int64_t timeout_ms = 0;         ///< how long the caller still waits for the answer; 0 = for ever
  std::int64_t wait_ms = 0;            ///< receive: how long to wait for a first message
  std::span<const LeaseProof> proofs;  ///< of each lease that a settle or a transaction names, in order
  std::variant<engine::Command, Ask> body;
  std::optional<PrincipalId> principal = {};  ///< from a peer: for whom it forwards the call
  std::uint64_t expected_version = 0;         ///< update of a queue: only if it has this version; 0 = any
  bool repeated = false;                      ///< catalog change: an earlier attempt may have been applied
  SteadyTime deadline = {};                   ///< command: latest start, by the server's clock; 0 = none
  SteadyTime first_sent_at = {};              ///< catalog change: time of the first attempt; 0 = unknown
  bool in_order = false;                      ///< send: not stored behind a higher number of its session
};

/// Gives a call up: it is answered all the same, soon.
struct CancelCall {
  std::uint64_t number = 0;
  bool may_ask_again = false;  ///< by who has gone: what a receive is granted meanwhile stays leased
};

/// The answer to a call. Only what the call asked for is filled.
struct Answer {
  std::uint64_t number = 0;
  Error error;
  /// `code`, `detail`, `config` and `to_configure` are not carried: `error` and `configs` are. Payloads of
  /// grants are in memory.
  engine::Reply reply;
  /// By the server's clock: the stamps of the entry that carried the call.
  SteadyTime stamped_at;
  LeaseTime stamped_lease;
  std::vector<LeaseProof> proofs;  ///< of each grant

  /// Queues that were found, created or changed.
  std::vector<engine::QueueConfig> configs;
  std::optional<engine::QueueFacts> facts;
  /// page, get (one message). Payloads are in memory.
  std::optional<engine::MessagePage> page;
  std::optional<engine::Explanation> explanation;
  LeaseProof explained;  ///< explain: of the first hold that names a lease
  std::optional<engine::GroupPage> groups;
  std::optional<engine::RedriveRow> redrive;
  std::vector<engine::ScheduleInfo> schedules;
  std::optional<engine::OutcomeRow> outcome;
  std::optional<StoreUsage> usage;
  std::vector<engine::UserSummary> users;
  std::optional<ClusterView> cluster;  ///< goes alone
};

/// From peer to peer.
struct PeerWords {
  std::vector<PeerWord> words;
};

/// From one founder of a cluster to another, as a question and as its answer.
struct Founding {
  /// Who says it.
  PeerId peer;
  /// With what every directory of the cluster begins; `peer` in it does not count. None: the cluster is not
  /// formed, as far as is known there.
  std::optional<Identity> identity = {};
  std::vector<Server> members = {};
};

using ProtocolMessage = std::variant<Hello, Greeting, Login, Welcome, Refusal, Ping, Pong, Call, CancelCall,
                                     Answer, PeerWords, Founding>;

/// What a frame said. Not longer than the decoder's next `decode` or `release`.
struct DecodedFrame {
  /// Whoever decoded it may move out of it.
  ProtocolMessage* message = nullptr;
  /// Slices of it may be kept: payloads are such slices, those of a call behind `SendItem::own`, as are
  /// records and chunks of peers, and hold the whole buffer that the frame came in.
  SharedBytes frame;
};

/// What a side sends before the other knows who it is fits in such a frame.
inline constexpr std::size_t handshake_size_max = 4 * 1024;

/// Reads frames. Reusable: keeps its memory, and the last frame. **Thread** one at a time.
/// Bytes of messages are given as they came: whether they are messages is for `Codec::read_message` to say,
/// and so is what they count against limits.
class FrameDecoder {
 public:
  virtual ~FrameDecoder() = default;
  /// **Errors** frame_invalid: the connection is to be closed.
  virtual Result<DecodedFrame> decode(SharedBytes frame) = 0;
  /// As `decode`, of a peer that has logged in; from others, what only peers say is frame_invalid at once.
  virtual Result<DecodedFrame> decode_from_peer(SharedBytes frame) = 0;
  /// As `decode`, of a client that has not logged in: anything but Hello, Login and Ping, or more than
  /// `handshake_size_max` bytes, is frame_invalid before it is looked into.
  virtual Result<DecodedFrame> decode_handshake(SharedBytes frame) = 0;
  /// Lets go of the last frame and what was read of it: for a connection that falls silent.
  virtual void release() = 0;
};

/// Writes frames, and makes readers. **Thread** any.
class ProtocolCodec {
 public:
  virtual ~ProtocolCodec() = default;
  /// The parts of one frame. Payloads that are buffers of their own (`SendItem::own`, `Payload::bytes`) are
  /// parts as they are, not copied, unless they are so small that a part costs more than a copy.
  virtual std::vector<SharedBytes> encode(const ProtocolMessage& message) const = 0;
  virtual std::unique_ptr<FrameDecoder> make_decoder() const = 0;
};

}  // namespace peerq::port
