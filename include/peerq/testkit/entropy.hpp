#pragma once
// Pseudo-random bytes from a seed, for reproducible runs. Not suitable for keys.
#include "peerq/base/header_begin.ipp"

#include <random>

#include "peerq/port/entropy.hpp"

namespace peerq::testkit {

/// An entropy source determined by its seed. **Thread** the simulation's thread only.
class SeededEntropy final : public port::Entropy {
 public:
  explicit SeededEntropy(std::uint64_t seed) : random_(seed) {}

  void fill(std::span<std::byte> out) noexcept override {
    for (auto& byte : out) byte = static_cast<std::byte>(random_() >> 56);
  }

 private:
  std::mt19937_64 random_;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
