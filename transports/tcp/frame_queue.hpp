#pragma once
// A queue of outgoing frames: their shared buffers, with the headers and padding of port/framing.hpp.

#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "peerq/base/assert.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::tcp {

/// **Thread** one at a time.
class FrameQueue {
 public:
  bool empty() const noexcept { return next_ == pieces_.size(); }

  /// Appends a frame. `size` must be the total size of the parts, and must not be 0.
  void push(std::span<const SharedBytes> parts, std::size_t size) {
    std::uint8_t head_size = port::frame_head_size;
    for (const SharedBytes& part : parts) {
      if (part.empty()) continue;
      pieces_.push_back({part, port::frame_head(size), head_size, 0});
      head_size = 0;
    }
    pieces_.back().padding = static_cast<std::uint8_t>(port::padding_of(size));
  }

  /// Returns the current end of the queue, for `truncate`.
  std::size_t end_position() const noexcept { return pieces_.size(); }
  /// Undoes the pushes since `end_position` returned `position`, including one that threw.
  void truncate(std::size_t position) noexcept {
    while (pieces_.size() > position) pieces_.pop_back();
  }

  /// Points `buffers` at the next bytes of the stream. Returns the number of entries used.
  std::size_t gather(std::span<iovec> buffers) const noexcept {
    std::size_t count = 0;
    std::size_t skip = offset_;
    const auto add = [&](const std::byte* data, std::size_t size) {
      const std::size_t skipped = std::min(skip, size);
      skip -= skipped;
      if (skipped != size) buffers[count++] = {const_cast<std::byte*>(data) + skipped, size - skipped};
    };
    for (auto i = next_; i != pieces_.size() && count + 3 <= buffers.size(); ++i) {
      const Piece& piece = pieces_[i];
      add(piece.head.data(), piece.head_size);
      add(piece.bytes.bytes().data(), piece.bytes.size());
      add(zeros.data(), piece.padding);
    }
    return count;
  }

  /// Removes the next `count` bytes of the stream, which must have been gathered. Returns how many of them
  /// were payload. Partly written buffers count too, so that a large frame shows progress.
  std::size_t take(std::size_t count) {
    const std::size_t reported = empty() ? 0 : pieces_[next_].payload_within(offset_);
    std::size_t bytes = 0;
    for (offset_ += count; next_ != pieces_.size() && offset_ >= pieces_[next_].size(); ++next_) {
      Piece& piece = pieces_[next_];
      offset_ -= piece.size();
      bytes += piece.bytes.size();
      piece.bytes = {};
    }
    if (empty()) {
      PEERQ_ASSERT(offset_ == 0);
      clear();
    } else {
      bytes += pieces_[next_].payload_within(offset_);
    }
    return bytes - reported;
  }

  void clear() {
    // Release the capacity that a burst needed.
    if (pieces_.capacity() > retained_pieces_max) pieces_ = {};
    pieces_.clear();
    next_ = 0;
    offset_ = 0;
  }

 private:
  struct Piece {
    SharedBytes bytes;
    std::array<std::byte, port::frame_head_size> head;
    std::uint8_t head_size;
    std::uint8_t padding;
    std::size_t size() const noexcept { return head_size + bytes.size() + padding; }
    /// Returns how many of the piece's first `count` bytes are payload.
    std::size_t payload_within(std::size_t count) const noexcept {
      return std::min(count - std::min<std::size_t>(count, head_size), bytes.size());
    }
  };

  static constexpr std::array<std::byte, port::frame_alignment> zeros{};
  static constexpr std::size_t retained_pieces_max = 4096;

  std::vector<Piece> pieces_;
  /// The index of the first piece that is not completely written.
  std::size_t next_ = 0;
  /// The bytes written of that piece: less than its size, and 0 if the queue is empty.
  std::size_t offset_ = 0;
};

}  // namespace peerq::tcp
