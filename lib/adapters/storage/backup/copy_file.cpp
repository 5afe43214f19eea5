#include "adapters/storage/backup/copy_file.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <thread>

#include "adapters/storage/inspect/table_reader.hpp"
#include "os/checksum/checksum.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

/// How many bytes are written before waiting for the disk.
constexpr std::uint64_t flush_step = std::uint64_t{4} << 20;
constexpr auto progress_interval_max = std::chrono::milliseconds(20);
/// The granularity of holes: an aligned range of this many zeros is not written.
constexpr std::size_t hole_size = 4096;

bool is_zero(std::span<const std::byte> bytes) noexcept {
  return bytes[0] == std::byte{0} && std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0;
}

Result<CopiedFile> copy_whole_file(const PageFile& from, const std::string& to, RateLimiter& limiter) {
  auto writer = BlockWriter::create(to);
  if (!writer) return std::move(writer).error();
  const std::uint64_t size = from.size();
  std::vector<std::byte> block;
  for (std::uint64_t offset = 0; offset < size; offset += copy_block_size) {
    block.resize(std::min<std::uint64_t>(copy_block_size, size - offset));
    auto done = from.read(offset, block);
    if (done) done = writer->put(block);
    if (done) done = writer->flush(limiter);
    if (!done) return std::move(done).error();
  }
  return writer->finish(limiter);
}

}  // namespace

RateLimiter::RateLimiter(std::uint64_t bytes_per_second, port::Look progress, std::uint64_t all)
    : bytes_per_second_(bytes_per_second), progress_(std::move(progress)), all_(all) {}

Result<void> RateLimiter::report_progress() {
  return progress_ ? progress_(std::min(done_, all_), all_) : Result<void>();
}

Result<void> RateLimiter::done(std::uint64_t bytes, std::uint64_t written) {
  done_ += bytes;
  written_ += written;
  if (auto proceed = report_progress(); !proceed || bytes_per_second_ == 0) return proceed;
  const auto due =
      start_ + std::chrono::duration_cast<std::chrono::steady_clock::duration>(std::chrono::duration<double>(
                   static_cast<double>(written_) / static_cast<double>(bytes_per_second_)));
  for (auto now = std::chrono::steady_clock::now(); now < due; now = std::chrono::steady_clock::now()) {
    std::this_thread::sleep_for(
        std::min<std::chrono::steady_clock::duration>(due - now, progress_interval_max));
    if (auto proceed = report_progress(); !proceed) return proceed;
  }
  return {};
}

Result<BlockWriter> BlockWriter::create(const std::string& path) {
  Descriptor file(os::open_file(path, O_WRONLY | O_CREAT | O_EXCL));
  if (file.number() < 0) return file_error(errno, path, "cannot be created");
  return BlockWriter(path, std::move(file));
}

Result<void> BlockWriter::write(std::span<const std::byte> bytes, std::uint64_t offset) {
  unflushed_ += bytes.size();
  while (!bytes.empty()) {
    const ssize_t put = ::pwrite(file_.number(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (put < 0 && errno == EINTR) continue;
    if (put <= 0) return file_error(put < 0 ? errno : ENOSPC, path_, "cannot be written");
    bytes = bytes.subspan(static_cast<std::size_t>(put));
    offset += static_cast<std::uint64_t>(put);
  }
  return {};
}

Result<void> BlockWriter::put(std::span<const std::byte> block) {
  copied_.checksum = checksum(copied_.checksum, block);
  std::size_t begin = 0;  // the start of the current range of data
  for (std::size_t at = 0; at < block.size(); at += hole_size) {
    const std::size_t size = std::min(hole_size, block.size() - at);
    if (!is_zero(block.subspan(at, size))) continue;
    if (auto written = write(block.subspan(begin, at - begin), copied_.bytes + begin); !written)
      return written;
    begin = at + size;
  }
  auto written = write(block.subspan(begin), copied_.bytes + begin);
  copied_.bytes += block.size();
  return written;
}

Result<void> BlockWriter::flush(RateLimiter& limiter) {
  while (copied_.bytes - flushed_ >= flush_step) {
    const unsigned how = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    const int done =
        ::sync_file_range(file_.number(), static_cast<off_t>(flushed_), static_cast<off_t>(flush_step), how);
    // Some file systems do not support this call; `finish` then syncs everything.
    if (done != 0 && errno != ENOSYS && errno != EINVAL && errno != ESPIPE)
      return file_error(errno, path_, "cannot be synced");
    flushed_ += flush_step;
    const std::uint64_t written = std::min(unflushed_, flush_step);
    unflushed_ -= written;
    if (auto proceed = limiter.done(flush_step, written); !proceed) return proceed;
  }
  return {};
}

Result<CopiedFile> BlockWriter::finish(RateLimiter& limiter) {
  if (::ftruncate(file_.number(), static_cast<off_t>(copied_.bytes)) != 0) {
    return file_error(errno, path_, "cannot be extended");
  }
  if (::fsync(file_.number()) != 0) return file_error(errno, path_, "cannot be synced");
  if (auto proceed = limiter.done(copied_.bytes - flushed_, unflushed_); !proceed)
    return std::move(proceed).error();
  return copied_;
}

Result<std::vector<bool>> free_pages(const PageFile& file, const PageMeta& meta) {
  std::vector<bool> out(meta.last_page + 1, false);
  bool damaged = false;
  bool unreadable = false;
  TableReader lists(file, meta, meta.free, [&](std::uint64_t, PageFault fault) {
    damaged = true;
    unreadable = unreadable || fault.is_io_fault;
  });
  lists.keys_are_numbers();
  while (const auto row = lists.next()) {
    // A free list is a count followed by the page numbers.
    const std::size_t extent = row->value.size() / 8;
    const auto count = extent == 0 ? 0 : page_number_at<std::uint64_t>(row->value.data());
    damaged = damaged || count >= extent;
    for (std::size_t i = 1; !damaged && i <= count; ++i) {
      const auto number = page_number_at<std::uint64_t>(row->value.data() + i * 8);
      if (number < out.size()) out[number] = true;
    }
  }
  if (unreadable) return Error(errc::node_failed, file.path() + ": a list of free pages " + page_io_fault);
  if (damaged) return Error(errc::corrupt, file.path() + ": a list of free pages is damaged");
  return out;
}

ReadResult read_block(const FrozenFile& frozen, const std::vector<bool>& free, std::uint64_t offset,
                      std::span<std::byte> block) {
  std::ranges::fill(block, std::byte{0});
  const std::uint64_t page_size = frozen.meta.page_size;
  const std::uint64_t first = offset / page_size;
  const std::uint64_t end = first + block.size() / page_size;
  for (std::uint64_t page = first; page < end;) {
    std::uint64_t used_end = page;
    while (used_end < end && !free[used_end]) ++used_end;
    const auto extent = block.subspan((page - first) * page_size, (used_end - page) * page_size);
    if (auto got = frozen.file.read(page * page_size, extent); !got) return got;
    page = used_end;
    while (page < end && free[page]) ++page;
  }
  if (offset == 0) std::memcpy(block.data(), frozen.meta_pages.data(), frozen.meta_pages.size());
  return {};
}

Result<void> restore_file(const std::string& from, const std::string& to, const CopiedFile& expected,
                          RateLimiter& limiter) {
  const auto file = PageFile::open(from);
  if (!file) return file.error();
  if (file->size() != expected.bytes) {
    return Error(errc::corrupt, fmt::format("{}: the file has {} bytes, but the backup recorded {}", from,
                                            file->size(), expected.bytes));
  }
  const auto copied = copy_whole_file(*file, to, limiter);
  if (!copied) return copied.error();
  if (*copied == expected) return {};
  return Error(errc::corrupt, from + ": does not match the checksum recorded in the backup");
}

}  // namespace peerq::storage
