#pragma once
// The disk and memory budgets that all shards share (S54).

#include <atomic>
#include <cstdint>
#include <limits>
#include <mutex>

#include "call/gauge.hpp"
#include "peerq/port/peer_network.hpp"
#include "scheduler/log_writer.hpp"
#include "scheduler/node_parts.hpp"
#include "scheduler/table_lock.hpp"

namespace peerq::node {

/// What a request adds, other than new data.
enum class Growth : std::uint8_t {
  notes,     ///< Rows about stored data, such as the reason of a nack. The amount is their size.
  leases,    ///< The amount is how many the queue has already.
  sessions,  ///< The amount is how many the shard has already.
  entry,     ///< Only an entry of the log, as a delete does. A purge is not even checked for that.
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
  /// A write found no space: sends are refused until `refresh` finds some.
  void note_full() { set_accepts_sends(false); }
  /// A commit has just succeeded.
  void note_commit(SteadyTime began) {
    resources_.disk_health->note_commit(began, resources_.clock->steady());
  }

  bool accepts_sends() const noexcept { return accepts_sends_.load(std::memory_order_relaxed); }
  /// Whether a commit or a checkpoint waits for space.
  bool is_retrying() const noexcept { return writer_.is_retrying() || tables_.postponed != 0; }
  /// Whether the rest of the log is kept for a purge, because no checkpoint fits that would trim it.
  bool awaits_purge() const noexcept {
    return is_log_exhausted_.load(std::memory_order_relaxed) && tables_.postponed != 0;
  }
  /// Whether `Growth::leases` can be refused at all.
  bool limits_leases() const noexcept { return lease_room_.load(std::memory_order_relaxed) != unlimited; }
  /// Whether the commit in progress has taken several election timeouts.
  bool is_stalled(SteadyTime now) const;
  bool is_full_or_stalled(SteadyTime now) const { return !accepts_sends() || is_stalled(now); }
  /// The space for new data, as of the last `refresh`.
  std::uint64_t send_room() const noexcept { return send_room_.load(std::memory_order_relaxed); }
  /// The size of the tables on disk, as of the last `refresh`.
  std::uint64_t state_bytes() const noexcept { return state_bytes_.load(std::memory_order_relaxed); }
  /// What this store tells the other peers about its disk.
  port::DiskReport report(SteadyTime now) const;

  /// Whether `bytes` of new data fit, as of the last `refresh`. If so, it claims the space.
  bool has_room(std::uint64_t bytes) const;
  /// As `has_room`, but if they do not fit it measures again and starts what may free some space.
  bool find_room(std::uint64_t bytes);
  /// Admits or refuses a request with `bytes` of new data; 0 stands for a small command.
  /// **Errors** storage_full.
  Error check_room(std::size_t bytes);
  /// Checks that the budget allows this growth. **Errors** storage_full.
  Error check(Growth growth, std::uint64_t amount);
  /// At the end of a step: tells the node's other stores how much disk space and memory this one needs now.
  /// **Thread** the strand of `shard`.
  void update_claim(ShardId shard);
  /// Makes every shard with unsaved entries write a checkpoint, which may free some space.
  void request_checkpoints() noexcept {
    ++shortages_;
    life_.wake_all();
  }
  /// How often checkpoints have been requested.
  std::uint64_t shortages() const noexcept { return shortages_.load(std::memory_order_relaxed); }

  /// The disk space that a shrink would return, as of the last `refresh`.
  std::uint64_t surplus() const noexcept { return surplus_.load(); }
  /// Whether the surplus is above `bytes`. If not, the shards are woken when it is.
  bool await_surplus(std::uint64_t bytes) noexcept;

  /// The pending requests of the shards that write to the disk.
  GaugeSum unwritten_bytes;
  /// The entries of all shards of the node that are in the log and not applied.
  SharedGaugeSum unapplied_bytes;
  /// The pending, blocked and held requests of all shards of the node.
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
  /// The figures of `port::StoreUsage`, as of the last `refresh`.
  std::atomic<std::uint64_t> state_bytes_{0};
  std::atomic<std::uint64_t> send_room_{0};
  std::atomic<std::uint64_t> note_room_{unlimited};
  std::atomic<std::uint64_t> lease_room_{unlimited};
  std::atomic<bool> is_log_exhausted_{false};
  std::atomic<std::uint64_t> shortages_{0};
  std::atomic<std::uint64_t> surplus_{0};
  /// The argument of `await_surplus`, until the shards have been woken.
  std::atomic<std::uint64_t> awaited_surplus_{not_awaited};
};

}  // namespace peerq::node
