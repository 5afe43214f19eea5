#pragma once
// The disk space of a directory, and shrinking a store as a node does.

#include <sys/stat.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <string>

#include "harness/storage/streamed_state.hpp"

namespace peerq::test {

/// The larger of what `du` and `du --apparent-size` report.
inline std::uint64_t disk_usage(const std::string& directory) {
  std::uint64_t blocks = 0;
  std::uint64_t sizes = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    struct stat facts{};
    if (stat(entry.path().c_str(), &facts) != 0) continue;
    blocks += 512 * static_cast<std::uint64_t>(facts.st_blocks);
    sizes += static_cast<std::uint64_t>(facts.st_size);
  }
  return std::max(blocks, sizes);
}

/// One step of a shrink, and the refresh that follows it.
inline Result<port::ShrinkProgress> shrink_step(port::Store& store) {
  auto progress = store.shrink();
  if (!progress) return progress;
  if (auto refreshed = refresh_all(store); !refreshed) return std::move(refreshed).error();
  return progress;
}

/// Takes steps until the shrink is done or blocked.
inline Result<port::ShrinkProgress> continue_shrink(port::Store& store) {
  for (;;) {
    auto progress = shrink_step(store);
    if (!progress || *progress != port::ShrinkProgress::advanced) return progress;
  }
}

inline Result<port::ShrinkProgress> shrink(port::Store& store) {
  store.begin_shrink();
  return continue_shrink(store);
}

}  // namespace peerq::test
