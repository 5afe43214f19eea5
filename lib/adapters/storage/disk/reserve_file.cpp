#include "storage/disk/reserve_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <random>
#include <vector>

#include "os/descriptors.hpp"

namespace peerq::storage {

void ReserveFile::open(const std::string& path, std::uint64_t size) {
  size_ = size;
  if (size == 0) {
    if (path_exists(path)) ::unlink(path.c_str());
    return;
  }
  file_ = Descriptor(os::open_file(path, O_WRONLY | O_CREAT));
  held_ = file_size(file_.number());
}

/// Writes random bytes, because ZFS allocates nothing for fallocate and compression would remove a pattern.
void ReserveFile::fill() {
  if (file_.number() < 0) return;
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
  if (kept == held_ || ::ftruncate(file_.number(), static_cast<off_t>(kept)) != 0) return false;
  held_ = kept;
  return true;
}

}  // namespace peerq::storage
