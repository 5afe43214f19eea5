#include "records.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <limits>
#include <stdexcept>

#include "number_format.hpp"

namespace demo {

namespace fs = std::filesystem;

namespace {

constexpr const char* package_lists = "/var/lib/dpkg/info";

std::vector<fs::path> find_package_lists() {
  std::vector<fs::path> out;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator(package_lists, ignored)) {
    if (entry.path().extension() == ".list") out.push_back(entry.path());
  }
  std::sort(out.begin(), out.end());
  return out;
}

bool names_a_file(const std::string& line) {
  std::error_code ignored;
  return fs::is_regular_file(line, ignored);
}

/// Appends the non-empty lines that `wanted` accepts, until `out` has `limit` entries.
template <class Wanted>
void read_lines(const fs::path& path, std::size_t limit, Wanted wanted, std::vector<std::string>& out) {
  std::ifstream file(path);
  if (!file) throw std::runtime_error("cannot read " + path.string());
  for (std::string line; out.size() < limit && std::getline(file, line);) {
    if (!line.empty() && wanted(line)) out.push_back(line);
  }
}

/// Repeats the lines until there are `target` of them.
void repeat_until(std::size_t target, std::vector<std::string>& names) {
  const std::size_t lines = names.size();
  names.reserve(std::max(target, lines));
  while (names.size() < target) names.push_back(names[names.size() % lines]);
}

}  // namespace

Records gather_records(const Options& options) {
  Records out;
  const bool given = !options.files.empty();
  const std::size_t limit = options.records.value_or(given ? records_max : records_default);
  if (given) {
    for (const auto& file : options.files)
      read_lines(file, limit, [](const auto&) { return true; }, out.names);
    out.origin = fmt::format("lines of {}", counted(options.files.size(), "file"));
  } else {
    for (const auto& list : find_package_lists()) read_lines(list, limit, names_a_file, out.names);
    out.origin = fmt::format("file names from the package lists in {}", package_lists);
  }
  if (out.names.empty()) {
    throw std::runtime_error(given ? "the input files are empty"
                                   : "no package lists found; give an input file with one record per line");
  }
  const std::size_t lines = out.names.size();
  repeat_until(options.records.value_or(records_min), out.names);
  if (out.names.size() > lines) out.origin += fmt::format(" ({} lines, repeated)", with_commas(lines));
  return out;
}

void write_records(const fs::path& path, const std::vector<std::string>& names) {
  std::ofstream file(path);
  for (const auto& name : names) file << name << '\n';
  if (!file.flush()) throw std::runtime_error("cannot write " + path.string());
}

std::vector<std::string> read_records(const fs::path& path) {
  std::vector<std::string> out;
  read_lines(path, std::numeric_limits<std::size_t>::max(), [](const auto&) { return true; }, out);
  return out;
}

}  // namespace demo
