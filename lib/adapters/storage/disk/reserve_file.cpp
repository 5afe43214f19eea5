#include "adapters/storage/disk/reserve_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <random>
#include <vector>

#include "adapters/storage/disk/system_file_system.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

void ReserveFile::open(const std::string& path, std::uint64_t size) {
  size_ = size;
  if (size == 0) {
    if (path_exists(path)) ::unlink(path.c_str());
    return;
  }
  folder_ = Descriptor(os::open_file(parent_of(path), O_PATH | O_DIRECTORY));
  folder_place_ = FilePlace(folder_.number(), parent_of(path));
  name_ = path.substr(path.rfind('/') + 1);
  file_ = Descriptor(os::open_file(path, O_WRONLY | O_CREAT));
  held_ = file_size(file_.number());
}

std::string ReserveFile::current_path() const {
  const auto folder = folder_ ? folder_place_.current_path() : std::nullopt;
  return folder ? *folder + '/' + name_ : std::string();
}

bool ReserveFile::has_room_beside(std::uint64_t bytes) const {
  const std::string path = current_path();
  return path.empty() || probe_space(parent_of(path), bytes) == 0;
}

/// Writes random bytes, because ZFS allocates nothing for fallocate and compression would remove a pattern.
void ReserveFile::fill() {
  if (!file_) file_ = Descriptor(os::open_file(current_path(), O_WRONLY | O_CREAT));
  if (!file_) return;
  std::mt19937_64 random(held_);
  std::vector<std::uint64_t> block(8'192);
  while (missing() > 0) {
    std::generate(block.begin(), block.end(), std::ref(random));
    const std::size_t size = std::min<std::uint64_t>(missing(), block.size() * sizeof(block[0]));
    const ssize_t written = ::pwrite(file_.number(), block.data(), size, static_cast<off_t>(held_));
    if (written <= 0) return;
    // btrfs frees an extent only as a whole. Writing each block out at once makes it an extent of its own, so
    // that the file can be released in parts.
    ::sync_file_range(file_.number(), static_cast<off_t>(held_), written, SYNC_FILE_RANGE_WRITE);
    held_ += static_cast<std::uint64_t>(written);
  }
}

bool ReserveFile::release(std::uint64_t bytes) {
  const std::uint64_t kept = held_ - std::min(held_, bytes);
  if (kept == held_) return false;
  if (::ftruncate(file_.number(), static_cast<off_t>(kept)) == 0) {
    held_ = kept;
    return true;
  }
  // btrfs needs metadata to truncate a file, and exempts only a removal from its limits.
  if ((errno != EDQUOT && errno != ENOSPC) || ::unlink(current_path().c_str()) != 0) return false;
  file_ = Descriptor();
  held_ = 0;
  return true;
}

}  // namespace peerq::storage
