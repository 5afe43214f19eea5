#include "adapters/storage/lmdb/page_file.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <vector>
#include "os/descriptors.hpp"

namespace peerq::storage {

Result<PageFile> PageFile::open(const std::string& path) {
  Descriptor file(os::open_file(path, O_RDONLY));
  if (file.number() >= 0) return PageFile(path, std::move(file));
  if (errno == ENOENT || errno == ENOTDIR) return Error(errc::corrupt, path + ": is missing");
  return read_error(errno, path);
}

std::uint64_t PageFile::size() const { return file_size(file_.number()); }

ReadResult PageFile::read(std::uint64_t offset, std::span<std::byte> out) const {
  while (!out.empty()) {
    const ssize_t got = ::pread(file_.number(), out.data(), out.size(), static_cast<off_t>(offset));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 && errno == EIO)
      return IoFault({errc::node_failed, fmt::format("{}: byte {} {}", path_, offset, page_io_fault)});
    if (got < 0) {
      return Error(errc::node_failed,
                   fmt::format("{}: cannot be read at byte {}: {}", path_, offset, std::strerror(errno)));
    }
    if (got == 0)
      return Error(errc::corrupt, fmt::format("{}: the file is truncated at byte {}", path_, offset));
    out = out.subspan(static_cast<std::size_t>(got));
    offset += static_cast<std::uint64_t>(got);
  }
  return {};
}

/// Reads no further than the meta pages, because another page may be unreadable.
Result<PageMeta> PageFile::newest_meta() const {
  const std::uint64_t file_end = size();
  std::vector<std::byte> start(std::min(file_end, 2 * PageMeta().page_size));
  if (auto got = read(0, start); !got) return std::move(got).error();
  if (const auto needed = std::min<std::uint64_t>(file_end, size_of_meta_pages(start));
      needed > start.size()) {
    start.resize(needed);
    if (auto got = read(0, start); !got) return std::move(got).error();
  }
  return read_newest_meta(path_, start);
}

bool PageFile::is_intact(const PageMeta& meta) const {
  const auto now = newest_meta();
  return now && now->transaction <= meta.transaction + 1;
}

}  // namespace peerq::storage
