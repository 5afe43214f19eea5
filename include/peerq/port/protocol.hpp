#pragma once
// The messages between clients, servers and peers as plain data, and the codec that turns them into frames.
// The codec is in lib/adapters/wire; see docs/contributing/protocol.md and docs/contributing/wire_formats.md.
//
// Input is untrusted: the decoder checks views against frame and limits, and the server checks the meaning.
#include "peerq/base/header_begin.ipp"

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
#include "peerq/port/backup_call.hpp"
#include "peerq/port/handshake.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/shard_view.hpp"
#include "peerq/port/state_machine.hpp"
#include "peerq/port/store.hpp"

namespace peerq::port {

/// Either side may ping; the other answers at once. A side that stays silent too long is presumed gone.
struct Ping {
  std::uint64_t number = 0;
  std::uint32_t keep_alive_ms = 0;  ///< from a client: the interval between pings that it asks for; 0 = none
};
struct Pong {
  std::uint64_t number = 0;
  /// The responder's monotonic clock. Its time T is no earlier here than T - now + the time at which the ping
  /// was sent, so a deadline is never assumed to be later than it is (S65).
  SteadyTime now;
  std::optional<Server> leader = {};  ///< to a client, from a peer that forwards calls: the active leader
  bool has_no_leader = false;         ///< to a client: this peer can neither serve nor forward calls now
  std::uint32_t keep_alive_ms = 0;    ///< the interval that the server grants, if the ping asked for one
  bool has_rival = false;             ///< to a peer: another cluster with a quorum calls the responder (R41)
};

/// Authenticates a lease: the epoch of its receipt, and the seal (a MAC) that the server issued with it.
struct LeaseProof {
  std::uint32_t epoch = 0;
  std::uint64_t seal = 0;
};

/// The number of a query on the wire. The queries are declared in lib/call/queries.hpp, and
/// lib/remote/query_codec.cpp says which fields of `Ask` and `Answer` each one uses.
enum class Question : std::uint8_t {
  find_queue,
  list_queues,
  facts,
  page,
  get,
  explain,
  groups,
  redrive_status,
  schedules,
  outcome,
  usage,
  list_users,
  cluster,
  available,
  shard,
  backup,
  handover,
  readiness,
  metrics,
  confirm_clock,
  bridges,
  last = bridges
};

struct Ask {
  Question question = {};
  QueueId queue{};
  std::string_view name{};
  std::string_view after{};
  std::uint32_t max = 0;
  MessageId id{};
  /// Transmitted only with the question `page`, including its own `queue`.
  engine::PageRequest page{};
  std::optional<GroupState> group_state{};
  bool stale_ok = false;
  /// Transmitted only with the question `backup`.
  BackupAsk backup{};
  bool allows_partial = false;
  bool of_topics = false;
};

/// A request. **Ownership** the views point into the frame, or into memory of the encoder's caller.
struct Call {
  /// Chosen by the client, separately for each connection. The answer has the same number.
  std::uint64_t number = 0;
  ShardId shard;
  std::int64_t timeout_ms = 0;         ///< how long the caller still waits for the answer; 0 = no limit
  std::int64_t wait_ms = 0;            ///< receive: how long to wait for a first message
  std::span<const LeaseProof> proofs;  ///< one for each lease in a settle or a transaction, in order
  std::variant<engine::Command, Ask> body;
  std::optional<PrincipalId> principal = {};  ///< from a peer: the principal of the forwarded call
  std::uint64_t expected_version = 0;         ///< update of a queue: only if it has this version; 0 = any
  bool repeated = false;                      ///< catalog change: an earlier attempt may have been applied
  SteadyTime deadline = {};                   ///< command: latest start, by the server's clock; 0 = none
  SteadyTime first_sent_at = {};              ///< catalog change: time of the first attempt; 0 = unknown
  bool in_order = false;                      ///< send: never stored after a later send of its session
  bool is_first_try = false;                  ///< receive: its attempt id is new; send: it is tentative
  std::uint64_t avoided_parts = 0;  ///< send: a bit for each part that is not to get messages without a key
  std::uint8_t generation = 0;      ///< from a peer: see `node::Routing`, also for the next field
  bool may_relay = false;
};

/// Cancels a call. The call is still answered, promptly.
struct CancelCall {
  std::uint64_t number = 0;
  bool may_ask_again = false;  ///< the caller left but may retry, so a receive keeps its leases
};

/// Tells apart failures that share an error code. The numbers are sent: never change or reuse one.
enum class ErrorCause : std::uint8_t {
  unstated,  ///< Only in an answer: it is a success, or its server has named no cause.
  other,
  /// `queue_full`: a blocked send could not wait any longer. The error does not say which of the queue's
  /// limits was reached (S15).
  waited_for_capacity,
  /// `corrupt`: a single message is corrupt. The shard may still serve its other messages (S55).
  corrupt_message,
  /// `no_quorum`: the leader has refused a change of the members, because a majority would be lost.
  endangers_majority,
};

/// The answer to a call. Only the fields that the call asked for are set.
struct Answer {
  std::uint64_t number = 0;
  Error error;
  /// `code`, `detail`, `config` and `to_configure` are not transmitted; `error` and `configs` replace them.
  /// The payloads of grants are in memory.
  engine::Reply reply;
  /// The timestamps of the entry that contained the call, by the server's clock.
  SteadyTime stamped_at;
  LeaseTime stamped_lease;
  std::vector<LeaseProof> proofs;  ///< one for each grant

  /// Queues that were found, created or changed; with `redrive`, the id and name of its target.
  std::vector<engine::QueueConfig> configs;
  std::optional<engine::QueueStats> facts;
  /// For page and get (one message). The payloads are in memory.
  std::optional<engine::MessagePage> page;
  std::optional<engine::Explanation> explanation;
  LeaseProof explained;  ///< explain: for the first hold that names a lease
  std::optional<engine::GroupPage> groups;
  std::optional<engine::RedriveRow> redrive;
  std::vector<engine::ScheduleInfo> schedules;
  std::optional<engine::OutcomeRow> outcome;
  std::optional<StoreUsage> usage;
  std::vector<engine::UserSummary> users;
  std::optional<ClusterView> cluster;
  std::optional<ShardsView> shards;
  std::optional<BackupAnswer> backup;
  /// When each of `configs` was created. Only queries of the catalog set it.
  std::vector<WallTime> created = {};
  bool is_shard_down = false;        ///< the call has failed because a spread shard has no majority
  std::uint64_t parts_to_avoid = 0;  ///< the `avoided_parts` for a refused send, or for the next sends
  std::vector<std::uint32_t> missing_shards = {};  ///< the shards that a partial answer lacks
  /// Of those among `configs` that were spread after their creation; with `shards`, of all that are being
  /// spread.
  std::vector<SpreadStatus> spreading = {};
  std::optional<engine::HandoverReport> handover = {};
  /// The encoded readiness or metrics, or the password hash of the user that `list_users` names.
  SharedBytes report = {};
  ErrorCause cause = ErrorCause::unstated;
};

/// A batch of messages from one peer to another.
struct PeerEnvelopes {
  std::vector<PeerEnvelope> words;
};

/// Exchanged between peers that bootstrap or join a cluster, as both the query and its answer.
struct BootstrapStatus {
  /// The sender.
  PeerId peer;
  /// The identity that every data directory of the cluster starts with; its `peer` is ignored. Unset if, as
  /// far as the sender knows, the cluster has not been formed.
  std::optional<Identity> identity = {};
  std::vector<Server> members = {};
  /// In an answer with an `identity`, the entry version that the cluster has reached. In another answer, the
  /// one that the sender would start a cluster with. 0 in a query.
  std::uint16_t entry_version = 0;
};

using ProtocolMessage = std::variant<Hello, Greeting, Login, Welcome, Refusal, Ping, Pong, Call, CancelCall,
                                     Answer, PeerEnvelopes, BootstrapStatus>;

/// A decoded frame. Valid until the decoder's next `decode` or `release`.
struct DecodedFrame {
  /// The caller may move from it.
  ProtocolMessage* message = nullptr;
  /// Slices of the frame may be kept. Payloads (in a call, `SendItem::own`), log records and snapshot chunks
  /// are such slices, and each keeps alive the whole buffer that the frame arrived in.
  SharedBytes frame;
};

/// The size limit for frames from a side that has not been authenticated yet.
inline constexpr std::size_t handshake_size_max = 4 * 1024;

/// Decodes frames. It reuses its memory and keeps the last frame. **Thread** one at a time.
/// Message payloads are returned unchecked: `Codec::read_message` validates them, and its result determines
/// the size that counts against the limits.
class FrameDecoder {
 public:
  virtual ~FrameDecoder() = default;
  /// **Errors** frame_invalid: the caller must close the connection.
  virtual Result<DecodedFrame> decode(SharedBytes frame) = 0;
  /// Like `decode`, for a peer that has logged in. The other methods reject peer-only frames at once.
  virtual Result<DecodedFrame> decode_from_peer(SharedBytes frame) = 0;
  /// Like `decode`, for a client that has not logged in. Any frame but Hello, Login and Ping, or one larger
  /// than `handshake_size_max`, is frame_invalid before it is parsed.
  virtual Result<DecodedFrame> decode_handshake(SharedBytes frame) = 0;
  /// Frees the last frame and its decoded message. Call it when a connection becomes idle.
  virtual void release() = 0;
};

/// Encodes frames and creates decoders. **Thread** any.
class ProtocolCodec {
 public:
  virtual ~ProtocolCodec() = default;
  /// Returns the parts of one frame. A payload with its own buffer (`SendItem::own`, `Payload::bytes`)
  /// becomes a part without being copied, unless it is so small that a copy is cheaper.
  virtual std::vector<SharedBytes> encode(const ProtocolMessage& message) const = 0;
  virtual std::unique_ptr<FrameDecoder> make_decoder() const = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
