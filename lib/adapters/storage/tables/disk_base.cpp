#include "adapters/storage/tables/disk_base.hpp"

#include "adapters/storage/state/erased_rows.hpp"

namespace peerq::storage {

namespace {

/// A payload on disk. Pins the snapshot that was current when the payload was requested.
class DiskPayload final : public engine::PayloadSource {
 public:
  DiskPayload(std::shared_ptr<Snapshot> snapshot, ShardId shard, MessageId id)
      : snapshot_(std::move(snapshot)), shard_(shard), id_(id) {}

  Result<SharedBytes> fetch() override { return snapshot_->payload(shard_, id_); }

 private:
  std::shared_ptr<Snapshot> snapshot_;
  ShardId shard_;
  MessageId id_;
};

}  // namespace

DiskBase::DiskBase(ShardId shard, const StateStore& store) : shard_(shard), store_(&store) {
  for (const engine::TableId table : tables_in_runs) run_readers_.emplace_back(shard, table);
}

std::optional<Bytes> DiskBase::read_row(Snapshot& snapshot, engine::TableId table) const {
  if (is_in_runs(table)) return run_readers_[run_table_index(table)].get(as_bytes(key_));
  return read_live_row(snapshot, shard_, table, as_bytes(key_));
}

std::optional<Bytes> DiskBase::next_key(Snapshot& snapshot, engine::TableId table, bool after) const {
  if (is_in_runs(table)) return run_readers_[run_table_index(table)].next(as_bytes(key_), after);
  return next_live_key(snapshot, shard_, table, as_bytes(key_), after);
}

std::shared_ptr<engine::PayloadSource> DiskBase::payload(MessageId id) const {
  return std::make_shared<DiskPayload>(store_->snapshot(shard_), shard_, id);
}

void DiskBase::reset_cache(const std::shared_ptr<Snapshot>& now) const {
  seen_ = now;
  for (RunReader& reader : run_readers_) reader.attach(*now);
  last_message_.known = false;
  OrderedRows::for_each([&]<class Row>() {
    last_of<Row>().known = false;
    return true;
  });
}

void DiskBase::damaged(engine::TableId table) const {
  throw engine::TablesFailure{corrupt_row(shard_, table)};
}

void DiskBase::newer(engine::TableId table) const { throw engine::TablesFailure{newer_row(shard_, table)}; }

}  // namespace peerq::storage
