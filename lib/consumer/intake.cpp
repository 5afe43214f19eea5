#include "consumer/intake.hpp"

#include <algorithm>
#include <bit>
#include <chrono>

#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

constexpr std::chrono::seconds receive_wait{20};

}  // namespace

WorkerIntake::WorkerIntake(const Queue& queue, const WorkerOptions& options,
                           std::optional<std::size_t> concurrency)
    : visibility_timeout_(options.visibility_timeout),
      fifo_(Access::handle(queue)->fifo),
      takes_batches_(options.batches.has_value()),
      always_reads_options_(!concurrency || takes_batches_ ||
                            (options.isolate_last_attempts && *concurrency > 1)),
      slots_(concurrency.value_or(0)),
      window_(queue, options.prefetch, options.batches ? options.batches->size : 1),
      isolation_(window_, options.isolate_last_attempts && (concurrency != 1U || takes_batches_),
                 Access::handle(queue)->node->core().clock().wall()) {}

std::optional<PlannedReceive> WorkerIntake::begin_receive(ReceiveFor purpose, std::size_t held,
                                                          std::size_t groups, std::size_t shares) {
  const std::size_t taken = held + requested_;
  if (taken >= wanted()) return std::nullopt;
  // Its messages may have to return, and those of a new receive would then pass them. A server may also
  // answer two receives that wait for FIFO groups in either order.
  if (fills_ > 0 && (fifo_ || window_.has_closed_since(fill_mark_))) return std::nullopt;
  const bool is_single = purpose == ReceiveFor::one_loop || purpose == ReceiveFor::prompt_loop;
  const std::size_t free_slots = slots_ - std::min(slots_, taken);
  const std::size_t unit = window_.batch_size();
  const std::size_t available =
      std::min(wanted() - taken, is_single ? std::clamp<std::size_t>(free_slots, 1, unit) : wanted());
  const bool fills_window = !is_single && window_.adapts() && wanted() > slots_;
  if (fills_window && free_slots == 0 && !window_.wants_refill(available)) return std::nullopt;
  // A window is refilled in halves, and not in shares.
  std::size_t count = fills_window || takes_batches_ ? available : (available + shares - 1) / shares;
  count = std::min<std::size_t>(count, limits::receive_messages_max);
  if (fills_window && count > unit) count -= count % unit;
  PlannedReceive plan;
  plan.is_for_window = fills_window || (fifo_ && takes_batches_) || window_.asks_for_turns(is_single);
  if (fifo_ && groups < slots_ && !(plan.is_for_window && window_.may_keep_turns())) {
    // A receive may bring a single group, which occupies one slot: reserve one per other idle slot.
    const std::size_t reserved = slots_ - groups - 1;
    count = count > reserved ? count - reserved : 1;
  }
  ++receives_;
  requested_ += count;
  if (purpose == ReceiveFor::loops) is_refilling_ = true;
  plan.purpose = purpose;
  plan.options.max_messages = static_cast<std::uint32_t>(count);
  plan.options.visibility_timeout = visibility_timeout_;
  plan.options.stop = cancellation_.get_token();
  plan.ahead_from = fills_window ? free_slots : count;
  // Once there has been a window, any receive may have to follow it back into the queue.
  if (fills_window || fill_mark_ != 0 || takes_batches_ || purpose == ReceiveFor::prompt_loop)
    plan.mark = window_.begin_receive();
  plan.fills_window = fills_window;
  if (fills_window) {
    ++fills_;
    fill_mark_ = plan.mark;
  }
  if (purpose == ReceiveFor::handlers) {
    plan.options.wait = fills_window ? ReceiveWindow::idle_time : receive_wait;
    plan.may_wait_longer = true;
  }
  return plan;
}

void WorkerIntake::end_receive(const PlannedReceive& plan, std::span<const Delivery> arrived,
                               const HeldSet& held, SteadyTime now) {
  PEERQ_ASSERT(receives_ > 0 && requested_ >= plan.options.max_messages);
  --receives_;
  if (plan.fills_window) --fills_;
  if (plan.purpose == ReceiveFor::loops) is_refilling_ = false;
  requested_ -= plan.options.max_messages;
  PEERQ_ASSERT((receives_ == 0) == (requested_ == 0));
  const auto is_at_risk = [this](const Delivery& one) { return window_.is_at_risk(one); };
  const bool holds_risk = window_.is_suspended() && (window_.adapts() || window_.needs_options()) &&
                          std::ranges::any_of(held, is_at_risk, &Held::delivery);
  if (plan.is_for_window && !arrived.empty()) window_.note_turns(arrived);
  // Its own leases can be why a worker gets nothing, and the messages that it holds are still next.
  if (arrived.empty() && std::ranges::any_of(held, [](const HeldPtr& one) { return !one->settled; })) {
    window_.note_shortage();
  } else {
    window_.note_receive(plan.options.max_messages, arrived, holds_risk, now);
  }
  isolation_.note_arrival(arrived, held, now);
}

std::size_t WorkerIntake::count_in_order(const PlannedReceive& plan, std::span<const Delivery> arrived,
                                         const HeldSet& held) const {
  if (!fifo_ || arrived.size() <= plan.ahead_from) return arrived.size();
  const auto bit_of = [](const Delivery& one) {
    return 1U << std::min(Access::state(one)->priority, limits::priority_max);
  };
  unsigned levels = 0;
  for (const HeldPtr& one : held) levels |= bit_of(one->delivery);
  for (std::size_t i = 0; i < arrived.size(); ++i) {
    levels |= bit_of(arrived[i]);
    if (i >= plan.ahead_from && !std::has_single_bit(levels)) return i;
  }
  return arrived.size();
}

/// A loop that is not asking may never come back, so its free slot counts for nothing.
std::optional<AheadTerms> WorkerIntake::terms_of(const PlannedReceive& plan, std::size_t position,
                                                 const Delivery& delivery, bool has_slot,
                                                 SteadyTime now) const noexcept {
  if (plan.purpose == ReceiveFor::prompt_loop)
    return AheadTerms{.mark = plan.mark, .until = now + ReceiveWindow::loop_hold_max, .is_in_window = false};
  if (plan.purpose == ReceiveFor::one_loop || !window_.adapts()) return std::nullopt;
  if (plan.purpose == ReceiveFor::handlers && has_slot &&
      (position < plan.ahead_from || !window_.is_overtaken(delivery, plan.mark)))
    return std::nullopt;
  return AheadTerms{.mark = plan.mark, .until = now + window_.hold()};
}

}  // namespace peerq::detail
