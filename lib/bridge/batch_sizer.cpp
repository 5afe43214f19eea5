#include "bridge/batch_sizer.hpp"

#include <algorithm>
#include <utility>

namespace peerq::detail::bridging {
namespace {

using std::chrono::nanoseconds;

/// It fits TCP's initial window, and takes about 5 s at 20 kbit/s.
constexpr BatchSize cautious_batch{32, 12 * 1024};
constexpr double batch_growth_max = 8;
/// About what a call without messages and its answer take on the wire.
constexpr std::uint64_t round_trip_bytes = 512;
/// A function that has a size limit gets a batch beyond it only after this many others.
constexpr std::uint32_t successes_after_oversize = 16;
/// A function that keeps failing gets full batches so seldom that they add this much to the average try.
constexpr std::uint64_t full_batch_bytes_per_try = 4'096;
/// About what a message takes on a link besides its body and attributes.
constexpr std::uint64_t forwarded_message_overhead = 256;

BatchSize scaled_batch(const BatchSize& size, double factor) noexcept {
  return {static_cast<std::uint64_t>(static_cast<double>(size.messages) * factor),
          static_cast<std::uint64_t>(static_cast<double>(size.bytes) * factor)};
}

/// How many batches like `batch` fit into `limit`; at least 1.
double times_within(const BatchSize& batch, const BatchSize& limit) noexcept {
  const double by_count = static_cast<double>(limit.messages) / static_cast<double>(batch.messages);
  const double by_bytes = static_cast<double>(limit.bytes) / static_cast<double>(batch.bytes + 1);
  return std::max(std::min(by_count, by_bytes), 1.0);
}

}  // namespace

BatchSizer::BatchSizer(Kind kind, const BridgeOptions& options) noexcept
    : kind_(kind),
      largest_{options.batch_size, limits::receive_bytes_default},
      most_batches_(options.batches_in_flight),
      timeout_(options.timeout),
      size_(largest_) {
  if (kind == Kind::link) shrink_to(cautious_batch);
}

/// How long the batches in flight should occupy the link. It then idles for a round trip, because a FIFO
/// group has only one batch in flight.
nanoseconds BatchSizer::target_time() const noexcept {
  const nanoseconds efficient = std::max<nanoseconds>(std::chrono::seconds(4), 4 * round_trip_);
  return std::min<nanoseconds>(efficient, timeout_ * 2 / 5);
}

Milliseconds BatchSizer::expected_time() const noexcept {
  return std::chrono::ceil<Milliseconds>(std::max(last_time_, std::min(target_time(), 10 * round_trip_)));
}

Milliseconds BatchSizer::longest_time(std::uint64_t bytes) const noexcept {
  const nanoseconds by_round_trips = round_trip_ * static_cast<std::int64_t>(bytes / round_trip_bytes);
  const nanoseconds transfer = std::min<nanoseconds>(by_round_trips, time_on_slowest_link(bytes));
  return std::chrono::ceil<Milliseconds>(transfer + 4 * round_trip_);
}

/// The call may have waited for a connection or a leader, so the estimate rises only in steps.
void BatchSizer::note_round_trip(nanoseconds took) noexcept {
  if (round_trip_ != nanoseconds(0)) took = std::min(took, 2 * round_trip_ + Milliseconds(100));
  round_trip_ = took;
}

void BatchSizer::note_success(const BatchSize& batch, nanoseconds took) noexcept {
  was_last_successful_ = true;
  last_time_ = took;
  if (kind_ == Kind::function) {
    size_after_full_batch_.reset();
    failures_until_full_batch_ = 0;
    if (successes_until_growth_ > 0) --successes_until_growth_;
    if (successes_until_growth_ == 0) grow_to(scaled_batch(batch, 2));
    return;
  }
  round_trip_ = std::min(round_trip_, took);
  // The round trip varies, so a batch that took hardly longer does not prove an unlimited rate.
  const nanoseconds on_link = std::max({took - round_trip_, took / 8, nanoseconds(1)});
  const double factor = std::chrono::duration<double>(target_time()) / on_link;
  if (factor < 0.75) return shrink_to(scaled_batch(batch, factor));
  grow_to(scaled_batch(batch, std::min(factor, batch_growth_max)));
  // Further batches use the time that the larger size leaves.
  const double most = std::min(2 * batches_, most_batches_);
  batches_ = static_cast<std::uint32_t>(std::clamp(factor / times_within(batch, size_), 1.0, most));
}

void BatchSizer::note_failure(const BatchSize& batch, nanoseconds took, errc error, bool is_whole) noexcept {
  batches_ = 1;
  // A single failure between successes points to a size limit, and several in a row to an outage.
  const bool is_first = std::exchange(was_last_successful_, false);
  successes_until_growth_ = is_first && is_whole ? successes_after_oversize : 0;
  if (error == errc::timeout || error == errc::outcome_unknown) shrink_to(cautious_batch);
  const bool lacks_room = error == errc::queue_full || error == errc::storage_full ||
                          error == errc::batch_too_large || error == errc::limit_exceeded;
  if (!is_whole) failures_until_full_batch_ = 0;
  if (!is_whole && !lacks_room && took <= timeout_ / 2) return;
  shrink_to(scaled_batch(batch, 0.5));
  if (kind_ == Kind::function && is_whole) note_function_failure(batch);
}

/// Small batches alone would never reach the messages behind those that the function always turns down.
void BatchSizer::note_function_failure(const BatchSize& batch) noexcept {
  if (failures_until_full_batch_ > 0) --failures_until_full_batch_;
  const std::optional<BatchSize> usual = std::exchange(size_after_full_batch_, std::nullopt);
  if (batch.messages == 1) {
    grow_to({probe_size.messages, batch.bytes + probe_size.bytes});
    if (failures_until_full_batch_ == 0) size_after_full_batch_ = std::exchange(size_, largest_);
  } else if (usual) {
    const std::uint64_t cost = batch.bytes + batch.messages * forwarded_message_overhead;
    failures_until_full_batch_ = (cost - std::min(cost, usual->bytes)) / full_batch_bytes_per_try;
    shrink_to(*usual);
  }
}

void BatchSizer::shrink_to(const BatchSize& size) noexcept {
  size_.messages = std::clamp<std::uint64_t>(size.messages, 1, size_.messages);
  size_.bytes = std::clamp<std::uint64_t>(size.bytes, 1, size_.bytes);
  batches_ = 1;
}

/// A small batch that was quick proves nothing about a large one, so callers pass a multiple of the batch.
void BatchSizer::grow_to(const BatchSize& size) noexcept {
  size_.messages = std::clamp(size.messages, size_.messages, largest_.messages);
  size_.bytes = std::clamp(std::max(size.bytes, probe_size.bytes), size_.bytes, largest_.bytes);
}

}  // namespace peerq::detail::bridging
