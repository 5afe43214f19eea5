#pragma once
// The intact rows of a corrupt state file.

#include <array>
#include <memory>

#include "storage/inspect/table_reader.hpp"
#include "storage/state/state_store.hpp"
#include "storage/state/table_set.hpp"

namespace peerq::storage {

/// A data file as of its newest readable commit. It has no tables if it is missing or unusable as a whole.
struct DamagedFile {
  /// **Errors** data_dir_unsupported, limit_exceeded: the file exists, but cannot be opened.
  static Result<DamagedFile> open(const std::string& path);

  /// Skips corrupt pages. None if there is no such table.
  std::optional<TableReader> read(std::string_view table) const;
  std::uint64_t rows(std::string_view table) const;

  std::optional<PageFile> file = {};
  PageMeta meta = {};
  PageTrees trees = {};
};

/// A read-only store in which rows that are corrupt, or lie on corrupt pages, do not exist. Unlike in other
/// stores, a view of a row is valid only until its table is read again; those of sorted runs last.
/// **Thread** one at a time.
class IntactState final : public StateStore {
 public:
  /// `file` must outlive the object.
  IntactState(const DamagedFile& file, const SetsInUse& sets);

  const std::shared_ptr<Snapshot>& snapshot(ShardId shard) const noexcept override {
    return snapshots_[shard.value];
  }
  Result<void> write(ShardId, const RowSource&) override { return errc::not_supported; }
  Result<void> refresh(ShardId) override { return {}; }
  Result<std::shared_ptr<Snapshot>> pin() override { return errc::not_supported; }

 private:
  std::array<std::shared_ptr<Snapshot>, durable_shards> snapshots_;
};

}  // namespace peerq::storage
