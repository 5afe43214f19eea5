#pragma once
// Enforces the disk and memory budgets that all shards of a store share (S54).

#include <atomic>
#include <cstdint>
#include <limits>
#include <mutex>

#include "call/gauge.hpp"
#include "node/scheduler/log_writer.hpp"
#include "node/scheduler/node_parts.hpp"
#include "node/scheduler/table_lock.hpp"
#include "peerq/port/peer_network.hpp"

namespace peerq::node {

/// The ways in which a request can use disk space without storing new messages. For each way, the comment
/// says what the `amount` passed to `StorageMonitor::check` means.
enum class Growth : std::uint8_t {
  notes,     ///< Rows about stored data, such as the reason of a nack. `amount` is their size in bytes.
  leases,    ///< New leases. `amount` is the number of leases that the queue already has.
  sessions,  ///< A new session. `amount` is the number of sessions that the shard already has.
  entry,     ///< Only a log entry, as for a delete. `amount` is ignored. A purge is never checked.
};

/// **Thread** any.
class StorageMonitor {
 public:
  StorageMonitor(const NodeResources& resources, Lifecycle& life, LogWriter& writer,
                 const TableLock& tables) noexcept
      : unapplied_bytes(resources.budgets.unapplied_bytes),
        waiting_bytes(resources.budgets.waiting_bytes),
        resources_(resources),
        life_(life),
        writer_(writer),
        tables_(tables) {}
  ~StorageMonitor() { resources_.disk_health->note_size(file_bytes_, 0); }

  /// Asks the store how much space is left.
  void refresh();
  /// Records that a write found no space. Sends are then refused until `refresh` finds free space.
  void note_full() { set_accepts_sends(false); }
  /// Records the duration of a commit that has just succeeded.
  void note_commit(SteadyTime began) {
    resources_.disk_health->note_commit(began, resources_.clock->steady());
  }

  bool accepts_sends() const noexcept { return accepts_sends_.load(std::memory_order_relaxed); }
  /// Whether a commit or a checkpoint waits for space.
  bool is_retrying() const noexcept { return writer_.is_retrying() || tables_.postponed != 0; }
  /// Whether the remaining log space is reserved for a purge. That is the case when the log is exhausted and
  /// the disk has no room for a checkpoint, which would trim the log.
  bool awaits_purge() const noexcept {
    return is_log_exhausted_.load(std::memory_order_relaxed) && tables_.postponed != 0;
  }
  /// Whether the store limits the number of leases. If not, `check` never refuses `Growth::leases`.
  bool limits_leases() const noexcept { return lease_room_.load(std::memory_order_relaxed) != unlimited; }
  /// Whether the commit in progress has taken several election timeouts.
  bool is_stalled(SteadyTime now) const;
  bool is_full_or_stalled(SteadyTime now) const { return !accepts_sends() || is_stalled(now); }
  /// Returns the space for new data in bytes, as of the last `refresh`.
  std::uint64_t send_room() const noexcept { return send_room_.load(std::memory_order_relaxed); }
  /// Returns the size of the tables on disk, as of the last `refresh`.
  std::uint64_t state_bytes() const noexcept { return state_bytes_.load(std::memory_order_relaxed); }
  /// Returns the description of the disk that this store sends to the other peers.
  port::DiskReport report(SteadyTime now) const;

  /// Returns whether `bytes` of new data fit, as of the last `refresh`, and claims the space if they do.
  bool has_room(std::uint64_t bytes) const;
  /// Acts like `has_room`. If the bytes do not fit, it also measures the disk again and requests checkpoints,
  /// which may free some space.
  bool find_room(std::uint64_t bytes);
  /// Admits or refuses a request with `bytes` of new data. Pass 0 for a small command, which is refused only
  /// if the disk is full. **Errors** storage_full.
  Error check_room(std::size_t bytes);
  /// Checks that the budget allows this growth. **Errors** storage_full.
  Error check(Growth growth, std::uint64_t amount);
  /// Tells the node's other stores how much disk space and memory this store needs now. Call this at the end
  /// of a step. **Thread** the strand of `shard`.
  void update_claim(ShardId shard);
  /// Makes every shard write a checkpoint if it has changed since its last one. This may free some space.
  void request_checkpoints() noexcept {
    ++shortages_;
    life_.wake_all();
  }
  /// Returns how often `request_checkpoints` has been called.
  std::uint64_t shortages() const noexcept { return shortages_.load(std::memory_order_relaxed); }

  /// Returns the disk space that shrinking the store would free, as of the last `refresh`.
  std::uint64_t surplus() const noexcept { return surplus_.load(); }
  /// Returns whether `surplus` exceeds `bytes`. If it does not, the first `refresh` that measures a surplus
  /// above `bytes` wakes the shards.
  bool await_surplus(std::uint64_t bytes) noexcept;

  /// The size of the pending requests of the shards that write to the disk.
  GaugeSum unwritten_bytes;
  /// The size of the entries that are in the log and not yet applied, in all shards of the node.
  SharedGaugeSum unapplied_bytes;
  /// The size of all requests that are not in a log entry yet, in all shards of the node. They may be waiting
  /// for the next entry, for capacity in a full queue, or for their admission.
  SharedGaugeSum waiting_bytes;

 private:
  static constexpr std::uint64_t not_awaited = std::numeric_limits<std::uint64_t>::max();
  static constexpr std::uint64_t unlimited = std::numeric_limits<std::uint64_t>::max();

  std::uint64_t pending_bytes() const;
  bool allows(Growth growth, std::uint64_t amount) const;
  void set_accepts_sends(bool accepts);

  const NodeResources& resources_;
  Lifecycle& life_;
  LogWriter& writer_;
  const TableLock& tables_;
  /// Keeps an older measurement from replacing a newer one.
  std::mutex measuring_;
  /// This store's part of `DiskHealth::used_bytes`. Guarded by `measuring_`.
  std::uint64_t file_bytes_ = 0;
  std::atomic<bool> accepts_sends_{true};
  /// The next five fields are copied from `port::StoreUsage` by `refresh`.
  std::atomic<std::uint64_t> state_bytes_{0};
  std::atomic<std::uint64_t> send_room_{0};
  std::atomic<std::uint64_t> note_room_{unlimited};
  std::atomic<std::uint64_t> lease_room_{unlimited};
  std::atomic<bool> is_log_exhausted_{false};
  std::atomic<std::uint64_t> shortages_{0};
  std::atomic<std::uint64_t> surplus_{0};
  /// The threshold that was last passed to `await_surplus`; `not_awaited` once the surplus has exceeded it.
  std::atomic<std::uint64_t> awaited_surplus_{not_awaited};
};

}  // namespace peerq::node
