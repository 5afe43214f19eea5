#include "node/disk/storage_monitor.hpp"

#include <string>

namespace peerq::node {
namespace {

/// A commit that takes this many election timeouts means that the disk is stalled.
constexpr int stall_timeouts = 5;

}  // namespace

void StorageMonitor::refresh() {
  const std::lock_guard lock(measuring_);
  const auto usage = resources_.store->usage();
  send_room_.store(usage.send_room, std::memory_order_relaxed);
  set_accepts_sends(usage.accepts_sends);
}

bool StorageMonitor::is_full_or_stalled(SteadyTime now) const {
  return !accepts_sends() || now - writer_.busy_since() >= stall_timeouts * resources_.election_timeout;
}

Error StorageMonitor::check_room(std::size_t bytes) {
  if (has_room(bytes)) return {};
  if (!is_retrying()) refresh();  // another program may have freed space
  ++shortages_;
  life_.wake_all();
  if (has_room(bytes)) return {};
  // The trim after a checkpoint waits for the next write, and none may come while sends are refused.
  writer_.hurry();
  const std::string limit = resources_.store->capacity_limit();
  return {errc::storage_full, limit.empty() ? limit : "there is no room for more data: " + limit};
}

/// A pending request counts twice, because just over half a page takes a page.
bool StorageMonitor::has_room(std::uint64_t bytes) const {
  if (bytes == 0 || !accepts_sends()) return accepts_sends();
  return LogWriter::room_of(bytes) + writer_.room_needed() + 2 * unwritten_bytes.value() <=
         send_room_.load(std::memory_order_relaxed);
}

void StorageMonitor::set_accepts_sends(bool accepts) {
  if (accepts_sends() == accepts || accepts_sends_.exchange(accepts) == accepts) return;
  resources_.observer->event(accepts ? NodeEvent::storage_freed : NodeEvent::storage_full, "", 1);
  life_.wake_all();
}

}  // namespace peerq::node
