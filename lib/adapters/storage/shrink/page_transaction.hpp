#pragma once
// A write transaction on whole pages of an LMDB file, for what LMDB cannot do: choosing where a page lies.
// It keeps LMDB's rules. It holds LMDB's write lock, writes only pages that no reader can see, syncs them,
// and then writes the next meta page. **Source** the layouts in page_guard.hpp.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/lmdb/page_file.hpp"
#include "adapters/storage/lmdb/page_view.hpp"

namespace peerq::storage {

/// The bytes of one page, or of a run of overflow pages.
using PageBytes = std::vector<std::byte>;

/// A page of a tree as its parent describes it.
struct PageLink {
  std::uint64_t number = 0;
  /// 1 for a leaf.
  std::uint16_t height = 0;
  /// Its keys lie in [low, high); an absent bound is unlimited. They point into the pages above it.
  std::optional<Bytes> low = {};
  std::optional<Bytes> high = {};

  /// The link to a child of `branch`, which is this page.
  PageLink child(const PageView& branch, std::size_t at) const noexcept {
    return {.number = branch.child(at),
            .height = static_cast<std::uint16_t>(height - 1),
            .low = at == 0 ? low : std::optional(branch.key(at)),
            .high = at + 1 < branch.count() ? std::optional(branch.key(at + 1)) : high};
  }
};

/// Destroying it without `commit` changes nothing. **Thread** the one that began it.
class PageTransaction {
 public:
  /// Waits for a write transaction in progress.
  /// **Errors** not_supported: LMDB's lock file has an unknown layout; corrupt; limit_exceeded; node_failed.
  static Result<PageTransaction> begin(LmdbEnvironment& environment);

  /// The last commit, which this one follows.
  const PageMeta& base() const noexcept { return base_; }
  const PageFile& file() const noexcept { return file_; }
  /// Whether a reader in any process uses a commit before `base`.
  bool has_older_reader() const;

  /// The trees of all tables. **Errors** corrupt, node_failed.
  Result<PageTrees> read_tables() const;
  /// Reads and checks a branch or a leaf. `numbers` is as for `key_order`. **Errors** corrupt, node_failed.
  Result<PageBytes> read_page(const PageLink& link, bool numbers = false) const;
  /// Reads all overflow pages of a large row. **Errors** corrupt, node_failed.
  Result<PageBytes> read_overflow(const PageView& leaf, std::size_t at) const;

  /// Stores the page number in `pages` and writes them there. **Errors** storage_full, node_failed.
  Result<void> write(std::uint64_t number, PageBytes& pages);
  /// Commits with these trees and this last page, and ends the transaction.
  /// **Durable** on return. **Errors** storage_full: nothing was changed; node_failed: all later writes fail.
  Result<void> commit(const PageMeta& meta);

  Error damaged(std::uint64_t number, const char* what) const {
    return damaged_page(file_.path(), number, what);
  }

 private:
  PageTransaction(LmdbEnvironment& environment, LmdbTransaction lock, PageFile file)
      : environment_(&environment), lock_(std::move(lock)), file_(std::move(file)) {}

  Result<void> read_tables(const PageLink& link, PageTrees& tables) const;
  /// Returns 0 or an errno value.
  int write_at(std::uint64_t offset, Bytes bytes) const noexcept;
  /// Unless `may_be_full` and the disk is full, all later writes to the environment fail.
  Error write_error(int code, bool may_be_full) const;

  LmdbEnvironment* environment_;
  /// LMDB's own write transaction. It changes nothing.
  LmdbTransaction lock_;
  PageFile file_;
  PageMeta base_;
  PageBytes base_page_;
  std::uint64_t map_size_ = 0;
};

}  // namespace peerq::storage
