#include "node/scheduler/storage_monitor.hpp"

#include <algorithm>
#include <chrono>
#include <string>

namespace peerq::node {
namespace {

/// A commit that takes this many election timeouts means that the disk is stalled.
constexpr int stall_timeouts = 5;
/// A session and its stored replies are assumed to need as much disk space as this many leases.
constexpr std::uint64_t leases_per_session = 16;
/// This many sessions are allowed even on a full disk. A client can then connect to purge a queue, even if
/// dead clients have left some sessions behind.
constexpr std::uint64_t sessions_min = 64;
/// *Notes* are small rows such as the reason of a reject (`Growth::notes`). The measured free space drops
/// while a checkpoint is in progress or postponed, but a consumer must still be able to store its reason.
/// `refresh` therefore never lowers the space for notes below this many bytes. Only storing notes uses these
/// bytes up.
constexpr std::uint64_t notes_kept = 8 << 10;

}  // namespace

void StorageMonitor::refresh() {
  const std::lock_guard lock(measuring_);
  const auto usage = resources_.store->usage();
  const std::uint64_t file_bytes = usage.log_bytes + usage.state_bytes;
  resources_.disk_health->note_size(file_bytes_, file_bytes);
  file_bytes_ = file_bytes;
  state_bytes_.store(usage.state_bytes, std::memory_order_relaxed);
  send_room_.store(usage.send_room, std::memory_order_relaxed);
  const std::uint64_t note_room = note_room_.load(std::memory_order_relaxed);
  const std::uint64_t kept = note_room == unlimited ? 0 : std::min(note_room, notes_kept);
  note_room_.store(std::max(usage.note_room, kept), std::memory_order_relaxed);
  lease_room_.store(usage.lease_room, std::memory_order_relaxed);
  is_log_exhausted_.store(usage.is_log_exhausted, std::memory_order_relaxed);
  set_accepts_sends(usage.accepts_sends && tables_.postponed == 0);
  const std::uint64_t surplus = resources_.store->surplus().bytes;
  surplus_.store(surplus);
  if (surplus <= awaited_surplus_.load()) return;
  awaited_surplus_.store(not_awaited);
  life_.wake_all();
}

/// No wake-up is lost if `refresh` runs during this call: either `refresh` sees the new threshold, or this
/// function sees the new surplus.
bool StorageMonitor::await_surplus(std::uint64_t bytes) noexcept {
  if (awaited_surplus_.load() != bytes) awaited_surplus_.store(bytes);
  if (surplus_.load() <= bytes) return false;
  awaited_surplus_.store(not_awaited);
  return true;
}

bool StorageMonitor::is_stalled(SteadyTime now) const {
  return now - writer_.busy_since() >= stall_timeouts * resources_.election_timeout;
}

port::DiskReport StorageMonitor::report(SteadyTime now) const {
  const auto capped = [](std::uint64_t value) {
    return static_cast<std::uint16_t>(
        std::min<std::uint64_t>(value, std::numeric_limits<std::uint16_t>::max()));
  };
  const DiskCondition disk = resources_.disk_health->condition(now);
  const auto busy = std::chrono::duration_cast<Milliseconds>(now - std::min(now, writer_.busy_since()));
  return {.write_ms = capped(static_cast<std::uint64_t>(std::max(disk.worst_write, busy).count())),
          .room_mib = capped(send_room() >> 20),
          .is_slow = disk.is_slow,
          .is_low = disk.is_low};
}

bool StorageMonitor::find_room(std::uint64_t bytes) {
  if (has_room(bytes)) return true;
  if (!is_retrying()) refresh();  // another program may have freed space
  request_checkpoints();
  if (has_room(bytes)) return true;
  // After a checkpoint, the trim of the log normally waits for the next write. While sends are refused, that
  // write might never come, so commit the trim now.
  writer_.hurry();
  return false;
}

Error StorageMonitor::check_room(std::size_t bytes) {
  if (find_room(bytes)) return {};
  resources_.disk_health->note_refusal(resources_.clock->steady(),
                                       LogWriter::room_of(bytes) + pending_bytes(), !accepts_sends());
  const std::string limit = resources_.store->capacity_limit();
  return {errc::storage_full, limit.empty() ? limit : "there is no room for more data: " + limit};
}

Error StorageMonitor::check(Growth growth, std::uint64_t amount) {
  bool is_allowed = allows(growth, amount);
  if (!is_allowed && !writer_.is_retrying()) {
    refresh();  // another program may have freed space
    is_allowed = allows(growth, amount);
  }
  if (is_allowed && growth == Growth::notes) {
    std::uint64_t room = note_room_.load(std::memory_order_relaxed);
    while (room != unlimited && !note_room_.compare_exchange_weak(room, room - std::min(room, amount))) {
    }
  }
  if (is_allowed) return {};
  request_checkpoints();
  writer_.hurry();
  switch (growth) {
    case Growth::notes: break;
    case Growth::leases:
      return {errc::storage_full, "no room for more leases; delete the messages in flight"};
    case Growth::sessions: return {errc::storage_full, "no room for more sessions; close some clients"};
    case Growth::entry: return {errc::storage_full, "the remaining space is kept for purging a queue"};
  }
  return errc::storage_full;
}

bool StorageMonitor::allows(Growth growth, std::uint64_t amount) const {
  const std::uint64_t lease_room = lease_room_.load(std::memory_order_relaxed);
  const std::uint64_t note_room = note_room_.load(std::memory_order_relaxed);
  switch (growth) {
    case Growth::notes:
      if (amount <= std::min(note_room, notes_kept)) return !writer_.is_retrying() && !awaits_purge();
      return !is_retrying() && amount + pending_bytes() <= note_room;
    case Growth::leases: return amount <= lease_room;
    case Growth::sessions: return amount <= std::max(lease_room / leases_per_session, sessions_min);
    case Growth::entry: break;
  }
  return !awaits_purge();
}

void StorageMonitor::update_claim(ShardId shard) {
  // The memory shard claims no disk space, because its entries are never written to the log.
  if (shard != memory_shard) {
    (void)resources_.store->claim_room(pending_bytes());
    unapplied_bytes.publish(shard);
  }
  waiting_bytes.publish(shard);
}

/// The size of the pending requests counts twice, to cover the worst case: a log record of just over half a
/// page occupies a whole page.
std::uint64_t StorageMonitor::pending_bytes() const {
  return writer_.room_needed() + 2 * unwritten_bytes.value();
}

bool StorageMonitor::has_room(std::uint64_t bytes) const {
  if (bytes == 0 || !accepts_sends()) return accepts_sends();
  const std::uint64_t needed = LogWriter::room_of(bytes) + pending_bytes();
  return needed <= send_room() && resources_.store->claim_room(needed);
}

void StorageMonitor::set_accepts_sends(bool accepts) {
  if (accepts_sends() == accepts || accepts_sends_.exchange(accepts) == accepts) return;
  resources_.observer->event(accepts ? NodeEvent::storage_freed : NodeEvent::storage_full, "", 1);
  life_.wake_all();
}

}  // namespace peerq::node
