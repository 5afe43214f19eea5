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
  /// marked.
  ErasingSink(ShardId shard, Snapshot& before, RowSink& target, bool defers) noexcept
      : shard_(shard), before_(&before), target_(&target), defers_(defers) {}

  Result<void> put(engine::TableId table, Bytes key, Bytes value, bool exists_below) override;
  Result<void> put_payload(MessageId id, Bytes payload, bool exists_below) override;
  Result<void> erase(engine::TableId table, Bytes key) override;
  ReadResult erase_payload(MessageId id) override;

  /// Removes or marks the erased rows, and stores the marks. Call it once, last.
  Result<void> finish();

 private:
  struct SpanChange {
    ErasedSpan stored;
    ErasedSpan now;
    /// The last key bytes of the rows that this checkpoint erases.
    std::vector<std::uint8_t> erased;
  };
  /// By key in `erased_table`.
  using Spans = std::map<std::string, SpanChange>;

  /// Whether there are no marks and no erase is deferred, so that all rows pass unchanged.
  bool is_idle() const noexcept { return !defers_ && before_->empty(shard_, erased_table); }
  SpanChange& span_of(engine::TableId table, Bytes key);
  /// Removes the mark of a key that is inserted again. Returns whether it had one: its old row is replaced.
  bool unmark(engine::TableId table, Bytes key);
  Result<void> erase_in_span(const std::string& span_key, SpanChange& span);
  /// The number of erases after which the marked rows of a span that has none yet are removed.
  std::uint16_t first_countdown(const std::string& span_key) const;
  /// Whether the payload is stored under this key alone, and not as a chain.
  bool is_whole_payload(const std::string& key) const;
  Result<void> remove_payload(MessageId id);
  Result<void> remove_row(engine::TableId table, const std::string& key);
  Result<void> store(const std::string& span_key, const SpanChange& span);

  ShardId shard_;
  Snapshot* before_;
  RowSink* target_;
  bool defers_;
  Spans spans_;
  /// The span used last. Rows arrive in key order, so the next one is likely to be in it too.
  Spans::iterator latest_ = spans_.end();
  /// A reused buffer for the keys of payloads.
  std::string key_;
};

}  // namespace peerq::storage
