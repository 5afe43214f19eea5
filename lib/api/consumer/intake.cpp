#include "api/consumer/intake.hpp"

#include <algorithm>
#include <new>
#include <utility>

#include "api/consumer/crashing_jobs.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

constexpr auto receive_wait = std::chrono::seconds(20);
/// Other consumers may get the last attempts, and nothing else would then empty the set.
constexpr std::size_t failed_here_max = 16'384;

}  // namespace

ConsumerIntake::ConsumerIntake(const ConsumerOptions& options, bool fifo, WallTime now)
    : concurrency_(options.concurrency),
      prefetch_(options.prefetch),
      visibility_timeout_(options.visibility_timeout),
      fifo_(fifo),
      may_isolate_(options.isolate_last_attempts && options.concurrency > 1),
      started_(to_time_point(now)) {}

std::optional<ReceiveOptions> ConsumerIntake::begin_receive(std::size_t held, std::size_t groups,
                                                            std::size_t receives_max) {
  if (paused_ || receives_ >= receives_max || held + requested_ >= capacity()) return std::nullopt;
  const std::size_t available = capacity() - held - requested_;
  const std::size_t receives = receives_max - receives_;
  std::size_t count =
      std::min<std::size_t>((available + receives - 1) / receives, limits::receive_messages_max);
  if (fifo_ && groups < concurrency_) {
    // A receive may bring a single group, which occupies one handler: reserve one per other idle handler.
    const std::size_t reserved = concurrency_ - groups - 1;
    count = count > reserved ? count - reserved : 1;
  }
  ++receives_;
  requested_ += count;
  return ReceiveOptions{.max_messages = static_cast<std::uint32_t>(count),
                        .wait = receive_wait,
                        .visibility_timeout = visibility_timeout_,
                        .stop = cancellation_.get_token()};
}

void ConsumerIntake::end_receive(const ReceiveOptions& options) {
  PEERQ_ASSERT(receives_ > 0 && requested_ >= options.max_messages);
  --receives_;
  requested_ -= options.max_messages;
  PEERQ_ASSERT((receives_ == 0) == (requested_ == 0));
}

std::stop_source ConsumerIntake::take_cancellation() {
  std::stop_source taken;
  taken.swap(cancellation_);
  return taken;
}

bool ConsumerIntake::is_last(const Delivery& delivery) const noexcept {
  return limit_.is_last(delivery.receive_count());
}

/// A delivery does not say how the previous attempt ended. A reason shows that some attempt was nacked. That
/// is taken to be the previous one, unless an earlier run of this process may have had the message since.
bool ConsumerIntake::must_run_alone(const Delivery& delivery) const {
  if (may_isolate_ && is_crash_suspect(delivery)) return true;
  if (!may_isolate_ || delivery.receive_count() == 1 || !is_last(delivery)) return false;
  if (failed_here_.contains(delivery.id())) return false;
  return delivery.failure().last_error.empty() || delivery.sent_at() < started_;
}

void ConsumerIntake::note_handled(const Delivery& delivery, bool succeeded) noexcept {
  if (!may_isolate_) return;
  if (is_last(delivery)) {
    failed_here_.erase(delivery.id());
  } else if (!succeeded && limit_.is_last(delivery.receive_count() + 1)) {
    if (failed_here_.size() == failed_here_max) failed_here_.clear();
    try {
      failed_here_.insert(delivery.id());
    } catch (const std::bad_alloc&) {
      // At worst, the message's last attempt runs alone.
    }
  }
}

void ConsumerIntake::note_arrival(const ReceiveOptions& options, std::span<const Delivery> arrived,
                                  const HeldSet& held) {
  if (arrived.empty()) return;
  // Receives from before the isolation were cancelled. A later one began when nothing else was running.
  const bool stays_isolating = isolating_ && options.stop != cancellation_.get_token();
  isolating_ = stays_isolating ||
               std::ranges::any_of(arrived, [this](const Delivery& one) { return must_run_alone(one); });
  if (prefetch_ == 0) return;
  const auto is_at_risk = [this](const Delivery& one) { return is_last(one) || is_crash_suspect(one); };
  suspended_ = std::ranges::any_of(arrived, is_at_risk) ||
               (suspended_ && std::ranges::any_of(held, is_at_risk, &Held::delivery));
}

bool ConsumerIntake::should_read_limit(const port::Clock& clock) {
  if (prefetch_ == 0 && !may_isolate_) return false;
  return limit_.begin_read(clock.steady());
}

void ConsumerIntake::set_limit(std::uint32_t max_receives) noexcept {
  if (limit_.is_last(/*receive_count=*/1) && max_receives != 1) suspended_ = false;
  limit_.set(max_receives);
}

}  // namespace peerq::detail
