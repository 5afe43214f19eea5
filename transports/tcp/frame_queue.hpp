#pragma once
// Frames on their way out: shared buffers, with what stands between them in the stream (port/framing.hpp).

#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::tcp {

/// The size of the frame that consists of these parts.
inline std::size_t size_of(std::span<const SharedBytes> parts) noexcept {
  std::size_t size = 0;
  for (const SharedBytes& part : parts) size += part.size();
  return size;
}

/// **Thread** one at a time.
class FrameQueue {
 public:
  bool empty() const noexcept { return next_ == pieces_.size(); }

  /// A frame of `size` bytes, which is the sum of the parts and not 0.
  void push(std::span<const SharedBytes> parts, std::size_t size) {
    std::uint8_t head_size = port::frame_head_size;
    for (const SharedBytes& part : parts) {
      if (part.empty()) continue;
      pieces_.push_back({part, port::frame_head(size), head_size, 0});
      head_size = 0;
    }
    pieces_.back().padding = static_cast<std::uint8_t>(port::padding_of(size));
  }

  /// Fills `room` with the next bytes of the stream. Returns how many entries.
  std::size_t gather(std::span<iovec> room) const noexcept {
    std::size_t count = 0;
    std::size_t gone = gone_;
    const auto add = [&](const std::byte* data, std::size_t size) {
      const std::size_t skipped = std::min(gone, size);
      gone -= skipped;
      if (skipped != size) room[count++] = {const_cast<std::byte*>(data) + skipped, size - skipped};
    };
    for (auto i = next_; i != pieces_.size() && count + 3 <= room.size(); ++i) {
      const Piece& piece = pieces_[i];
      add(piece.head.data(), piece.head_size);
      add(piece.bytes.bytes().data(), piece.bytes.size());
      add(zeros.data(), piece.padding);
    }
    return count;
  }

  /// The next `count` bytes of the stream are gone. Returns how many of them were the buffers': a large one
  /// that goes slowly is seen to go.
  std::size_t take(std::size_t count) {
    const std::size_t told = empty() ? 0 : pieces_[next_].bytes_among(gone_);
    std::size_t bytes = 0;
    for (gone_ += count; next_ != pieces_.size() && gone_ >= pieces_[next_].size(); ++next_) {
      Piece& piece = pieces_[next_];
      gone_ -= piece.size();
      bytes += piece.bytes.size();
      piece.bytes = {};
    }
    if (empty()) {
      clear();
    } else {
      bytes += pieces_[next_].bytes_among(gone_);
    }
    return bytes - told;
  }

  void clear() {
    // What a burst needed is not kept for good.
    if (pieces_.capacity() > kept_max) pieces_ = {};
    pieces_.clear();
    next_ = 0;
    gone_ = 0;
  }

 private:
  struct Piece {
    SharedBytes bytes;
    std::array<std::byte, port::frame_head_size> head;
    std::uint8_t head_size;
    std::uint8_t padding;
    std::size_t size() const noexcept { return head_size + bytes.size() + padding; }
    /// How many of its first `count` bytes are the buffer's.
    std::size_t bytes_among(std::size_t count) const noexcept {
      return std::min(count - std::min<std::size_t>(count, head_size), bytes.size());
    }
  };

  static constexpr std::array<std::byte, port::frame_alignment> zeros{};
  static constexpr std::size_t kept_max = 4096;

  std::vector<Piece> pieces_;
  std::size_t next_ = 0;
  /// Of the next piece.
  std::size_t gone_ = 0;
};

}  // namespace peerq::tcp
