#include "os/checksum/variants.hpp"

#ifdef PEERQ_X86_VARIANTS

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace peerq::xxh3 {

std::uint64_t avx512(const void* data, std::size_t size, std::uint64_t seed) noexcept {
  return XXH3_64bits_withSeed(data, size, seed);
}

}  // namespace peerq::xxh3

#endif
