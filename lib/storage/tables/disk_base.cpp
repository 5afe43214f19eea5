#include "storage/tables/disk_base.hpp"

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

std::shared_ptr<engine::PayloadSource> DiskBase::payload(MessageId id) const {
  return std::make_shared<DiskPayload>(store_->snapshot(shard_), shard_, id);
}

void DiskBase::reset_cache(const std::shared_ptr<Snapshot>& now) const {
  seen_ = now;
  last_message_.known = false;
  OrderedRows::for_each([&]<class Row>() {
    last_of<Row>().known = false;
    return true;
  });
}

void DiskBase::damaged(engine::TableId table) const {
  throw engine::TablesFailure{corrupt_row(shard_, table)};
}

}  // namespace peerq::storage
