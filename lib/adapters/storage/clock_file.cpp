#include "adapters/storage/clock_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <locale>
#include <mutex>
#include <sstream>

#include "adapters/storage/directory_lock.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/log/little_endian.hpp"
#include "os/checksum/checksum.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

/// A slot has seven numbers and their checksum, whose seed is the shard's id.
using ClockFields = std::array<std::uint64_t, 7>;
constexpr std::size_t clock_slot_size = sizeof(ClockFields) + sizeof(std::uint64_t);
constexpr std::size_t clock_file_size_max = std::size_t{1} << 20;

/// A hash, because the machine id is not meant to be copied elsewhere. 0 if the file is missing or empty.
std::uint64_t hash_of_id_file(const std::string& path) {
  const std::string text = read_short_file(path).value_or("");
  return text.empty() ? 0 : checksum(0, as_bytes(text)) | 1;
}

/// By how much this process's time namespace advances the boot clock. None if that is not known: the file
/// describes the namespace of children, which differs after `unshare`.
std::optional<SteadyTime> boot_clock_offset(const std::string& self) {
  std::error_code ignored;
  if (std::filesystem::read_symlink(self + "/ns/time", ignored) !=
      std::filesystem::read_symlink(self + "/ns/time_for_children", ignored))
    return std::nullopt;
  const auto text = read_short_file(self + "/timens_offsets", 256);
  if (!text) return std::nullopt;
  std::istringstream lines(*text);
  lines.imbue(std::locale::classic());
  std::string name;
  for (std::int64_t seconds = 0, nanoseconds = 0; lines >> name >> seconds >> nanoseconds;) {
    if (name == "boottime") return SteadyTime{seconds * 1'000'000'000 + nanoseconds};
  }
  return lines.bad() ? std::nullopt : std::optional(SteadyTime());
}

class ClockFile final : public port::ClockRecords {
 public:
  ClockFile(const std::string& directory, port::Boot boot) : directory_(directory), boot_(boot) {
    const std::string path = directory + "/CLOCK";
    slots_ = read_short_file(path, std::min<std::size_t>(file_size(path), clock_file_size_max)).value_or("");
  }

  port::Boot boot() const noexcept override { return boot_; }

  std::optional<port::ClockRecord> read(ShardId shard) const override {
    const std::lock_guard lock(mutex_);
    const std::size_t offset = shard.value * clock_slot_size;
    if (slots_.size() < offset + clock_slot_size) return std::nullopt;
    const Bytes slot = as_bytes(slots_).subspan(offset, clock_slot_size);
    const auto field = [&](std::size_t i) { return get_little_endian<std::uint64_t>(&slot[i * 8]); };
    const auto number = [&](std::size_t i) { return static_cast<std::int64_t>(field(i)); };
    if (field(7) != checksum(shard.value, slot.first(sizeof(ClockFields)))) return std::nullopt;
    return port::ClockRecord{.machine = field(0),
                             .boot = field(1),
                             .uptime = Microseconds(number(2)),
                             .stamps = {{number(3)}, {number(4)}},
                             .clock = {number(5)},
                             .term = Term(field(6))};
  }

  /// Overwrites in place, which a full disk allows. Nothing is synced, because a record is exact only until
  /// the machine restarts.
  Result<void> write(ShardId shard, const port::ClockRecord& record) override {
    const auto field = [](std::int64_t number) { return static_cast<std::uint64_t>(number); };
    const ClockFields fields{record.machine,
                             record.boot,
                             field(record.uptime.count()),
                             field(record.stamps.lease.us),
                             field(record.stamps.wall.ms),
                             field(record.clock.ms),
                             record.term.value};
    std::array<std::byte, clock_slot_size> slot{};
    for (std::size_t i = 0; i < fields.size(); ++i) put_little_endian(&slot[i * 8], fields[i]);
    put_little_endian(&slot[sizeof(fields)], checksum(shard.value, Bytes(slot).first(sizeof(fields))));

    const std::lock_guard lock(mutex_);
    const std::size_t offset = shard.value * clock_slot_size;
    slots_.resize(std::max(slots_.size(), offset + slot.size()));
    slots_.replace(offset, slot.size(), as_text(Bytes(slot)));
    const auto directory = directory_.locate();
    if (!directory) return Error(errc::data_dir_unsupported, directory.error().detail);
    const std::string path = *directory + "/CLOCK";
    const Descriptor file(os::open_file(path, O_WRONLY | O_CREAT));
    if (file.number() < 0) return file_error(errno, path, "cannot be opened");
    const ssize_t written = ::pwrite(file.number(), slot.data(), slot.size(), static_cast<off_t>(offset));
    if (written == static_cast<ssize_t>(slot.size())) return {};
    return file_error(written < 0 ? errno : ENOSPC, path, "cannot be written");
  }

 private:
  const HeldDirectory directory_;
  const port::Boot boot_;
  mutable std::mutex mutex_;
  /// The contents of the file.
  std::string slots_;
};

}  // namespace

port::Boot read_boot(const std::string& root) {
  const auto offset = boot_clock_offset(root + "/proc/self");
  return {.machine = hash_of_id_file(root + "/etc/machine-id"),
          .id = offset ? hash_of_id_file(root + "/proc/sys/kernel/random/boot_id") : 0,
          .began = offset.value_or(SteadyTime())};
}

Result<void> create_clock_file(const std::string& directory) {
  const std::string path = directory + "/CLOCK";
  const Descriptor file(os::open_file(path, O_WRONLY | O_CREAT));
  if (file.number() < 0) return file_error(errno, path, "cannot be created");
  const std::array<std::byte, clock_slot_size> no_record{};
  if (::pwrite(file.number(), no_record.data(), no_record.size(), 0) >= 0) return {};
  return file_error(errno, path, "cannot be written");
}

std::shared_ptr<port::ClockRecords> open_clock_file(const std::string& directory, port::Boot boot) {
  return std::make_shared<ClockFile>(directory, boot);
}

}  // namespace peerq::storage
