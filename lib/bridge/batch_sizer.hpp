#pragma once
// Chooses the size and number of a bridge's batches, so that each crosses its link well within its timeout
// and its lease (S123).

#include <chrono>
#include <cstdint>
#include <optional>

#include "peerq/bridge.hpp"

namespace peerq::detail::bridging {

struct BatchSize {
  std::uint64_t messages = 0;
  std::uint64_t bytes = 0;
};

/// A bridge that keeps failing moves at most about this much of its messages over a link for each try.
inline constexpr BatchSize probe_size{8, 2 * 1024};

/// How long the bytes take at 16 kbit/s.
inline Milliseconds time_on_slowest_link(std::uint64_t bytes) noexcept {
  return Milliseconds(static_cast<std::int64_t>(bytes * 1000 / 2048));
}

/// A bridge has one for its destination, and one for a remote source. **Thread** the pump's.
class BatchSizer {
 public:
  /// The speed of a link is unknown at first, so its batches start small. A function's time often does not
  /// depend on the size, so its batches start large.
  enum class Kind : std::uint8_t { link, function };

  BatchSizer(Kind kind, const BridgeOptions& options) noexcept;

  const BatchSize& size() const noexcept { return size_; }
  /// How many batches may be in flight.
  std::uint32_t batches() const noexcept { return batches_; }
  /// A function has turned down a single message. It may object only to that one, so the next batch is to be
  /// a full one, with the messages behind it.
  bool wants_full_batch() const noexcept { return size_after_full_batch_.has_value(); }
  Milliseconds round_trip() const noexcept { return std::chrono::ceil<Milliseconds>(round_trip_); }
  /// How long the next batch is likely to take, unless a single message exceeds its size.
  Milliseconds expected_time() const noexcept;
  /// How long the bytes may take on the slowest link that has this round trip.
  Milliseconds longest_time(std::uint64_t bytes) const noexcept;

  /// A call without messages has taken this long.
  void note_round_trip(std::chrono::nanoseconds took) noexcept;
  void note_success(const BatchSize& batch, std::chrono::nanoseconds took) noexcept;
  /// Some of the batch must be sent again because of `error`, or all of it if `is_whole`.
  void note_failure(const BatchSize& batch, std::chrono::nanoseconds took, errc error,
                    bool is_whole) noexcept;

 private:
  std::chrono::nanoseconds target_time() const noexcept;
  void note_function_failure(const BatchSize& batch) noexcept;
  void shrink_to(const BatchSize& size) noexcept;
  void grow_to(const BatchSize& size) noexcept;

  const Kind kind_;
  const BatchSize largest_;
  const std::uint32_t most_batches_;
  const Milliseconds timeout_;
  /// Both figures are between 1 and those of `largest_`.
  BatchSize size_;
  std::uint32_t batches_ = 1;
  /// Zero until it is measured.
  std::chrono::nanoseconds round_trip_{0};
  /// How long the last successful batch took.
  std::chrono::nanoseconds last_time_{0};
  bool was_last_successful_ = false;
  /// How many batches of a function must succeed before they grow again.
  std::uint32_t successes_until_growth_ = 0;
  /// Set while a full batch is wanted: the size to return to if that fails too.
  std::optional<BatchSize> size_after_full_batch_;
  /// How many batches of a function must fail before the next full one.
  std::uint64_t failures_until_full_batch_ = 0;
};

}  // namespace peerq::detail::bridging
