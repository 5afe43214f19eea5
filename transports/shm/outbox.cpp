#include "outbox.hpp"

#include <array>
#include <limits>
#include <utility>

#include "peerq/port/framing.hpp"

namespace peerq::shm {

namespace {

/// A large frame is published in pieces, so that the reader and the writer copy in parallel.
constexpr std::size_t piece_bytes_max = 32 * 1024;
/// The writer copies this many bytes of queued frames, and leaves the rest to the loop's thread.
constexpr std::size_t favour_bytes_max = 256 * 1024;

constexpr std::array<std::byte, port::frame_alignment> zeros{};

std::size_t size_of(std::span<const SharedBytes> parts) noexcept {
  std::size_t size = 0;
  for (const SharedBytes& part : parts) size += part.size();
  return size;
}

constexpr std::size_t padded(std::size_t size) noexcept { return size + port::padding_of(size); }

}  // namespace

Result<void> Outbox::send(std::span<const SharedBytes> parts) {
  const std::size_t size = size_of(parts);
  if (size == 0) return Error(errc::invalid_argument, "cannot send an empty frame");

  Lock lock(mutex_);
  if (is_closed_) return errc::closed;
  if (!is_within_limits(size)) {
    fail(errc::slow_consumer);
    settle(lock);
    return errc::slow_consumer;
  }
  write_or_queue(std::span(&parts, 1), lock);
  return {};
}

bool Outbox::try_send_all(std::span<const std::vector<SharedBytes>> frames) {
  std::size_t total = 0;
  for (const auto& parts : frames) {
    const std::size_t size = size_of(parts);
    if (size == 0) return false;
    total += padded(size);
  }
  Lock lock(mutex_);
  if (is_closed_ || !is_within_limits(total)) return false;
  write_or_queue(frames, lock);
  return true;
}

bool Outbox::is_within_limits(std::size_t size) const noexcept {
  // Add instead of subtracting, because the rest of a partly written frame may already exceed the limit.
  return padded(size) + unsent_bytes() <= limits_.unsent_bytes_max &&
         size <= std::numeric_limits<std::uint32_t>::max();
}

template <class Parts>
void Outbox::write_or_queue(std::span<Parts> frames, Lock& lock) {
  if (pen_is_taken_ || !ring_ || !going_.empty() || !waiting_.empty()) {
    for (const auto& parts : frames) enqueue(waiting_, parts, {.left = padded(size_of(parts))});
    return;
  }
  pen_is_taken_ = true;
  lock.unlock();
  Outcome outcome = Outcome::written;
  Progress progress;
  for (; !frames.empty(); frames = frames.subspan(1)) {
    const std::size_t size = size_of(frames.front());
    progress = {.left = padded(size)};
    outcome = write(frames.front(), size, progress);
    if (outcome != Outcome::written) break;
  }
  publish();
  lock.lock();
  if (outcome == Outcome::corrupt) fail(ring_index_error());
  if (outcome == Outcome::no_room) {
    enqueue(going_, frames.front(), progress);
    for (const auto& parts : frames.subspan(1)) enqueue(going_, parts, {.left = padded(size_of(parts))});
  }
  write_waiting(lock);
  pen_is_taken_ = false;
  settle(lock);
}

void Outbox::enqueue(std::deque<Frame>& queue, std::span<const SharedBytes> parts, Progress progress) {
  queue.push_back({{parts.begin(), parts.end()}, size_of(parts), progress});
  unsent_ += progress.left;
  was_above_low_ |= unsent_bytes() > limits_.unsent_bytes_low;
}

Outbox::Outcome Outbox::write(std::span<const SharedBytes> parts, std::size_t size, Progress& progress) {
  const auto head = port::frame_head(size);
  while (progress.piece != parts.size() + 2) {
    Bytes rest = head;
    if (progress.piece > parts.size()) {
      rest = Bytes(zeros).first(port::padding_of(size));
    } else if (progress.piece != 0) {
      rest = parts[progress.piece - 1].bytes();
    }
    rest = rest.subspan(progress.offset);
    const auto room = ring_->room(std::min(rest.size(), piece_bytes_max));
    if (!room) return Outcome::corrupt;
    const std::size_t count = std::min({rest.size(), *room, piece_bytes_max});
    ring_->write(rest.first(count));
    unpublished_ += count;
    if (progress.piece != 0) progress.left -= count;
    progress.offset += count;
    if (count == rest.size()) progress = {progress.piece + 1, 0, progress.left};
    if (unpublished_ >= piece_bytes_max) publish();
    if (count < rest.size() && count == *room) return Outcome::no_room;
  }
  return Outcome::written;
}

void Outbox::publish() {
  if (std::exchange(unpublished_, 0) != 0 && ring_->publish()) wire_->wake_other();
}

/// Writes many frames per lock acquisition, to reduce contention with senders.
Outbox::Outcome Outbox::write_going(std::size_t& written) {
  Outcome outcome = Outcome::written;
  const std::size_t enough = written + piece_bytes_max;
  while (outcome == Outcome::written && !going_.empty() && written < enough) {
    Frame& frame = going_.front();
    const std::size_t left = frame.progress.left;
    outcome = write(frame.parts, frame.size, frame.progress);
    written += left - frame.progress.left;
    if (outcome == Outcome::written) going_.pop_front();
  }
  publish();
  return outcome;
}

void Outbox::write_waiting(Lock& lock) {
  std::size_t written = 0;
  while (!is_ended_) {
    if (going_.empty()) going_.swap(waiting_);
    if (going_.empty()) return;
    if (written > favour_bytes_max) {
      news_ |= unfinished;
      return;
    }
    const std::size_t before = written;
    lock.unlock();
    const Outcome outcome = write_going(written);
    lock.lock();
    if (is_ended_) return;
    unsent_ -= written - before;
    if (outcome == Outcome::corrupt) return fail(ring_index_error());
    // No write can succeed until the reader has freed space, and then it wakes this side.
    if (outcome == Outcome::no_room && ring_->wait_for_room()) return;
  }
}

void Outbox::fail(Error why) {
  if (failure_.code == errc::ok) failure_ = std::move(why);
  is_closed_ = true;
  news_ |= failed;
}

/// Does not allocate after `end`, because destructors call it and a connection must never stay half ended.
void Outbox::settle(Lock& lock) {
  std::shared_ptr<const Wire> unused;
  bool drops_frames = false;
  if (is_ended_) {
    news_ = nothing;
    unsent_ = 0;
    drops_frames = !std::exchange(pen_is_taken_, true);  // kept, so that no other thread uses the queues
    if (drops_frames) {
      ring_.reset();
      unused.swap(wire_);
    }
  } else {
    if (is_closed_ && !pen_is_taken_ && going_.empty() && waiting_.empty()) news_ |= everything_sent;
    if (was_above_low_ && unsent_bytes() <= limits_.unsent_bytes_low) {
      was_above_low_ = false;
      news_ |= writable;
    }
  }
  const unsigned news = std::exchange(news_, nothing);
  lock.unlock();
  if (drops_frames) {
    going_.clear();
    waiting_.clear();
  }
  if (news != nothing && told_.fetch_or(news) == nothing) call_();
}

void Outbox::close() {
  Lock lock(mutex_);
  is_closed_ = true;
  settle(lock);
}

void Outbox::open(std::shared_ptr<const Wire> wire) {
  {
    const Lock lock(mutex_);
    wire_ = std::move(wire);
    ring_.emplace(wire_->outgoing);
  }
  flush();
}

bool Outbox::flush() {
  Lock lock(mutex_);
  if (pen_is_taken_ || !ring_ || (going_.empty() && waiting_.empty())) return false;
  const std::size_t before = unsent_bytes();
  pen_is_taken_ = true;
  write_waiting(lock);
  pen_is_taken_ = false;
  const bool has_written = unsent_bytes() != before;
  settle(lock);
  return has_written;
}

Error Outbox::failure() {
  const Lock lock(mutex_);
  return failure_;
}

void Outbox::end() {
  Lock lock(mutex_);
  is_closed_ = is_ended_ = true;
  if (ring_) ring_->close();
  settle(lock);
}

}  // namespace peerq::shm
