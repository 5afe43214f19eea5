#include "node/scheduler/disk_health.hpp"

#include <algorithm>

#include "peerq/base/assert.hpp"

namespace peerq::node {
namespace {

constexpr auto averaging_period = std::chrono::seconds(1);
constexpr unsigned recovery_periods = 10;
/// A peer forgets its measurements after this long without a commit. Otherwise an idle disk could count as
/// slow for ever, because only commits can show that it has recovered.
constexpr auto speed_memory = std::chrono::minutes(5);
/// How long `DiskCondition::is_low` stays true after the disk last lacked room.
constexpr auto low_recovery_time = std::chrono::seconds(10);
/// A refused request keeps `DiskCondition::is_low` true for at most this long, because the request may be too
/// large even for an empty disk.
constexpr auto refusal_memory = std::chrono::minutes(10);

}  // namespace

void DiskHealth::note_commit(SteadyTime began, SteadyTime ended) {
  const std::lock_guard lock(mutex_);
  if (began >= speed_.period_end + speed_memory) speed_ = {};
  speed_.sum += ended - began;
  ++speed_.commits;
  if (ended < speed_.period_end) return;
  std::shift_left(speed_.averages.begin(), speed_.averages.end(), 1);
  speed_.averages.back() = std::chrono::duration_cast<Milliseconds>(speed_.sum / speed_.commits);
  speed_.sum = {};
  speed_.commits = 0;
  speed_.period_end = ended + averaging_period;
  if (std::ranges::min(speed_.averages) >= slow_write_min) {
    speed_.slow_periods = recovery_periods;
  } else if (speed_.slow_periods > 0) {
    --speed_.slow_periods;
  }
}

void DiskHealth::note_refusal(SteadyTime now, std::uint64_t bytes, bool is_full) {
  const std::lock_guard lock(mutex_);
  ++refusals_;
  if (is_full) return;
  refused_bytes_ = now < low_until_ ? std::max(refused_bytes_, bytes) : bytes;
  refused_at_ = now;
  low_until_ = now + low_recovery_time;
}

/// `DiskCondition::is_low` stays true until the disk has room for twice the size of the refused request. This
/// margin keeps the state from flapping, because the free space changes with each checkpoint.
void DiskHealth::note_room(SteadyTime now, std::uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  if (now < low_until_ && bytes / 2 < refused_bytes_ && now < refused_at_ + refusal_memory)
    low_until_ = std::max(low_until_, now + low_recovery_time);
}

DiskCondition DiskHealth::condition(SteadyTime now) const {
  const std::lock_guard lock(mutex_);
  DiskCondition out{.is_low = now < low_until_, .refusals = refusals_};
  if (now >= speed_.period_end + speed_memory) return out;
  out.best_write = std::ranges::min(speed_.averages);
  out.worst_write = std::ranges::max(speed_.averages);
  out.is_slow = speed_.slow_periods > 0;
  PEERQ_ASSERT(out.is_slow || out.best_write < slow_write_min);
  return out;
}

}  // namespace peerq::node
