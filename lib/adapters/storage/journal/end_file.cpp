#include "adapters/storage/journal/end_file.hpp"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "adapters/storage/journal/journal_file.hpp"
#include "adapters/storage/log/little_endian.hpp"
#include "os/checksum/checksum.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

namespace {

/// Each record has its own block, so that a torn write cannot damage the other.
constexpr std::uint64_t end_file_size = 2 * journal_block;
/// The smallest direct write. A disk with larger sectors rejects it, and then gets a page from the cache.
constexpr std::size_t end_record_size = 512;

std::uint64_t end_record_checksum(const JournalMark& mark, JournalEnd end) noexcept {
  const std::array numbers{mark.sequence,  mark.offset,     mark.durable_end,
                           mark.file_size, end.durable_end, end.file_size};
  std::array<std::byte, sizeof(numbers)> bytes{};
  for (std::size_t i = 0; i < numbers.size(); ++i) put_little_endian(&bytes[i * 8], numbers[i]);
  return checksum(mark.id, bytes);
}

struct NewestEndRecord {
  JournalEnd end;
  /// The offset of the other record, which may be overwritten.
  std::uint64_t spare_offset = 0;
};

NewestEndRecord find_newest_end_record(const JournalFile& file, const JournalMark& mark) {
  NewestEndRecord newest{.end = {mark.durable_end, mark.file_size}};
  BlockBuffer buffer;
  for (std::uint64_t offset = 0; offset < end_file_size; offset += journal_block) {
    const auto block = file.read(offset, buffer.take(journal_block));
    if (!block || block->size() < end_record_size) continue;
    const JournalEnd end{.durable_end = get_little_endian<std::uint64_t>(block->data() + 8),
                         .file_size = get_little_endian<std::uint64_t>(block->data() + 16)};
    if (get_little_endian<std::uint64_t>(block->data()) != end_record_checksum(mark, end)) continue;
    if (end.durable_end > newest.end.durable_end) newest = {end, journal_block - offset};
  }
  return newest;
}

/// A new file gets both of its blocks at once.
Result<void> write_end_record(const JournalFile& file, bool is_new, const JournalMark& mark, JournalEnd end) {
  const std::uint64_t offset = find_newest_end_record(file, mark).spare_offset;
  BlockBuffer buffer;
  const auto bytes = buffer.take(is_new ? end_file_size - offset : end_record_size);
  std::ranges::fill(bytes, std::byte{0});
  put_little_endian(bytes.data(), end_record_checksum(mark, end));
  put_little_endian(bytes.data() + 8, end.durable_end);
  put_little_endian(bytes.data() + 16, end.file_size);
  if (auto written = file.write(offset, bytes); !written) return written;
  return file.sync();  // durable: the recorded end
}

}  // namespace

Result<JournalEnd> read_end_file(const std::string& journal, const JournalMark& mark) {
  const std::string path = end_file_path(journal);
  Descriptor descriptor(os::open_file(path, O_RDONLY));
  if (descriptor.number() < 0) {
    if (errno == EACCES || errno == EPERM || os::is_resource_error(errno)) return read_error(errno, path);
    return JournalEnd{mark.durable_end, mark.file_size};
  }
  (void)::fcntl(descriptor.number(), F_SETFL, O_DIRECT);  // a running node writes past the page cache
  return find_newest_end_record(JournalFile(path, std::move(descriptor)), mark).end;
}

/// The file is not kept open, which would cost a descriptor for each replica.
Result<bool> write_end_file(const std::string& journal, const JournalMark& mark, JournalEnd end) {
  PEERQ_ASSERT(end.durable_end > mark.durable_end);
  const std::string path = end_file_path(journal);
  Descriptor descriptor(os::open_file(path, O_RDWR | O_CREAT));
  if (descriptor.number() < 0) return false;
  (void)::fcntl(descriptor.number(), F_SETFL, O_DIRECT);  // if this fails, I/O goes through the page cache
  const bool is_new = file_size(descriptor.number()) < end_file_size;
  // The name is synced first, so that a file of the full size is known to have a durable name.
  if (is_new && !sync_name(path)) return false;
  const auto written = write_end_record(JournalFile(path, std::move(descriptor)), is_new, mark, end);
  if (written) return true;
  if (written.error() == errc::storage_full) return false;
  return written.error();
}

}  // namespace peerq::storage
