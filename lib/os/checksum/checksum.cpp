#include "os/checksum/checksum.hpp"

#include <atomic>

#include "os/checksum/variants.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace peerq {

namespace xxh3 {

std::uint64_t baseline(const void* data, std::size_t size, std::uint64_t seed) noexcept {
  return XXH3_64bits_withSeed(data, size, seed);
}

#ifdef PEERQ_X86_VARIANTS
// `__builtin_cpu_init` is needed because a static object of the application may open a node.
Function avx2_if_supported() noexcept {
  __builtin_cpu_init();
  return __builtin_cpu_supports("avx2") ? avx2 : nullptr;
}
Function avx512_if_supported() noexcept {
  __builtin_cpu_init();
  return __builtin_cpu_supports("avx512f") ? avx512 : nullptr;
}
#else
Function avx2_if_supported() noexcept { return nullptr; }
Function avx512_if_supported() noexcept { return nullptr; }
#endif

namespace {

/// XXH3 uses no vector instructions for inputs up to this size.
constexpr std::size_t scalar_size_max = 240;

std::uint64_t choose_fastest(const void* data, std::size_t size, std::uint64_t seed) noexcept;
/// A local static would make every checksum save registers for its initialization.
constinit std::atomic<Function> fastest{choose_fastest};

std::uint64_t choose_fastest(const void* data, std::size_t size, std::uint64_t seed) noexcept {
  Function found = avx512_if_supported();
  if (found == nullptr) found = avx2_if_supported();
  fastest = found != nullptr ? found : baseline;
  return fastest.load()(data, size, seed);
}

}  // namespace
}  // namespace xxh3

std::uint64_t checksum(std::uint64_t seed, Bytes bytes) noexcept {
  if (bytes.size() <= xxh3::scalar_size_max) return xxh3::baseline(bytes.data(), bytes.size(), seed);
  return xxh3::fastest.load(std::memory_order_relaxed)(bytes.data(), bytes.size(), seed);
}

}  // namespace peerq
