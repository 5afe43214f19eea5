#pragma once
// The names of the state's tables. **Source** docs/contributing/storage.md, state tables.

#include <cstdint>
#include <string>

#include "adapters/storage/integrity/bucket_checksum.hpp"
#include "adapters/storage/log/log_record.hpp"
#include "adapters/storage/runs/run_tables.hpp"
#include "adapters/storage/state/erased_rows.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// A table of the state environment.
struct StateTableName {
  engine::TableId id;
  const char* name;
  /// True for a table of the catalog, false for one of the queue shards. A table of both is listed twice.
  bool catalog;
  /// The first directory format that has this table.
  std::uint32_t since = oldest_directory_format;

  /// Whether `shard` has this table.
  constexpr bool is_of(ShardId shard) const noexcept { return catalog == (shard == catalog_shard); }
};

inline constexpr StateTableName state_table_names[] = {
    {engine::TableId::shard, "shard", true},
    {engine::TableId::shard, "shard", false},
    {bucket_table, "sums", true},
    {bucket_table, "sums", false},
    {engine::TableId::configs, "configs", false},
    {engine::TableId::queues, "queues", false},
    {engine::TableId::lanes, "lanes", false},
    {engine::TableId::messages, "messages", false},
    {engine::TableId::payloads, "payloads", false},
    {engine::TableId::ready, "ready", false},
    {engine::TableId::parked, "parked", false},
    {engine::TableId::aged, "aged", false},
    {engine::TableId::lease_due, "lease_due", false},
    {engine::TableId::wall_due, "wall_due", false},
    {engine::TableId::notes, "notes", false},
    {engine::TableId::foreign, "foreign", false},
    {engine::TableId::attempts, "attempts", false},
    {engine::TableId::attempt_ids, "attempt_ids", false},
    {engine::TableId::reclaim, "reclaim", false},
    {engine::TableId::epoch, "epoch", false},
    {engine::TableId::group_names, "group_names", false},
    {engine::TableId::groups, "groups", false},
    {engine::TableId::group_order, "group_order", false},
    {engine::TableId::group_flights, "group_flights", false},
    {engine::TableId::ranks, "ranks", false},
    {engine::TableId::group_timers, "group_timers", false},
    {engine::TableId::windows, "windows", false},
    {engine::TableId::deduplication, "deduplication", false},
    {engine::TableId::deduplication_ends, "deduplication_ends", false},
    {engine::TableId::message_deduplication, "message_deduplication", false},
    {engine::TableId::sessions, "sessions", true},
    {engine::TableId::sessions, "sessions", false},
    {engine::TableId::session_replies, "session_replies", true},
    {engine::TableId::session_replies, "session_replies", false},
    {engine::TableId::session_timers, "session_timers", true},
    {engine::TableId::session_timers, "session_timers", false},
    {engine::TableId::session_leases, "session_leases", true},
    {engine::TableId::session_leases, "session_leases", false},
    {engine::TableId::session_count, "session_count", true},
    {engine::TableId::session_count, "session_count", false},
    {engine::TableId::moving, "moving", false},
    {engine::TableId::transfers, "transfers", false},
    {engine::TableId::redrives, "redrives", false},
    {engine::TableId::outcomes, "outcomes", false},
    {engine::TableId::outcome_due, "outcome_due", false},
    {engine::TableId::schedules, "schedules", false},
    {engine::TableId::schedule_due, "schedule_due", false},
    {engine::TableId::schedule_count, "schedule_count", false},
    {engine::TableId::far_due, "far_due", false},
    {engine::TableId::droppable, "droppable", false},
    {engine::TableId::group_marks, "group_marks", false},
    {engine::TableId::catalog_queues, "catalog_queues", true},
    {engine::TableId::catalog_ids, "catalog_ids", true},
    {engine::TableId::catalog_sources, "catalog_sources", true},
    {engine::TableId::catalog_removed, "catalog_removed", true},
    {engine::TableId::catalog_counters, "catalog_counters", true},
    {engine::TableId::users, "users", true},
    {engine::TableId::user_rights, "user_rights", true},
    {engine::TableId::schedule_bodies, "schedule_bodies", false},
    {engine::TableId::members, "members", true},
    {runs_table, "runs", false, 5},
    {erased_table, "erased", false, 5},
};

/// For example `1.messages`, or `1b.messages` in the second set.
inline std::string state_table_name(ShardId shard, TableSet set, const char* name) {
  return std::to_string(shard.value) + (set == 0 ? "." : "b.") + name;
}

}  // namespace peerq::storage
