#pragma once
// The demo's command-line options.

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace demo {

inline constexpr std::size_t records_min = 10'000;
inline constexpr std::size_t records_max = 9'999'999;
inline constexpr std::size_t records_default = 20'000;

struct Options {
  /// Input files with one record per line. If empty, dpkg's file lists are used.
  std::vector<std::string> files = {};
  /// The number of records. The default is all lines of `files`, or 20,000 lines of dpkg's file lists.
  std::optional<std::size_t> records = {};
  /// How often the process that owns the queues is killed in each of the first two scenarios.
  std::size_t kills = 1;
  /// The working directory. If empty, a temporary one is created.
  std::string data_dir = {};
  /// Keep the working directory at exit.
  bool keep = false;
  /// The role of a child process (roles.hpp); empty in the supervisor.
  std::string role = {};
};

}  // namespace demo
