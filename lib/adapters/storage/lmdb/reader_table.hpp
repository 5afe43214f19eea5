#pragma once
// Registers readers in the lock file of an LMDB environment that another process has open.
//
// LMDB identifies a reader by its process id, and refuses a second process with the same id. In containers
// both the node and a backup are often process 1, so these readers use a number that no process can have.

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "storage/lmdb/lock_file_layout.hpp"

namespace peerq::storage {

class LockableFile;

/// **Thread** any.
class ReaderTable {
 public:
  struct ReleaseSlot {
    void operator()(LmdbReaderSlot* slot) const noexcept { slot->owner = 0; }
  };
  /// It must not outlive the table.
  using Slot = std::unique_ptr<LmdbReaderSlot, ReleaseSlot>;

  /// Null if no other process uses the folder's lock file, or if it cannot be used in this way. The caller
  /// then leaves the file to LMDB, which initializes it or reports the cause.
  static std::unique_ptr<ReaderTable> join(const std::string& folder);

  ReaderTable(const ReaderTable&) = delete;
  ReaderTable& operator=(const ReaderTable&) = delete;
  ~ReaderTable();

  /// Takes a slot for the last commit; null if none is free. The slot protects that commit only if
  /// `last_commit` still returns it afterwards.
  Slot take_slot() noexcept;
  std::uint64_t last_commit() const noexcept { return header_->last_commit; }

 private:
  explicit ReaderTable(const std::string& path);

  bool map() noexcept;
  bool choose_owner() noexcept;

  const std::unique_ptr<LockableFile> file_;
  LmdbLockHeader* header_ = nullptr;
  std::size_t size_ = 0;
  pid_t owner_ = 0;
};

}  // namespace peerq::storage
