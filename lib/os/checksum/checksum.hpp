#pragma once
// The checksum of everything on disk and on the wire: XXH3 with 64 bits. It detects accidents, not attacks.
// Only this folder includes xxHash (docs/contributing/architecture.md, layers).

#include <cstdint>

#include "os/testkit_api.hpp"
#include "peerq/base/bytes.hpp"

namespace peerq {

/// XXH3-64 of `bytes` under `seed`. To chain checksums, pass one as the seed of the next. **Thread** any.
PEERQ_TESTKIT_API std::uint64_t checksum(std::uint64_t seed, Bytes bytes) noexcept;

}  // namespace peerq
