#pragma once
// Bucket checksums, which detect lost writes.
//
// A write that the disk lost leaves an older page in place. All rows on it have valid checksums, but some are
// stale, missing or resurrected. So rows with a common key prefix form a *bucket*, and a table in each shard
// stores every bucket's row count and the sum of its row checksums. A bucket is verified before any of its
// rows is first used (bucket_verifier.hpp). The row checksums of that table add up to the *root checksum*,
// which is compared with the last commit record at open. Payloads are not covered, because the payload under
// an id never changes.
// A message without its payload is corruption.
//
//   key    | table 1 | prefix, of the length that `bucket_size` gives |
//   value  | rows 8 | sum of their checksums, modulo 2^64, 8 | checksum 4 |
//
// An empty bucket has no row. A key that is shorter than the prefix is a bucket of its own.
// **Source** docs/contributing/rationale.md, integrity and backups.

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// The table of bucket checksums. It is not one of the engine's tables.
inline constexpr auto bucket_table = static_cast<engine::TableId>(31);

/// The checksum of a bucket, or a change to one. The arithmetic wraps around, so a change can be negative.
struct BucketChecksum {
  std::uint64_t rows = 0;
  std::uint64_t checksum_sum = 0;

  /// Adds or removes a stored value, which ends with its row checksum.
  void add(Bytes value) noexcept;
  void remove(Bytes value) noexcept;
  void add(const BucketChecksum& change) noexcept;
  bool empty() const noexcept { return rows == 0 && checksum_sum == 0; }

  friend bool operator==(const BucketChecksum&, const BucketChecksum&) = default;
  static void layout(auto& archive, auto& sum) {
    archive.field(sum.rows);
    archive.field(sum.checksum_sum);
  }
};

/// The length of the key prefix that defines a bucket in this table; none if the table has no buckets.
std::optional<std::size_t> bucket_size(engine::TableId table) noexcept;

/// Replaces `out` with the key of the bucket that contains `key`: the table number, then the key prefix.
void bucket_key(engine::TableId table, std::size_t size, Bytes key, std::string& out);

/// The changes that a checkpoint makes to bucket checksums, by bucket key. **Thread** one at a time.
class BucketChanges {
 public:
  void add(engine::TableId table, Bytes key, Bytes value) {
    change(table, key, [&](BucketChecksum& sum) { sum.add(value); });
  }
  void remove(engine::TableId table, Bytes key, Bytes value) {
    change(table, key, [&](BucketChecksum& sum) { sum.remove(value); });
  }

  const std::map<std::string, BucketChecksum>& all() const noexcept { return changes_; }

 private:
  template <class Apply>
  void change(engine::TableId table, Bytes key, Apply apply) {
    const auto size = bucket_size(table);
    if (!size) return;
    bucket_key(table, *size, key, key_);
    if (latest_ == changes_.end() || latest_->first != key_) latest_ = changes_.try_emplace(key_).first;
    apply(latest_->second);
  }

  std::map<std::string, BucketChecksum> changes_;
  /// The bucket changed last. Rows arrive in key order, so the next row is likely to be in it too.
  std::map<std::string, BucketChecksum>::iterator latest_ = changes_.end();
  std::string key_;
};

}  // namespace peerq::storage
