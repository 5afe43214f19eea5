#pragma once
// The state machines of a store, and the steps by which one of them installs a snapshot from another peer:
//
//   receive      a SnapshotReceiver fills the staging tables; the machine keeps using its own
//   log commit   records the snapshot; from then on it is the shard's state, even after a crash
//   take_over    creates a machine over the new tables; the old ones become the staging set
//   strip        empties the obsolete tables, a part at a time; it also runs the `PayloadRemover`

#include <array>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "os/testkit_api.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// The dependencies must outlive it. **Thread** see port::Store.
class PEERQ_TESTKIT_API StoreMachines {
 public:
  struct Dependencies {
    port::Log* log = nullptr;
    /// Its sets in use must match the generations in the log.
    StagingStateStore* state = nullptr;
    DeltaBudget* budget = nullptr;
    /// The first queue id that a new catalog assigns.
    QueueId first_queue;
    /// See port::StoreOptions.
    bool opens_damaged = false;
    bool has_only_data = false;
    /// The store's location, for error messages.
    std::string place;
  };

  /// **Errors** corrupt: corruption that `opens_damaged` does not permit, or log and state do not match;
  /// node_failed.
  static Result<std::unique_ptr<StoreMachines>> open(Dependencies dependencies);

  port::CatalogMachine& catalog() noexcept { return *catalog_; }
  port::QueueMachine& queues(ShardId shard) noexcept;

  // These implement the port::Store methods of the same names.
  Result<void> refresh(ShardId shard);
  Result<std::unique_ptr<port::StateReceiver>> receive(ShardId shard);
  Result<void> take_over(ShardId shard, const port::SnapshotMeta& state);
  Result<std::optional<ShardId>> leftover();
  Result<void> strip(ShardId shard);

 private:
  explicit StoreMachines(Dependencies dependencies) : dependencies_(std::move(dependencies)) {}
  bool has_machine(ShardId shard) const noexcept {
    return !dependencies_.has_only_data || shard == data_shard;
  }
  Result<void> make(ShardId shard, bool may_be_damaged);
  Result<void> check_bounds(ShardId shard, const port::StateMachine& machine) const;
  Result<bool> has_obsolete_tables(ShardId shard);

  Dependencies dependencies_;
  std::unique_ptr<port::CatalogMachine> catalog_;
  /// By shard; null for the catalog and for a shard without a machine.
  std::vector<std::unique_ptr<port::QueueMachine>> queues_;
  /// Guards the members below. Only a shard's strand changes its elements, so it may read them unlocked.
  std::mutex mutex_;
  /// By shard: the generation of the state in use.
  std::array<std::uint64_t, durable_shards> generations_{};
  /// By shard: not expired while a receiver has reserved the staging tables.
  std::array<std::weak_ptr<void>, durable_shards> claims_;
};

}  // namespace peerq::storage
