#pragma once
// Files with the bytes that every version writes and reads. PEERQ_WRITE_GOLDEN=1 rewrites them.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>

#include "peerq/base/bytes.hpp"
#include "support/paths.hpp"

namespace peerq::test {

inline std::string hex(Bytes bytes, std::size_t per_line) {
  std::string out;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    constexpr char digits[] = "0123456789abcdef";
    const auto byte = std::to_integer<unsigned>(bytes[i]);
    out.push_back(digits[byte >> 4]);
    out.push_back(digits[byte & 15]);
    if ((i + 1) % per_line == 0) out.push_back('\n');
  }
  if (out.empty() || out.back() != '\n') out.push_back('\n');
  return out;
}

inline std::string golden_path(const std::string& name) {
  return source_dir() + "tests/unit/adapters/wire/golden/" + name;
}

inline std::string read_golden(const std::string& name) {
  std::ifstream in(golden_path(name), std::ios::binary);
  std::ostringstream out;
  out << in.rdbuf();
  return out.str();
}

inline void compare(const std::string& name, const std::string& text) {
  INFO(name);
  if (std::getenv("PEERQ_WRITE_GOLDEN") != nullptr)
    std::ofstream(golden_path(name), std::ios::binary) << text;
  CHECK(text == read_golden(name));
}

inline SharedBytes from_hex(const std::string& name) {
  std::string digits = read_golden(name);
  std::erase(digits, '\n');
  std::string bytes;
  for (std::size_t i = 0; i + 1 < digits.size(); i += 2) {
    bytes.push_back(static_cast<char>(std::stoi(digits.substr(i, 2), nullptr, 16)));
  }
  return SharedBytes::copy(as_bytes(bytes));
}

}  // namespace peerq::test
