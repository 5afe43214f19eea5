#pragma once
// Factories for the state machines of a store's shards. Each kind is compiled once, in its own file.

#include <memory>

#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::storage {

/// The machine of a durable shard of queues, starting from its last checkpoint. `store` and `budget` must
/// outlive it. With `may_be_damaged`, corruption yields a poisoned machine instead of an error.
/// **Errors** corrupt, node_failed.
Result<std::unique_ptr<port::QueueMachine>> make_queue_machine(ShardId shard, StateStore& store,
                                                               DeltaBudget& budget,
                                                               bool may_be_damaged = false);

/// The same for the catalog. `first_queue` is the first queue id that a new catalog assigns.
Result<std::unique_ptr<port::CatalogMachine>> make_catalog_machine(QueueId first_queue, StateStore& store,
                                                                   DeltaBudget& budget,
                                                                   bool may_be_damaged = false);

class DiskBase;
template <class Base>
class DeltaTables;

/// For a salvage: a function that applies entries to `tables`, which must outlive it. It throws
/// engine::TablesFailure.
UniqueFunction<void(LogIndex, const engine::EntryView&)> make_queue_replayer(DeltaTables<DiskBase>& tables);

/// The machine of an empty in-memory shard of queues.
std::unique_ptr<port::QueueMachine> make_memory_queue_machine();
/// The machine of an empty in-memory catalog.
std::unique_ptr<port::CatalogMachine> make_memory_catalog_machine(QueueId first_queue);

}  // namespace peerq::storage
