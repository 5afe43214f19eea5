#pragma once
// The hash for content-based deduplication (S17). The only implementation uses libsodium's
// BLAKE2b-256 (lib/adapters/security).
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>

#include "peerq/base/bytes.hpp"

namespace peerq::port {

/// **Thread** any.
class Digest {
 public:
  using Value = std::array<std::byte, 32>;

  virtual ~Digest() = default;
  virtual Value of(Bytes bytes) const noexcept = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
