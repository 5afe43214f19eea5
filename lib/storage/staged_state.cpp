#include "storage/staged_state.hpp"

#include <utility>

#include "storage/level_rows.hpp"

namespace peerq::storage {

StagedState::StagedState(Options options, TwinStateStore& store)
    : options_(std::move(options)), store_(&store), receiver_(arrived_, options_.shard) {}

Result<void> StagedState::put(Bytes chunk) {
  if (failed_.code != errc::ok) return failed_;
  auto taken = take(chunk);
  if (!taken) {
    failed_ = taken.error();
    arrived_.level.reset();
  }
  return taken;
}

Result<void> StagedState::take(Bytes chunk) {
  if (auto put = receiver_.put(chunk); !put) return put;
  const auto& now = receiver_.complete();
  // The shard's own row comes with the last commit, so that tables without it are no state.
  if (now) arrived_.insert<engine::ShardRow>({}, *now);
  return now || arrived_.level->memory() >= options_.write_bytes ? write() : Result<void>();
}

Result<void> StagedState::write() {
  const std::size_t pages = arrived_.level->dirty_pages(
      LevelRows::whole_pages, [](engine::TableId) { return std::size_t{0}; }, options_.page_size);
  const LevelRows rows(options_.shard, *arrived_.level, pages * options_.page_size);
  auto written = store_->write_spare(options_.shard, rows);
  arrived_.level.emplace();
  return written;
}

Result<port::SnapshotMeta> StagedState::finish() {
  if (failed_.code != errc::ok) return failed_;
  const auto& now = receiver_.complete();
  if (!now) return Error(errc::corrupt, "a streamed state ends early");
  return port::SnapshotMeta{.index = now->applied,
                            .term = now->applied_term,
                            .configuration_index = now->configuration_index,
                            .configuration = now->configuration,
                            .generation = options_.generation};
}

}  // namespace peerq::storage
