#include "adapters/storage/journal/journal_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <bit>
#include <cerrno>
#include <utility>

#include "adapters/storage/lmdb/page_meta.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

std::span<std::byte> BlockBuffer::take(std::size_t size) {
  if (size > capacity_) {
    // Small buffers double, so that slowly growing sizes do not allocate each time.
    const std::size_t capacity = size < (std::size_t{1} << 20) ? std::bit_ceil(size) : size;
    memory_.reset(static_cast<std::byte*>(::operator new(capacity, std::align_val_t{journal_block})));
    capacity_ = capacity;
  }
  return {memory_.get(), size};
}

Result<std::unique_ptr<JournalFile>> JournalFile::open(const std::string& path, Mode mode) {
  const int flags = mode == Mode::read ? O_RDONLY : mode == Mode::write ? O_RDWR : O_RDWR | O_CREAT | O_TRUNC;
  Descriptor file(os::open_file(path, flags));
  if (file.number() < 0 && errno == ENOENT && mode != Mode::replace)
    return Error(errc::corrupt, path + ": is missing");
  if (file.number() < 0) return file_error(errno, path, "cannot be opened");
  (void)::fcntl(file.number(), F_SETFL, O_DIRECT);  // if this fails, I/O goes through the page cache
  return std::make_unique<JournalFile>(path, std::move(file));
}

JournalFile::JournalFile(std::string path, Descriptor file)
    : path_(std::move(path)),
      file_(std::move(file)),
      close_on_fork_(file_.number()),
      process_(::getpid()),
      place_(file_.number(), path_) {}

/// Some file systems accept O_DIRECT and then reject the I/O, or require larger blocks. It is turned off
/// then.
bool JournalFile::may_retry(int code) const noexcept {
  if (code != EINVAL) return code == EINTR;
  const int flags = ::fcntl(file_.number(), F_GETFL);
  return flags >= 0 && (flags & O_DIRECT) != 0 && ::fcntl(file_.number(), F_SETFL, flags & ~O_DIRECT) == 0;
}

Error JournalFile::failure(int code, std::string_view what) const {
  if (process_ != ::getpid()) return errc::forked;
  return {errc::node_failed, file_error(code, path_, what).detail};
}

Result<Bytes> JournalFile::read(std::uint64_t offset, std::span<std::byte> out, errc io_fault) const {
  const std::size_t size = out.size();
  std::size_t done = 0;
  while (done < size && done % journal_block == 0) {  // only the end of the file yields a partial block
    const ssize_t got =
        ::pread(file_.number(), out.data() + done, size - done, static_cast<off_t>(offset + done));
    if (got == 0) break;
    if (got > 0) {
      done += static_cast<std::size_t>(got);
    } else if (errno == EIO) {
      return Error(io_fault, path_ + ": " + page_io_fault);
    } else if (const int code = errno; !may_retry(code)) {
      return failure(code, "cannot be read");
    }
  }
  return Bytes(out.first(done));
}

Result<void> JournalFile::write(std::uint64_t offset, Bytes bytes) const {
  while (!bytes.empty()) {
    const ssize_t put = ::pwrite(file_.number(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (put > 0) {
      bytes = bytes.subspan(static_cast<std::size_t>(put));
      offset += static_cast<std::uint64_t>(put);
      continue;
    }
    const int code = put < 0 ? errno : ENOSPC;
    if (code == ENOSPC || code == EDQUOT) return file_error(code, path_, "cannot be written");
    if (!may_retry(code)) return failure(code, "cannot be written");
  }
  return {};
}

Result<void> JournalFile::sync() const {
  if (::fdatasync(file_.number()) != 0) return failure(errno, "cannot be synced");
  return {};
}

Result<void> JournalFile::resize(std::uint64_t size) const {
  if (::ftruncate(file_.number(), static_cast<off_t>(size)) != 0) return failure(errno, "cannot be resized");
  return {};
}

Result<std::uint64_t> JournalFile::size() const {
  struct stat info{};
  if (::fstat(file_.number(), &info) != 0) return failure(errno, "cannot be read");
  return static_cast<std::uint64_t>(info.st_size) / journal_block * journal_block;
}

}  // namespace peerq::storage
