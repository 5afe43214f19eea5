#pragma once
// Applies a checkpoint's changes to messages and payloads together with their marks (erased_rows.hpp).

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "adapters/storage/state/erased_rows.hpp"

namespace peerq::storage {

/// Passes rows on to another sink, but holds back the erased messages and payloads until `finish`.
/// **Errors** also throws engine::TablesFailure. **Thread** one at a time.
class ErasingSink final : public RowSink {
 public:
  /// `before` is the state that the changes apply to. If `defers` is false, only unreadable payloads are
  /// marked, and those that follow the first `removal_bytes`.
  ErasingSink(ShardId shard, Snapshot& before, RowSink& target, bool defers,
              std::uint64_t removal_bytes) noexcept
      : shard_(shard), before_(&before), target_(&target), defers_(defers), removal_bytes_(removal_bytes) {}

  Result<void> put(engine::TableId table, Bytes key, Bytes value, bool exists_below) override;
  Result<void> put_payload(MessageId id, Bytes payload, bool exists_below) override;
  Result<void> erase(engine::TableId table, Bytes key) override;
  ReadResult erase_payload(MessageId id) override;

  /// Has `finish` remove the marked rows of a span whose countdown is 0.
  void remove_marked(const std::string& span_key);

  /// Removes or marks the erased rows, and stores the marks. Call it once, last.
  Result<void> finish();
  /// Whether a payload was marked because `removal_bytes` had been reached.
  bool leaves_payloads() const noexcept { return leaves_payloads_; }

 private:
  struct SpanChange {
    ErasedSpan stored;
    ErasedSpan now;
    /// The last key bytes of the rows that this checkpoint erases.
    std::vector<std::uint8_t> erased;
    /// See `remove_marked`.
    bool is_overdue = false;
  };
  /// By key in `erased_table`.
  using Spans = std::map<std::string, SpanChange>;

  /// Whether there are no marks and no erase is deferred, so that all rows pass unchanged.
  bool is_idle() const noexcept { return !defers_ && before_->empty(shard_, erased_table); }
  bool may_remove_payloads() const noexcept { return target_->removed_bytes() < removal_bytes_; }
  SpanChange& span_of(engine::TableId table, Bytes key);
  /// Removes the mark of a key that is inserted again. Returns whether it had one: its old row is replaced.
  bool unmark(engine::TableId table, Bytes key);
  Result<void> erase_in_span(const std::string& span_key, SpanChange& span);
  /// The number of erases after which the marked rows of a span that has none yet are removed.
  std::uint16_t first_countdown(const std::string& span_key) const;
  /// Whether the payload is stored under this key alone, and not as a chain.
  bool is_whole_payload(const std::string& key) const;
  /// Whether a part of a marked payload is left. A read error may have come just after its last one.
  bool is_stored_payload(const std::string& key) const;
  Result<void> remove_payload(MessageId id);
  Result<void> remove_row(engine::TableId table, const std::string& key);
  Result<void> store(const std::string& span_key, const SpanChange& span);

  ShardId shard_;
  Snapshot* before_;
  RowSink* target_;
  bool defers_;
  std::uint64_t removal_bytes_;
  bool leaves_payloads_ = false;
  Spans spans_;
  /// The span used last. Rows arrive in key order, so the next one is likely to be in it too.
  Spans::iterator latest_ = spans_.end();
  /// A reused buffer for the keys of payloads.
  std::string key_;
};

}  // namespace peerq::storage
