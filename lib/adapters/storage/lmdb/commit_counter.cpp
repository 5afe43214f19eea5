#include "storage/lmdb/commit_counter.hpp"

#include <fcntl.h>
#include <sys/mman.h>

#include <atomic>
#include <cerrno>

#include "os/descriptors.hpp"
#include "storage/disk/files.hpp"

namespace peerq::storage {

Result<std::unique_ptr<CommitCounter>> CommitCounter::map(const std::string& folder) {
  const std::string path = folder + "/lock.mdb";
  const Descriptor file(os::open_file(path, O_RDWR | O_CREAT));
  if (file.number() < 0) return read_error(errno, path);
  void* const start = mmap(nullptr, sizeof(Header), PROT_READ | PROT_WRITE, MAP_SHARED, file.number(), 0);
  if (start == MAP_FAILED) return read_error(errno, path);
  return std::unique_ptr<CommitCounter>(new CommitCounter(static_cast<Header*>(start)));
}

CommitCounter::~CommitCounter() { munmap(header_, sizeof(Header)); }

bool CommitCounter::is_at(std::uint64_t commit) const noexcept {
  return header_->magic == Header::lmdb_magic && header_->last_commit.load() == commit;
}

void CommitCounter::set(std::uint64_t commit) noexcept { header_->last_commit.store(commit); }

}  // namespace peerq::storage
