#include "adapters/storage/machines/machine.hpp"
#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/machines/shard_delta.hpp"

namespace peerq::storage {

Result<std::unique_ptr<port::QueueMachine>> make_queue_machine(ShardId shard, StateStore& store,
                                                               DeltaBudget& budget, bool may_be_damaged) {
  ShardDelta state(shard, store, budget);
  auto opened = state.open();
  if (!opened && !(may_be_damaged && opened.error() == errc::corrupt)) return std::move(opened).error();
  auto machine = std::make_unique<QueueMachineOver<ShardDelta>>(std::move(state));
  if (!opened) machine->poison(std::move(opened).error());
  return std::unique_ptr<port::QueueMachine>(std::move(machine));
}

UniqueFunction<void(LogIndex, const engine::EntryView&)> make_queue_replayer(DeltaTables<DiskBase>& tables) {
  return [&tables, queues = std::make_unique<engine::QueueEngine<ShardDelta::Tables>>(tables),
          effects = engine::Effects()](LogIndex index, const engine::EntryView& entry) mutable {
    tables.begin_entry(entry.bytes.bytes());
    queues->apply(index, entry, effects);
  };
}

}  // namespace peerq::storage
