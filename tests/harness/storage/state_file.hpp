#pragma once
// An LMDB state by itself, without a log or machines.

#include <memory>
#include <string>
#include <utility>

#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/state/lmdb_state.hpp"

namespace peerq::test {

/// `open` creates the state in the folder, or opens it again.
class StateFile {
 public:
  explicit StateFile(std::string folder) : folder_(std::move(folder)) {}

  Result<void> open() {
    state_.reset();
    space_ = std::make_unique<storage::DiskSpace>(storage::DiskSpace::Options{}, file_system_);
    auto opened = storage::LmdbState::open(
        {.folder = folder_, .map_size = 1 << 28, .tables_max = storage::StateTables::tables_max}, 0, *space_);
    if (!opened) return std::move(opened).error();
    state_ = std::move(*opened);
    // A snapshot is only received while the log has space too, so the state's file stands in for it.
    space_->attach(storage::DataFile::log, state_->environment()->descriptor(), [] {});
    return {};
  }
  storage::StagingStateStore& store() { return *state_; }

 private:
  std::string folder_;
  storage::SystemFileSystem file_system_;
  std::unique_ptr<storage::DiskSpace> space_;
  std::unique_ptr<storage::LmdbState> state_;
};

}  // namespace peerq::test
