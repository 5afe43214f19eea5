#pragma once
// The state of a shard on its way from one peer to another, as the core of either keeps it (docs/raft.md,
// state). The rules are in transfer.cpp.
//
//   source    offer ------------------------------>  arrival
//             <------------- wanted 0, wanted 1, ...
//             chunk 0, chunk 1, ... ------------->   stored in spare tables
//             an empty chunk -------------------->   all of it: the log names it, then it is the shard's
//
// Invariant: of what was sent the source keeps whatever the arrival may still lack, so a break costs nothing.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "node/request.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/state_machine.hpp"
#include "peerq/port/store.hpp"

namespace peerq::node {

/// What a peer gets from this one, which leads.
struct StateSource {
  port::StateOffer offer;
  /// The log keeps what comes behind this entry: the peer goes on from there.
  LogIndex index;
  /// Null when it was read to its end: it keeps pages of the disk from being used again.
  std::shared_ptr<port::StateStream> stream;
  bool is_reading = false;

  /// Read, and not known to be stored over there; the last of all is empty.
  std::deque<SharedBytes> chunks;
  std::uint64_t first_chunk = 0;
  std::size_t bytes = 0;
  /// Behind the last one that was asked for; the next one to be sent.
  std::uint64_t wanted_end = 0;
  std::uint64_t next_chunk = 0;

  /// When something of it was last asked for or sent, and when it was last offered.
  SteadyTime moved_at;
  SteadyTime offered_at;

  std::uint64_t read_end() const noexcept { return first_chunk + chunks.size(); }
  /// Roughly, of what was offered.
  std::uint64_t bytes_to_send() const noexcept {
    const std::uint64_t sent = next_chunk * limits::state_chunk_size;
    return offer.bytes > sent ? offer.bytes - sent : 0;
  }
};

/// What this peer gets from the one that leads.
struct StateArrival {
  PeerId from;
  Term term;
  std::uint64_t stream = 0;
  /// Also a task's that stores something.
  std::shared_ptr<port::StateReceiver> receiver;
  bool is_storing = false;

  /// Here, and not given to the receiver yet.
  std::vector<SharedBytes> chunks;
  /// How many came, how many of these are stored; behind the last one that was asked for.
  std::uint64_t arrived = 0;
  std::uint64_t stored = 0;
  std::uint64_t asked_end = 0;
  /// There are no more.
  bool is_over = false;
  SteadyTime moved_at;
};

/// Of one shard. **Thread** the core.
struct StateTransfer {
  std::map<PeerId, StateSource> sources;
  /// These lack what the log has forgotten, and are to be offered the state.
  std::set<PeerId> behind;

  std::optional<StateArrival> arrival;
  /// After a failure none is begun before.
  SteadyTime retry_at;
  /// It is complete, and the log is to name it: nothing is applied until it has taken the place of the one
  /// here.
  std::optional<port::SnapshotMeta> installed;
  /// The log does.
  bool is_named = false;

  /// How long the log may become for the sources: what is large takes long.
  std::uint64_t log_bytes_max() const noexcept {
    std::uint64_t bytes = limits::kept_log_bytes;
    for (const auto& [peer, source] : sources) bytes = std::max(bytes, source.offer.bytes);
    return bytes;
  }
};

struct StateReadRequest final : Request {
  StateReadRequest() noexcept : Request(Kind::state_read) {}
  PeerId peer;
  std::shared_ptr<port::StateStream> stream;
  Result<SharedBytes> chunk = SharedBytes();
};

struct StateStoredRequest final : Request {
  StateStoredRequest() noexcept : Request(Kind::state_stored) {}
  std::shared_ptr<port::StateReceiver> receiver;
  std::vector<SharedBytes> chunks;
  /// These are the last.
  bool is_over = false;
  Result<void> stored;
  /// Of the whole, when all went well.
  std::optional<port::SnapshotMeta> state;

  /// **Thread** checkpoint lane; blocks on the disk.
  void store();
};

}  // namespace peerq::node
