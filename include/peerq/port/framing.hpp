#pragma once
// How transports that carry a stream of bytes tell frames apart. Layout: docs/internals/wire_formats.md,
// stream.
//
//   0        4        8                            8 + size, filled with zeros to a multiple of 8
//   +--------+--------+----------------------------+
//   | "PQF1" | size   | the frame                  |      both numbers little-endian, 32 bits
//   +--------+--------+----------------------------+
//
// The splitter gives frames as parts of the buffers that it reads into: nothing is copied but what a buffer
// ends in the middle of. The more comes at a time, the larger the buffers.

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <string>

#include "peerq/base/assert.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"

namespace peerq::port {

static_assert(std::endian::native == std::endian::little, "numbers of frames are copied as they are");

inline constexpr std::size_t frame_head_size = 8;
inline constexpr std::uint32_t frame_magic = 0x31465150;  // "PQF1"
inline constexpr std::size_t frame_alignment = 8;

/// The error for a received frame of `size` bytes, which is more than `limit`.
inline Error frame_size_error(std::size_t size, std::size_t limit) {
  return {errc::frame_too_large,
          "received a frame of " + std::to_string(size) + " bytes; the limit is " + std::to_string(limit)};
}

constexpr std::size_t padding_of(std::size_t frame_size) noexcept {
  return (0 - frame_size) % frame_alignment;
}

inline std::array<std::byte, frame_head_size> frame_head(std::size_t frame_size) noexcept {
  const std::array<std::uint32_t, 2> words{frame_magic, static_cast<std::uint32_t>(frame_size)};
  return std::bit_cast<std::array<std::byte, frame_head_size>>(words);
}

/// Takes a stream of bytes apart: `room`, `filled`, then `next` until it gives none, and again. After an
/// error the stream is over.
/// **Thread** one.
class FrameSplitter {
 public:
  explicit FrameSplitter(std::size_t frame_bytes_max) noexcept : frame_bytes_max_(frame_bytes_max) {}

  /// Counts for frames whose head has not been read.
  void allow_frames(std::size_t frame_bytes_max) noexcept { frame_bytes_max_ = frame_bytes_max; }

  /// Where the next bytes of the stream belong; never empty. Valid until `filled` or `next`.
  std::span<std::byte> room() {
    // A small rest is not worth a system call.
    if (room_.size() - end_ <= (end_ == begin_ ? room_.size() / 4 : 0)) make_room(0);
    return room_.subspan(end_);
  }

  /// The first `count` bytes of `room` are there now.
  void filled(std::size_t count) noexcept {
    PEERQ_ASSERT(count <= room_.size() - end_);
    end_ += count;
    ++reads_count_;
  }

  /// Whether the stream would be cut off if it ended here.
  bool is_inside_frame() const noexcept { return end_ != begin_; }

  /// The next whole frame, none when more bytes are needed. **Errors** frame_invalid, frame_too_large: found
  /// as soon as the frame's head is there, before memory is taken for it.
  Result<std::optional<SharedBytes>> next() {
    if (end_ - begin_ < frame_head_size) return std::optional<SharedBytes>();
    std::array<std::uint32_t, 2> head{};
    std::memcpy(head.data(), room_.data() + begin_, sizeof head);
    if (head[0] != frame_magic)
      return Error(errc::frame_invalid, "the other side does not speak the peerq protocol");
    const std::size_t size = head[1];
    if (size == 0) return Error(errc::frame_invalid, "received an empty frame");
    if (size > frame_bytes_max_) return frame_size_error(size, frame_bytes_max_);
    const std::size_t whole = frame_head_size + size + padding_of(size);
    if (end_ - begin_ < whole) {
      if (room_.size() - begin_ < whole) make_room(whole);
      return std::optional<SharedBytes>();
    }
    const Bytes frame = room_.subspan(begin_ + frame_head_size, size);
    begin_ += whole;
    return std::optional<SharedBytes>(buffer_.slice(frame));
  }

 private:
  static constexpr std::size_t buffer_size_min = 4 * 1024;
  static constexpr std::size_t buffer_size_max = 256 * 1024;

  /// A buffer that begins with what is not taken apart yet: a new one where frames of the old one are in use.
  void make_room(std::size_t whole) {
    // An idle connection keeps a small buffer, a busy one makes few system calls.
    if (reads_count_ <= 2 && !room_.empty()) buffer_size_ = std::min(buffer_size_ * 4, buffer_size_max);
    if (reads_count_ > 16) buffer_size_ = std::max(buffer_size_ / 4, buffer_size_min);
    reads_count_ = 0;
    const std::size_t kept = end_ - begin_;
    const std::size_t size = std::max(buffer_size_, std::max(whole, kept + frame_head_size));
    if (room_.size() == size && is_unused()) {
      std::memmove(room_.data(), room_.data() + begin_, kept);
    } else {
      auto [buffer, room] = SharedBytes::allocate(size);
      if (kept != 0) std::memcpy(room.data(), room_.data() + begin_, kept);
      buffer_ = std::move(buffer);
      room_ = room;
    }
    begin_ = 0;
    end_ = kept;
  }

  /// Whether nobody else holds the buffer. The copy that comes and goes orders what those who did hold it
  /// read before what is written next.
  bool is_unused() const noexcept {
    if (buffer_.use_count() != 1) return false;
    static_cast<void>(SharedBytes(buffer_));
    return true;
  }

  std::size_t frame_bytes_max_;
  std::size_t buffer_size_ = buffer_size_min;
  /// Into this buffer.
  std::size_t reads_count_ = 0;
  SharedBytes buffer_;
  std::span<std::byte> room_;
  /// What has come and was not taken apart.
  std::size_t begin_ = 0;
  std::size_t end_ = 0;
};

}  // namespace peerq::port
