#pragma once
// A data directory, opened: the log and the shards' state, recovered as far as the tables go.
// Implementations: the directory (lib/storage) and the test kit's simulated disk.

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

/// Who this directory is; written once, at creation.
struct Identity {
  ClusterId cluster;
  PeerId peer{1};
  /// Key of the receipts' seal.
  std::array<std::byte, 16> receipt_key{};
  /// First queue id of this directory: random, so that ids of two directories do not meet.
  QueueId first_queue;
};

/// Of a directory that is alone.
inline Identity new_identity(Entropy& entropy) {
  Identity out;
  entropy.fill(out.cluster.bytes);
  entropy.fill(out.receipt_key);
  // A random multiple of 2^32, never 0, and small enough that ids can go on for ever.
  out.first_queue = QueueId(((entropy.number() % 0x7fff'ffff) + 1) << 32);
  return out;
}

struct StoreOptions {
  std::string directory;
  /// 0 = no limit but the disk.
  std::uint64_t max_disk_bytes = 0;
  std::size_t memory_budget = limits::memory_budget_default;
  /// Of a peer: a damaged catalog or data shard is opened all the same, since others have it too. Its machine
  /// answers the damage alone, until `take_over`.
  bool opens_damaged = false;
  // Used at creation only.

  /// Body of the configuration entry with which every durable shard's log begins.
  SharedBytes initial_configuration = {};
  /// Whose directory it is to be, in a cluster whose peers share all but `peer`; none = one of its own.
  std::optional<Identity> identity = {};
};

/// Bytes on disk, and whether new data may come in (S54).
struct StoreUsage {
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// False from when only the reserve is left: sends get `storage_full`; the rest goes on.
  bool accepts_sends = true;
  /// More bytes at once than this find no room.
  std::uint64_t send_room = std::numeric_limits<std::uint64_t>::max();
};

/// Takes in the state of a shard that another peer streams, while the one here stays in use. Gone, it has
/// given up what came, so it stays until `Store::take_over`. Not longer than the store lives.
class StateReceiver {
 public:
  virtual ~StateReceiver() = default;
  /// The next chunk, as `StateStream::next` gave it. After an error nothing can be gone on with.
  /// **Errors** corrupt: damaged, of another shard or stream, or not the next; version_mismatch;
  /// storage_full: what room is left is for the state in use; node_failed.
  /// **Thread** checkpoint lane; blocks on the disk.
  virtual Result<void> put(Bytes chunk) = 0;
  /// After the last chunk: what the log is to record. **Durable** on return. **Errors** corrupt: chunks are
  /// missing; that of `put`. **Thread** as `put`.
  virtual Result<SnapshotMeta> finish() = 0;
};

/// **Thread** accessors any; what they return says its own.
class Store {
 public:
  virtual ~Store() = default;
  virtual const Identity& identity() const noexcept = 0;
  virtual Log& log() noexcept = 0;
  virtual CatalogMachine& catalog() noexcept = 0;
  /// data, interval or memory shard.
  virtual QueueMachine& queues(ShardId shard) noexcept = 0;
  virtual StoreUsage usage() = 0;
  /// Describes the limit of the process, such as `ulimit -v`, that fills the store before the disk or
  /// `max_disk_bytes` does. Empty if there is none.
  virtual std::string capacity_limit() { return {}; }
  /// Null: this store cannot be copied.
  virtual std::shared_ptr<StoreCopier> copier() { return nullptr; }

  // How a shard gets the state of another peer: `receive`, all chunks, `finish`; then one write to the log
  // with `cut_from` its first entry and `snapshot` what `finish` gave; then `take_over`. A crash leaves the
  // old state before that write, and the new one after it. `take_over` and `leftover` not while the
  // checkpoint lane writes.

  /// Begins. Null: what an earlier one left is still being removed, or in use: later.
  /// **Errors** not_supported. **Thread** the strand.
  virtual Result<std::unique_ptr<StateReceiver>> receive(ShardId) { return errc::not_supported; }

  /// After that write is durable: `catalog()` or `queues(shard)` is another machine from here on, over the
  /// new state. The old one is gone, so no checkpoint of it may be under way.
  /// **Errors** invalid_argument: the log does not name this state; corrupt, node_failed: the old machine is
  /// still there, but the shard has to stop. **Thread** the strand.
  virtual Result<void> take_over(ShardId, const SnapshotMeta&) { return errc::not_supported; }

  /// A shard with tables that nobody uses any more: `strip` is to be called with it, and then this again.
  /// **Errors** corrupt, node_failed. **Thread** the strand.
  virtual Result<std::optional<ShardId>> leftover() { return std::optional<ShardId>(); }

  /// Removes a part of these tables, some milliseconds' worth. **Errors** storage_full: nothing happened;
  /// corrupt; node_failed. **Thread** checkpoint lane; blocks on the disk.
  virtual Result<void> strip(ShardId) { return errc::not_supported; }

  /// Copies the files, damaged as they are, to a place of their own for people to look at. Where that is;
  /// empty: this store has none. `look` as in a copy.
  /// **Errors** limit_exceeded: several lie there already; those of `StoreCopier::copy`. **Thread** any, one
  /// at a time; blocks on the disk. **Durable** on return.
  virtual Result<std::string> set_aside(Look /*look*/) { return std::string(); }
};

}  // namespace peerq::port
