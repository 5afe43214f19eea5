#pragma once
// An open data directory: the log, and the shards' state as of their last checkpoints.
// Implementations: the directory (lib/adapters/storage) and the test kit's simulated disk.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/file_system.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/state_machine.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::port {

/// The identity of a data directory. It is written once, at creation.
struct Identity {
  ClusterId cluster;
  PeerId peer{1};
  /// The key for the MAC of receipts.
  std::array<std::byte, 16> receipt_key{};
  /// The first queue id. It is random, so that the ids of two directories do not collide.
  QueueId first_queue;
};

/// A new identity for a directory that is not part of a cluster.
inline Identity new_identity(Entropy& entropy) {
  Identity out;
  entropy.fill(out.cluster.bytes);
  entropy.fill(out.receipt_key);
  // A random multiple of 2^32, never 0, and small enough that ids do not run out.
  out.first_queue = QueueId(((entropy.number() % 0x7fff'ffff) + 1) << 32);
  return out;
}

struct StoreOptions {
  std::string directory;
  /// 0 = no limit but the disk.
  std::uint64_t max_disk_bytes = 0;
  std::size_t memory_budget = limits::memory_budget_default;
  /// For a cluster member: opens the store even if the catalog or data shard is corrupt, since other peers
  /// have a copy. That shard's machine is poisoned until `take_over`.
  bool opens_damaged = false;
  // The following are used only at creation.

  /// The body of the configuration entry with which every durable shard's log begins.
  SharedBytes initial_configuration = {};
  /// The identity of a cluster member; members share all fields but `peer`. If unset, a new one is generated.
  std::optional<Identity> identity = {};

  /// Only the data shard is used. The store then has no other machine, and `catalog` must not be called. Its
  /// reserves and its journal are scaled down with `memory_budget`, because a node has many such stores.
  bool has_only_data = false;
};

/// The bytes on disk, and what the disk budget has left for each kind of growth (S54).
struct StoreUsage {
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// False once only the reserve is left. Sends then fail with `storage_full`.
  bool accepts_sends = true;
  /// The most bytes of new messages that fit now.
  std::uint64_t send_room = std::numeric_limits<std::uint64_t>::max();
  /// The most bytes of notes on stored data that fit now, such as the reasons of nacks. At least `send_room`.
  std::uint64_t note_room = std::numeric_limits<std::uint64_t>::max();
  /// The most leases that a queue may have. Limited only if the disk lacks the space that was kept for them.
  std::uint64_t lease_room = std::numeric_limits<std::uint64_t>::max();
  /// The log has only the space left that a purge needs, until a checkpoint trims it.
  bool is_log_exhausted = false;
  /// About how many replicas of spread shards can still be created beside this store.
  std::uint32_t replica_room = std::numeric_limits<std::uint32_t>::max();
};

/// The figures from which a node decides when to shrink its store.
struct StoreSurplus {
  /// About how much disk space checkpoints and a shrink would return; 0 if that is not worth the work.
  std::uint64_t bytes = 0;
  /// Rises by the size of each commit of the log.
  std::uint64_t logged_bytes = 0;
};

/// The result of `Store::shrink`.
enum class ShrinkProgress : std::uint8_t {
  done,      ///< This was the last step.
  advanced,  ///< More steps follow.
  blocked,   ///< Nothing was written, because a reader such as a backup needs the space. Try again later.
};

/// Receives a snapshot of a shard from another peer while the shard's current state stays in use. Destroying
/// it abandons the received data, so keep it until `Store::take_over`. It must not outlive the store.
class StateReceiver {
 public:
  virtual ~StateReceiver() = default;
  /// Stores the next chunk from `StateStream::next`. After an error, all further calls fail.
  /// **Errors** corrupt: the chunk is damaged, out of order, or from another shard or stream;
  /// version_mismatch; storage_full: the remaining space is kept for the state in use; node_failed.
  /// **Thread** `Lane::checkpoint`; blocks on the disk.
  virtual Result<void> put(Bytes chunk) = 0;
  /// Call it after the last chunk. Returns the metadata to record in the log.
  /// **Durable** on return. **Errors** corrupt: chunks are missing; those of `put`. **Thread** as `put`.
  virtual Result<SnapshotMeta> finish() = 0;
};

/// The log and the state machines of a node.
///
/// **Thread** any, unless stated otherwise. A shard's machine is obtained and used only on that shard's
/// strand, and the strands of different shards may run concurrently.
///
/// The shards share the tables on disk, so the caller keeps one exclusive *table lock*. It holds it from
/// `freeze` to `finish_checkpoint` or `thaw`, and during `StateReceiver::put` and `finish`, `strip`,
/// `shrink`, `take_over` and `StateMachine::stream`.
class Store {
 public:
  virtual ~Store() = default;
  virtual const Identity& identity() const noexcept = 0;
  virtual Log& log() noexcept = 0;
  virtual CatalogMachine& catalog() noexcept = 0;
  /// The machine of the data, interval or memory shard.
  virtual QueueMachine& queues(ShardId shard) noexcept = 0;
  /// Moves the shard's reads to the last commit of the tables, so that the pages of older commits can be
  /// reused. After every write to the tables, call it for each durable shard before the next write starts,
  /// even for a shard that is stopped or has a frozen delta.
  /// **Errors** corrupt, node_failed: the shard keeps its previous read snapshot.
  /// **Thread** the shard's strand, while no write to the tables is in progress.
  virtual Result<void> refresh(ShardId) { return {}; }
  virtual StoreUsage usage() = 0;
  /// Describes the limit of the process, such as `ulimit -v`, that fills the store before the disk or
  /// `max_disk_bytes` does. Empty if there is none.
  virtual std::string capacity_limit() { return {}; }
  /// Null if this store cannot be copied.
  virtual std::shared_ptr<StoreCopier> copier() { return nullptr; }

  // To install another peer's snapshot: call `receive`, `put` every chunk, and call `finish`. Then commit one
  // log write with `cut_from` set to the log's first index and `snapshot` to the result of `finish`, and call
  // `take_over`. A crash leaves the old state before that commit, and the new one after it.

  /// Starts to receive a snapshot. Returns null while the tables of an earlier one are still in use or being
  /// removed; try again later.
  /// **Errors** not_supported. **Thread** the shard's strand.
  virtual Result<std::unique_ptr<StateReceiver>> receive(ShardId) { return errc::not_supported; }

  /// Installs the snapshot once that commit is durable. `catalog()` or `queues(shard)` then returns a new
  /// machine over the new state. The old one is destroyed, so it must have no checkpoint in progress.
  /// **Errors** invalid_argument: the log does not record this snapshot; corrupt, node_failed: the old
  /// machine remains, but the shard must stop.
  /// **Thread** the shard's strand.
  virtual Result<void> take_over(ShardId, const SnapshotMeta&) { return errc::not_supported; }

  /// A shard that has obsolete tables, or erased payloads that its checkpoints have left, if any. Call
  /// `strip` with it, then ask again.
  /// **Errors** corrupt, node_failed. **Thread** any; it does not need the table lock.
  virtual Result<std::optional<ShardId>> leftover() { return std::optional<ShardId>(); }

  /// Removes a few MiB of these. Does nothing if the shard has none.
  /// **Errors** storage_full: nothing was changed; corrupt; node_failed.
  /// **Thread** `Lane::checkpoint`; blocks on the disk.
  virtual Result<void> strip(ShardId) { return errc::not_supported; }

  /// Quarantines an unverified copy of the corrupt files for later analysis. Returns its location, which is
  /// empty if this store has no files. `look` is used as in `StoreCopier::copy`.
  /// **Errors** limit_exceeded: there are too many such copies already; those of `StoreCopier::copy`.
  /// **Thread** any, one at a time; blocks on the disk. **Durable** on return.
  virtual Result<std::string> set_aside(Look /*look*/) { return std::string(); }

  // To return disk space to the system: call `begin_shrink`, let every shard write a checkpoint and trim its
  // log, and call `shrink` until it is done. The store stays in use meanwhile.

  virtual StoreSurplus surplus() { return {}; }
  /// **Thread** not during `shrink`.
  virtual void begin_shrink() {}
  /// Takes one short step. Unless it is blocked, it counts as a write to the tables.
  /// **Errors** node_failed: a write failed. After any other, no data was changed and the step may be
  /// repeated: storage_full, corrupt, not_supported, data_dir_unsupported, limit_exceeded.
  /// **Thread** `Lane::checkpoint`; blocks on the disk.
  virtual Result<ShrinkProgress> shrink() { return ShrinkProgress::done; }

  /// For a store that shares its limit with others: keeps them from taking the space for `bytes` of sends
  /// that are accepted and not yet committed. It replaces the previous claim. False if the others have grown
  /// so much that the `send_room` of the last `usage` is out of date.
  virtual bool claim_room(std::uint64_t /*bytes*/) { return true; }
  /// Records how many sessions are open. The next `usage` keeps space for the replies that they may store.
  virtual void set_sessions(std::uint64_t /*count*/) noexcept {}

  /// Keeps all stores of the node from taking the space for `count` more replicas of spread shards, until
  /// their stores are created. Returns false, and reserves nothing, if they do not fit.
  virtual bool reserve_replicas(std::uint32_t count) { return count <= usage().replica_room; }
  /// Returns the space of the reserved replicas that were not created.
  virtual void release_replicas() {}
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
