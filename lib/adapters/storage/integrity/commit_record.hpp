#pragma once
// The record that each commit stores to protect LMDB's table statistics, which have no checksum of their own.
// Both environments have it, and it is verified at open.
//
//   | transaction 8 | tables 8 | contents 8 |
//
// - `transaction` is LMDB's id of the commit.
// - `tables` is the XOR over all tables of the following, where X(seed, bytes) is XXH3-64:
//   X(X(0, name), rows 8 | branch pages 8 | leaf pages 8 | overflow pages 8 | depth 4)
// - `contents` is, in the log, the XOR of the checksums of all hard states, all snapshots and the identity.
//   In the state, it is the sum of the row checksums of all bucket checksums, in both sets of tables.

#include <cstdint>
#include <string>
#include <string_view>

#include "adapters/storage/lmdb/page_meta.hpp"

namespace peerq::storage {

/// The key of the record in LMDB's main table.
inline constexpr std::string_view commit_key = "commit";

/// Builds the record from the statistics of all tables, added in any order. **Thread** one at a time.
class CommitRecord {
 public:
  void add_table(std::string_view name, const PageTree& tree);
  /// Returns the encoded record. `contents` is the caller's checksum of the rows to verify at the next open.
  std::string finish(std::uint64_t transaction, std::uint64_t contents) const;

 private:
  /// The XOR of the checksums of the tables added so far.
  std::uint64_t tables_ = 0;
};

}  // namespace peerq::storage
