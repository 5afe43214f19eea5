#pragma once
// Reads the input records.

#include <filesystem>
#include <string>
#include <vector>

#include "options.hpp"

namespace demo {

struct Records {
  /// A record's number is its index here.
  std::vector<std::string> names = {};
  /// A description of the source, for the report.
  std::string origin = {};
};

/// Throws std::runtime_error if there is no input.
Records gather_records(const Options& options);

void write_records(const std::filesystem::path& path, const std::vector<std::string>& names);
std::vector<std::string> read_records(const std::filesystem::path& path);

}  // namespace demo
