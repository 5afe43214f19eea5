#include "node/cluster/snapshots/quarantine.hpp"

#include <algorithm>
#include <chrono>

namespace peerq::node {
namespace {

constexpr auto quarantine_retry = std::chrono::minutes(1);

bool note_quarantined(ShardRunner& shard) {
  Replica& replica = shard.replica;
  if (replica.repair_phase() != RepairPhase::quarantine) return false;
  replica.raft.repair.is_quarantined = true;
  shard.services.context.observer->log(LogLevel::info,
                                       replica.name + " shard: requesting a snapshot from the other peers");
  return true;
}

}  // namespace

SteadyTime Quarantine::next_deadline() const {
  const auto waits = [this](ShardId shard) { return shard_.view.role(shard).needs_quarantine; };
  const bool is_needed = unanswered_ == 0 && context_.life.is_running() &&
                         std::ranges::any_of(shard_.view.led_together(), waits);
  return is_needed ? start_at_ : SteadyTime::never();
}

void Quarantine::poll() {
  if (context_.now < next_deadline()) return;
  start_at_ = SteadyTime::never();
  shard_.services.strand.offload(
      port::Lane::helper,
      [store = context_.store.get(), &life = context_.life] {
        return store->set_aside(
            [&life](auto, auto) { return life.is_closing() ? errc::closed : Result<void>(); });
      },
      [this](const Result<std::string>& directory) { copied(directory); });
}

void Quarantine::copied(const Result<std::string>& directory) {
  Observer& observer = *context_.observer;
  start_at_ = directory ? SteadyTime() : context_.now + quarantine_retry;
  if (!directory) {
    if (directory.error() == errc::closed) return;
    return observer.log(LogLevel::error,
                        "cannot copy the corrupt files before the rebuild; retrying in a minute: " +
                            directory.error().text());
  }
  if (!directory->empty()) {
    std::string line = "the corrupt files were copied for inspection to " + *directory;
    if (context_.is_spread())
      line += "; the copy is deleted with this replica, so move it elsewhere to keep it";
    observer.log(LogLevel::warning, line);
  }
  unanswered_ = shard_.view.led_together().size();
  for (const ShardId shard : shard_.view.led_together())
    shard_.ask(shard, note_quarantined, [this](bool) { --unanswered_; });
}

}  // namespace peerq::node
