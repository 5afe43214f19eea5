#pragma once
// LMDB files with another page size than this machine's.

#include <cstdint>
#include <cstring>
#include <filesystem>
#include <string>

#include "harness/storage/whole_file.hpp"

namespace peerq::test {

/// Creates `folder` with the empty data file that LMDB creates on a machine with this page size. LMDB takes
/// the page size of an existing file from its meta pages (layout: storage/integrity/page_guard.hpp).
inline void create_lmdb_file(const std::string& folder, std::uint32_t page_size) {
  std::string bytes(std::size_t{2} * page_size, '\0');
  for (std::uint64_t number = 0; number < 2; ++number) {
    const auto set = [&](std::size_t at, auto value) {
      std::memcpy(&bytes[number * page_size + at], &value, sizeof(value));
    };
    set(0, number);
    set(10, std::uint16_t{8});           // a meta page
    set(16, std::uint32_t{0xBEEFC0DE});  // magic
    set(20, std::uint32_t{1});           // version
    set(32, std::uint64_t{1} << 20);     // map size
    set(40, page_size);
    set(44, std::uint16_t{8});    // free lists have integer keys
    set(80, ~std::uint64_t{0});   // no free lists
    set(128, ~std::uint64_t{0});  // no tables
    set(136, std::uint64_t{1});   // last page
  }
  std::filesystem::create_directories(folder);
  write_file(folder + "/data.mdb", bytes);
}

}  // namespace peerq::test
