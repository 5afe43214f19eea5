#include "adapters/storage/place_file.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <tuple>

#include "adapters/storage/clock_file.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/log/little_endian.hpp"
#include "os/checksum/checksum.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

struct PlaceRecord {
  Place place;
  std::uint64_t floor = 0;
};

constexpr std::size_t place_fields_size = 4 * sizeof(std::uint64_t);
constexpr std::size_t place_file_size = place_fields_size + sizeof(std::uint64_t);
/// A copy skips the numbers that its original may have used, and then a random count. The sequence numbers
/// last for millions of copies in a row.
constexpr std::uint64_t copy_skip_min = std::uint64_t{1} << 32;
constexpr std::uint64_t copy_skip_range = std::uint64_t{1} << 36;

std::uint64_t hash_of_short_file(const std::string& path) {
  const std::string text = read_short_file(path).value_or("");
  return checksum(0, as_bytes(text));
}

/// Virtual interfaces, which have no device, come and go and get random addresses.
std::uint64_t hash_of_hardware_addresses(const std::string& root) {
  glob_t found{};
  const std::unique_ptr<glob_t, void (*)(glob_t*)> owner(&found, ::globfree);
  const std::string pattern = root + "/sys/class/net/*/device";
  os::reserve_standard_descriptors();
  // NOLINTNEXTLINE(concurrency-mt-unsafe): the pattern names no user
  if (::glob(pattern.c_str(), GLOB_NOSORT, nullptr, &found) != 0) return 0;
  std::uint64_t sum = 0;
  for (const char* device : std::span(found.gl_pathv, found.gl_pathc))
    sum += hash_of_short_file(parent_of(device) + "/address");
  return sum;
}

/// The device number is left out, because it can change with each boot.
std::uint64_t hash_of_directory(const std::string& directory) {
  struct statx info{};
  if (statx(AT_FDCWD, directory.c_str(), 0, STATX_INO | STATX_BTIME, &info) != 0) return 0;
  const statx_timestamp created = (info.stx_mask & STATX_BTIME) != 0 ? info.stx_btime : statx_timestamp{};
  const std::string text = fmt::format("{} {} {}", info.stx_ino, created.tv_sec, created.tv_nsec);
  return checksum(0, as_bytes(text));
}

std::optional<PlaceRecord> read_place_record(const std::string& directory) {
  const std::string text = read_short_file(directory + "/PLACE", place_file_size).value_or("");
  if (text.size() != place_file_size) return std::nullopt;
  const Bytes bytes = as_bytes(text);
  const auto field = [&](std::size_t i) { return get_little_endian<std::uint64_t>(&bytes[i * 8]); };
  if (field(4) != checksum(0, bytes.first(place_fields_size))) return std::nullopt;
  return PlaceRecord{{field(0), field(1), field(2)}, field(3)};
}

/// Overwrites in place, which a full disk allows. After a failure, the next open skips numbers again.
void write_place_record(const std::string& directory, const PlaceRecord& record) {
  const std::array fields{record.place.directory, record.place.machine, record.place.boot, record.floor};
  std::array<std::byte, place_file_size> bytes{};
  for (std::size_t i = 0; i < fields.size(); ++i) put_little_endian(&bytes[i * 8], fields[i]);
  put_little_endian(&bytes[place_fields_size], checksum(0, Bytes(bytes).first(place_fields_size)));
  const Descriptor file(os::open_file(directory + "/PLACE", O_WRONLY | O_CREAT));
  if (file.number() >= 0) std::ignore = ::pwrite(file.number(), bytes.data(), bytes.size(), 0);
}

}  // namespace

Place read_place(const std::string& directory, const std::string& root) {
  const port::Boot boot = read_boot(root);
  const std::uint64_t serial = hash_of_short_file(root + "/sys/firmware/devicetree/base/serial-number");
  return {.directory = hash_of_directory(directory),
          .machine = boot.machine + serial + hash_of_hardware_addresses(root),
          .boot = boot.id};
}

void record_first_place(const std::string& directory, const Place& here) {
  write_place_record(directory, {here});
}

std::uint64_t sequence_floor_at(const std::string& directory, const Place& here, std::uint64_t current,
                                port::Entropy& entropy) {
  const std::optional<PlaceRecord> last = read_place_record(directory);
  if (last && last->place.directory == here.directory) {
    if (last->place == here || (here.boot != 0 && last->place.boot == here.boot)) return last->floor;
    if (last->place.machine == here.machine) {
      write_place_record(directory, {here, last->floor});
      return last->floor;
    }
  }
  const std::uint64_t floor = current + copy_skip_min + entropy.number() % copy_skip_range;
  write_place_record(directory, {here, floor});
  return floor;
}

}  // namespace peerq::storage
