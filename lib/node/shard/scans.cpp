#include "node/shard/scans.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

/// The time from the start of one slice to the start of the next slice.
constexpr auto slice_interval = std::chrono::microseconds(500);

}  // namespace

void Scans::start(Scan kind, Slice slice) {
  slices_.insert_or_assign(kind, std::move(slice));
  advance(kind);
}

void Scans::advance(Scan kind) {
  const auto scan = slices_.find(kind);
  if (scan == slices_.end()) return;
  if (scan->second() == ScanProgress::finished) slices_.erase(scan);
  schedule();
}

void Scans::finish(Scan kind) {
  while (is_running(kind)) advance(kind);
}

void Scans::cancel(Scan kind) {
  if (slices_.erase(kind) != 0) schedule();
}

void Scans::cancel_all() {
  slices_.clear();
  schedule();
}

void Scans::defer_until(SteadyTime at) {
  deferred_until_ = at;
  schedule();
}

void Scans::end_deferral() {
  if (context_.now < deferred_until_) defer_until(context_.now);
}

void Scans::run() {
  for (auto next = slices_.begin(); next != slices_.end();) {
    const Scan kind = next->first;
    ++next;
    if (!is_deferred(kind)) advance(kind);
  }
}

bool Scans::is_deferred(Scan kind) const noexcept {
  const bool reads_all_queues = kind == Scan::queues || kind == Scan::configurations || kind == Scan::windows;
  return reads_all_queues && context_.now < deferred_until_;
}

void Scans::schedule() {
  next_at_ = SteadyTime::never();
  for (const auto& [kind, slice] : slices_)
    next_at_ = std::min(next_at_, is_deferred(kind) ? deferred_until_ : context_.now + slice_interval);
}

}  // namespace peerq::node
