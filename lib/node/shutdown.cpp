// Ending: close (everything written, checkpointed), abandon (at once), and the refusal of whatever comes
// after.

#include <algorithm>
#include <thread>
#include <utility>

#include "node/core.hpp"

namespace peerq::node {

namespace {

/// Each retry halves the batch, so a few of them may still find room for a write that frees more.
constexpr int failed_writes_max = 10;

}  // namespace

Result<void> Core::close(SteadyTime deadline) {
  closing_.store(true, std::memory_order_relaxed);
  auto closed = await(deadline, [this] { return closed_.load(std::memory_order_acquire); });
  if (!closed || !closed_on_full_disk_) return closed;
  return Error(errc::storage_full,
               "the node is closed, but its last writes found no space on the disk. No acknowledged message "
               "of a sync queue is lost; free space before the next start");
}

void Core::abandon() {
  abandon_requested_.store(true, std::memory_order_relaxed);
  closing_.store(true, std::memory_order_relaxed);
  run(Runner::submitter, nullptr);
}

bool Core::quiet(SteadyTime deadline) {
  const auto is_closed = [this] { return closed_.load(std::memory_order_acquire); };
  (void)await(deadline, is_closed);  // its error does not matter: a node that failed is quiet too
  return is_closed();
}

/// Runs the core and waits until `reached`; `advance_closing` tells of every change.
Result<void> Core::await(SteadyTime deadline, const std::function<bool()>& reached) {
  for (;;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    run(Runner::caller, nullptr);
    if (reached()) return is_failed_outside() ? Result<void>(failed_) : Result<void>();
    if (parts_.clock->steady() >= deadline) return errc::timeout;
    parts_.executor->wait(progress_, seen, deadline);
  }
}

/// Under the token, while closing: one thing after the other until nothing is left.
void Core::advance_closing() {
  abandoned_ = abandoned_ || abandon_requested_.load(std::memory_order_relaxed);
  if (!abandoned_ && failed_writes_ >= failed_writes_max) abandoned_ = closed_on_full_disk_ = true;
  for (auto& shard : shards_) end_waiters(shard);
  end_handovers();
  if (abandoned_) {
    for (auto& shard : shards_) fail_everything(shard, Error(errc::closed));
  }
  if (abandoned_ || is_failed()) give_up_checkpoint();
  if (!abandoned_ && !is_failed() && hands_over()) return;
  calls_.clear();  // not before: the links to the other peers have their timers among them
  if (!is_idle()) {
    if (writer_.has_work()) writer_.hurry();  // nothing that may wait is worth waiting for now
    return;
  }
  if (!abandoned_ && !is_failed() && !marked_clean_) {
    final_ = true;
    consider_checkpoints();
    if (checkpointed_ != nullptr || writer_.has_work()) return;
    // After the last checkpoint: the record must be in the log that the next open reads.
    if (mark_clean()) return;
  }
  if (closed_.exchange(true, std::memory_order_release)) return;
  parts_.observer->event(NodeEvent::closed, "", 1);
  progress_.fetch_add(1, std::memory_order_release);
  parts_.executor->wake(progress_);
}

/// Nobody is to wait for an election because this peer leaves: what was begun here ends, then another one is
/// asked to lead. Whether that is still to be waited for.
bool Core::hands_over() {
  if (has_left_) return false;
  const auto is_led = [](const Shard& shard) {
    return shard.group != nullptr && !shard.is_stopped() && shard.group->leading();
  };
  // All at once, or the heir of one would not be that of the other.
  for (const auto& shard : shards_) {
    if (is_led(shard) && !(shard.pending.empty() && shard.under_way.empty())) return true;
  }
  bool leads = false;
  for (auto& shard : shards_) {
    if (!is_led(shard)) continue;
    port::ReplicatorUpdate update;
    const bool has_heir =
        !shard.group->takes_entries() || shard.group->transfer(now_, find_heir(Heirs::any), update);
    carry_out(shard, std::move(update));
    leads = leads || has_heir;
  }
  if (leads && hand_over_by_ == SteadyTime::never()) hand_over_by_ = now_ + parts_.handover_time;
  has_left_ = !leads || now_ >= hand_over_by_;
  return !has_left_;
}

void Core::end_waiters(Shard& shard) {
  for (const QueueId queue : shard.waiters.queues()) {
    for (const auto& waiter : shard.waiters.take_all(queue)) finish(waiter, Error(errc::closed));
  }
  end_outcomes(shard, Error(errc::closed));
  end_lines(shard, Error(errc::closed));
}

bool Core::is_idle() const {
  if (checkpointed_ != nullptr || stripping_ || storing_ > 0 || !writer_.idle()) return false;
  if (reading_ > 0 || aside_ != nullptr) return false;
  if (abandoned_ || is_failed()) return true;
  if (writer_.has_work()) return false;
  const auto is_open = [](const Shard& shard) {
    // What other peers decide on may stay open for long: this one has left them by now.
    const bool decides = shard.group == nullptr && !shard.is_stopped();
    return decides && !(shard.pending.empty() && shard.under_way.empty());
  };
  return std::none_of(shards_.begin(), shards_.end(), is_open);
}

/// Logs a barrier as the interval shard's last record: its log is complete. False when there is nothing to
/// wait for.
bool Core::mark_clean() {
  marked_clean_ = true;
  Shard& shard = this->shard(interval_shard);
  if (shard.is_stopped()) return false;
  const auto highest = [this](ShardId id) {
    return shards_[id.value].horizon.highest(shards_[id.value].committed);
  };
  SharedBytes body;
  if (homes_ != nullptr) body = CloseMark{highest(catalog_shard), highest(data_shard)}.encode();
  port::ReplicatorUpdate update;
  if (!shard.replicator->propose(now_, port::EntryType::barrier, std::move(body), update)) return false;
  carry_out(shard, std::move(update));
  apply_committed(shard);
  writer_.hurry();
  return true;
}

void Core::shut() {
  // The executor has stopped; only threads of callers are left, and they leave the token soon.
  while (work_.fetch_add(1, std::memory_order_acq_rel) != 0) {
    if (parts_.executor->callers_may_run()) std::this_thread::yield();
  }
  hold(Runner::stopped);
}

/// Under the token: lets go of machines and store. The writer and the checkpointer are idle, or their lanes
/// stopped.
void Core::shut_down() {
  for (auto& shard : shards_) {
    fail_everything(shard, Error(errc::closed));
    shard.transfer = {};
    shard.machine = nullptr;
    shard.queues = nullptr;
  }
  for (OrderGate* gate : gates()) {
    for (const auto& request : gate->take_all()) finish(request, Error(errc::closed));
  }
  end_handovers();
  calls_.clear();
  shut_ = true;
  closed_.store(true, std::memory_order_release);
  parts_.store.reset();
}

void Core::refuse_everything() {
  for (auto request = mailbox_.take(); request != nullptr;) {
    auto after = Mailbox::follow(*request);
    finish(request, Error(errc::closed));
    request = std::move(after);
  }
}

}  // namespace peerq::node
