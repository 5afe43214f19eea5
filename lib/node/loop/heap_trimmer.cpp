#include "node/loop/heap_trimmer.hpp"

#include <algorithm>
#include <chrono>

namespace peerq::node {
namespace {

/// The queues must stay small for this long, so that a workload which fills and drains them every few seconds
/// keeps its memory.
constexpr auto heap_watch_period = std::chrono::seconds(5);
/// Less than this is not worth blocking the allocations of the process.
constexpr std::size_t heap_surplus_min = std::size_t{16} << 20;

}  // namespace

void HeapTrimmer::poll() {
  const Context& context = services_.context;
  if (!context.life.is_running()) {
    period_end_ = SteadyTime::never();
    return;
  }
  const bool is_watching = period_end_ != SteadyTime::never();
  if (is_watching && context.now < period_end_) return;
  // A period with entries is followed by another, which sees the size that they have left.
  const LogIndex applied = replica_.machine->applied();
  period_end_ = applied != applied_ ? context.now + heap_watch_period : SteadyTime::never();
  if (!is_watching) return;
  applied_ = applied;
  end_period();
}

void HeapTrimmer::end_period() {
  const std::size_t recent = replica_.queues->take_peak_bytes();
  peak_bytes_ = std::max(peak_bytes_, recent);
  if (peak_bytes_ - recent < std::max(heap_surplus_min, recent)) return;
  peak_bytes_ = recent;
  services_.context.lanes().post(port::Lane::helper, Task([trim = services_.context.trim_heap] { trim(); }));
}

}  // namespace peerq::node
