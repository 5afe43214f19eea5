#pragma once
// Removes the payloads that checkpoints have left marked as erased (erased_rows.hpp), a few at a time.
//
// LMDB reads every page that it frees, and the engine limits only the rows that one entry erases. A thousand
// large payloads that are not cached would keep a checkpoint busy for seconds, while the entries of all
// queues wait for it. So a checkpoint removes a limited amount, and these steps do the rest. No entry waits
// for a step. The marks are no part of the replicated state, so each peer goes at its own pace.

#include <atomic>
#include <cstdint>
#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

class StateStore;

/// A checkpoint or a step removes no further payload once it has removed this many bytes. A checkpoint's
/// limit is twice what it usually adds, so a steady flow leaves nothing behind.
inline constexpr std::uint64_t checkpoint_removal_bytes = std::uint64_t{32} << 20;
inline constexpr std::uint64_t step_removal_bytes = std::uint64_t{16} << 20;

/// Each durable shard has one. **Thread** the holder of the table lock; `is_due` and `cancel` any.
class PayloadRemover {
 public:
  /// Begins a pass over all marks. One pass is enough, because what it leaves cannot be read.
  void begin_pass();
  void cancel() noexcept { is_due_.store(false); }
  bool is_due() const noexcept { return is_due_.load(); }

  /// Takes the next step of the pass, in at most one transaction. Corruption ends the pass.
  /// **Errors** storage_full: nothing was changed; node_failed.
  Result<void> step(StateStore& store, ShardId shard);
  /// The corruption that a step has found. The shard's next checkpoint fails with it, which stops the shard.
  Error damage;

 private:
  Result<void> remove_next(StateStore& store, ShardId shard);

  std::atomic<bool> is_due_{false};
  /// The pass continues at this key of `erased_table`.
  std::string from_;
};

}  // namespace peerq::storage
