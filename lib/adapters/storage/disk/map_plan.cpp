#include "adapters/storage/disk/map_plan.hpp"

#include <fmt/format.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <charconv>
#include <utility>

#include "adapters/storage/disk/files.hpp"
#include "os/resource_limits.hpp"

namespace peerq::storage {

namespace {

// The thread sanitizer leaves a program little address space.
#ifdef __SANITIZE_THREAD__
constexpr std::uint64_t state_map_max = std::uint64_t{64} << 30;
constexpr std::uint64_t log_map_max = std::uint64_t{16} << 30;
/// The largest map of the state of one store of many.
constexpr std::uint64_t shared_map_max = std::uint64_t{4} << 30;
#else
constexpr std::uint64_t state_map_max = std::uint64_t{1} << 40;
constexpr std::uint64_t log_map_max = std::uint64_t{256} << 30;
constexpr std::uint64_t shared_map_max = std::uint64_t{512} << 30;
#endif
constexpr std::uint64_t map_min = std::uint64_t{4} << 20;
/// A multiple of every page size.
constexpr std::uint64_t map_unit = std::uint64_t{64} << 10;
/// How far a map extends beyond the limit that DiskSpace enforces, which rests on estimates.
constexpr std::uint64_t map_slack_max = std::uint64_t{64} << 20;
/// What an existing log must be able to grow by, so that a full queue can be drained.
constexpr std::uint64_t log_growth_min = std::uint64_t{2} << 20;
/// When address space is scarce, one store of many takes its share divided by this.
constexpr std::uint64_t many_stores_divisor = 8;

std::atomic<std::uint64_t> open_nodes{0};

bool can_map(std::uint64_t bytes) noexcept {
  void* const start = mmap(nullptr, bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (start == MAP_FAILED) return false;  // ENOMEM from the kernel, EINVAL from valgrind
  munmap(start, bytes);
  return true;
}

/// The virtual size of this process; 0 without /proc.
std::uint64_t address_space_used() {
  const std::string text = read_short_file("/proc/self/statm").value_or("");
  std::uint64_t pages = 0;
  std::from_chars(text.data(), text.data() + text.size(), pages);
  return pages * static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
}

/// The size of the virtual address range. AT_RANDOM points into the initial stack, which lies near its end.
std::uint64_t address_range() noexcept { return std::bit_ceil<std::uint64_t>(getauxval(AT_RANDOM)); }

std::uint64_t slack_of(std::uint64_t map_size) noexcept { return std::min(map_slack_max, map_size / 8); }

/// A map of `planned` bytes, or more if the file needs it. The file may always grow to `size`, and the map
/// has space for `pending` bytes beyond that.
FileMap limited_map(std::uint64_t planned, std::uint64_t size, std::uint64_t pending) {
  planned = std::max(planned, map_min);
  const std::uint64_t needed = size + pending + slack_of(size);
  return {.map_size = std::max(planned, needed + map_unit) / map_unit * map_unit,
          .max_bytes = std::max(planned - slack_of(planned), size)};
}

/// LMDB never writes beyond its map, so a map within `ulimit -f` rules out SIGXFSZ.
Result<void> apply_file_size_limit(MapPlan& plan, DataFileSizes files) {
  const auto limit = os::resource_limit(RLIMIT_FSIZE);
  if (!limit) return {};
  const std::uint64_t map_size = *limit / map_unit * map_unit;
  const std::uint64_t needed = std::max({files.log, files.state, map_min / 4});
  if (map_size < needed) {
    return Error(errc::limit_exceeded, fmt::format("the data files need at least {} KiB each, but {}",
                                                   needed / 1024, os::limit_text(RLIMIT_FSIZE)));
  }
  if (map_size < plan.state.map_size || (map_size < plan.log.map_size && !plan.is_limited())) {
    plan.limit = "the file size is limited: " + os::limit_text(RLIMIT_FSIZE);
  }
  for (FileMap* file : {&plan.log, &plan.state}) {
    if (map_size < file->map_size) *file = {.map_size = map_size, .max_bytes = map_size - slack_of(map_size)};
  }
  return {};
}

}  // namespace

OpenNodeCount::OpenNodeCount(bool is_replica) noexcept
    : is_counted_(!is_replica),
      others_(is_counted_ ? open_nodes++ : std::max<std::uint64_t>(open_nodes, 1) - 1) {}

OpenNodeCount::~OpenNodeCount() {
  if (is_counted_) --open_nodes;
}

AddressShare address_share(std::uint64_t wanted, std::uint64_t other_nodes) {
  AddressShare share{.bytes = wanted, .limit = {}};
  const std::uint64_t used = address_space_used();
  const auto share_of = [&](std::uint64_t all) { return (all - std::min(all, used)) / (2 + other_nodes); };
  // Under an emulator, `used` includes its own memory and may exceed the range.
  if (const std::uint64_t range = address_range();
      other_nodes > 0 && used < range && share_of(range) < wanted)
    share = {share_of(range),
             fmt::format("{} nodes share the address space of the process", other_nodes + 1)};
  const auto limit = os::resource_limit(RLIMIT_AS);
  if (limit && share_of(*limit) < share.bytes)
    share = {share_of(*limit), "the address space is limited: " + os::limit_text(RLIMIT_AS)};
  // Under a limit, probing all the free address space would make other threads' allocations fail meanwhile.
  const std::uint64_t probe_factor = limit ? 1 : 2;
  while (share.bytes > map_min && !can_map(probe_factor * share.bytes)) {
    share = {share.bytes / 2, "the process has little free address space"};
  }
  return share;
}

Result<MapPlan> plan_maps(DataFileSizes files, const MapBounds& bounds) {
  MapPlan plan{.log = {.map_size = log_map_max}, .state = {.map_size = state_map_max}, .limit = {}};
  if (bounds.max_disk_bytes != 0) {
    const std::uint64_t most =
        std::min(state_map_max, std::max(bounds.max_disk_bytes, files.log + files.state));
    plan.log.map_size = std::min(log_map_max, most + map_slack_max);
    plan.state.map_size = std::min(state_map_max, most + map_slack_max);
  }
  // Twice the disk, which may be enlarged while the store is open.
  const std::uint64_t part = std::clamp(2 * bounds.disk_size, state_map_max / 16,
                                        bounds.is_one_of_many ? shared_map_max : state_map_max);
  if (bounds.is_one_of_many || (bounds.max_disk_bytes == 0 && bounds.disk_size != 0)) {
    if (part < plan.state.map_size) plan.state = limited_map(part, files.state, files.log);
    if (part / 4 < plan.log.map_size) plan.log = limited_map(part / 4, files.log + log_growth_min, 0);
  }
  // PageGuard maps the state a second time, and also the log at the size it has when it is opened.
  const std::uint64_t log_guard = files.log + files.log / 2;
  AddressShare share =
      address_share(plan.log.map_size + 2 * plan.state.map_size + log_guard, bounds.other_nodes);
  if (!share.limit.empty()) {
    const std::uint64_t fifth = share.bytes / (bounds.is_one_of_many ? 5 * many_stores_divisor : 5);
    plan.log = limited_map(std::min(plan.log.map_size, fifth), files.log + log_growth_min, 0);
    // Recovery moves the contents of the log into the state.
    plan.state = limited_map(std::min(plan.state.map_size, 2 * fifth), files.state, files.log);
    plan.limit = std::move(share.limit);
  }
  if (auto applied = apply_file_size_limit(plan, files); !applied) return std::move(applied).error();
  return plan;
}

}  // namespace peerq::storage
