#include "adapters/storage/state/lmdb_snapshot.hpp"

#include <cstring>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

namespace {

constexpr std::size_t payload_size_max = limits::entry_size_max;

[[noreturn]] void unreadable(int code, ShardId shard, engine::TableId table) {
  throw engine::TablesFailure{lmdb_error(code, table_text(shard, table))};
}

Error damaged_payload(ShardId shard) {
  return {errc::corrupt,
          table_text(shard, engine::TableId::payloads) + ": a payload does not match its checksum"};
}

}  // namespace

Result<std::shared_ptr<LmdbSnapshot>> LmdbSnapshot::open(std::shared_ptr<const LmdbEnvironment> environment,
                                                         TablesInUse tables,
                                                         std::shared_ptr<VerifiedBuckets> known) {
  auto core = environment->begin_read();
  if (!core) return std::move(core).error();
  auto payload_reader = environment->begin_read();
  if (!payload_reader) return std::move(payload_reader).error();
  // A checkpoint may commit between the two calls. Replace the older transaction until both see the same
  // commit.
  while (mdb_txn_id(core->get()) != mdb_txn_id(payload_reader->get())) {
    core = environment->begin_read();
    if (!core) return std::move(core).error();
    std::swap(*core, *payload_reader);
  }
  auto trees = environment->trees(mdb_txn_id(core->get()));
  if (!trees) return std::move(trees).error();
  return std::shared_ptr<LmdbSnapshot>(new LmdbSnapshot(std::move(environment), std::move(tables),
                                                        std::move(*core), std::move(*payload_reader),
                                                        std::move(*trees), std::move(known)));
}

LmdbSnapshot::LmdbSnapshot(std::shared_ptr<const LmdbEnvironment> environment, TablesInUse tables,
                           LmdbTransaction core, LmdbTransaction payload_reader, std::vector<PageTree> trees,
                           std::shared_ptr<VerifiedBuckets> known)
    : environment_(std::move(environment)),
      tables_(std::move(tables)),
      core_(std::move(core)),
      trees_(std::move(trees)),
      verifier_(*environment_, tables_, core_, trees_, std::move(known)),
      payload_reader_(std::move(payload_reader)) {
  trees_.resize(StateTables::tables_max);
}

const PageTree& LmdbSnapshot::tree_of(ShardId shard, engine::TableId table) const noexcept {
  static constexpr PageTree none;
  const MDB_dbi handle = tables_.handle(shard, table);
  return handle != 0 && handle < trees_.size() ? trees_[handle] : none;
}

bool LmdbSnapshot::empty(ShardId shard, engine::TableId table) const noexcept {
  return tree_of(shard, table).rows == 0;
}

std::uint64_t LmdbSnapshot::pages_per_row(ShardId shard, engine::TableId table) const noexcept {
  const std::uint64_t rows = tree_of(shard, table).rows;
  return rows == 0 ? 0 : pages(shard, table) * 1024 / rows;
}

MDB_cursor* LmdbSnapshot::cursor(MDB_dbi handle) {
  LmdbCursor& cursor = cursors_[handle];
  if (cursor.get() == nullptr) cursor.open(core_.get(), handle);
  return cursor.get();
}

void LmdbSnapshot::check(ShardId shard, engine::TableId table, Bytes key) {
  if (PEERQ_PLANTED(checksum_skipped)) return;
  const MDB_dbi handle = tables_.handle(shard, table);
  environment_->guard().check_key(trees_[handle], key, seen_[handle]).throw_if_failed();
}

std::optional<Bytes> LmdbSnapshot::get(ShardId shard, engine::TableId table, Bytes key) {
  if (empty(shard, table)) return std::nullopt;
  check(shard, table, key);
  MDB_val lmdb_key = lmdb_value(key);
  MDB_val value{};
  verifier_.verify_search(shard, table, key, key);
  const int code = mdb_cursor_get(cursor(tables_.handle(shard, table)), &lmdb_key, &value, MDB_SET_KEY);
  if (code == MDB_NOTFOUND) return std::nullopt;
  if (code != 0) unreadable(code, shard, table);
  environment_->guard().check_value(bytes_of(value)).throw_if_failed();
  return bytes_of(value);
}

std::optional<Bytes> LmdbSnapshot::next(ShardId shard, engine::TableId table, Bytes from, bool after) {
  if (empty(shard, table)) return std::nullopt;
  check(shard, table, from);
  MDB_cursor* at = cursor(tables_.handle(shard, table));
  MDB_val key = lmdb_value(from);
  MDB_val value{};
  int code = mdb_cursor_get(at, &key, &value, MDB_SET_RANGE);
  if (code == 0 && after && equal(bytes_of(key), from)) code = mdb_cursor_get(at, &key, &value, MDB_NEXT);
  if (code != 0 && code != MDB_NOTFOUND) unreadable(code, shard, table);
  const auto found = code == 0 ? std::optional(bytes_of(key)) : std::nullopt;
  verifier_.verify_search(shard, table, from, found);
  return found;
}

Result<SharedBytes> LmdbSnapshot::payload(ShardId shard, MessageId id) {
  const std::lock_guard lock(payload_mutex_);
  const MDB_dbi handle = tables_.handle(shard, engine::TableId::payloads);
  std::string key;
  payload_key(id, key);
  if (handle == 0) return damaged_payload(shard);
  if (payload_table_ != handle) {
    if (const int code = payload_cursor_.open(payload_reader_.get(), handle); code != 0)
      return lmdb_error(code, "payloads");
    payload_table_ = handle;
    payload_seen_.forget();
  }
  return read_payload(shard, handle, as_bytes(key));
}

Result<void> LmdbSnapshot::check_payload(MDB_dbi handle, Bytes key) {
  if (PEERQ_PLANTED(checksum_skipped)) return {};
  return environment_->guard().check_key(trees_[handle], key, payload_seen_);
}

Result<SharedBytes> LmdbSnapshot::read_payload(ShardId shard, MDB_dbi handle, Bytes key) {
  if (auto good = check_payload(handle, key); !good) return std::move(good).error();
  MDB_val found = lmdb_value(key);
  MDB_val value{};
  const int code = mdb_cursor_get(payload_cursor_.get(), &found, &value, MDB_SET_RANGE);
  if (code != 0) return lmdb_error(code, table_text(shard, engine::TableId::payloads));
  if (!belongs_to(bytes_of(found), key)) return damaged_payload(shard);
  if (auto good = environment_->guard().check_value(bytes_of(value)); !good) return std::move(good).error();
  if (found.mv_size != payload_key_size) return read_parts(shard, handle, key, found, value);
  const auto bytes = verify_row(shard, engine::TableId::payloads, key, bytes_of(value));
  if (!bytes) return damaged_payload(shard);
  return SharedBytes::copy(*bytes);
}

Result<SharedBytes> LmdbSnapshot::read_parts(ShardId shard, MDB_dbi handle, Bytes key, MDB_val found,
                                             MDB_val value) {
  std::uint32_t payload_checksum = 0;
  std::uint32_t size = 0;
  Bytes part = bytes_of(value);
  if (part.size() < chain_head_size) return damaged_payload(shard);
  engine::RowReader(part.first(4)).field(payload_checksum);
  engine::RowReader(part.subspan(4, 4)).field(size);
  if (size > payload_size_max) return damaged_payload(shard);
  auto [payload, remaining] = SharedBytes::allocate(size);
  part = part.subspan(chain_head_size);
  while (true) {
    if (part.size() > remaining.size()) return damaged_payload(shard);
    std::memcpy(remaining.data(), part.data(), part.size());
    remaining = remaining.subspan(part.size());
    if (remaining.empty()) break;
    if (auto good = check_payload(handle, bytes_of(found)); !good) return std::move(good).error();
    const int code = mdb_cursor_get(payload_cursor_.get(), &found, &value, MDB_NEXT);
    if (code != 0) return lmdb_error(code, table_text(shard, engine::TableId::payloads));
    if (!belongs_to(bytes_of(found), key) || value.mv_size == 0) return damaged_payload(shard);
    part = bytes_of(value);
    if (auto good = environment_->guard().check_value(part); !good) return std::move(good).error();
  }
  const bool matches =
      payload_checksum == row_checksum(shard, engine::TableId::payloads, key, payload.bytes());
  if (!matches && !PEERQ_PLANTED(checksum_skipped)) return damaged_payload(shard);
  return payload;
}

}  // namespace peerq::storage
