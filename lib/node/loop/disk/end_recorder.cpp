#include "node/loop/disk/end_recorder.hpp"

#include <algorithm>
#include <chrono>

namespace peerq::node {
namespace {

constexpr auto rest_before_end_record = std::chrono::seconds(1);
/// Under load, the end is recorded only this often. Recording it costs one or two syncs, which compete with
/// the commits.
constexpr auto end_record_interval_max = std::chrono::seconds(10);

}  // namespace

EndRecorder::EndRecorder(const ShardServices& services, const Replica& replica) noexcept
    : services_(services),
      replica_(replica),
      is_enabled_(replica.persistence != Persistence::memory && services.context.store->log().records_end()) {
}

void EndRecorder::poll() {
  if (!is_enabled_) return;
  const SteadyTime now = services_.context.now;
  if (durable_ != replica_.durable) {
    durable_ = replica_.durable;
    at_rest_ = now + rest_before_end_record;
    at_latest_ = std::min(at_latest_, now + end_record_interval_max);
  }
  if (now >= next_deadline()) record();
}

SteadyTime EndRecorder::next_deadline() const noexcept {
  return is_recording_ || !services_.context.life.is_running() ? SteadyTime::never()
                                                               : std::min(at_rest_, at_latest_);
}

void EndRecorder::record() {
  at_rest_ = at_latest_ = SteadyTime::never();
  is_recording_ = true;
  services_.strand.offload(
      port::Lane::checkpoint, [log = &services_.context.store->log()] { return log->record_end(); },
      [this](const Result<void>& recorded) {
        is_recording_ = false;
        const Context& context = services_.context;
        if (recorded.error() == errc::storage_full) {
          at_latest_ = std::min(at_latest_, context.now + end_record_interval_max);
        } else if (!recorded) {
          context.life.fail(*context.observer, "log", recorded.error());
        }
      });
}

}  // namespace peerq::node
