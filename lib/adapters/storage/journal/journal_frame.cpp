#include "adapters/storage/journal/journal_frame.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <string_view>

#include "adapters/storage/log/little_endian.hpp"
#include "adapters/storage/log/log_record.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

namespace {

constexpr std::string_view journal_heading = "peerq journal 1\n";
constexpr std::size_t write_header_size = 32;
/// The offset of the body size in a record.
constexpr std::size_t record_body_size_at = 20;

std::uint64_t frame_header_checksum(std::uint64_t journal_id, std::uint64_t offset, Bytes header) noexcept {
  std::array<std::byte, 8> place{};
  put_little_endian(place.data(), offset);
  return checksum(checksum(journal_id, place), header.subspan(8, frame_header_size - 8));
}

RecordPlace place_of(const FrameAddress& address, std::size_t at, LogIndex index, Term term, Bytes record) {
  return {.index = index,
          .term = term,
          .sequence = address.sequence,
          .checksum = get_little_endian<std::uint64_t>(record.data()),
          .offset = static_cast<std::uint32_t>(address.offset + at),
          .size = static_cast<std::uint32_t>(record.size())};
}

/// Encodes what precedes the records of a write, and returns its size.
std::size_t write_frame_metadata(const port::LogWrite& write, std::byte* out) {
  const std::string hard = write.hard ? write_hard_state(write.shard, *write.hard) : std::string();
  const std::string snapshot =
      write.snapshot ? write_snapshot_meta(write.shard, *write.snapshot) : std::string();
  put_little_endian<std::uint32_t>(out, write.shard.value);
  put_little_endian(out + 4, static_cast<std::uint32_t>(write.records.size()));
  put_little_endian<std::uint64_t>(out + 8, write.records.empty() ? 0 : write.records.front().index.value);
  put_little_endian<std::uint64_t>(out + 16, write.cut_from ? write.cut_from->value : 0);
  put_little_endian(out + 24, static_cast<std::uint32_t>(hard.size()));
  put_little_endian(out + 28, static_cast<std::uint32_t>(snapshot.size()));
  std::ranges::copy(as_bytes(hard), out + write_header_size);
  std::ranges::copy(as_bytes(snapshot), out + write_header_size + hard.size());
  return write_header_size + hard.size() + snapshot.size();
}

/// Decodes what precedes the records of a write, and returns its size; none if it is malformed.
std::optional<std::size_t> read_frame_metadata(Bytes in, FrameContents::Write& write, LogIndex& first) {
  if (in.size() < write_header_size) return std::nullopt;
  write.shard = ShardId(get_little_endian<std::uint32_t>(in.data()));
  write.records = get_little_endian<std::uint32_t>(in.data() + 4);
  first = LogIndex(get_little_endian<std::uint64_t>(in.data() + 8));
  if (const auto cut = get_little_endian<std::uint64_t>(in.data() + 16); cut != 0)
    write.cut_from = LogIndex(cut);
  const std::size_t hard_size = get_little_endian<std::uint32_t>(in.data() + 24);
  const std::size_t snapshot_size = get_little_endian<std::uint32_t>(in.data() + 28);
  const std::size_t size = write_header_size + hard_size + snapshot_size;
  if (write.shard.value >= durable_shards || size > in.size()) return std::nullopt;
  write.hard = read_hard_state(write.shard, in.subspan(write_header_size, hard_size));
  write.snapshot = read_snapshot_meta(write.shard, in.subspan(write_header_size + hard_size, snapshot_size));
  if ((hard_size != 0 && !write.hard) || (snapshot_size != 0 && !write.snapshot)) return std::nullopt;
  return size;
}

}  // namespace

void write_first_block(std::uint64_t journal_id, std::span<std::byte> block) noexcept {
  std::ranges::fill(block, std::byte{0});
  std::ranges::copy(as_bytes(journal_heading), block.begin());
  put_little_endian(block.data() + journal_heading.size(), journal_id);
}

bool is_first_block(std::uint64_t journal_id, Bytes block) noexcept {
  return block.size() >= journal_block && as_text(block).starts_with(journal_heading) &&
         journal_id_of(block) == journal_id;
}

std::uint64_t journal_id_of(Bytes block) noexcept {
  return get_little_endian<std::uint64_t>(block.data() + journal_heading.size());
}

std::uint64_t frame_size(const std::vector<port::LogWrite>& writes) noexcept {
  std::uint64_t size = frame_header_size;
  for (const port::LogWrite& write : writes) {
    size += write_header_size;
    if (write.hard) size += hard_state_size;
    if (write.snapshot) size += snapshot_header_size + write.snapshot->configuration.size();
    for (const port::LogRecord& record : write.records) size += record_header_size + record.body.size();
  }
  return round_up_to_blocks(size);
}

void write_frame(const FrameAddress& address, std::uint64_t file_size,
                 const std::vector<port::LogWrite>& writes, std::span<std::byte> out,
                 FrameContents& contents) {
  contents.writes.clear();
  contents.records.clear();
  std::uint64_t sum = 0;
  std::size_t at = frame_header_size;
  for (const port::LogWrite& write : writes) {
    const std::size_t metadata_size = write_frame_metadata(write, out.data() + at);
    sum = checksum(sum, out.subspan(at, metadata_size));
    at += metadata_size;
    contents.writes.push_back(
        {write.shard, write.cut_from, write.records.size(), write.hard, write.snapshot});
    for (const port::LogRecord& record : write.records) {
      const auto encoded = out.subspan(at, record_header_size + record.body.size());
      write_record(write.shard, record, encoded);
      sum = checksum(sum, encoded.first(record_header_size));
      contents.records.push_back(place_of(address, at, record.index, record.term, encoded));
      at += encoded.size();
    }
  }
  PEERQ_ASSERT(at <= out.size());
  std::memset(out.data() + at, 0, out.size() - at);
  put_little_endian(out.data() + 8, address.sequence);
  put_little_endian(out.data() + 16, static_cast<std::uint32_t>(at));
  put_little_endian(out.data() + 20, static_cast<std::uint32_t>(file_size));
  put_little_endian(out.data() + 24, sum);
  put_little_endian(out.data(), frame_header_checksum(address.journal_id, address.offset, out));
}

std::optional<FrameHeader> read_frame_header(std::uint64_t journal_id, std::uint64_t offset,
                                             Bytes block) noexcept {
  if (block.size() < frame_header_size) return std::nullopt;
  if (get_little_endian<std::uint64_t>(block.data()) != frame_header_checksum(journal_id, offset, block))
    return std::nullopt;
  const FrameHeader header{.sequence = get_little_endian<std::uint64_t>(block.data() + 8),
                           .size = get_little_endian<std::uint32_t>(block.data() + 16),
                           .file_size = get_little_endian<std::uint32_t>(block.data() + 20),
                           .contents = get_little_endian<std::uint64_t>(block.data() + 24)};
  if (header.size < frame_header_size || offset + header.size > journal_size_max) return std::nullopt;
  return header;
}

std::optional<std::uint64_t> read_frame_contents(const FrameAddress& address, Bytes frame,
                                                 FrameContents& contents) {
  contents.writes.clear();
  contents.records.clear();
  std::uint64_t sum = 0;
  bool is_intact = true;
  for (std::size_t at = frame_header_size; at < frame.size();) {
    FrameContents::Write& write = contents.writes.emplace_back();
    LogIndex index;
    const auto metadata_size = read_frame_metadata(frame.subspan(at), write, index);
    if (!metadata_size) return std::nullopt;
    sum = checksum(sum, frame.subspan(at, *metadata_size));
    at += *metadata_size;
    for (std::size_t count = 0; count < write.records; ++count, index = next(index)) {
      if (frame.size() - at < record_header_size) return std::nullopt;
      const std::size_t size =
          record_header_size + get_little_endian<std::uint32_t>(frame.data() + at + record_body_size_at);
      if (frame.size() - at < size) return std::nullopt;
      const Bytes encoded = frame.subspan(at, size);
      const auto term = read_record_term(write.shard, index, encoded);
      is_intact = is_intact && term.has_value();
      sum = checksum(sum, encoded.first(record_header_size));
      contents.records.push_back(place_of(address, at, index, term.value_or(Term()), encoded));
      at += size;
    }
  }
  return is_intact ? std::optional(sum) : std::nullopt;
}

}  // namespace peerq::storage
