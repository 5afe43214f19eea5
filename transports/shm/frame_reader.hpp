#pragma once
// Reads frames from a ring with untrusted contents. It depends only on the ring's memory, so that a fuzzer
// can act as the remote side.

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>

#include "peerq/port/framing.hpp"
#include "ring.hpp"

namespace peerq::shm {

/// **Thread** one at a time.
class FrameReader {
 public:
  explicit FrameReader(const Ring& ring) noexcept : ring_(ring), splitter_(0) {}

  /// Returns the next complete frame, of at most `frame_bytes_max` bytes, or nothing if more data is needed.
  /// **Errors** shm_corrupt, frame_invalid, frame_too_large. An error ends the stream.
  Result<std::optional<SharedBytes>> next(std::size_t frame_bytes_max) {
    splitter_.allow_frames(frame_bytes_max);
    while (true) {
      auto frame = splitter_.next();
      if (!frame || *frame) return frame;
      const auto available = ring_.available();
      if (!available) return ring_index_error();
      if (*available == 0) return frame;
      const auto space = splitter_.room();
      const std::size_t count = next_read_size(*available, space.size());
      writer_waits_ |= ring_.read(space.first(count));
      splitter_.filled(count);
      bytes_count_ += count;
    }
  }

  /// Returns whether a read since the last call has freed the space that the writer is waiting for.
  bool take_writer_waits() noexcept { return std::exchange(writer_waits_, false); }

  /// The total number of bytes read, for detecting progress.
  std::uint64_t bytes_count() const noexcept { return bytes_count_; }

  /// Whether an end of the stream at this point would truncate a frame.
  bool is_inside_frame() const noexcept { return splitter_.is_inside_frame(); }

  RingReader& ring() noexcept { return ring_; }

 private:
  static constexpr std::size_t large_frame_bytes = 16 * 1024;

  /// Returns how many bytes to read next, so that a large frame is copied only once. If it does not fit the
  /// buffer, its header is read alone, which makes the splitter allocate space for the whole frame. A read
  /// also stops at the end of a large frame.
  std::size_t next_read_size(std::size_t available, std::size_t space) noexcept {
    if (frame_left_ == 0 && !splitter_.is_inside_frame() && available >= port::frame_head_size) {
      // This is only a hint, because the remote side can change the header before the splitter gets it.
      std::array<std::uint32_t, 2> head{};
      ring_.peek(std::as_writable_bytes(std::span(head)));
      if (head[1] >= large_frame_bytes) {
        frame_left_ = port::frame_head_size + head[1] + port::padding_of(head[1]);
        if (frame_left_ > space) space = port::frame_head_size;
      }
    }
    const std::size_t count = std::min(available, space);
    if (frame_left_ == 0) return count;
    const std::size_t of_frame = std::min(count, frame_left_);
    frame_left_ -= of_frame;
    return of_frame;
  }

  RingReader ring_;
  port::FrameSplitter splitter_;
  std::uint64_t bytes_count_ = 0;
  /// The unread bytes of the current large frame, or 0.
  std::size_t frame_left_ = 0;
  bool writer_waits_ = false;
};

}  // namespace peerq::shm
