#pragma once
// Delimits frames on transports that carry a byte stream. See docs/contributing/wire_formats.md, stream.
//
//   0        4        8                            8 + size, padded with zeros to a multiple of 8
//   +--------+--------+----------------------------+
//   | "PQF1" | size   | the frame                  |      both numbers little-endian, 32 bits
//   +--------+--------+----------------------------+
//
// The splitter returns frames as slices of its read buffers, and copies only a frame that is incomplete at
// the end of a buffer. The buffers grow when more data arrives per read.
#include "peerq/base/header_begin.ipp"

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

static_assert(std::endian::native == std::endian::little, "frame headers are copied without byte swapping");

inline constexpr std::size_t frame_head_size = 8;
inline constexpr std::uint32_t frame_magic = 0x31465150;  // "PQF1"
inline constexpr std::size_t frame_alignment = 8;

/// The error for a received frame of `size` bytes, which is more than `limit`.
inline Error frame_size_error(std::size_t size, std::size_t limit) {
  return {errc::frame_too_large,
          "received a frame of " + std::to_string(size) + " bytes; the limit is " + std::to_string(limit)};
}

/// The size of the frame that consists of these parts.
inline std::size_t size_of(std::span<const SharedBytes> parts) noexcept {
  std::size_t size = 0;
  for (const SharedBytes& part : parts) size += part.size();
  return size;
}

constexpr std::size_t padding_of(std::size_t frame_size) noexcept {
  return (0 - frame_size) % frame_alignment;
}

inline std::array<std::byte, frame_head_size> frame_head(std::size_t frame_size) noexcept {
  const std::array<std::uint32_t, 2> words{frame_magic, static_cast<std::uint32_t>(frame_size)};
  return std::bit_cast<std::array<std::byte, frame_head_size>>(words);
}

/// Splits a byte stream into frames. Call `room`, then `filled`, then `next` until it returns no frame, and
/// repeat. An error ends the stream.
/// **Thread** one.
class FrameSplitter {
 public:
  /// A frame keeps its whole buffer in memory. Only a buffer that holds a single frame is larger than this.
  static constexpr std::size_t buffer_size_max = 256 * 1024;

  explicit FrameSplitter(std::size_t frame_bytes_max) noexcept : frame_bytes_max_(frame_bytes_max) {}

  /// Sets the size limit for frames whose header has not been read yet.
  void allow_frames(std::size_t frame_bytes_max) noexcept { frame_bytes_max_ = frame_bytes_max; }

  /// Returns the space to read the next bytes into; never empty. Valid until `filled` or `next`.
  std::span<std::byte> room() {
    // A small remainder is not worth a system call.
    if (room_.size() - end_ <= (end_ == begin_ ? room_.size() / 4 : 0)) make_room(0);
    return room_.subspan(end_);
  }

  /// Reports that `count` bytes were written to the start of `room`.
  void filled(std::size_t count) noexcept {
    PEERQ_ASSERT(count <= room_.size() - end_);
    end_ += count;
    ++reads_count_;
  }

  /// Returns whether an end of the stream at this point would truncate a frame.
  bool is_inside_frame() const noexcept { return end_ != begin_; }

  /// Returns the next complete frame, or nothing if more bytes are needed.
  /// **Errors** frame_invalid, frame_too_large: detected from the header, before memory is allocated.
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

  /// Moves the unconsumed bytes to the start of a buffer of at least `whole` bytes. Allocates a new buffer if
  /// the size changes or frames still refer to the old one.
  void make_room(std::size_t whole) {
    // An idle connection keeps a small buffer; a busy one gets a large one to save system calls.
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

  /// Returns whether no frame refers to the buffer. The temporary copy updates the reference count, which
  /// orders the reads of earlier holders before the next write.
  bool is_unused() const noexcept {
    if (buffer_.use_count() != 1) return false;
    static_cast<void>(SharedBytes(buffer_));
    return true;
  }

  std::size_t frame_bytes_max_;
  std::size_t buffer_size_ = buffer_size_min;
  /// The number of reads since the last `make_room`.
  std::size_t reads_count_ = 0;
  SharedBytes buffer_;
  std::span<std::byte> room_;
  /// The range of `room_` that was received but not yet returned as frames.
  std::size_t begin_ = 0;
  std::size_t end_ = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
