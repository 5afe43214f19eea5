// The checksum must not depend on the processor that computes it.
#include "os/checksum/checksum.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "os/checksum/variants.hpp"

using namespace peerq;

TEST_CASE("every variant of the checksum that this processor runs gives the same values") {
  std::string data(5'000, '\0');
  for (std::size_t i = 0; i < data.size(); ++i) data[i] = static_cast<char>(i * i + i / 7);
  std::vector<xxh3::Function> variants{[](const void* bytes, std::size_t size, std::uint64_t seed) noexcept {
    return checksum(seed, {static_cast<const std::byte*>(bytes), size});
  }};
  for (const xxh3::Function variant : {xxh3::avx2_if_supported(), xxh3::avx512_if_supported()}) {
    if (variant != nullptr) variants.push_back(variant);
  }
  for (const xxh3::Function variant : variants) {
    std::size_t differences = 0;
    for (std::size_t size = 0; size < 4'200; ++size) {
      const char* const start = data.data() + size % 64;
      for (const std::uint64_t seed : {std::uint64_t{0}, size * 0x9e37'79b9'7f4a'7c15})
        differences += variant(start, size, seed) == xxh3::baseline(start, size, seed) ? 0 : 1;
    }
    CHECK(differences == 0);
  }
}
