#pragma once
// How the peers of a cluster reach each other, as the node of one of them sees it. Implementations:
// remote::PeerLinks over any transport, and the test kit's, which loses and delays what is said.
//
// Nothing here is certain to arrive: whoever says something says it again when it matters. What does arrive
// of one connection arrives in order; of several connections to one peer, the newest counts.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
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

// A snapshot for a follower that lacks entries which the log no longer has (docs/internals/replication.md,
// snapshots). The leader offers it, and the follower requests one chunk after the other. After a loss it
// requests them again.

/// The state of the shard up to `meta.index` can be had here, in this term of the leader.
struct StateOffer {
  /// Names the stream: chunks of two streams never mix.
  std::uint64_t stream = 0;
  Term term;
  SnapshotMeta meta;
  /// Roughly, for who watches.
  std::uint64_t bytes = 0;
};

/// In place of a stream, of a peer whose shard is damaged: it needs a state that reaches beyond the entry
/// whose index stands in place of a chunk.
inline constexpr std::uint64_t new_stream = 0;

/// Give me this chunk, and all that follow as I ask for them.
struct StateWanted {
  std::uint64_t stream = 0;
  /// From 0.
  std::uint64_t chunk = 0;
};

struct StateChunk {
  std::uint64_t stream = 0;
  std::uint64_t chunk = 0;
  /// As `StateStream::next` gave it. Empty: those before it are all of the state. Empty and of the greatest
  /// number that there is: it cannot be gone on with; wait for an offer.
  SharedBytes bytes;
};

/// How a peer is with a shard. Who leads says it of itself at each beat, and the others answer.
struct Standing {
  /// It can serve what it would lead: none of the shards that all peers have has stopped there.
  bool may_lead = false;
  /// The newest version of entries that it reads.
  std::uint16_t entry_version = 0;
  /// The digest of its state as of this entry (I12); 0 = it has none of that one.
  LogIndex compared_at = {};
  StateDigest digest = {};
  /// Of who leads: most of those who vote have this digest.
  bool is_agreed = false;
  /// Its disk has no room for new data, or stands still: one that has some is to lead.
  bool is_full = false;
  /// What its calendar shows; 0 = an older version, which does not say it.
  WallTime wall = {};
  /// Of the data shard, for the status: how far it is. Who leads adds all peers now and then.
  std::optional<ClusterView> view = {};
  /// The sender's own problem, in any shard.
  PeerProblem problem = PeerProblem::none;

  // Set only by a leader, and not by older versions.

  Term term = {};
  /// The leader's last entry, and the last one that the receiver has acknowledged in this term.
  LogIndex last = {};
  LogIndex acknowledged = {};
};

/// One thing that one peer tells another about a shard.
struct PeerWord {
  ShardId shard;
  /// `PeerMessage::peer` is not carried: it is whom the frame goes to, and then who sent it.
  std::variant<PeerMessage, StateOffer, StateWanted, StateChunk, Standing> what;
};

/// Hears what other peers say. **Thread** any, one call at a time for each peer; must not block.
class PeerListener {
 public:
  virtual ~PeerListener() = default;
  /// `from` has proved who it is. No words: a part of a frame has arrived, so the peer is alive.
  virtual void heard(PeerId from, std::vector<PeerWord>&& words) = 0;
};

/// **Thread** any.
class PeerNetwork {
 public:
  virtual ~PeerNetwork() = default;
  /// Whom to keep connections to, and where they are. Who was among the `members` before and no longer is has
  /// left for good. `coming`: who is in the log's newest configuration, which may yet be taken back.
  virtual void connect(const Membership& members, const std::vector<Server>& coming) = 0;
  /// Why this peer could never talk to one at this address. Does not block.
  /// **Errors** invalid_argument.
  virtual Error check(const std::string& /*address*/) const { return {}; }
  /// Who was added to the cluster at these addresses is let in when it comes.
  virtual void expect(const std::vector<std::string>& /*addresses*/) {}
  /// Says all of it in one frame. Dropped when that peer cannot be reached now.
  virtual void send(PeerId peer, std::vector<PeerWord>&& words) = 0;
  /// Bytes that were said to this peer and are still here; none: there is no connection.
  virtual std::optional<std::size_t> unsent_bytes(PeerId peer) const = 0;
};

}  // namespace peerq::port
