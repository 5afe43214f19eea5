#include "adapters/storage/integrity/bucket_verifier.hpp"

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/lmdb/page_view.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

namespace {

/// Whether the key is in the bucket with this prefix. A key that is shorter than the table's prefixes is a
/// bucket of its own, which does not include the longer keys that begin with it.
bool is_in_bucket(const MDB_val& key, Bytes prefix, std::size_t prefix_size) noexcept {
  return as_text(bytes_of(key)).substr(0, prefix_size) == as_text(prefix);
}

/// The lowest possible key in a bucket. LMDB has no empty keys.
Bytes least_key(Bytes prefix) noexcept {
  static constexpr std::byte zero{0};
  return prefix.empty() ? Bytes(&zero, 1) : prefix;
}

[[noreturn]] void damaged(ShardId shard, engine::TableId table) {
  throw engine::TablesFailure{
      Error(errc::corrupt, table_text(shard, table) + ": rows are missing or out of date")};
}

}  // namespace

bool BucketVerifier::move(ShardId shard, engine::TableId table, Position& place, MDB_val& key, MDB_val& value,
                          MDB_cursor_op how) {
  const MDB_dbi handle = tables_->handle(shard, table);
  environment_->guard().check_key((*trees_)[handle], bytes_of(key), place.seen).throw_if_failed();
  int code = place.cursor.get() != nullptr ? 0 : place.cursor.open(transaction_, handle);
  if (code == 0) code = mdb_cursor_get(place.cursor.get(), &key, &value, how);
  if (code != 0 && code != MDB_NOTFOUND)
    throw engine::TablesFailure{lmdb_error(code, table_text(shard, table))};
  return code == 0;
}

void BucketVerifier::verify_search(ShardId shard, engine::TableId table, Bytes from,
                                   std::optional<Bytes> found) {
  const auto size = bucket_size(table);
  if (!size || PEERQ_PLANTED(checksum_skipped)) return;
  bucket_key(table, *size, from, first_);
  if (found) {
    bucket_key(table, *size, *found, last_);
    verify_bucket(shard, last_);
    if (first_ == last_) return;
  }
  verify_gap(shard, table, !found);
}

/// The search found no rows from bucket `first_` up to `last_` (or the end), apart from earlier rows of the
/// first bucket. Verifies every bucket that has a checksum in that range, which detects rows that are
/// missing.
void BucketVerifier::verify_gap(ShardId shard, engine::TableId table, bool to_the_end) {
  Position place;
  MDB_val key = lmdb_value(as_bytes(first_));
  MDB_val value{};
  const auto inside = [&] {
    if (bytes_of(key)[0] != static_cast<std::byte>(table)) return false;
    return to_the_end || key_order(bytes_of(key), as_bytes(last_)) < 0;
  };
  for (bool more = move(shard, bucket_table, place, key, value, MDB_SET_RANGE); more && inside();
       more = move(shard, bucket_table, place, key, value, MDB_NEXT)) {
    verify_bucket(shard, std::string(as_text(bytes_of(key))));
  }
}

void BucketVerifier::verify_bucket(ShardId shard, const std::string& bucket) {
  const auto table = static_cast<engine::TableId>(bucket[0]);
  std::string& latest = latest_[tables_->handle(shard, table)];
  if (latest == bucket) return;
  name_.assign(1, static_cast<char>(shard.value | (std::uint32_t{tables_->set(shard)} << 4)));
  name_ += bucket;
  if (!known_->contains(name_)) {
    if (compute_checksum(shard, table, as_bytes(bucket).subspan(1)) != read_checksum(shard, bucket))
      damaged(shard, table);
    known_->add(name_);
  }
  latest = bucket;
}

BucketChecksum BucketVerifier::compute_checksum(ShardId shard, engine::TableId table, Bytes prefix) {
  const std::size_t size = bucket_size(table).value_or(0);
  BucketChecksum sum;
  Position place;
  MDB_val key = lmdb_value(least_key(prefix));
  MDB_val value{};
  for (bool more = move(shard, table, place, key, value, MDB_SET_RANGE);
       more && is_in_bucket(key, prefix, size); more = move(shard, table, place, key, value, MDB_NEXT)) {
    environment_->guard().check_value(bytes_of(value)).throw_if_failed();
    sum.add(bytes_of(value));
  }
  return sum;
}

BucketChecksum BucketVerifier::read_checksum(ShardId shard, const std::string& bucket) {
  BucketChecksum sum;
  Position place;
  MDB_val key = lmdb_value(as_bytes(bucket));
  MDB_val value{};
  if (!move(shard, bucket_table, place, key, value, MDB_SET_KEY)) return sum;
  const auto row = verify_row(shard, bucket_table, as_bytes(bucket), bytes_of(value));
  if (!row || !engine::decode_row<BucketChecksum>(*row, sum)) damaged(shard, bucket_table);
  return sum;
}

}  // namespace peerq::storage
