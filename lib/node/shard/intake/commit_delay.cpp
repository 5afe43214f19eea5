#include "node/shard/intake/commit_delay.hpp"

#include <algorithm>
#include <utility>

namespace peerq::node {

void CommitDelay::note_latency(std::chrono::nanoseconds latency, bool is_loaded) noexcept {
  if (commit_time_.count() == 0) commit_time_ = latency;
  if (latency < commit_time_) {
    commit_time_ -= (commit_time_ - latency) / 4;
  } else if (!is_loaded) {
    commit_time_ += std::min(latency - commit_time_, commit_time_) / 32;
  }
}

void CommitDelay::note_arrival(SteadyTime now, bool is_send) noexcept {
  if (is_send && latecomers_) ++*latecomers_;
  if (expected_ == 0) return;
  --expected_;
  next_by_ = now + commit_time_ * 3 / 4;
}

/// The first expected request gets twice as long to arrive as each later one. The extra time covers applying
/// the previous entry and delivering its answers, before which no caller can send a new request.
void CommitDelay::end_step(SteadyTime now) noexcept {
  const std::size_t answered = std::exchange(answered_, 0);
  if (answered == 0) return;
  if (const auto late = std::exchange(latecomers_, std::nullopt)) judge(*late <= answered / 5);
  if (pause_left_ > 0) {
    --pause_left_;
    return;
  }
  awaited_ = expected_ = (now < until() ? expected_ : 0) + answered;
  next_by_ = now + commit_time_ * 3 / 2;
  if (!is_holding_) all_by_ = now + std::min(commit_time_ * 3, delay_max);
}

bool CommitDelay::holds(SteadyTime now) noexcept {
  end_step(now);
  if (expected_ != 0 && now < until()) return is_holding_ = true;
  if (!std::exchange(is_holding_, false)) return false;
  if (expected_ <= awaited_ / 4) {
    latecomers_ = 0;
  } else {
    judge(false);
  }
  return false;
}

void CommitDelay::judge(bool was_worth_it) noexcept {
  pause_ = was_worth_it ? pause_ / 2 : std::min(2 * pause_ + 1, pause_max);
  pause_left_ = was_worth_it ? 0 : pause_;
}

void CommitDelay::note_proposed() noexcept {
  answered_ = expected_ = 0;
  is_holding_ = false;
}

}  // namespace peerq::node
