#include "adapters/storage/runs/run_filter.hpp"

#include "os/checksum/checksum.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::storage {

namespace {

/// The bytes of a line that hold bits, the keys that share them (12 bits each), and the bits set per key.
constexpr std::size_t filter_line_bytes = 60;
constexpr std::size_t filter_line_keys = 40;
constexpr unsigned filter_probes = 7;

/// Advances `hash` and returns the next of the key's bit positions in its line.
std::size_t next_filter_bit(std::uint64_t& hash) noexcept {
  hash *= 0x9e37'79b9'7f4a'7c15;
  return (hash >> 32U) * (8 * filter_line_bytes) >> 32U;
}

}  // namespace

std::uint64_t RunFilter::hash(std::string_view key) noexcept { return checksum(0, as_bytes(key)); }

RunFilter::RunFilter(std::uint64_t run, std::uint32_t segment, Bytes bytes) noexcept
    : bytes_(bytes), seed_((run << 40U) + (std::uint64_t{segment} << 12U)) {}

std::string RunFilter::build(std::uint64_t run, std::uint32_t segment,
                             std::span<const std::uint64_t> hashes) {
  std::string out((hashes.size() + filter_line_keys - 1) / filter_line_keys * line_size, '\0');
  const RunFilter filter(run, segment, as_bytes(out));
  for (std::uint64_t hash : hashes) {
    char* line = out.data() + filter.offset_of(hash);
    for (unsigned probe = 0; probe < filter_probes; ++probe) {
      const std::size_t bit = next_filter_bit(hash);
      line[bit / 8] = static_cast<char>(line[bit / 8] | 1 << bit % 8);
    }
  }
  for (std::size_t offset = 0; offset < out.size(); offset += line_size) {
    const std::uint32_t sum = filter.line_checksum(offset);
    for (std::size_t i = 0; i < sizeof(sum); ++i) {
      out[offset + filter_line_bytes + i] = static_cast<char>(sum >> 8 * i);
    }
  }
  return out;
}

void RunFilter::prefetch(std::uint64_t hash) const noexcept {
  // A line is not aligned, so it may span two cache lines.
  const std::byte* line = bytes_.data() + offset_of(hash);
  __builtin_prefetch(line);
  __builtin_prefetch(line + line_size - 1);
}

RunFilter::Answer RunFilter::test(std::uint64_t hash) const noexcept {
  const std::size_t offset = offset_of(hash);
  const std::byte* line = bytes_.data() + offset;
  unsigned all = 1;
  for (unsigned probe = 0; probe < filter_probes; ++probe) {
    const std::size_t bit = next_filter_bit(hash);
    all &= std::to_integer<unsigned>(line[bit / 8]) >> bit % 8;
  }
  if (all != 0) return Answer::maybe;
  std::uint32_t stored = 0;
  engine::RowReader(Bytes(line + filter_line_bytes, sizeof(stored))).field(stored);
  return stored == line_checksum(offset) ? Answer::absent : Answer::corrupt;
}

std::uint32_t RunFilter::line_checksum(std::size_t offset) const noexcept {
  return static_cast<std::uint32_t>(checksum(seed_ + offset, bytes_.subspan(offset, filter_line_bytes)));
}

}  // namespace peerq::storage
