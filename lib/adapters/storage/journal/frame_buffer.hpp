#pragma once
// The memory in which the journal builds and scans its frames.

#include <cstddef>
#include <optional>
#include <span>

#include "adapters/storage/journal/journal_file.hpp"
#include "os/huge_page.hpp"

namespace peerq::storage {

/// Direct I/O passes each physical page to the disk separately, unless they are contiguous. From the
/// first large frame on, frames are therefore built in a huge page. **Thread** one at a time.
class FrameBuffer {
 public:
  static constexpr std::size_t large_frame_min = std::size_t{16} << 10;

  /// The next read, or the next frame without padding, has this size.
  void expect(std::size_t frame_size) noexcept {
    if (frame_size >= large_frame_min && !page_) page_.emplace();
  }
  /// Returns `size` bytes with unspecified contents. Invalidates the result of the previous call.
  std::span<std::byte> take(std::size_t size) {
    return page_ && size <= page_->bytes().size() ? page_->bytes().first(size) : blocks_.take(size);
  }
  /// After a write: frees memory that is too large to keep.
  void trim() noexcept {
    if (blocks_.capacity() > os::HugePage::size) blocks_ = {};
  }
  void release() noexcept {
    page_.reset();
    blocks_ = {};
  }

 private:
  std::optional<os::HugePage> page_;
  BlockBuffer blocks_;
};

}  // namespace peerq::storage
