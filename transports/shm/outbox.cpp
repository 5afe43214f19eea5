#include "outbox.hpp"

#include <array>
#include <limits>
#include <new>
#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::shm {

namespace {

/// A large frame is published in pieces, so that the reader and the writer copy in parallel.
constexpr std::size_t piece_bytes_max = 32 * 1024;
/// The writer copies this many bytes of queued frames, and leaves the rest to the loop's thread.
constexpr std::size_t flush_bytes_max = 256 * 1024;
/// An idle ring keeps the pages of fewer bytes than this.
constexpr std::uint64_t trim_bytes_min = 32 * 1024;

constexpr std::array<std::byte, port::frame_alignment> zeros{};

constexpr std::size_t padded(std::size_t size) noexcept { return size + port::padding_of(size); }

}  // namespace

Result<void> Outbox::send(std::span<const SharedBytes> parts) {
  const std::size_t size = port::size_of(parts);
  if (size == 0) return Error(errc::invalid_argument, "cannot send an empty frame");

  Lock lock(mutex_);
  if (is_closed_) return errc::closed;
  if (!is_within_limits(size)) {
    fail(errc::slow_consumer);
    unlock_and_notify(lock);
    return errc::slow_consumer;
  }
  write_or_queue(std::span(&parts, 1), lock);
  return {};
}

bool Outbox::try_send_all(std::span<const std::vector<SharedBytes>> frames) {
  std::size_t total = 0;
  for (const auto& parts : frames) {
    const std::size_t size = port::size_of(parts);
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
  if (has_writer_ || !ring_ || !writing_.empty() || !waiting_.empty()) {
    for (const auto& parts : frames) enqueue(waiting_, parts, {.left = padded(port::size_of(parts))});
    return;
  }
  PEERQ_ASSERT(unsent_bytes() == 0 && unpublished_ == 0);
  has_writer_ = true;
  lock.unlock();
  Outcome outcome = Outcome::written;
  Progress progress;
  for (; !frames.empty(); frames = frames.subspan(1)) {
    const std::size_t size = port::size_of(frames.front());
    progress = {.left = padded(size)};
    outcome = write(frames.front(), size, progress);
    if (outcome != Outcome::written) break;
  }
  publish();
  lock.lock();
  try {
    if (outcome == Outcome::corrupt) fail(ring_index_error());
    if (outcome == Outcome::ring_full) {
      enqueue(writing_, frames.front(), progress);
      for (const auto& parts : frames.subspan(1))
        enqueue(writing_, parts, {.left = padded(port::size_of(parts))});
    }
    write_queued(lock);
  } catch (const std::bad_alloc&) {
    abort_writing(lock);
    throw;
  }
  has_writer_ = false;
  unlock_and_notify(lock);
}

/// The ring may end in the middle of a frame, so nothing more may be written to it.
void Outbox::abort_writing(Lock& lock) {
  ring_.reset();
  fail(errc::unreachable);
  has_writer_ = false;
  unlock_and_notify(lock);
}

void Outbox::enqueue(std::deque<Frame>& queue, std::span<const SharedBytes> parts, Progress progress) {
  queue.push_back({{parts.begin(), parts.end()}, port::size_of(parts), progress});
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
    const auto space = ring_->free_space(std::min(rest.size(), piece_bytes_max));
    if (!space) return Outcome::corrupt;
    const std::size_t count = std::min({rest.size(), *space, piece_bytes_max});
    ring_->write(rest.first(count));
    unpublished_ += count;
    if (progress.piece != 0) progress.left -= count;
    progress.offset += count;
    if (count == rest.size()) progress = {progress.piece + 1, 0, progress.left};
    if (unpublished_ >= piece_bytes_max) publish();
    if (count < rest.size() && count == *space) return Outcome::ring_full;
  }
  return Outcome::written;
}

void Outbox::publish() {
  if (std::exchange(unpublished_, 0) != 0 && ring_->publish()) channel_->wake_remote();
}

/// Writes many frames per lock acquisition, to reduce contention with senders.
Outbox::Outcome Outbox::write_batch(std::size_t& written) {
  Outcome outcome = Outcome::written;
  const std::size_t batch_end = written + piece_bytes_max;
  while (outcome == Outcome::written && !writing_.empty() && written < batch_end) {
    Frame& frame = writing_.front();
    const std::size_t left = frame.progress.left;
    outcome = write(frame.parts, frame.size, frame.progress);
    written += left - frame.progress.left;
    if (outcome == Outcome::written) writing_.pop_front();
  }
  publish();
  return outcome;
}

void Outbox::write_queued(Lock& lock) {
  PEERQ_ASSERT(has_writer_);
  std::size_t written = 0;
  while (!is_ended_) {
    if (writing_.empty()) writing_.swap(waiting_);
    if (writing_.empty()) return;
    if (written > flush_bytes_max) {
      new_events_ |= needs_flush;
      return;
    }
    const std::size_t before = written;
    lock.unlock();
    const Outcome outcome = write_batch(written);
    lock.lock();
    if (is_ended_) return;
    PEERQ_ASSERT(written - before <= unsent_bytes());
    unsent_ -= written - before;
    if (outcome == Outcome::corrupt) return fail(ring_index_error());
    // No write can succeed until the reader has freed space, and then it wakes this side.
    if (outcome == Outcome::ring_full && ring_->wait_for_space()) return;
  }
}

void Outbox::fail(Error why) {
  if (failure_.code == errc::ok) failure_ = std::move(why);
  is_closed_ = true;
  new_events_ |= failed;
}

/// Does not allocate after `end`, because destructors call it and a connection must never stay half ended.
void Outbox::unlock_and_notify(Lock& lock) {
  std::shared_ptr<const Channel> unused;
  bool drops_frames = false;
  if (is_ended_) {
    new_events_ = none;
    unsent_ = 0;
    drops_frames = !std::exchange(has_writer_, true);  // kept, so that no other thread uses the queues
    if (drops_frames) {
      ring_.reset();
      unused.swap(channel_);
    }
  } else {
    if (is_closed_ && !has_writer_ && writing_.empty() && waiting_.empty()) new_events_ |= drained;
    if (was_above_low_ && unsent_bytes() <= limits_.unsent_bytes_low) {
      was_above_low_ = false;
      new_events_ |= writable;
    }
    if (!awaits_trim_ && !has_writer_ && ring_ && ring_->written() - written_at_trim_ >= trim_bytes_min) {
      awaits_trim_ = true;
      new_events_ |= needs_trim;
    }
  }
  const unsigned events = std::exchange(new_events_, none);
  lock.unlock();
  if (drops_frames) {
    writing_.clear();
    waiting_.clear();
  }
  if (events != none && pending_events_.fetch_or(events) == none) notify_();
}

void Outbox::close() {
  Lock lock(mutex_);
  is_closed_ = true;
  unlock_and_notify(lock);
}

void Outbox::open(std::shared_ptr<const Channel> channel) {
  {
    const Lock lock(mutex_);
    PEERQ_ASSERT(channel_ == nullptr && !is_ended_);
    channel_ = std::move(channel);
    ring_.emplace(channel_->outgoing);
  }
  flush();
}

bool Outbox::flush() {
  Lock lock(mutex_);
  if (has_writer_ || !ring_ || (writing_.empty() && waiting_.empty())) return false;
  const std::size_t before = unsent_bytes();
  has_writer_ = true;
  write_queued(lock);
  has_writer_ = false;
  const bool has_written = unsent_bytes() != before;
  unlock_and_notify(lock);
  return has_written;
}

/// The lock keeps senders out of the ring while its pages are released.
bool Outbox::trim() {
  const Lock lock(mutex_);
  PEERQ_ASSERT(awaits_trim_);
  if (is_closed_) return true;
  if (has_writer_) return false;
  const std::uint64_t recent = ring_->written() - std::exchange(written_at_trim_, ring_->written());
  const Ring& ring = channel_->outgoing;
  if (recent >= trim_bytes_min || ring_->free_space(ring.size) != ring.size) return false;
  release_pages(ring);
  awaits_trim_ = false;
  return true;
}

Error Outbox::failure() {
  const Lock lock(mutex_);
  return failure_;
}

void Outbox::end() {
  Lock lock(mutex_);
  is_closed_ = is_ended_ = true;
  if (ring_) ring_->close();
  unlock_and_notify(lock);
}

}  // namespace peerq::shm
