#include "node/disk/storage_monitor.hpp"

#include <string>

namespace peerq::node {
namespace {

/// A commit that takes this many election timeouts means that the disk is stalled.
constexpr int stall_timeouts = 5;

}  // namespace

void StorageMonitor::refresh() {
  const auto usage = context_.store->usage();
  send_room_ = usage.send_room;
  set_accepts_sends(usage.accepts_sends);
}

bool StorageMonitor::is_full_or_stalled() const {
  return !accepts_sends_ || context_.now - writer_.busy_since() >= stall_timeouts * context_.election_timeout;
}

Error StorageMonitor::check_room(std::size_t bytes) {
  if (has_room(bytes)) return {};
  if (!is_retrying()) refresh();  // another program may have freed space
  is_pressed_ = true;
  if (has_room(bytes)) return {};
  // The trim after a checkpoint waits for the next write, and none may come while sends are refused.
  if (writer_.has_work()) writer_.hurry();
  const std::string limit = context_.store->capacity_limit();
  return {errc::storage_full, limit.empty() ? limit : "there is no room for more data: " + limit};
}

bool StorageMonitor::has_room(std::uint64_t bytes) const {
  if (bytes == 0 || !accepts_sends_) return accepts_sends_;
  std::uint64_t room = LogWriter::room_of(bytes) + writer_.room_needed();
  for (const Pending* pending : pending_) room += 2 * pending->bytes();  // just over half a page takes a page
  return room <= send_room_;
}

void StorageMonitor::set_accepts_sends(bool accepts) {
  if (std::exchange(accepts_sends_, accepts) == accepts) return;
  context_.observer->event(accepts ? NodeEvent::storage_freed : NodeEvent::storage_full, "", 1);
}

}  // namespace peerq::node
