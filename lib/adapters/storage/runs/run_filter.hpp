#pragma once
// The Bloom filter of one segment of a run. All bits of a key are in one *line*, so a test reads 64 bytes.
//
// Filters are not copied: they are read in the page cache, where a page may be evicted and read from the disk
// again at any time. Each line therefore has its own checksum, which is verified before a key is reported
// absent.
//
//   filter   | line ... |
//   line     | bits 60 | checksum 4 |
//
// A filter has one line per 40 keys. With X(seed, bytes) for XXH3-64 and h = X(0, key), a key belongs to line
// `(h >> 32) * lines >> 32`. It sets seven bits there: each time, h is multiplied by 0x9e3779b97f4a7c15 and
// the bit is `(h >> 32) * 480 >> 32`. A line's checksum is the low 32 bits of
// `X((run << 40) + (segment << 12) + offset of the line, bits)`.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "peerq/base/bytes.hpp"

namespace peerq::storage {

/// A view of a stored filter.
class RunFilter {
 public:
  /// The most keys for which a filter fits on a page of 4 KiB.
  static constexpr std::size_t keys_max = 2'520;

  enum class Answer : std::uint8_t { absent, maybe, corrupt };

  /// What the other methods take in place of a key.
  static std::uint64_t hash(std::string_view key) noexcept;
  /// The filter for at least one key. `run` and `segment` are bound into its checksums.
  static std::string build(std::uint64_t run, std::uint32_t segment, std::span<const std::uint64_t> hashes);

  RunFilter() = default;
  RunFilter(std::uint64_t run, std::uint32_t segment, Bytes bytes) noexcept;

  /// Whether the bytes have the size of a filter. The methods below require it.
  bool is_valid() const noexcept { return !bytes_.empty() && bytes_.size() % line_size == 0; }
  /// Starts to load what `test` will read, so that the cache misses of several filters overlap.
  void prefetch(std::uint64_t hash) const noexcept;
  /// Answers `maybe` for every key of the filter, and for about one in 200 others.
  Answer test(std::uint64_t hash) const noexcept;

 private:
  static constexpr std::size_t line_size = 64;

  /// The offset of the key's line.
  std::size_t offset_of(std::uint64_t hash) const noexcept {
    return ((hash >> 32U) * (bytes_.size() / line_size) >> 32U) * line_size;
  }
  std::uint32_t line_checksum(std::size_t offset) const noexcept;

  Bytes bytes_;
  /// Identifies the run and the segment.
  std::uint64_t seed_ = 0;
};

}  // namespace peerq::storage
