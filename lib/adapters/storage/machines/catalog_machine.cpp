#include "adapters/storage/machines/machine.hpp"
#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/machines/memory_shard.hpp"
#include "adapters/storage/machines/shard_delta.hpp"

namespace peerq::storage {

Result<std::unique_ptr<port::CatalogMachine>> make_catalog_machine(QueueId first_queue, StateStore& store,
                                                                   DeltaBudget& budget, bool may_be_damaged) {
  ShardDelta state(catalog_shard, store, budget);
  auto opened = state.open();
  if (!opened && !(may_be_damaged && opened.error() == errc::corrupt)) return std::move(opened).error();
  auto machine = std::make_unique<CatalogMachineOver<ShardDelta>>(std::move(state), first_queue);
  if (!opened) machine->poison(std::move(opened).error());
  return std::unique_ptr<port::CatalogMachine>(std::move(machine));
}

std::unique_ptr<port::CatalogMachine> make_memory_catalog_machine(QueueId first_queue) {
  return std::make_unique<CatalogMachineOver<MemoryShard>>(MemoryShard(), first_queue);
}

}  // namespace peerq::storage
