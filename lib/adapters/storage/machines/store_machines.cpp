#include "adapters/storage/machines/store_machines.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/snapshot/snapshot_receiver.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

Result<std::unique_ptr<StoreMachines>> StoreMachines::open(Dependencies dependencies) {
  std::unique_ptr<StoreMachines> machines(new StoreMachines(std::move(dependencies)));
  machines->queues_.resize(durable_shards);
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    auto log = machines->dependencies_.log->state(ShardId(shard));
    if (!log) return std::move(log).error();
    machines->generations_[shard] = log->snapshot.generation;
    if (!machines->has_machine(ShardId(shard))) continue;
    // The interval shard is not replicated, so no other peer could repair it.
    const bool may_be_damaged = machines->dependencies_.opens_damaged && ShardId(shard) != interval_shard;
    if (auto made = machines->make(ShardId(shard), may_be_damaged); !made) return std::move(made).error();
  }
  static_assert(memory_shard.value == durable_shards);
  if (machines->has_machine(memory_shard)) machines->queues_.push_back(make_memory_queue_machine());
  machines->dependencies_.budget->poll_disk_space();
  return machines;
}

port::QueueMachine& StoreMachines::queues(ShardId shard) noexcept {
  PEERQ_ASSERT(shard.value < queues_.size() && queues_[shard.value] != nullptr);
  return *queues_[shard.value];
}

/// Creates a machine over the tables in use, replacing the shard's current machine.
Result<void> StoreMachines::make(ShardId shard, bool may_be_damaged) {
  const auto put = [&](auto made, auto& place) -> Result<void> {
    if (!made) return std::move(made).error();
    if (auto fits = check_bounds(shard, **made); !fits) return fits;
    place = std::move(*made);
    return {};
  };
  if (shard == catalog_shard)
    return put(make_catalog_machine(dependencies_.first_queue, *dependencies_.state, *dependencies_.budget,
                                    may_be_damaged),
               catalog_);
  return put(make_queue_machine(shard, *dependencies_.state, *dependencies_.budget, may_be_damaged),
             queues_[shard.value]);
}

/// Checks that the log continues from the tables' applied index. For corrupt tables that index is unknown.
Result<void> StoreMachines::check_bounds(ShardId shard, const port::StateMachine& machine) const {
  if (machine.damage().code != errc::ok) return {};
  const LogIndex applied = machine.applied();
  auto log = dependencies_.log->state(shard);
  if (!log) return std::move(log).error();
  if (next(applied) >= log->first && applied <= log->last) return {};
  return Error(
      errc::corrupt,
      fmt::format("{}: shard {}: state/ is at entry {}, but log/ holds {} to {}; the two "
                  "do not belong together; restore both from the same backup",
                  dependencies_.place, shard.value, applied.value, log->first.value, log->last.value));
}

Result<void> StoreMachines::refresh(ShardId shard) {
  return shard.value < durable_shards && has_machine(shard) ? dependencies_.state->refresh(shard)
                                                            : Result<void>();
}

Result<std::unique_ptr<port::StateReceiver>> StoreMachines::receive(ShardId shard) {
  if (shard.value >= durable_shards)
    return Error(errc::not_supported, "an in-memory shard cannot install a snapshot");
  if (!has_machine(shard)) return Error(errc::not_supported, "this store has only the data shard");
  const std::lock_guard lock(mutex_);
  const bool is_free = claims_[shard.value].expired() && !dependencies_.state->has_staging_rows(shard);
  if (!is_free) return std::unique_ptr<port::StateReceiver>();
  SnapshotReceiver::Options options{.shard = shard, .generation = generations_[shard.value] + 1};
  options.write_bytes = std::min(options.write_bytes, dependencies_.budget->limits().freeze_bytes / 2);
  options.page_size = dependencies_.budget->limits().page_size;
  options.claim = std::make_shared<char>();
  claims_[shard.value] = options.claim;
  return std::unique_ptr<port::StateReceiver>(
      std::make_unique<SnapshotReceiver>(std::move(options), *dependencies_.state));
}

Result<void> StoreMachines::take_over(ShardId shard, const port::SnapshotMeta& state) {
  PEERQ_ASSERT(shard.value < durable_shards);
  auto log = dependencies_.log->state(shard);
  if (!log) return std::move(log).error();
  const bool is_recorded = log->snapshot.generation == state.generation &&
                           log->snapshot.index == state.index &&
                           state.generation == generations_[shard.value] + 1;
  if (!is_recorded)
    return Error(errc::invalid_argument, "cannot install a snapshot that is not recorded in the log");
  dependencies_.state->swap_sets(shard);
  if (auto taken = make(shard, false); !taken) {
    // Restore the old tables for the old machine, which runs until the caller stops the shard.
    dependencies_.state->swap_sets(shard);
    (void)refresh(shard);
    return taken;
  }
  const std::lock_guard lock(mutex_);
  generations_[shard.value] = state.generation;
  claims_[shard.value].reset();
  return {};
}

/// Whether the staging set has rows that belong neither to a receiver nor to a snapshot awaiting `take_over`.
Result<bool> StoreMachines::has_obsolete_tables(ShardId shard) {
  const std::lock_guard lock(mutex_);
  if (!dependencies_.state->has_staging_rows(shard) || !claims_[shard.value].expired()) return false;
  auto log = dependencies_.log->state(shard);
  if (!log) return std::move(log).error();
  return log->snapshot.generation == generations_[shard.value];
}

Result<std::optional<ShardId>> StoreMachines::leftover() {
  for (std::uint32_t number = 0; number < durable_shards; ++number) {
    auto obsolete = has_obsolete_tables(ShardId(number));
    if (!obsolete) return std::move(obsolete).error();
    if (*obsolete || dependencies_.state->remover(ShardId(number)).is_due())
      return std::optional(ShardId(number));
  }
  return std::optional<ShardId>();
}

Result<void> StoreMachines::strip(ShardId shard) {
  // `leftover` runs without the table lock, so the set may have been emptied and claimed since it answered.
  auto obsolete = has_obsolete_tables(shard);
  if (!obsolete) return std::move(obsolete).error();
  StagingStateStore& state = *dependencies_.state;
  return *obsolete ? state.collect_staging(shard) : state.remover(shard).step(state, shard);
}

}  // namespace peerq::storage
