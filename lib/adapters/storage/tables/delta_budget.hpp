#pragma once
// Limits the size of the deltas (changes not yet checkpointed) of all durable shards, and decides when a
// checkpoint is due.

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "adapters/storage/runs/run_merge.hpp"
#include "adapters/storage/state/erased_rows.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "os/testkit_api.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::storage {

struct PEERQ_TESTKIT_API DeltaLimits {
  /// When the active deltas together reach this size, the largest is frozen for a checkpoint.
  std::size_t freeze_bytes = std::size_t{16} << 20;
  /// When the active and frozen deltas together reach this size, entries wait for the checkpoint.
  std::size_t total_bytes = std::size_t{32} << 20;
  /// A checkpoint is due at this many estimated dirty leaf pages. LMDB keeps the memory of its peak number of
  /// dirty pages.
  std::size_t dirty_pages = 4096;
  /// During a checkpoint, entries wait once an active delta reaches this many dirty pages, or half of
  /// the space that the state has left.
  std::size_t dirty_pages_max = 4096;
  /// A checkpoint is due after this much log since the last one, which bounds the time of a restart.
  std::uint64_t log_bytes = std::uint64_t{64} << 20;
  /// The page size of the state file.
  std::size_t page_size = 4096;
  /// Scattered deletes are deferred (erased_rows.hpp) if a checkpoint has them in this many segments.
  std::size_t scattered_segments = scattered_segments_default;

  /// The limits for a memory budget and a disk of `capacity` bytes (0 = unlimited).
  static DeltaLimits of(std::size_t memory_budget, std::uint64_t capacity,
                        std::size_t page_size = 4096) noexcept;
};

/// One memory budget for the deltas of all stores of a node. While they exceed it together, each store is
/// held to an equal part of it; otherwise only to its own limits. **Thread** any.
struct DeltaShare {
  explicit DeltaShare(std::size_t memory_budget) noexcept : freeze_bytes(memory_budget / 4) {}

  /// Checkpoints are due at this size of all deltas, and entries wait at twice that.
  const std::size_t freeze_bytes;
  /// The active and frozen deltas of all stores, and the number of these stores.
  std::atomic<std::size_t> bytes{0};
  std::atomic<std::size_t> stores{0};
};

/// Tracks the deltas of the durable shards against DeltaLimits.
/// **Thread** any, but the setters of a shard only on its strand. The figures of other shards may be slightly
/// out of date, which can shift a checkpoint by a few entries.
class PEERQ_TESTKIT_API DeltaBudget {
 public:
  /// Returns how many more bytes the state file can take. Several threads may call it at once.
  using AvailableBytes = UniqueFunction<std::uint64_t()>;

  /// `share` may be null.
  DeltaBudget(DeltaLimits limits, AvailableBytes available_bytes,
              std::shared_ptr<DeltaShare> share = nullptr);
  DeltaBudget(const DeltaBudget&) = delete;
  DeltaBudget& operator=(const DeltaBudget&) = delete;
  ~DeltaBudget();

  const DeltaLimits& limits() const noexcept { return limits_; }

  /// Records the size of the shard's active delta and the pages that writing it would make dirty.
  void set_active(ShardId shard, std::size_t bytes, std::size_t dirty_pages) noexcept;
  void set_frozen(ShardId shard, std::size_t bytes) noexcept;

  /// Whether the shard should start a checkpoint, given its dirty pages and its log since the last one.
  bool freeze_due(ShardId shard, std::size_t dirty_pages, std::uint64_t log_bytes) const noexcept;
  /// Like `freeze_due`, for a small checkpoint that takes tens of milliseconds to write.
  bool small_freeze_due(ShardId shard, std::size_t dirty_pages) const noexcept;
  /// Whether entries must wait: a delta is frozen, and either `total_bytes` or `dirty_pages_max` is reached.
  bool exceeded() const noexcept { return is_exceeded_with(0, 0); }
  /// Whether it would be with `incoming` bytes, and with active deltas that are larger by a seventh.
  bool nearly_exceeded(std::size_t incoming) const noexcept;
  /// How much merging follows a checkpoint that added `run_bytes` to the sorted runs. Queries the disk space.
  MergeLimits merge_limits(std::uint64_t run_bytes);
  /// Active and frozen bytes of all shards.
  std::size_t total() const noexcept;
  /// The size of the pages that writing the active deltas would change or free.
  std::uint64_t dirty_bytes() const noexcept { return std::uint64_t{sum(&Usage::dirty)} * limits_.page_size; }

  /// Queries the available disk space. When it is low, checkpoints become smaller, so that their new pages
  /// fit before the old ones are freed.
  void poll_disk_space();

 private:
  /// The figures of one shard. They have their own cache line, because the shard updates them for each entry.
  struct alignas(64) Usage {
    /// The bytes of the active delta, its dirty pages, and the bytes of the frozen delta.
    std::atomic<std::size_t> active{0};
    std::atomic<std::size_t> dirty{0};
    std::atomic<std::size_t> frozen{0};
  };
  using Figure = std::atomic<std::size_t> Usage::*;

  /// The sum and the maximum of a figure over all shards.
  std::size_t sum(Figure figure) const noexcept;
  std::size_t largest(Figure figure) const noexcept;
  /// Sets a figure that counts in the share.
  void set_bytes(std::atomic<std::size_t>& figure, std::size_t bytes) noexcept;
  /// Whether all stores have `factor` times the share's limit, and `own` is at least this store's part of
  /// that.
  /// `added` counts in both.
  bool exceeds_share(std::size_t own, std::size_t factor, std::size_t added = 0) const noexcept;
  bool is_exceeded_with(std::size_t bytes, std::size_t pages) const noexcept;

  std::array<Usage, durable_shards> usage_;
  DeltaLimits limits_;
  AvailableBytes available_bytes_;
  const std::shared_ptr<DeltaShare> share_;
  /// `limits_.dirty_pages` and `limits_.dirty_pages_max`, reduced while disk space is low.
  std::atomic<std::size_t> dirty_pages_now_;
  std::atomic<std::size_t> dirty_pages_max_now_;
};

}  // namespace peerq::storage
