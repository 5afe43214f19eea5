#pragma once
// Passes the contents of a shard of queues to a `SalvageSink`.

#include <map>
#include <string>
#include <vector>

#include "adapters/storage/salvage/salvage_directory.hpp"
#include "adapters/storage/tables/delta_tables.hpp"
#include "adapters/storage/tables/disk_base.hpp"
#include "peerq/engine/rows/clock_state.hpp"

namespace peerq::storage {

/// A salvage goes on after corruption, but must not drop what a newer version can read.
inline void rethrow_if_newer(const engine::TablesFailure& failure) {
  if (failure.error == errc::version_mismatch) throw engine::TablesFailure{failure.error};
}

/// The arguments must outlive it. **Errors** those of the sink. **Thread** one at a time.
class SalvagedTables {
 public:
  /// `tables` lie on `snapshot`, which comes from an `IntactState`. `lacks_rows`: some may be corrupt.
  SalvagedTables(ShardId shard, const DeltaTables<DiskBase>& tables, Snapshot& snapshot, bool lacks_rows,
                 SalvageSink& sink)
      : shard_(shard), tables_(tables), snapshot_(snapshot), lacks_rows_(lacks_rows), sink_(sink) {}

  // Call these in order.

  /// Passes on the configurations.
  void save_queues();
  /// Takes the queues and messages of an entry that cannot be applied, because something before it is lost.
  /// Its deletes are ignored: they name messages by numbers that depend on the lost part.
  void add_unapplied(const engine::EntryView& entry);
  /// Works out how the stored times differ from the clock. `id` is the shard's id in the node, which for a
  /// spread shard is not the one in its store.
  void compare_with_clock(ShardId id);
  /// Passes on the groups that are paused or parked.
  void save_held_groups();
  /// Passes on the messages of the parts with this number. A queue that is not spread counts as part 0.
  Result<void> save_part(std::uint32_t part);
  /// Passes on the moving messages, the bodies without a row, and the schedules.
  Result<void> save_rest();

 private:
  template <class Row, class Visit>
  void each(typename Row::Key from, const typename Row::Key& end, Visit visit) const;
  void find_queues_with_messages();
  void read_clock_state();
  Milliseconds lag_after_restore(WallTime arrived) const;
  void add_queue(const engine::QueueConfig& config);
  void save_schedules();
  void save_row(const engine::MessageKey& key, const engine::MessageRow& row);
  void save_stored(SalvagedMessage message);
  void save_payloads_without_row();
  void add_sent(QueueId queue, std::span<const engine::SendItem> items, WallTime now);
  void add_copy(QueueId queue, const engine::SendItem& item, WallTime now);
  void add_arrived(const engine::Arrive& arrive);
  engine::MessagePast past_of(const engine::MessageKey& key, const engine::MessageRow& row);
  std::string held_id(const engine::MessageKey& key, const engine::MessageRow& row);
  std::string group_name(QueueId queue, std::uint64_t group, MessageId message);

  ShardId shard_;
  const DeltaTables<DiskBase>& tables_;
  Snapshot& snapshot_;
  bool lacks_rows_;
  SalvageSink& sink_;
  /// The first error of the sink. It ends all loops.
  Result<void> status_;
  /// The newest of each in the tables and the unapplied entries.
  Stamps newest_;
  engine::ClockLag stored_lag_;
  /// By how much the stored times are behind the clock, and by how much they were before each step (S64).
  /// `lag_` is negative if they are ahead (S4).
  Milliseconds lag_{0};
  std::vector<engine::LagPeriod> periods_;
  std::map<QueueId, QueueOptions> options_;
  /// By topic.
  std::map<QueueId, std::vector<engine::Subscriber>> subscribers_;
  /// The queues that have rows of messages, even if their configuration is lost.
  std::vector<QueueId> queues_;
  /// By part number: the messages of unapplied entries.
  std::map<std::uint32_t, std::vector<SalvagedMessage>> unapplied_;
  /// By queue: the messages that were saved, or reported as lost.
  std::map<QueueId, std::uint64_t> found_;
  /// Only if `lacks_rows_`: the payloads to which a row refers.
  std::vector<MessageId> referenced_;
};

}  // namespace peerq::storage
