#include "adapters/storage/origin_file.hpp"

#include <fmt/format.h>

#include <string_view>

#include "adapters/storage/disk/files.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::storage {

namespace {

/// Enough for as many callers, and as many founders, as a cluster has peers.
constexpr std::size_t origin_file_size_max =
    (2 * limits::peers_max + 1) * (limits::peer_address_size_max + 9);

}  // namespace

Result<OriginFile> read_origin_file(const std::string& directory) {
  const auto text = read_short_file(directory + "/ORIGIN", origin_file_size_max);
  if (!text) return text.error();
  OriginFile out;
  for (std::string_view rest = *text; rest.contains('\n');) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(line.size() + 1);
    const std::string_view value = line.substr(line.find(' ') + 1);
    if (line.starts_with("formed ")) out.formed = value;
    if (line.starts_with("caller ")) out.callers.emplace_back(value);
    if (line.starts_with("founder ")) out.founders.emplace_back(value);
  }
  return out;
}

Result<void> write_origin_file(const std::string& directory, const OriginFile& contents) {
  std::string text = contents.formed.empty() ? "" : fmt::format("formed {}\n", contents.formed);
  for (const std::string& address : contents.callers) text += fmt::format("caller {}\n", address);
  for (const std::string& address : contents.founders) text += fmt::format("founder {}\n", address);
  if (auto written = write_short_file(directory + "/ORIGIN", text); !written) return written;
  return sync_path(directory);
}

}  // namespace peerq::storage
