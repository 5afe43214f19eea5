#pragma once
// Decides whether a payload that outlives its log entry is copied out of the entry.

#include <cstddef>

#include "peerq/base/bytes.hpp"

namespace peerq::storage {

/// Returns the payload to keep. It shares the entry's buffer if it is more than half of the entry; otherwise
/// it is copied, so that a small message does not keep a large entry in memory. An `entry_size` of 0 means
/// that the entry is not encoded and each payload has its own buffer, which is shared.
inline SharedBytes own_payload(const SharedBytes& payload, std::size_t entry_size) {
  const bool share = entry_size == 0 || payload.size() > entry_size / 2;
  return share ? payload : SharedBytes::copy(payload.bytes());
}

}  // namespace peerq::storage
