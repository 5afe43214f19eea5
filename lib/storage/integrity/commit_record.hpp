#pragma once
// What a commit says of itself: LMDB has no checksum over its own facts. **Source** docs/formats.md, commit
// record.

#include <cstdint>
#include <string>
#include <string_view>

#include "storage/lmdb/page_meta.hpp"

namespace peerq::storage {

/// The row of LMDB's main table that has the record.
inline constexpr std::string_view commit_key = "commit";

/// Gathers the facts of all tables. **Thread** one at a time.
class CommitRecord {
 public:
  void add_table(std::string_view name, const PageTree& tree);
  /// `contents`: a checksum over what is to be found again exactly.
  std::string finish(std::uint64_t transaction, std::uint64_t contents) const;

 private:
  std::uint64_t tables_ = 0;
};

}  // namespace peerq::storage
