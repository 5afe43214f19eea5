#pragma once
// The source of randomness. The implementations are the system's generator (lib/adapters/security) and the
// test kit's seeded generator.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <span>

namespace peerq::port {

/// Generates random bytes suitable for keys and ids. **Thread** any.
class Entropy {
 public:
  virtual ~Entropy() = default;
  virtual void fill(std::span<std::byte> out) noexcept = 0;

  std::uint64_t number() noexcept {
    std::uint64_t out = 0;
    fill(std::as_writable_bytes(std::span(&out, 1)));
    return out;
  }
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
