#include "node/cluster/record_saver.hpp"

#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

constexpr auto record_retry_pause = std::chrono::seconds(10);

}  // namespace

void RecordSaver::poll() {
  if (context_.peer_record->is_saved() || context_.now < save_at_) return;
  if (context_.life.abandoned || context_.life.has_failed() || context_.life.closed) return;
  save_at_ = SteadyTime::never();
  catalog_.services.strand.offload(
      port::Lane::helper, [record = context_.peer_record] { return record->save(); },
      [this](const Result<void>& saved) { on_saved(saved.error()); });
}

void RecordSaver::on_saved(const Error& error) {
  const bool has_failed = error != errc::ok;
  save_at_ = has_failed ? context_.now + record_retry_pause : SteadyTime();
  if (std::exchange(has_failed_, has_failed) || !has_failed) return;
  context_.observer->log(
      LogLevel::warning,
      "cannot record the cluster's version and this peer's state, and will keep trying: " + error.text());
}

}  // namespace peerq::node
