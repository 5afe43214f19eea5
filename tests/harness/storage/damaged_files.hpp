#pragma once
// Damages the files of a closed data directory.

#include <filesystem>
#include <stdexcept>
#include <string>

#include "harness/storage/whole_file.hpp"

namespace peerq::test {

/// Flips one bit in each occurrence of `text`, because free pages may hold older copies of it.
inline void flip_bit_in(const std::string& path, const std::string& text) {
  std::string bytes = read_file(path);
  if (!bytes.contains(text)) throw std::runtime_error(path + " does not contain " + text);
  for (auto at = bytes.find(text); at != std::string::npos; at = bytes.find(text, at + 1))
    bytes[at + text.size() / 2] ^= 0x10;
  write_file(path, bytes);
}

/// Copies the directory of a node that is not writing. The copy is what killing the process would leave.
inline void copy_as_killed(const std::string& from, const std::string& to) {
  std::filesystem::copy(from, to, std::filesystem::copy_options::recursive);
}

}  // namespace peerq::test
