// Checkpoints: set the delta aside (core), write it (checkpoint lane), switch to it (core), then let the log
// forget. One at a time in the whole node. Never in another order: the log is trimmed only after the state is
// durable.

#include <utility>

#include "node/core.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {

namespace {

constexpr std::size_t log_bytes_max = 64 * 1024 * 1024;
constexpr auto checkpoint_retry = std::chrono::milliseconds(500);

}  // namespace

void Core::consider_checkpoints() {
  const bool held_up = std::exchange(awaits_log_, nullptr) != nullptr;
  begin_due_checkpoint();
  if (held_up && awaits_log_ == nullptr)
    work_.fetch_add(1, std::memory_order_relaxed);  // what waited has a step
}

void Core::begin_due_checkpoint() {
  if (abandoned_ || is_failed() || marked_clean_) return;
  if (retry_checkpoint_at_ <= now_) {
    retry_checkpoint_at_ = SteadyTime::never();
    return post_checkpoint();
  }
  if (checkpointed_ != nullptr || checkpoints_failed_) return;
  for (auto& shard : shards_) {
    if (shard.keep == Keep::memory || shard.is_stopped() || shard.transfer.installed) continue;
    const bool is_short = !accepts_sends() || shard.pressed;
    if (!shard.changed && !final_ && !is_short) continue;
    const bool pressed = is_short && shard.log_bytes > 0;
    // An interval shard is ahead of its log: a small one would make the writer sync without a pause.
    const bool may_be_small = shard.reclaims && shard.keep == Keep::durable;
    const bool is_due =
        shard.machine->checkpoint_due() || (may_be_small && shard.machine->small_checkpoint_due());
    if (!is_due && shard.log_bytes < log_bytes_max && !pressed && !final_) {
      shard.changed = shard.pressed = false;
      continue;
    }
    if (begin_checkpoint(shard)) return;
  }
  // Lets a peer that crashes check logins without a leader. It comes last, so it cannot starve other shards.
  Shard& catalog = shard(catalog_shard);
  if (catalog.access_changed && !catalog.is_stopped() && !catalog.transfer.installed)
    begin_checkpoint(catalog);
}

bool Core::begin_checkpoint(Shard& shard) {
  if (shard.durable < shard.machine->applied()) {
    // Acknowledged before it was written: a checkpoint never holds more than the durable log.
    awaits_log_ = &shard;
    writer_.hurry();
    return false;
  }
  shard.log_bytes = shard.under_way_bytes;  // these are for the next one
  shard.access_changed = false;
  if (!shard.machine->freeze(shard.durable)) return false;
  checkpointed_ = &shard;
  post_checkpoint();
  return true;
}

void Core::post_checkpoint() {
  parts_.executor->post(port::Lane::checkpoint,
                        [self = shared_from_this(), machine = checkpointed_->machine] {
                          self->checkpoint_result_ = machine->write_checkpoint();  // durable:
                          self->checkpoint_ready_.store(true, std::memory_order_release);
                          self->run(Runner::core_lane, nullptr);
                        });
}

/// For a node that ends at once or failed: a checkpoint that waits for room waits for nothing now.
void Core::give_up_checkpoint() {
  if (retry_checkpoint_at_ == SteadyTime::never()) return;
  retry_checkpoint_at_ = SteadyTime::never();
  checkpointed_ = nullptr;
}

void Core::take_checkpoint() {
  if (!checkpoint_ready_.exchange(false, std::memory_order_acquire)) return;
  Shard& shard = *checkpointed_;
  progress_.fetch_add(1, std::memory_order_release);
  parts_.executor->wake(progress_);
  for (auto& each : shards_) each.due_known = false;  // reclaiming may have waited for this
  if (!checkpoint_result_) {
    const Error error = checkpoint_result_.error();
    parts_.observer->event(NodeEvent::checkpoint_failed, shard.name, 1);
    if (error.code == errc::storage_full && !closing_.load(std::memory_order_relaxed)) {
      // What was set aside stays so; room may come.
      retry_checkpoint_at_ = now_ + checkpoint_retry;
      return set_accepts_sends(false);
    }
    checkpointed_ = nullptr;
    if (error.code == errc::node_failed) return fail_node("state", error);
    if (error.code != errc::storage_full) return stop_shard(shard, error);
    checkpoints_failed_ = true;
    return;
  }
  checkpointed_ = nullptr;
  auto written = shard.machine->finish_checkpoint();
  if (!written) return stop_shard(shard, written.error());
  parts_.observer->event(NodeEvent::checkpoint_done, shard.name, 1);
  shard.saved = {.index = written->index,
                 .term = written->term,
                 .configuration_index = written->configuration_index,
                 .configuration = std::move(written->configuration)};
  trim_log(shard);
  if (std::exchange(shard.pressed, false) || final_ || !accepts_sends()) writer_.hurry();
  refresh_usage();
}

}  // namespace peerq::node
