#include "send_queue.hpp"

#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::tcp {

namespace {

/// A frame that follows a write this closely is likely to be followed by more, which the loop writes in
/// batches.
constexpr auto stream_gap = std::chrono::microseconds(10);

}  // namespace

template <class Frames>
SendQueue::Action SendQueue::push_frames(const Frames& frames) {
  std::size_t size = 0;
  for (const auto& parts : frames) size += port::size_of(parts);
  const std::lock_guard lock(mutex_);
  if (refuses_frames_) return Action::refuse;
  const std::size_t unsent = unsent_bytes() + size;
  if (unsent > limits_.unsent_bytes_max) {
    refuses_frames_ = true;
    return Action::overflow;
  }
  const std::size_t previous_end = incoming_.end_position();
  try {
    for (const auto& parts : frames) incoming_.push(parts, port::size_of(parts));
  } catch (...) {
    incoming_.truncate(previous_end);
    throw;
  }
  unsent_bytes_.store(unsent, std::memory_order_relaxed);
  if (unsent > limits_.unsent_bytes_low) was_above_low_ = true;
  if (!is_open_ || has_writer_) return Action::none;
  PEERQ_ASSERT(outgoing_.empty());
  has_writer_ = true;
  if (std::chrono::steady_clock::now() - last_write_ < stream_gap) return Action::write_on_loop;
  is_direct_ = true;
  std::swap(incoming_, outgoing_);
  return Action::write_now;
}

SendQueue::Action SendQueue::push(std::span<const SharedBytes> parts) {
  return push_frames(std::array{parts});
}

SendQueue::Action SendQueue::push_all(std::span<const std::vector<SharedBytes>> frames) {
  return push_frames(frames);
}

void SendQueue::open() {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(!is_open_ && !has_writer_);
  is_open_ = has_writer_ = true;
}

bool SendQueue::try_become_writer() {
  const std::lock_guard lock(mutex_);
  return !std::exchange(has_writer_, true);
}

bool SendQueue::close() {
  const std::lock_guard lock(mutex_);
  if (refuses_frames_) return false;
  refuses_frames_ = is_closing_ = true;
  return true;
}

/// A sender that is writing drops `outgoing_` itself afterwards.
std::array<FrameQueue, 2> SendQueue::discard() {
  const std::lock_guard lock(mutex_);
  refuses_frames_ = is_discarded_ = true;
  unsent_bytes_.store(0);
  return {std::exchange(incoming_, {}), is_direct_ ? FrameQueue() : std::exchange(outgoing_, {})};
}

bool SendQueue::end_direct_write(const IoResult& step) {
  FrameQueue dropped;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(has_writer_ && is_direct_);
  is_direct_ = false;
  if (is_discarded_) {
    std::swap(dropped, outgoing_);
    return false;
  }
  PEERQ_ASSERT(step.count <= unsent_bytes());
  unsent_bytes_.fetch_sub(step.count, std::memory_order_relaxed);
  const bool is_drained = step.state == IoResult::State::done && outgoing_.empty() && incoming_.empty();
  if (!is_drained || is_closing_ || was_above_low_) return true;
  has_writer_ = false;
  last_write_ = std::chrono::steady_clock::now();
  return false;
}

SendQueue::Progress SendQueue::end_loop_write(const IoResult& step) {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(has_writer_ && !is_direct_ && !is_discarded_);
  PEERQ_ASSERT(step.count <= unsent_bytes());
  const std::size_t unsent = unsent_bytes_.fetch_sub(step.count, std::memory_order_relaxed) - step.count;
  const bool is_writable_again = unsent <= limits_.unsent_bytes_low && std::exchange(was_above_low_, false);
  if (step.state != IoResult::State::done || !outgoing_.empty())
    return {.is_writable_again = is_writable_again};
  std::swap(incoming_, outgoing_);
  const bool is_idle = outgoing_.empty();
  if (is_idle) {
    has_writer_ = false;
    last_write_ = std::chrono::steady_clock::now();
  }
  return {.is_writable_again = is_writable_again, .is_idle = is_idle, .is_closing = is_closing_};
}

}  // namespace peerq::tcp
