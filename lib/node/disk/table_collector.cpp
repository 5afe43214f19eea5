// Tables that no shard uses any more, because another peer's state took their place or never came to its end:
// removed a part at a time, so that checkpoints have their turn in between.

#include "node/core.hpp"

namespace peerq::node {

namespace {

constexpr auto strip_retry = std::chrono::milliseconds(500);

}  // namespace

/// Also while a checkpoint waits for room: here is some.
void Core::consider_leftovers() {
  if (!tables_rest() || now_ < strip_at_ || is_failed() || closing_.load(std::memory_order_relaxed)) return;
  const auto shard = parts_.store->leftover();
  if (!shard) return leftovers_failed(shard.error());
  if (!*shard) {
    // A node that is alone gets nobody's state: it has none later either.
    if (homes_ == nullptr) strip_at_ = SteadyTime::never();
    return;
  }
  stripping_ = true;
  parts_.executor->post(port::Lane::checkpoint, [self = shared_from_this(), shard = **shard] {
    self->strip_result_ = self->parts_.store->strip(shard);
    self->strip_ready_.store(true, std::memory_order_release);
    self->run(Runner::core_lane, nullptr);
  });
}

void Core::take_stripped() {
  if (!stripping_ || !strip_ready_.exchange(false, std::memory_order_acquire)) return;
  stripping_ = false;
  progress_.fetch_add(1, std::memory_order_release);
  parts_.executor->wake(progress_);
  if (!strip_result_) leftovers_failed(strip_result_.error());
  refresh_usage();
}

/// They lie there until the next open; nobody needs them.
void Core::leftovers_failed(const Error& error) {
  if (error.code == errc::node_failed) return fail_node("state", error);
  strip_at_ = error.code == errc::storage_full ? now_ + strip_retry : SteadyTime::never();
  if (error.code != errc::storage_full)
    parts_.observer->log(LogLevel::warning, "cannot remove obsolete tables: " + error.text());
}

}  // namespace peerq::node
