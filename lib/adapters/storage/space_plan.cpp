#include "adapters/storage/space_plan.hpp"

#include <algorithm>

#include "adapters/storage/journal/journal_frame.hpp"

namespace peerq::storage {

namespace {

/// The log reserve is measured in pages, because a commit writes whole pages however little it changes.
constexpr std::uint64_t log_reserve_pages_max = 1024;
constexpr std::uint64_t log_reserve_pages_min = 64;
/// The steps in which the reserves grow. The state's is larger than what is stored for a step, so that a
/// checkpoint can rewrite every page, and larger than the log's, so that it can take what has filled that.
constexpr std::uint64_t log_reserve_step_min = std::uint64_t{512} << 10;
constexpr std::uint64_t state_reserve_step_min = std::uint64_t{1536} << 10;
constexpr std::uint64_t state_reserve_step_pages_min = 96;
/// The smallest limit that holds both reserves and some messages: 1 MiB with pages of 4 KiB.
constexpr std::uint64_t limit_pages_min = 256;
/// The journal may take the capacity of the directory divided by this.
constexpr std::uint64_t journal_divisor = 16;
/// No size is scaled down below this.
constexpr std::uint64_t scaled_bytes_min = std::uint64_t{1} << 20;

/// For a store with only the data shard: its part of `bytes`, in proportion to its memory budget.
std::uint64_t scaled(const port::StoreOptions& options, std::uint64_t bytes) noexcept {
  if (!options.has_only_data) return bytes;
  const std::uint64_t part = bytes / 1024 * options.memory_budget / (limits::memory_budget_default / 1024);
  return std::min(bytes, std::max(part, scaled_bytes_min));
}

}  // namespace

SpacePlan plan_space(const port::StoreOptions& options, std::uint64_t disk_bytes, const MapPlan& maps,
                     PageSizes pages) {
  const std::uint64_t limit_min = limit_pages_min * std::max(pages.log, pages.state);
  const std::uint64_t limit = options.max_disk_bytes == 0 ? 0 : std::max(options.max_disk_bytes, limit_min);
  std::uint64_t capacity = disk_bytes;
  for (const std::uint64_t most : {limit, maps.state.max_bytes}) {
    if (most != 0) capacity = std::min(capacity, most);
  }
  DeltaLimits deltas = DeltaLimits::of(options.memory_budget, capacity, pages.state);
  // Scaled like the journal's limit. Records that no checkpoint has trimmed when the journal is full are
  // written a second time.
  deltas.log_bytes = scaled(options, deltas.log_bytes);
  const std::uint64_t log_reserve =
      std::max(scaled(options, std::min(capacity / 8, log_reserve_pages_max * pages.log)),
               log_reserve_pages_min * pages.log);
  const std::uint64_t log_step = std::max(log_reserve_step_min, log_reserve_pages_min * pages.log);
  const std::uint64_t state_step =
      std::max(state_reserve_step_min, state_reserve_step_pages_min * pages.state);
  return {.space = {.max_bytes = limit,
                    .log_reserve = log_reserve,
                    .state_reserve = deltas.freeze_bytes,
                    .log_max_bytes = maps.log.max_bytes,
                    .state_max_bytes = maps.state.max_bytes,
                    .log_page_size = pages.log,
                    .log_reserve_step = log_step,
                    .state_reserve_step = state_step},
          .deltas = deltas,
          .journal_limit = scaled(options, std::min(capacity / journal_divisor, journal_size_max)),
          .surplus_min = std::max((log_reserve + deltas.freeze_bytes) / 3, scaled_bytes_min)};
}

}  // namespace peerq::storage
