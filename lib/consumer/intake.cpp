#include "consumer/intake.hpp"

#include <algorithm>
#include <new>

#include "consumer/crashing_jobs.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

constexpr std::chrono::seconds receive_wait{20};
/// Other consumers may get the last attempts, and nothing else would then empty the set.
constexpr std::size_t failed_here_max = 16'384;

}  // namespace

ConsumerIntake::ConsumerIntake(const Queue& queue, const ConsumerOptions& options, WallTime now)
    : concurrency_(options.concurrency),
      visibility_timeout_(options.visibility_timeout),
      fifo_(Access::handle(queue)->fifo),
      may_isolate_(options.isolate_last_attempts && options.concurrency > 1),
      started_(to_time_point(now)),
      window_(queue, options.prefetch) {}

std::optional<PlannedReceive> ConsumerIntake::begin_receive(std::size_t held, std::size_t groups,
                                                            std::size_t receives_max) {
  const std::size_t taken = held + requested_;
  if (paused_ || receives_ >= receives_max || taken >= wanted()) return std::nullopt;
  const std::size_t available = wanted() - taken;
  const bool fills_window = window_.adapts() && wanted() > concurrency_;
  const std::size_t free_handlers = concurrency_ - std::min(concurrency_, taken);
  if (fills_window && free_handlers == 0 && !window_.wants_refill(available)) return std::nullopt;
  // Several standing receives share the handlers. A window is refilled in halves instead.
  const std::size_t receives = fills_window ? 1 : receives_max - receives_;
  std::size_t count =
      std::min<std::size_t>((available + receives - 1) / receives, limits::receive_messages_max);
  if (fifo_ && groups < concurrency_) {
    // A receive may bring a single group, which occupies one handler: reserve one per other idle handler.
    const std::size_t reserved = concurrency_ - groups - 1;
    count = count > reserved ? count - reserved : 1;
  }
  ++receives_;
  requested_ += count;
  return PlannedReceive{.options = {.max_messages = static_cast<std::uint32_t>(count),
                                    .wait = fills_window ? ReceiveWindow::idle_time : receive_wait,
                                    .visibility_timeout = visibility_timeout_,
                                    .stop = cancellation_.get_token()},
                        .ahead_from = fills_window ? free_handlers : count,
                        .mark = fills_window ? window_.begin_receive() : 0};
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
  return window_.is_last_attempt(delivery.receive_count());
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
  } else if (!succeeded && window_.is_last_attempt(delivery.receive_count() + 1)) {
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
  const auto is_at_risk = [this](const Delivery& one) { return window_.is_at_risk(one); };
  const bool holds_risk = window_.is_suspended() && (window_.adapts() || window_.needs_options()) &&
                          std::ranges::any_of(held, is_at_risk, &Held::delivery);
  window_.note_receive(options.max_messages, arrived, holds_risk);
  if (arrived.empty()) return;
  // Receives from before the isolation were cancelled. A later one began when nothing else was running.
  const bool stays_isolating = isolating_ && options.stop != cancellation_.get_token();
  isolating_ = stays_isolating ||
               std::ranges::any_of(arrived, [this](const Delivery& one) { return must_run_alone(one); });
}

bool ConsumerIntake::should_read_options(const port::Clock& clock) {
  return (may_isolate_ || window_.needs_options()) && window_.begin_read(clock.steady());
}

}  // namespace peerq::detail
