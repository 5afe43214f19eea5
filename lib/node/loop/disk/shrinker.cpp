#include "node/loop/disk/shrinker.hpp"

#include <algorithm>
#include <chrono>
#include <string>

namespace peerq::node {
namespace {

/// How long the load is measured. The period is long enough that a workload which fills and drains its queues
/// every few seconds does not look idle.
constexpr auto shrink_watch_period = std::chrono::seconds(10);
/// The store shrinks only if its surplus is at least this many times the load. The load is the number of
/// bytes that were written or freed during the measuring period.
constexpr std::uint64_t surplus_per_load = 4;
/// The first step of a shrink waits this long, so that the shards can ask for the table lock first and write
/// their checkpoints.
constexpr auto shrink_start_delay = std::chrono::milliseconds(200);
/// The pause between two steps, which leaves the disk and the table lock to the shards.
constexpr auto shrink_step_pause = std::chrono::milliseconds(5);
constexpr Milliseconds shrink_backoff_min{20};
constexpr Milliseconds shrink_backoff_max{20'000};

}  // namespace

void Shrinker::poll() {
  const Context& context = services_.context;
  if (phase_ == Phase::disabled || !context.life.is_running()) {
    due_at_ = SteadyTime::never();
    return;
  }
  if (phase_ == Phase::idle) {
    residue_ = std::min(residue_, services_.storage.surplus());
    if (services_.storage.await_surplus(2 * residue_)) watch();
  }
  if (context.now < due_at_) return;
  if (phase_ == Phase::watching) {
    decide();
  } else {
    step();
  }
}

void Shrinker::watch() {
  phase_ = Phase::watching;
  start_ = services_.context.store->surplus();
  due_at_ = services_.context.now + shrink_watch_period;
}

void Shrinker::decide() {
  services_.storage.refresh();
  const port::StoreSurplus now = services_.context.store->surplus();
  const std::uint64_t change = std::max(now.bytes, start_.bytes) - std::min(now.bytes, start_.bytes);
  const std::uint64_t load = std::max(now.logged_bytes - start_.logged_bytes, change);
  if (now.bytes == 0 || load > now.bytes / surplus_per_load) {
    phase_ = Phase::idle;
    due_at_ = SteadyTime::never();
    return services_.strand.run_again();
  }
  phase_ = Phase::shrinking;
  start_ = now;
  due_at_ = services_.context.now + shrink_start_delay;
  services_.context.store->begin_shrink();
  services_.storage.request_checkpoints();
}

void Shrinker::step() {
  if (!services_.tables.try_lock(data_shard)) return;
  due_at_ = SteadyTime::never();
  services_.strand.offload(
      port::Lane::checkpoint, [store = services_.context.store.get()] { return store->shrink(); },
      [this](const Result<port::ShrinkProgress>& progress) {
        if (progress) {
          stepped(*progress);
        } else {
          failed(progress.error());
        }
        services_.tables.unlock(!progress || *progress != port::ShrinkProgress::blocked);
      });
}

void Shrinker::stepped(port::ShrinkProgress progress) {
  if (progress == port::ShrinkProgress::blocked) return pause();
  backoff_ = {};
  services_.storage.refresh();
  if (progress == port::ShrinkProgress::advanced) {
    due_at_ = services_.context.now + shrink_step_pause;
    return;
  }
  phase_ = Phase::idle;
  // If the shrink returned less than a quarter of the original surplus, an early second shrink would be
  // futile. Record the remainder in `residue_`, which delays the next shrink. If the shrink returned more, do
  // not delay the next one, because the remainder may be new space that was freed meanwhile.
  const std::uint64_t left = std::min(services_.storage.surplus(), start_.bytes);
  residue_ = left > start_.bytes - start_.bytes / 4 ? left : 0;
  services_.context.observer->counter("disk.shrinks", 1);
}

void Shrinker::pause() {
  backoff_ = std::clamp(2 * backoff_, shrink_backoff_min, shrink_backoff_max);
  due_at_ = services_.context.now + backoff_;
}

void Shrinker::failed(const Error& error) {
  if (error == errc::node_failed) return services_.context.fail_node(error);
  const bool is_lasting = error == errc::corrupt || error == errc::not_supported;
  if (is_lasting || backoff_ == Milliseconds(0)) {
    services_.context.observer->log(LogLevel::warning,
                                    std::string("cannot return disk space ") +
                                        (is_lasting ? "until the next open: " : "for now: ") + error.text());
  }
  if (!is_lasting) return pause();
  phase_ = Phase::disabled;
}

}  // namespace peerq::node
