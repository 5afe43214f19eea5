#pragma once
// Checks that a merge of sorted runs changes no row. A row that a merge brings back may otherwise stay unread
// until the log ends, or break an assertion of the engine before the model can report it.

#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>

#include "adapters/storage/runs/run_builder.hpp"
#include "adapters/storage/runs/run_reader.hpp"
#include "adapters/storage/runs/run_tables.hpp"
#include "adapters/storage/state/state_store.hpp"

namespace peerq::model {

class MergeCheckingStore final : public storage::StateStore {
 public:
  explicit MergeCheckingStore(storage::StateStore& store) noexcept : store_(store) {}

  /// Throws std::runtime_error if `rows` is a step of a merge and changes what the tables hold.
  Result<void> write(ShardId shard, const storage::RowSource& rows) override {
    const bool is_merge = dynamic_cast<const storage::RunChanges*>(&rows) != nullptr;
    if (!is_merge) return store_.write(shard, rows);
    const Rows before = rows_in_runs(shard);
    Result<void> written = store_.write(shard, rows);
    if (rows_in_runs(shard) != before) throw std::runtime_error("a merge of sorted runs changed the rows");
    return written;
  }
  const std::shared_ptr<storage::Snapshot>& snapshot(ShardId shard) const noexcept override {
    return store_.snapshot(shard);
  }
  Result<void> refresh(ShardId shard) override { return store_.refresh(shard); }
  Result<std::shared_ptr<storage::Snapshot>> pin() override { return store_.pin(); }

 private:
  using Rows = std::map<std::pair<engine::TableId, std::string>, std::string>;

  Rows rows_in_runs(ShardId shard) {
    const std::shared_ptr<storage::Snapshot> pinned = store_.pin().value();
    Rows rows;
    for (const engine::TableId table : storage::tables_in_runs) {
      storage::RunReader reader(shard, table);
      reader.attach(*pinned);
      std::string key;
      while (const auto next = reader.next(as_bytes(key), !key.empty())) {
        key = as_text(*next);
        rows[{table, key}] = as_text(reader.get(as_bytes(key)).value());
      }
    }
    return rows;
  }

  storage::StateStore& store_;
};

}  // namespace peerq::model
