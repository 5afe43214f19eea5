#include "adapters/storage/bootstrap_id.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <string_view>

#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"

namespace peerq::storage {

namespace {

constexpr std::string_view bootstrap_prefix = "peerq founder 1 ";

std::string file_in(const std::string& directory) { return directory + "/FOUNDER"; }

}  // namespace

Result<PeerId> bootstrap_id(const std::string& directory, port::Entropy& entropy) {
  if (auto made = DataDirectory(directory).make(); !made) return std::move(made).error();
  const auto text = read_short_file(file_in(directory));
  if (!text) return text.error();
  // A truncated id can be replaced: it was never returned, so no peer knows it.
  auto id = number_after<std::uint64_t>(*text, bootstrap_prefix);
  if (id != 0) return PeerId(id);
  // 48 random bits are short enough to read out, and make a collision improbable.
  id = (entropy.number() >> 16) + 1;
  if (auto written = write_short_file(file_in(directory), fmt::format("{}{}\n", bootstrap_prefix, id));
      !written)
    return std::move(written).error();
  if (auto synced = sync_path(directory); !synced) return std::move(synced).error();
  if (auto synced = sync_name(directory); !synced) return std::move(synced).error();
  return PeerId(id);
}

void remove_bootstrap_id(const std::string& directory) { (void)::unlink(file_in(directory).c_str()); }

}  // namespace peerq::storage
