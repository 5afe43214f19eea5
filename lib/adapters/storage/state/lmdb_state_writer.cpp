#include "adapters/storage/state/lmdb_state_writer.hpp"

#include <algorithm>
#include <cstring>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/lmdb/page_view.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

/// The size of a row's header and pointer on its page.
constexpr std::size_t node_overhead = 10;
/// LMDB's limit for the size of a key.
constexpr std::size_t key_size_max = 511;
constexpr std::uint64_t rows_between_checks = 16;

/// Whether two values may be on the same page. False positives are possible, false negatives are not.
bool may_share_page(const MDB_val& a, const MDB_val& b, std::uint64_t page_size) noexcept {
  const auto left = reinterpret_cast<std::uintptr_t>(a.mv_data);
  const auto right = reinterpret_cast<std::uintptr_t>(b.mv_data);
  return (left < right ? right - left : left - right) < page_size;
}

}  // namespace

Error LmdbStateWriter::failure(int code) const { return lmdb_error(code, table_text(shard_, table_)); }

Error LmdbStateWriter::missing() const {
  return {errc::corrupt, table_text(shard_, table_) + ": an expected row is missing"};
}

Result<void> LmdbStateWriter::use(engine::TableId table) {
  if (cursor_.get() != nullptr && table == table_) return {};
  if (auto ended = end_run(); !ended) return ended;
  table_ = table;
  handle_ = tables_->handle(shard_, set_, table);
  if (handle_ == 0) return missing();
  seen_.forget();
  if (const int code = cursor_.open(transaction_, handle_); code != 0) return failure(code);
  return {};
}

ReadResult LmdbStateWriter::check(Bytes key) {
  if (PEERQ_PLANTED(checksum_skipped)) return {};
  return environment_->guard().check_key(trees_[handle_], key, seen_);
}

/// LMDB frees as many pages as the header of the first one states.
ReadResult LmdbStateWriter::check_large(const MDB_val& key, const MDB_val& value) const {
  const std::size_t inline_max = (((page_size_ - page_header_size) / 2) & ~std::size_t{1}) - 2;
  if (node_header_size + key.mv_size + value.mv_size <= inline_max) return {};
  if (auto good = environment_->guard().check_value(bytes_of(value)); !good) return good;
  const PageView page(static_cast<const std::byte*>(value.mv_data) - page_header_size, page_size_);
  const std::uint64_t pages = (page_header_size - 1 + value.mv_size) / page_size_ + 1;
  // Test only the overflow bit: a page written in this transaction also has the dirty flag.
  if ((page.flags() & page_is_overflow) != 0 && page.overflow_pages() == pages) return {};
  return Error(errc::corrupt, table_text(shard_, table_) + ": a large row points to a wrong page");
}

ReadResult LmdbStateWriter::erase_here(const MDB_val& key, const MDB_val& value) {
  if (auto good = check_large(key, value); !good) return good;
  if (const int code = mdb_cursor_del(cursor_.get(), 0); code != 0) return failure(code);
  return {};
}

std::uint64_t LmdbStateWriter::pages_now() const noexcept {
  MDB_stat stats{};
  mdb_stat(transaction_, handle_, &stats);
  return stats.ms_branch_pages + stats.ms_leaf_pages + stats.ms_overflow_pages;
}

Result<std::uint64_t> LmdbStateWriter::collect(engine::TableId table, std::uint64_t pages) {
  const std::string greatest(key_size_max, '\xff');
  if (auto used = use(table); !used) return std::move(used).error();
  if (auto good = check(as_bytes(greatest)); !good) return std::move(good).error();
  const std::uint64_t before = pages_now();
  for (std::uint64_t rows = 1;; ++rows) {
    MDB_val key{};
    MDB_val value{};
    const int code = mdb_cursor_get(cursor_.get(), &key, &value, MDB_LAST);
    if (code == MDB_NOTFOUND) break;
    if (code != 0) return failure(code);
    if (auto good = check(bytes_of(key)); !good) return std::move(good).error();
    if (table == bucket_table) root_checksum_.remove(bytes_of(value));
    if (auto erased = erase_here(key, value); !erased) return std::move(erased).error();
    if (rows % rows_between_checks == 0 && before - pages_now() >= pages) break;
  }
  return before - pages_now();
}

Result<std::uint64_t> LmdbStateWriter::finish() {
  for (const auto& [bucket, change] : bucket_changes_.all()) {
    if (auto written = write_bucket(as_bytes(bucket), change); !written) return std::move(written).error();
  }
  auto ended = end_run();
  cursor_.close();
  if (!ended) return std::move(ended).error();
  return root_checksum_.checksum_sum;
}

Result<void> LmdbStateWriter::write_bucket(Bytes bucket, const BucketChecksum& change) {
  if (change.empty()) return {};
  if (auto used = use(bucket_table); !used) return used;
  bool exists = false;
  auto sum = find_bucket(bucket, exists);
  if (!sum) return std::move(sum).error();
  sum->add(change);
  if (sum->empty()) return exists ? erase(bucket_table, bucket) : Result<void>();
  value_.clear();
  engine::encode_row<BucketChecksum>(*sum, value_);
  append_row_checksum(shard_, bucket_table, bucket, value_);
  root_checksum_.add(as_bytes(value_));
  return exists ? store(bucket, as_bytes(value_), 0) : insert(bucket, as_bytes(value_));
}

/// Reads the bucket's stored checksum. Sets `exists` if the table has a row for it.
Result<BucketChecksum> LmdbStateWriter::find_bucket(Bytes bucket, bool& exists) {
  BucketChecksum sum;
  if (in_run(bucket)) return sum;
  if (auto ended = end_run(); !ended) return std::move(ended).error();
  if (auto good = check(bucket); !good) return std::move(good).error();
  MDB_val key = lmdb_value(bucket);
  MDB_val value{};
  const int code = mdb_cursor_get(cursor_.get(), &key, &value, MDB_SET_KEY);
  if (code == MDB_NOTFOUND) return sum;
  if (code != 0) return failure(code);
  const auto row = verify_row(shard_, bucket_table, bucket, bytes_of(value));
  if (!row || !engine::decode_row<BucketChecksum>(*row, sum)) return missing();
  root_checksum_.remove(bytes_of(value));
  exists = true;
  return sum;
}

Result<void> LmdbStateWriter::store(Bytes key, Bytes value, unsigned flags) {
  if (auto good = check(key); !good) return good;
  MDB_val lmdb_key = lmdb_value(key);
  MDB_val lmdb_data = lmdb_value(value);
  const int code = mdb_cursor_put(cursor_.get(), &lmdb_key, &lmdb_data, flags);
  if (code == MDB_KEYEXIST) {
    return Error(errc::corrupt, table_text(shard_, table_) + ": a row to be inserted already exists");
  }
  if (code != 0) return failure(code);
  return {};
}

Result<void> LmdbStateWriter::put(engine::TableId table, Bytes key, Bytes value, bool exists_below) {
  if (auto used = use(table); !used) return used;
  bucket_changes_.add(table, key, value);
  if (!exists_below) return insert(key, value);
  if (auto ended = end_run(); !ended) return ended;
  if (auto good = check(key); !good) return good;
  MDB_val lmdb_key = lmdb_value(key);
  MDB_val old{};
  const int code = mdb_cursor_get(cursor_.get(), &lmdb_key, &old, MDB_SET_KEY);
  if (code == MDB_NOTFOUND) return missing();
  if (code != 0) return failure(code);
  if (auto good = check_large(lmdb_key, old); !good) return good;
  bucket_changes_.remove(table, key, bytes_of(old));
  return store(key, value, 0);
}

Result<void> LmdbStateWriter::erase(engine::TableId table, Bytes key) {
  if (auto used = use(table); !used) return used;
  if (auto ended = end_run(); !ended) return ended;
  if (auto good = check(key); !good) return good;
  MDB_val lmdb_key = lmdb_value(key);
  MDB_val value{};
  const int code = mdb_cursor_get(cursor_.get(), &lmdb_key, &value, MDB_SET_KEY);
  if (code == MDB_NOTFOUND) return missing();
  if (code != 0) return failure(code);
  if (auto good = environment_->guard().check_value(bytes_of(value)); !good) return good;
  bucket_changes_.remove(table, key, bytes_of(value));
  return erase_here(lmdb_key, value);
}

bool LmdbStateWriter::in_run(Bytes key) const {
  return running_ && (!following_key_ || key_order(key, as_bytes(*following_key_)) < 0);
}

Result<void> LmdbStateWriter::begin_run(Bytes key) {
  if (auto ended = end_run(); !ended) return ended;
  if (auto good = check(key); !good) return good;
  MDB_val found = lmdb_value(key);
  MDB_val value{};
  const int code = mdb_cursor_get(cursor_.get(), &found, &value, MDB_SET_RANGE);
  if (code != 0 && code != MDB_NOTFOUND) return failure(code);
  running_ = true;
  long_ = false;
  run_bytes_ = 0;
  following_key_.reset();
  if (code == 0) following_key_ = std::string(as_text(bytes_of(found)));
  return {};
}

Result<void> LmdbStateWriter::insert(Bytes key, Bytes value) {
  if (!in_run(key)) {
    if (auto begun = begin_run(key); !begun) return begun;
  }
  if (!following_key_) return store(key, value, MDB_APPEND);
  if (long_) return store(key, value, MDB_NOOVERWRITE);
  buffered_.push_back({std::string(as_text(key)), std::string(as_text(value))});
  run_bytes_ += key.size() + std::min<std::size_t>(value.size(), page_size_ / 2) + node_overhead;
  if (run_bytes_ <= page_size_ / 4) return {};
  long_ = true;
  if (auto taken = displace_following(); !taken) return taken;
  return store_buffered();
}

Result<void> LmdbStateWriter::store_buffered() {
  for (const StoredRow& row : buffered_) {
    if (auto stored = store(as_bytes(row.key), as_bytes(row.value), MDB_NOOVERWRITE); !stored) return stored;
  }
  buffered_.clear();
  return {};
}

Result<void> LmdbStateWriter::displace_following() {
  if (auto good = check(as_bytes(*following_key_)); !good) return good;
  MDB_val key = lmdb_value(as_bytes(*following_key_));
  MDB_val value{};
  MDB_val last{};
  MDB_val ignored{};
  int code = mdb_cursor_get(cursor_.get(), &key, &value, MDB_SET_KEY);
  if (code == 0) code = mdb_cursor_get(cursor_.get(), &ignored, &last, MDB_PREV);
  if (code == MDB_NOTFOUND) return {};  // no row precedes the run, so it soon gets its own page
  if (code == 0) code = mdb_cursor_get(cursor_.get(), &key, &value, MDB_NEXT);
  std::size_t bytes = 0;
  while (code == 0 && bytes < page_size_ && value.mv_size < page_size_ / 2 &&
         may_share_page(last, value, page_size_)) {
    if (auto good = environment_->guard().check_value(bytes_of(value)); !good) return good;
    displaced_.push_back({std::string(as_text(bytes_of(key))), std::string(as_text(bytes_of(value)))});
    bytes += key.mv_size + value.mv_size + node_overhead;
    if (auto good = check(bytes_of(key)); !good) return good;
    code = mdb_cursor_get(cursor_.get(), &key, &value, MDB_NEXT);
  }
  if (code != 0 && code != MDB_NOTFOUND) return failure(code);
  for (const StoredRow& row : displaced_) {
    MDB_val at = lmdb_value(as_bytes(row.key));
    code = mdb_cursor_get(cursor_.get(), &at, &value, MDB_SET_KEY);
    if (code != 0) return failure(code);
    if (auto erased = erase_here(at, value); !erased) return erased;
  }
  return {};
}

Result<void> LmdbStateWriter::end_run() {
  running_ = false;
  if (auto stored = store_buffered(); !stored) return stored;
  for (const StoredRow& row : displaced_) {
    if (auto stored = store(as_bytes(row.key), as_bytes(row.value), MDB_NOOVERWRITE); !stored) return stored;
  }
  displaced_.clear();
  return {};
}

Result<void> LmdbStateWriter::put_payload(MessageId id, Bytes payload, bool exists_below) {
  if (exists_below) {
    if (auto erased = erase_payload(id); !erased) return erased;
  }
  if (auto used = use(engine::TableId::payloads); !used) return used;
  payload_key(id, key_);
  if (payload.size() + row_checksum_size > part_size(page_size_)) return put_chain(payload);
  value_.assign(as_text(payload));
  append_row_checksum(shard_, engine::TableId::payloads, as_bytes(key_), value_);
  return insert(as_bytes(key_), as_bytes(value_));
}

Result<void> LmdbStateWriter::put_chain(Bytes payload) {
  const std::uint32_t payload_checksum =
      row_checksum(shard_, engine::TableId::payloads, as_bytes(key_), payload);
  value_.clear();
  engine::RowWriter writer(value_);
  writer.field(payload_checksum);
  writer.field(static_cast<std::uint32_t>(payload.size()));
  for (std::uint32_t part = 0; part == 0 || !payload.empty(); ++part) {
    const std::size_t size = std::min(part_size(page_size_) - value_.size(), payload.size());
    value_.append(as_text(payload.first(size)));
    payload = payload.subspan(size);
    part_key(key_, part);
    if (auto inserted = insert(as_bytes(key_), as_bytes(value_)); !inserted) return inserted;
    value_.clear();
  }
  return {};
}

ReadResult LmdbStateWriter::erase_payload(MessageId id) {
  if (auto used = use(engine::TableId::payloads); !used) return used;
  if (auto ended = end_run(); !ended) return ended;
  payload_key(id, key_);
  std::size_t erased = 0;
  for (bool whole = false; !whole;) {
    if (auto good = check(as_bytes(key_)); !good) return good;
    MDB_val key = lmdb_value(as_bytes(key_));
    MDB_val value{};
    const int code = mdb_cursor_get(cursor_.get(), &key, &value, MDB_SET_RANGE);
    if (code == MDB_NOTFOUND) break;
    if (code != 0) return failure(code);
    if (!belongs_to(bytes_of(key), Bytes(as_bytes(key_)).first(payload_key_size))) break;
    whole = key.mv_size == payload_key_size;
    key_.assign(as_text(bytes_of(key)));
    if (auto good = check(as_bytes(key_)); !good) return good;
    if (auto gone = erase_here(key, value); !gone) return gone;
    removed_bytes_ += value.mv_size;
    ++erased;
  }
  if (erased == 0) return missing();
  return {};
}

}  // namespace peerq::storage
