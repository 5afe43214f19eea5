#include "adapters/storage/upgrade_file.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <string_view>

#include "adapters/storage/disk/files.hpp"

namespace peerq::storage {

namespace {

constexpr std::string_view catalog_time_prefix = "catalog_ms ";

}  // namespace

std::optional<WallTime> read_upgrade_file(const std::string& directory) {
  const std::string path = directory + "/UPGRADE";
  if (!path_exists(path)) return std::nullopt;
  return WallTime{number_after<std::int64_t>(read_short_file(path).value_or(""), catalog_time_prefix)};
}

Result<void> write_upgrade_file(const std::string& directory, WallTime catalog_time) {
  const std::string text =
      catalog_time.ms == 0 ? std::string() : fmt::format("{}{}\n", catalog_time_prefix, catalog_time.ms);
  if (auto written = write_short_file(directory + "/UPGRADE", text); !written) return written;
  return sync_path(directory);
}

}  // namespace peerq::storage
