#pragma once
// XXH3 compiled for different instruction sets. All variants return the same values.
//
// A variant's source includes nothing but this header and xxHash, whose functions are all static. The linker
// could otherwise pick its copy of an inline function, with instructions that the processor lacks.

#include <cstddef>
#include <cstdint>

namespace peerq::xxh3 {

using Function = std::uint64_t (*)(const void* data, std::size_t size, std::uint64_t seed) noexcept;

/// Uses only the instructions that the whole library is compiled for.
std::uint64_t baseline(const void* data, std::size_t size, std::uint64_t seed) noexcept;

/// Null if the build or the processor lacks the instructions.
Function avx2_if_supported() noexcept;
Function avx512_if_supported() noexcept;

/// Exist only in builds for x86-64.
std::uint64_t avx2(const void* data, std::size_t size, std::uint64_t seed) noexcept;
std::uint64_t avx512(const void* data, std::size_t size, std::uint64_t seed) noexcept;

}  // namespace peerq::xxh3
