#pragma once
// A journal and its LMDB log in a folder, without the rest of a data directory.

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/journal/journal_log.hpp"

namespace peerq::test {

/// **Thread** one at a time, except for the log itself.
class JournalRig {
 public:
  /// `folder` must exist.
  JournalRig(std::string folder, std::uint64_t size_limit, std::uint64_t journal_id = 0x1122'3344'5566'7788)
      : folder_(std::move(folder)), size_limit_(size_limit), journal_id_(journal_id) {}

  /// Creates the files or recovers them. If they are open, it first does `crash`.
  Result<void> open() {
    crash();
    space_ = std::make_unique<storage::DiskSpace>(storage::DiskSpace::Options{.log_reserve = 1 << 20},
                                                  file_system_);
    auto lmdb = storage::LmdbLog::open(
        {.folder = folder_, .map_size = std::uint64_t{1} << 30, .tables_max = 16}, *space_);
    if (!lmdb) return std::move(lmdb).error();
    lmdb_ = std::move(*lmdb);
    if (!lmdb_->identity().value()) {
      if (auto created = storage::JournalLog::create(*lmdb_, journal_id_, {}, {}); !created) return created;
    }
    auto log = storage::JournalLog::open(*lmdb_, *space_, size_limit_);
    if (!log) return std::move(log).error();
    log_ = std::move(*log);
    found_torn_ = log_->is_torn();
    return log_->start();
  }

  /// Leaves the files as a killed process would.
  void crash() {
    log_.reset();
    lmdb_.reset();
  }

  storage::JournalLog& log() { return *log_; }
  storage::LmdbLog& lmdb() { return *lmdb_; }
  storage::DiskSpace& space() { return *space_; }
  std::string journal_path() const { return storage::journal_path(folder_); }
  /// Whether the last `open` discarded an incomplete frame.
  bool found_torn() const noexcept { return found_torn_; }

 private:
  std::string folder_;
  std::uint64_t size_limit_;
  std::uint64_t journal_id_;
  storage::SystemFileSystem file_system_;
  std::unique_ptr<storage::DiskSpace> space_;
  std::unique_ptr<storage::LmdbLog> lmdb_;
  std::unique_ptr<storage::JournalLog> log_;
  bool found_torn_ = false;
};

}  // namespace peerq::test
