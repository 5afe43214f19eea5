#pragma once
// One ring of bytes in memory that another process may fill with anything at any time. Therefore: what the
// other side writes is read once, checked against what is possible, and then used as a local number; what
// this side writes is never read back; bytes are looked at only after they were copied out. No step waits for
// the other side.
//
// Going to sleep: a side sets its sleep flag, then checks once more; a writer then checks whether the
// other one sleeps. All four steps are sequentially consistent, so at least one of the two sees the other.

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

/// Where a ring lies. The size is what this side knows, not what stands in the memory.
struct Ring {
  RingHead* head = nullptr;
  std::byte* bytes = nullptr;
  std::size_t size = 0;
};

/// The error for an impossible index from the other side.
inline Error ring_index_error() {
  return {errc::shm_corrupt, "a ring index in shared memory is out of range"};
}

/// The sending end. **Thread** one at a time.
class RingWriter {
 public:
  explicit RingWriter(const Ring& ring) noexcept : ring_(ring) {}

  /// How many bytes fit; looks at the other side's index only if fewer than `wanted` are known to. Nothing:
  /// that index is impossible.
  std::optional<std::size_t> room(std::size_t wanted) noexcept {
    if (ring_.size - (written_ - read_seen_) < wanted && !look()) return std::nullopt;
    return ring_.size - (written_ - read_seen_);
  }

  /// Appends bytes, for which there must be room. The reader sees them after `publish`.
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

  /// Shows the reader what was written. **Returns** whether it sleeps and must be woken.
  [[nodiscard]] bool publish() noexcept {
    ring_.head->written.store(written_);
    return ring_.head->reader_sleeps.load() != 0 && ring_.head->reader_sleeps.exchange(0) != 0;
  }

  /// Asks to be woken when half of the ring is free. **Returns** false if it is already, or the index is
  /// impossible: `room` tells.
  [[nodiscard]] bool wait_for_room() noexcept {
    ring_.head->writer_waits.store(1);
    if (look() && ring_.size - (written_ - read_seen_) < ring_.size / 2) return true;
    ring_.head->writer_waits.store(0, std::memory_order_relaxed);
    return false;
  }

  /// Says that nothing comes any more, and that this is meant so.
  void close() noexcept { ring_.head->closed.store(1); }

 private:
  bool look() noexcept {
    const std::uint64_t read = ring_.head->read.load();
    // Between what was seen before and what was written, or else it is none. As differences, which may wrap.
    if (written_ - read > written_ - read_seen_) return false;
    read_seen_ = read;
    return true;
  }

  Ring ring_;
  std::uint64_t written_ = 0;
  std::uint64_t read_seen_ = 0;
};

/// The receiving end. **Thread** one at a time.
class RingReader {
 public:
  explicit RingReader(const Ring& ring) noexcept : ring_(ring) {}

  /// How many bytes can be read. Nothing: the other side's index is impossible.
  std::optional<std::size_t> available() noexcept {
    if (!is_frozen_) {
      const std::uint64_t written = ring_.head->written.load(std::memory_order_acquire);
      if (written - read_ > ring_.size || written - read_ < written_seen_ - read_) return std::nullopt;
      written_seen_ = written;
    }
    return written_seen_ - read_;
  }

  /// Copies the next bytes, which must be available. The same place may have other bytes the next time.
  void peek(std::span<std::byte> to) const noexcept {
    if (to.empty()) return;
    PEERQ_ASSERT(to.size() <= written_seen_ - read_);
    const std::size_t at = read_ & (ring_.size - 1);
    const std::size_t before_end = std::min(to.size(), ring_.size - at);
    std::memcpy(to.data(), ring_.bytes + at, before_end);
    if (before_end != to.size()) std::memcpy(to.data() + before_end, ring_.bytes, to.size() - before_end);
  }

  /// Copies the next bytes as `peek` does, and frees their place. **Returns** whether the writer waits for
  /// room and must be woken.
  [[nodiscard]] bool read(std::span<std::byte> to) noexcept {
    peek(to);
    read_ += to.size();
    ring_.head->read.store(read_);
    if (ring_.head->writer_waits.load() == 0 || written_seen_ - read_ > ring_.size / 2) return false;
    return ring_.head->writer_waits.exchange(0) != 0;
  }

  /// Asks to be woken when something comes. **Returns** false if something is there, which may be an
  /// impossible index: `available` tells.
  [[nodiscard]] bool sleep() noexcept {
    ring_.head->reader_sleeps.store(1);
    if (ring_.head->written.load() == read_) return true;
    wake();
    return false;
  }

  /// Asks not to be woken any more: the ring is looked at anyway.
  void wake() noexcept { ring_.head->reader_sleeps.store(0, std::memory_order_relaxed); }

  /// The other side is gone: what it had written until now is all that will be looked at. **Returns** whether
  /// it said that it ends. Nothing: its index is impossible.
  std::optional<bool> freeze() noexcept {
    if (!available()) return std::nullopt;
    is_frozen_ = true;
    return ring_.head->closed.load(std::memory_order_acquire) != 0;
  }

 private:
  Ring ring_;
  std::uint64_t read_ = 0;
  std::uint64_t written_seen_ = 0;
  bool is_frozen_ = false;
};

}  // namespace peerq::shm
