#include "adapters/storage/integrity/bucket_checksum.hpp"

#include <algorithm>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_format.hpp"
#include "adapters/storage/state/erased_rows.hpp"

namespace peerq::storage {

namespace {

std::uint64_t stored_checksum(Bytes value) noexcept {
  std::uint32_t stored = 0;
  if (value.size() >= row_checksum_size) engine::RowReader(value.last(row_checksum_size)).field(stored);
  return stored;
}

}  // namespace

void BucketChecksum::add(Bytes value) noexcept {
  ++rows;
  checksum_sum += stored_checksum(value);
}

void BucketChecksum::remove(Bytes value) noexcept {
  --rows;
  checksum_sum -= stored_checksum(value);
}

void BucketChecksum::add(const BucketChecksum& change) noexcept {
  rows += change.rows;
  checksum_sum += change.checksum_sum;
}

/// The prefixes keep the buckets of large tables to a few hundred rows, and the number of buckets small. A
/// bucket spans 256 sequence numbers of a lane, 65 ms of lease deadlines, 256 ms of wall-clock time, or 256
/// queues or groups.
std::optional<std::size_t> bucket_size(engine::TableId table) noexcept {
  using engine::TableId;
  if (table == bucket_table) return std::nullopt;
  if (table == runs_table) return RunPartKey::prefix_size;  // one segment's filter, or its blocks
  if (table == erased_table) return 15;
  switch (table) {
    case TableId::payloads: return std::nullopt;
    case TableId::messages:
    case TableId::ready:
    case TableId::parked:
    case TableId::notes:
    case TableId::aged:
    case TableId::attempts:
    case TableId::groups:
    case TableId::group_order:
    case TableId::group_flights:
    case TableId::deduplication_ends:
    case TableId::message_deduplication:
    case TableId::outcomes: return 15;
    case TableId::ranks:
    case TableId::droppable: return 16;
    case TableId::far_due: return 22;  // 65,536 of a queue's numbers; a time bucket has few
    case TableId::foreign:
    case TableId::moving: return 23;
    case TableId::lease_due:
    case TableId::group_timers:
    case TableId::session_timers: return 6;
    case TableId::wall_due:
    case TableId::outcome_due:
    case TableId::schedule_due: return 7;
    case TableId::group_names:
    case TableId::deduplication: return 10;  // the queue and the start of the name
    case TableId::attempt_ids:
    case TableId::session_replies:
    case TableId::session_leases:
    case TableId::schedules:
    case TableId::schedule_bodies: return 8;
    case TableId::sessions: return 1;
    case TableId::configs:
    case TableId::queues:
    case TableId::lanes:
    case TableId::reclaim:
    case TableId::windows:
    case TableId::transfers:
    case TableId::redrives:
    case TableId::catalog_ids:
    case TableId::catalog_sources:
    case TableId::catalog_removed:
    case TableId::user_rights: return 7;
    case TableId::group_marks: return 14;  // includes the start of the name
    default: return 0;                     // a single row, or keyed by name: one bucket
  }
}

void bucket_key(engine::TableId table, std::size_t size, Bytes key, std::string& out) {
  out.assign(1, static_cast<char>(table));
  out.append(as_text(key.first(std::min(size, key.size()))));
}

}  // namespace peerq::storage
