#include "adapters/storage/state/payload_remover.hpp"

#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "adapters/storage/state/erasing_sink.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {
namespace {

constexpr char payload_spans_prefix = static_cast<char>(engine::TableId::payloads);
/// The spans that one step examines.
constexpr std::size_t spans_per_step = 1'024;
/// More than the leaves and free lists that one step changes.
constexpr std::uint64_t step_write_bytes = std::uint64_t{1} << 20;

/// The removal of the marked payloads in some spans.
class OverdueSpans final : public RowSource {
 public:
  OverdueSpans(ShardId shard, Snapshot& before) noexcept : shard_(shard), before_(&before) {}

  /// Examines the spans from `from` on. Returns the key at which to continue, unless none is left.
  std::optional<std::string> find(const std::string& from) {
    auto key = before_->next(shard_, erased_table, as_bytes(from), false);
    for (std::size_t seen = 0; key && as_text(*key).starts_with(payload_spans_prefix); ++seen) {
      std::string span_key(as_text(*key));
      if (seen == spans_per_step) return span_key;
      if (read_erased_span(*before_, shard_, span_key).countdown == 0) keys_.push_back(std::move(span_key));
      key = before_->next(shard_, erased_table, *key, true);
    }
    return std::nullopt;
  }
  bool empty() const noexcept { return keys_.empty(); }

  Result<void> write_to(RowSink& sink) const override {
    try {
      ErasingSink erasing(shard_, *before_, sink, false, step_removal_bytes);
      for (const std::string& key : keys_) erasing.remove_marked(key);
      auto finished = erasing.finish();
      leaves_payloads_ = erasing.leaves_payloads();
      return finished;
    } catch (const engine::TablesFailure& failure) {
      return failure.error;
    }
  }
  std::uint64_t write_size() const override { return step_write_bytes; }

  /// Whether `write_to` has reached its limit before the end of these spans.
  bool leaves_payloads() const noexcept { return leaves_payloads_; }

 private:
  ShardId shard_;
  Snapshot* before_;
  std::vector<std::string> keys_;
  mutable bool leaves_payloads_ = false;
};

}  // namespace

void PayloadRemover::begin_pass() {
  from_.assign(1, payload_spans_prefix);
  is_due_.store(true);
}

Result<void> PayloadRemover::step(StateStore& store, ShardId shard) {
  if (!is_due()) return {};
  Result<void> removed;
  try {
    removed = remove_next(store, shard);
  } catch (const engine::TablesFailure& failure) {
    removed = failure.error;
  }
  if (removed.error() != errc::corrupt) return removed;
  cancel();
  damage = std::move(removed).error();
  return {};
}

Result<void> PayloadRemover::remove_next(StateStore& store, ShardId shard) {
  const auto before = store.pin();
  if (!before) return before.error();
  OverdueSpans spans(shard, **before);
  std::optional<std::string> next = spans.find(from_);
  if (!spans.empty()) {
    if (auto written = store.write(shard, spans); !written) return written;
    if (spans.leaves_payloads()) return {};
  }
  if (next) {
    from_ = std::move(*next);
  } else {
    cancel();
  }
  return {};
}

}  // namespace peerq::storage
