#pragma once
// The state machines of a store, and how one of them gets the state of another peer:
//
//   receive      a StagedState fills the spare tables; the machine goes on over those in use
//   the log      names the new state in one commit: from here on it is the shard's, also after a crash
//   take_over    a new machine over the new state; the old tables are the spare ones
//   strip        empties these, a part at a time

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "peerq/port/store.hpp"
#include "storage/state/state_store.hpp"
#include "storage/state/table_set.hpp"
#include "storage/tables/delta_budget.hpp"

namespace peerq::storage {

/// **Thread** core, unless said otherwise. All parts outlive it.
class StoreMachines {
 public:
  struct Dependencies {
    port::Log* log = nullptr;
    /// The sets in use are those that the log names.
    StagingStateStore* state = nullptr;
    DeltaBudget* budget = nullptr;
    /// The first id that a new catalog gives.
    QueueId first_queue;
    /// See port::StoreOptions.
    bool opens_damaged = false;
    /// Where the store is, for error texts.
    std::string place;
  };

  /// **Errors** corrupt: damage that is not to be opened, or log and state do not belong together;
  /// node_failed.
  static Result<std::unique_ptr<StoreMachines>> open(Dependencies dependencies);

  port::CatalogMachine& catalog() noexcept { return *catalog_; }
  port::QueueMachine& queues(ShardId shard) noexcept;

  // As port::Store.
  Result<std::unique_ptr<port::StateReceiver>> receive(ShardId shard);
  Result<void> take_over(ShardId shard, const port::SnapshotMeta& state);
  Result<std::optional<ShardId>> leftover();
  /// **Thread** checkpoint lane.
  Result<void> strip(ShardId shard) { return dependencies_.state->collect_staging(shard); }

 private:
  explicit StoreMachines(Dependencies dependencies) : dependencies_(std::move(dependencies)) {}
  Result<void> make(ShardId shard, bool may_be_damaged);
  Result<void> check_bounds(ShardId shard, const port::StateMachine& machine) const;

  Dependencies dependencies_;
  std::unique_ptr<port::CatalogMachine> catalog_;
  std::array<std::unique_ptr<port::QueueMachine>, shard_count> queues_;
  /// Of the states in use, by shard.
  std::array<std::uint64_t, durable_shards> generations_{};
  /// Alive while a receiver has the shard's spare tables.
  std::array<std::weak_ptr<void>, durable_shards> claims_;
  /// Something was stripped since the last refresh.
  bool collected_ = false;
};

}  // namespace peerq::storage
