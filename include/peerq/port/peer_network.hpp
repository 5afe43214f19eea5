#pragma once
// The interface through which a node reaches the other peers of its cluster. The implementations are
// remote::PeerLinks, over any transport, and the test kit's, which drops and delays messages.
//
// Delivery is not guaranteed, so a sender repeats the messages that matter. Those that arrive over one
// connection arrive in order. If there are several connections to a peer, the newest is used.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/peer_message.hpp"

namespace peerq::port {

// A snapshot for a follower that lacks entries which the log no longer has (docs/contributing/replication.md,
// snapshots). The leader offers it, and the follower requests one chunk after the other. After a loss it
// requests them again.

/// Sent by the leader of `term`: a snapshot of the shard up to `meta.index` is available.
struct SnapshotOffer {
  /// Identifies the transfer, so that chunks of different transfers are never mixed.
  std::uint64_t stream = 0;
  Term term;
  SnapshotMeta meta;
  /// The approximate size, for progress reports.
  std::uint64_t bytes = 0;
};

/// The `SnapshotRequest::stream` with which a peer asks for the rebuild of a corrupt shard. `chunk` then
/// holds the index of an entry, and the snapshot must reach beyond it (R34).
inline constexpr std::uint64_t new_stream = 0;

/// Requests one chunk. The follower requests each later chunk in the same way.
struct SnapshotRequest {
  std::uint64_t stream = 0;
  /// Chunks are numbered from 0.
  std::uint64_t chunk = 0;
};

struct SnapshotChunk {
  std::uint64_t stream = 0;
  std::uint64_t chunk = 0;
  /// The result of `StateStream::next`. An empty chunk ends the snapshot. An empty chunk with the highest
  /// possible number means that the transfer was abandoned, and the follower must wait for a new offer.
  SharedBytes bytes;
};

/// The condition of a peer's disk. A leader compares it with its own.
struct DiskReport {
  /// How long the recent commits have taken, or the one in progress if that is longer.
  std::uint16_t write_ms = 0;
  /// The space that is left for sends, rounded down. Both numbers stop at their maximum.
  std::uint16_t room_mib = 0;
  /// Its commits have been slow for several seconds.
  bool is_slow = false;
  /// It has recently refused a request for lack of space, although it is not full.
  bool is_low = false;

  friend bool operator==(const DiskReport&, const DiskReport&) = default;
};

/// A peer's status report for one shard. The leader sends its own with each heartbeat, and the other peers
/// answer with theirs.
struct StatusReport {
  /// The sender could serve as leader: none of the replicated shards has stopped there.
  bool may_lead = false;
  /// The newest entry version that the sender can read.
  std::uint16_t entry_version = 0;
  /// `digest` is that of the sender's state at this entry (I12). 0 if it has no digest for the entry.
  LogIndex compared_at = {};
  StateDigest digest = {};
  /// Set only by a leader: a majority of the voters has this digest.
  bool is_agreed = false;
  /// The sender's disk is full or stalled, so a peer with space should lead.
  bool is_full = false;
  /// The sender's wall clock.
  WallTime wall = {};
  /// Only for the data shard: the sender's progress. The leader periodically adds the status of all peers.
  std::optional<ClusterView> view = {};
  /// The sender's own problem, in any shard.
  PeerProblem problem = PeerProblem::none;

  // Set only by a leader.

  Term term = {};
  /// The leader's last entry, and the last one that the receiver has acknowledged in this term.
  LogIndex last = {};
  LogIndex acknowledged = {};
  /// The shard is idle, and the next heartbeat comes much later than usual.
  bool is_idle = false;
  /// Every member has acknowledged `last`, so no peer needs to keep the entries up to it for another.
  bool is_replicated = false;

  /// Set by leaders and followers.
  std::optional<DiskReport> disk = {};
  /// Only for the catalog, from any peer that `may_lead`: its configured zone.
  std::string zone = {};
  /// From a leader that wants to confirm its leadership: a number that a follower in the same term returns.
  /// 0 = none.
  std::uint64_t round = 0;

  // Only for the catalog.

  /// The entry version that the sender knows the cluster to have reached; 0 = none.
  std::uint16_t cluster_version = 0;
  /// The sender has joined the cluster, and has not been ready yet.
  bool is_new = false;
  /// The sender's address is in its own `ClusterOptions::peers`.
  bool lists_itself = false;
  /// A vote or a replica may still move to the receiver, whose start is therefore not complete. Only the
  /// leader can rule that out.
  bool awaits_takeover = false;
};

/// One message between peers about a shard.
struct PeerEnvelope {
  ShardId shard;
  /// `PeerMessage::peer` is not transmitted. It is the frame's destination, and on arrival its sender.
  std::variant<PeerMessage, SnapshotOffer, SnapshotRequest, SnapshotChunk, StatusReport> what;
  /// For a spread shard: the replicas that send and receive it. All messages of one `send` have the same.
  ReplicaId sender = {};
  ReplicaId receiver = {};
};

/// Receives messages from other peers. **Thread** any, one call at a time for each peer; must not block.
class PeerListener {
 public:
  virtual ~PeerListener() = default;
  /// `from` is authenticated. If `messages` is empty, part of a frame has arrived, so the peer is alive.
  virtual void on_messages(PeerId from, std::vector<PeerEnvelope>&& messages) = 0;
};

/// **Thread** any.
class PeerNetwork {
 public:
  virtual ~PeerNetwork() = default;
  /// Sets the peers to stay connected to, and their addresses. A peer that was in `members` before and no
  /// longer is has left permanently. `coming` is the log's newest configuration, which may be rolled back.
  virtual void connect(const Membership& members, const std::vector<Server>& coming) = 0;
  /// Returns an error if this peer could never connect to a peer at `address`. Does not block.
  /// **Errors** invalid_argument.
  virtual Error check(const std::string& /*address*/) const { return {}; }
  /// Admits the peers that were added to the cluster at these addresses when they connect.
  virtual void expect(const std::vector<std::string>& /*addresses*/) {}
  /// Sends the messages in one frame, or drops them if the peer is currently unreachable.
  virtual void send(PeerId peer, std::vector<PeerEnvelope>&& messages) = 0;
  /// Returns the bytes queued for `peer` and not yet sent, or nothing if there is no connection.
  virtual std::optional<std::size_t> unsent_bytes(PeerId peer) const = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
