#pragma once
// The layout of a payload in the state tables. LMDB's allocator becomes very slow when multi-page values meet
// a large, fragmented free list, so a payload larger than a page is stored as a chain of one-page values.
// The key is the message id. The checksum (row_checksum.hpp) covers the whole payload under that key.
//
//   whole    key (16)            value  bytes | checksum (4)
//   chain    key (16) | 0 (4)    value  checksum (4) | size (4) | bytes
//            key (16) | n (4)    value  bytes                             n = 1, 2, ...

#include <cstddef>
#include <cstdint>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::storage {

inline constexpr std::size_t payload_key_size = 16;
inline constexpr std::size_t part_key_size = payload_key_size + 4;
inline constexpr std::size_t chain_head_size = 8;

/// The largest value that fits on a single overflow page: the page size minus the header.
constexpr std::size_t part_size(std::uint64_t page_size) noexcept {
  return static_cast<std::size_t>(page_size) - 16;
}

/// Truncates `key` to the payload's key and appends the part number.
inline void part_key(std::string& key, std::uint32_t part) {
  key.resize(payload_key_size);
  engine::KeyWriter(key).field(part);
}

/// Whether `key` is that of this payload or of one of its parts.
inline bool belongs_to(Bytes key, Bytes payload_key) noexcept {
  return key.size() >= payload_key_size && equal(key.first(payload_key_size), payload_key);
}

}  // namespace peerq::storage
