#pragma once
// For tests that corrupt records in the LMDB log.

#include <string>

#include "adapters/storage/closed_store.hpp"
#include "adapters/storage/disk/system_file_system.hpp"

namespace peerq::test {

/// Moves all records of a closed directory's journal into `log/data.mdb`.
inline void move_journal_to_lmdb(const std::string& directory) {
  storage::SystemFileSystem files;
  storage::DiskSpace space({.log_reserve = 1 << 20}, files);
  storage::open_closed_store({.directory = directory, .name = directory}, space).value();
}

}  // namespace peerq::test
