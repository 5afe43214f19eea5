#pragma once
// A ring buffer in memory that an untrusted process can overwrite at any time. Each remote index is read
// once, validated, and then used from a local copy. This side never reads back what it wrote, and parses
// bytes only after copying them out. No operation blocks.
//
// To sleep, a side sets its flag and then checks the remote index again. The other side updates that index
// and then checks the flag. All four steps are sequentially consistent, so no wake-up is lost.

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>

#include "layout.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"

namespace peerq::shm {

/// The location of a ring. The size is a validated local copy, and is never read from shared memory.
struct Ring {
  RingHeader* head = nullptr;
  std::byte* bytes = nullptr;
  std::size_t size = 0;
};

/// The error for an invalid index from the remote side.
inline Error ring_index_error() {
  return {errc::shm_corrupt, "a ring index in shared memory is out of range"};
}

/// The sending end. **Thread** one at a time.
class RingWriter {
 public:
  explicit RingWriter(const Ring& ring) noexcept : ring_(ring) {}

  /// Returns the number of free bytes, or nothing if the reader's index is invalid. That index is reloaded
  /// only if fewer than `wanted` bytes are known to be free.
  std::optional<std::size_t> free_space(std::size_t wanted) noexcept {
    if (ring_.size - (written_ - read_seen_) < wanted && !load_read_index()) return std::nullopt;
    return ring_.size - (written_ - read_seen_);
  }

  /// Appends bytes, which must fit. The reader sees them after `publish`.
  void write(Bytes bytes) noexcept {
    if (bytes.empty()) return;
    PEERQ_ASSERT(bytes.size() <= ring_.size - (written_ - read_seen_));
    const std::size_t at = written_ & (ring_.size - 1);
    const std::size_t before_end = std::min(bytes.size(), ring_.size - at);
    std::memcpy(ring_.bytes + at, bytes.data(), before_end);
    if (before_end != bytes.size()) {
      std::memcpy(ring_.bytes, bytes.data() + before_end, bytes.size() - before_end);
    }
    written_ += bytes.size();
  }

  /// Makes the written bytes visible. Returns whether the reader is asleep and must be woken.
  [[nodiscard]] bool publish() noexcept {
    ring_.head->written.store(written_);
    return ring_.head->reader_sleeps.load() != 0 && ring_.head->reader_sleeps.exchange(0) != 0;
  }

  /// Requests a wake-up for when half of the ring is free. Returns false if it already is, or if the reader's
  /// index is invalid; `free_space` distinguishes the two.
  [[nodiscard]] bool wait_for_space() noexcept {
    ring_.head->writer_waits.store(1);
    if (load_read_index() && ring_.size - (written_ - read_seen_) < ring_.size / 2) return true;
    ring_.head->writer_waits.store(0, std::memory_order_relaxed);
    return false;
  }

  /// The total number of bytes written.
  std::uint64_t written() const noexcept { return written_; }

  /// Marks an orderly end of the stream.
  void close() noexcept { ring_.head->closed.store(1); }

 private:
  bool load_read_index() noexcept {
    const std::uint64_t read = ring_.head->read.load();
    // A valid index lies between its previous value and `written_`. Comparing differences allows for
    // wraparound.
    if (written_ - read > written_ - read_seen_) return false;
    read_seen_ = read;
    return true;
  }

  Ring ring_;
  std::uint64_t written_ = 0;
  /// The last valid index of the reader. `written_ - read_seen_` is at most the ring size, whatever the
  /// shared memory contains.
  std::uint64_t read_seen_ = 0;
};

/// The receiving end. **Thread** one at a time.
class RingReader {
 public:
  explicit RingReader(const Ring& ring) noexcept : ring_(ring) {}

  /// Returns the number of readable bytes, or nothing if the writer's index is invalid.
  std::optional<std::size_t> available() noexcept {
    if (!is_frozen_) {
      const std::uint64_t written = ring_.head->written.load(std::memory_order_acquire);
      if (written - read_ > ring_.size || written - read_ < written_seen_ - read_) return std::nullopt;
      written_seen_ = written;
    }
    return written_seen_ - read_;
  }

  /// Copies the next bytes, which must be available. The remote side can change them between two calls.
  void peek(std::span<std::byte> to) const noexcept {
    if (to.empty()) return;
    PEERQ_ASSERT(to.size() <= written_seen_ - read_);
    const std::size_t at = read_ & (ring_.size - 1);
    const std::size_t before_end = std::min(to.size(), ring_.size - at);
    std::memcpy(to.data(), ring_.bytes + at, before_end);
    if (before_end != to.size()) std::memcpy(to.data() + before_end, ring_.bytes, to.size() - before_end);
  }

  /// Copies the next bytes as `peek` does, and consumes them. Returns whether the writer is waiting for space
  /// and must be woken.
  [[nodiscard]] bool read(std::span<std::byte> to) noexcept {
    peek(to);
    read_ += to.size();
    ring_.head->read.store(read_);
    if (ring_.head->writer_waits.load() == 0 || written_seen_ - read_ > ring_.size / 2) return false;
    return ring_.head->writer_waits.exchange(0) != 0;
  }

  /// Requests a wake-up for when data arrives. Returns false if the writer's index has already moved;
  /// `available` then validates it.
  [[nodiscard]] bool sleep() noexcept {
    ring_.head->reader_sleeps.store(1);
    if (ring_.head->written.load() == read_) return true;
    wake();
    return false;
  }

  /// Withdraws that request, because the ring is being polled.
  void wake() noexcept { ring_.head->reader_sleeps.store(0, std::memory_order_relaxed); }

  /// Ignores all later writes; call it when the remote side has disconnected. Returns whether that side
  /// closed the ring, or nothing if its index is invalid.
  std::optional<bool> freeze() noexcept {
    if (!available()) return std::nullopt;
    is_frozen_ = true;
    return ring_.head->closed.load(std::memory_order_acquire) != 0;
  }

 private:
  Ring ring_;
  std::uint64_t read_ = 0;
  /// The last valid index of the writer. `written_seen_ - read_` is at most the ring size, whatever the
  /// shared memory contains.
  std::uint64_t written_seen_ = 0;
  bool is_frozen_ = false;
};

}  // namespace peerq::shm
