#include "adapters/storage/tables/delta_budget.hpp"

#include <algorithm>
#include <utility>

namespace peerq::storage {

namespace {

constexpr std::size_t freeze_pages_min = 32;
constexpr std::size_t dirty_pages_min = 16;
/// A small checkpoint is due at the usual thresholds divided by this.
constexpr std::size_t small_divisor = 32;
/// The figures are estimates and publish no other data, so they need no ordering.
constexpr auto unordered = std::memory_order_relaxed;

}  // namespace

DeltaLimits DeltaLimits::of(std::size_t memory_budget, std::uint64_t capacity,
                            std::size_t page_size) noexcept {
  DeltaLimits out;
  out.page_size = page_size;
  // The active delta, the frozen delta and LMDB's dirty pages get a quarter each; the rest is for the log and
  // slack.
  out.freeze_bytes = std::min(out.freeze_bytes, memory_budget / 4);
  out.dirty_pages_max = std::min(out.dirty_pages_max, out.freeze_bytes / page_size);
  if (capacity != 0) {
    out.freeze_bytes = std::min<std::size_t>(out.freeze_bytes, capacity / 12);
    out.log_bytes = std::min(out.log_bytes, capacity / 8);
  }
  out.freeze_bytes = std::max(out.freeze_bytes, freeze_pages_min * page_size);
  out.total_bytes = out.freeze_bytes * 2;
  out.dirty_pages = std::min(out.dirty_pages, out.freeze_bytes / page_size);
  return out;
}

DeltaBudget::DeltaBudget(DeltaLimits limits, AvailableBytes available_bytes,
                         std::shared_ptr<DeltaShare> share)
    : limits_(limits),
      available_bytes_(std::move(available_bytes)),
      share_(std::move(share)),
      dirty_pages_now_(limits.dirty_pages),
      dirty_pages_max_now_(limits.dirty_pages_max) {
  if (share_ != nullptr) ++share_->stores;
}

DeltaBudget::~DeltaBudget() {
  if (share_ == nullptr) return;
  share_->bytes -= total();
  --share_->stores;
}

void DeltaBudget::set_bytes(std::atomic<std::size_t>& figure, std::size_t bytes) noexcept {
  if (share_ != nullptr)
    share_->bytes.fetch_add(bytes - figure.load(unordered), unordered);  // may wrap around
  figure.store(bytes, unordered);
}

bool DeltaBudget::exceeds_share(std::size_t own, std::size_t factor, std::size_t added) const noexcept {
  const std::size_t stores = share_ != nullptr ? share_->stores.load(unordered) : 1;
  if (stores == 1 || share_->bytes.load(unordered) + added < factor * share_->freeze_bytes) return false;
  return own + added >=
         factor * std::max(share_->freeze_bytes / stores, freeze_pages_min * limits_.page_size);
}

void DeltaBudget::set_active(ShardId shard, std::size_t bytes, std::size_t dirty_pages) noexcept {
  set_bytes(usage_[shard.value].active, bytes);
  usage_[shard.value].dirty.store(dirty_pages, unordered);
}

void DeltaBudget::set_frozen(ShardId shard, std::size_t bytes) noexcept {
  set_bytes(usage_[shard.value].frozen, bytes);
}

std::size_t DeltaBudget::sum(Figure figure) const noexcept {
  std::size_t out = 0;
  for (const Usage& usage : usage_) out += (usage.*figure).load(unordered);
  return out;
}

std::size_t DeltaBudget::largest(Figure figure) const noexcept {
  std::size_t out = 0;
  for (const Usage& usage : usage_) out = std::max(out, (usage.*figure).load(unordered));
  return out;
}

std::size_t DeltaBudget::total() const noexcept { return sum(&Usage::active) + sum(&Usage::frozen); }

bool DeltaBudget::freeze_due(ShardId shard, std::size_t dirty_pages, std::uint64_t log_bytes) const noexcept {
  if (dirty_pages >= dirty_pages_now_.load(unordered) || log_bytes >= limits_.log_bytes) return true;
  const std::size_t active = sum(&Usage::active);
  if (active < limits_.freeze_bytes && !exceeds_share(active, 1)) return false;
  return usage_[shard.value].active.load(unordered) >= largest(&Usage::active);
}

bool DeltaBudget::small_freeze_due(ShardId shard, std::size_t dirty_pages) const noexcept {
  return dirty_pages >= std::min(dirty_pages_now_.load(unordered), limits_.dirty_pages / small_divisor) ||
         usage_[shard.value].active.load(unordered) >= limits_.freeze_bytes / small_divisor;
}

bool DeltaBudget::nearly_exceeded(std::size_t incoming) const noexcept {
  if (sum(&Usage::frozen) == 0) return false;
  const std::size_t pages = incoming / limits_.page_size;
  return is_exceeded_with(incoming + (sum(&Usage::active) + incoming) / 7,
                          pages + (largest(&Usage::dirty) + pages) / 7);
}

bool DeltaBudget::is_exceeded_with(std::size_t bytes, std::size_t pages) const noexcept {
  if (sum(&Usage::frozen) == 0) return false;
  return total() + bytes >= limits_.total_bytes ||
         largest(&Usage::dirty) + pages >= dirty_pages_max_now_.load(unordered) ||
         exceeds_share(total(), 2, bytes);
}

/// An entry is merged again each time its table grows fourfold, so eight times what was added keeps up with
/// any table. The constant share lets merges finish while nothing is added. Merging frees at least the space
/// that it takes, but only later, so it may take no more than an eighth of what is available.
MergeLimits DeltaBudget::merge_limits(std::uint64_t run_bytes) {
  const std::uint64_t step_bytes = limits_.freeze_bytes / 8;
  const std::uint64_t wanted = step_bytes + 8 * run_bytes;
  return {available_bytes_ ? std::min(wanted, available_bytes_() / 8) : wanted, step_bytes};
}

void DeltaBudget::poll_disk_space() {
  if (!available_bytes_) return;
  const std::size_t pages =
      std::max<std::size_t>(available_bytes_() / limits_.page_size, 4 * dirty_pages_min);
  dirty_pages_now_.store(std::min(pages / 4, limits_.dirty_pages), unordered);
  dirty_pages_max_now_.store(std::min(pages / 2, limits_.dirty_pages_max), unordered);
}

}  // namespace peerq::storage
