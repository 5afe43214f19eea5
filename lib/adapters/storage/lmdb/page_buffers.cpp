#include "adapters/storage/lmdb/page_buffers.hpp"

#include <string>

namespace peerq::storage {

namespace {

/// So many buffers are freed at a time, and about as many remain.
constexpr std::size_t pages_per_round = 8;
constexpr MDB_dbi main_table_handle = 1;

/// Puts the same rows into the main table each time. Each takes a page.
bool change_pages(LmdbEnvironment& environment, const LmdbTransaction& parent) {
  MDB_txn* nested = nullptr;
  if (mdb_txn_begin(environment.get(), parent.get(), 0, &nested) != 0) return false;
  LmdbTransaction child(nested);
  for (std::size_t row = 0; row < pages_per_round; ++row) {
    const std::string name = "~" + std::to_string(row);
    MDB_val key = lmdb_value(as_bytes(name));
    MDB_val value{environment.page_size() / 4 * 3, nullptr};
    if (mdb_put(nested, main_table_handle, &key, &value, MDB_RESERVE) != 0) return false;
  }
  return mdb_txn_commit(child.release()) == 0;
}

}  // namespace

/// LMDB has no call for this. But a nested transaction takes a kept buffer for each page that it changes, and
/// its commit frees the parent's copy of that page instead of keeping it. The parent is aborted in the end.
void release_page_buffers(LmdbEnvironment& environment, std::size_t count) {
  const auto parent = environment.begin_write();
  if (!parent) return;
  for (std::size_t freed = 0; change_pages(environment, *parent) && freed < count;) freed += pages_per_round;
}

}  // namespace peerq::storage
