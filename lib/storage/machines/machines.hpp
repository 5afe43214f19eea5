#pragma once
// Makes the state machines of a store's shards. Each kind is compiled once, in a file of its own.

#include <memory>

#include "peerq/base/result.hpp"
#include "peerq/port/state_machine.hpp"
#include "storage/state/state_store.hpp"
#include "storage/tables/delta_budget.hpp"

namespace peerq::storage {

/// A durable shard of queues, as far as `store` has it. **Errors** corrupt, unless the machine may be
/// damaged: then it answers that; node_failed. Store and budget outlive it.
Result<std::unique_ptr<port::QueueMachine>> make_queue_machine(ShardId shard, StateStore& store,
                                                               DeltaBudget& budget,
                                                               bool may_be_damaged = false);

/// The catalog. `first_queue` is the first id that a new one gives.
Result<std::unique_ptr<port::CatalogMachine>> make_catalog_machine(QueueId first_queue, StateStore& store,
                                                                   DeltaBudget& budget,
                                                                   bool may_be_damaged = false);

/// An empty shard of queues in memory.
std::unique_ptr<port::QueueMachine> make_memory_queue_machine();

}  // namespace peerq::storage
