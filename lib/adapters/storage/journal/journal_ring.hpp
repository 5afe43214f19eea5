#pragma once
// The blocks of the journal that are in use. A frame follows the previous one, or else starts at the
// beginning of the file; it is never split. The oldest frames are released first.

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <optional>

#include "adapters/storage/journal/journal_frame.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

/// **Thread** one at a time.
class JournalRing {
 public:
  struct Range {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
  };

  /// An empty ring whose next frame has this sequence number and follows `head`.
  JournalRing(std::uint64_t sequence, std::uint64_t head) : first_sequence_(sequence), head_(head) {}

  bool empty() const noexcept { return frames_.empty(); }
  std::uint64_t used_bytes() const noexcept { return used_bytes_; }
  /// The end of the newest frame.
  std::uint64_t head() const noexcept { return head_; }
  /// The sequence number of the next frame.
  std::uint64_t end_sequence() const noexcept { return first_sequence_ + frames_.size(); }
  /// Whether the newest frame lies before the oldest. A larger file would not help then.
  bool is_wrapped() const noexcept { return !empty() && head_ <= frames_.front().begin; }

  /// The offset of a frame in use; `head()` for `end_sequence()`.
  std::uint64_t offset_of(std::uint64_t sequence) const {
    return sequence == end_sequence() ? head_ : frames_.at(sequence - first_sequence_).begin;
  }

  /// The two ranges in which the next frames can lie, in order of preference. Either may be empty.
  std::array<Range, 2> free_ranges(std::uint64_t file_size) const noexcept {
    if (is_wrapped()) return {Range{head_, frames_.front().begin}, Range{}};
    return {Range{head_, file_size},
            Range{journal_frames_begin, empty() ? file_size : frames_.front().begin}};
  }

  bool is_free(std::uint64_t offset, std::uint64_t size) const noexcept {
    return std::ranges::any_of(free_ranges(journal_size_max), [&](const Range& range) {
      return range.begin <= offset && offset + size <= range.end;
    });
  }

  /// The offset for a new frame; none if it does not fit.
  std::optional<std::uint64_t> place(std::uint64_t size, std::uint64_t file_size) const noexcept {
    for (const Range& range : free_ranges(file_size)) {
      if (range.begin + size <= range.end) return range.begin;
    }
    return std::nullopt;
  }

  void push(std::uint64_t offset, std::uint64_t size) {
    frames_.push_back({offset, offset + size});
    head_ = offset + size;
    used_bytes_ += size;
  }

  /// The sequence number that follows the oldest frames which together have at least `bytes`, or all frames.
  std::uint64_t sequence_after(std::uint64_t bytes) const noexcept {
    std::size_t count = 0;
    for (std::uint64_t sum = 0; sum < bytes && count < frames_.size(); ++count)
      sum += frames_[count].end - frames_[count].begin;
    return first_sequence_ + count;
  }

  /// Frees the frames before `sequence`.
  void release(std::uint64_t sequence) noexcept {
    PEERQ_ASSERT(sequence <= end_sequence());
    for (; first_sequence_ < sequence; ++first_sequence_) {
      used_bytes_ -= frames_.front().end - frames_.front().begin;
      frames_.pop_front();
    }
  }

 private:
  /// Oldest first, with consecutive sequence numbers from `first_sequence_`.
  std::deque<Range> frames_;
  std::uint64_t first_sequence_;
  std::uint64_t head_;
  std::uint64_t used_bytes_ = 0;
};

}  // namespace peerq::storage
