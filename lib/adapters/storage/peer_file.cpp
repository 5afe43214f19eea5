#include "adapters/storage/peer_file.hpp"

#include <fmt/format.h>

#include <string_view>

#include "adapters/storage/disk/files.hpp"

namespace peerq::storage {

namespace {

constexpr std::string_view cluster_version_prefix = "cluster version ";
constexpr std::string_view new_peer_prefix = "new ";

/// Removes the first line from `text`, and returns it with its newline.
std::string_view take_peer_file_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find('\n') + 1);
  text.remove_prefix(line.size());
  return line;
}

}  // namespace

Result<PeerFile> read_peer_file(const std::string& directory) {
  const auto text = read_short_file(directory + "/PEER");
  if (!text) return text.error();
  std::string_view rest = *text;
  PeerFile out;
  out.cluster_version = number_after<std::uint16_t>(take_peer_file_line(rest), cluster_version_prefix);
  out.is_new = number_after<unsigned>(take_peer_file_line(rest), new_peer_prefix) == 1;
  return out;
}

Result<void> write_peer_file(const std::string& directory, const PeerFile& contents) {
  const std::string text = fmt::format("{}{:05}\n{}{:d}\n", cluster_version_prefix, contents.cluster_version,
                                       new_peer_prefix, contents.is_new);
  if (auto written = write_short_file(directory + "/PEER", text); !written) return written;
  return sync_path(directory);
}

}  // namespace peerq::storage
