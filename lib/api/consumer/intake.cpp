#include "api/consumer/intake.hpp"

#include <algorithm>
#include <utility>

namespace peerq::detail {

namespace {

constexpr auto receive_wait = std::chrono::seconds(20);
constexpr auto limit_age_max = std::chrono::seconds(1);

}  // namespace

ConsumerIntake::ConsumerIntake(const ConsumerOptions& options, bool fifo)
    : concurrency_(options.concurrency),
      prefetch_(options.prefetch),
      visibility_timeout_(options.visibility_timeout),
      fifo_(fifo) {}

std::optional<ReceiveOptions> ConsumerIntake::begin_receive(std::size_t held, std::size_t groups,
                                                            std::size_t receives_max) {
  const std::size_t capacity = concurrency_ + (suspended_ ? 0 : prefetch_);
  if (paused_ || receives_ >= receives_max || held + requested_ >= capacity) return std::nullopt;
  const std::size_t available = capacity - held - requested_;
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
  --receives_;
  requested_ -= options.max_messages;
}

std::stop_source ConsumerIntake::take_cancellation() { return std::exchange(cancellation_, {}); }

void ConsumerIntake::note_arrival(std::span<const Delivery> arrived,
                                  const std::unordered_set<HeldPtr>& held) {
  if (arrived.empty() || prefetch_ == 0) return;
  const auto is_last = [this](const Delivery& delivery) {
    return max_receives_ != 0 && delivery.receive_count() >= max_receives_;
  };
  const auto holds_last = [&](const HeldPtr& one) { return is_last(one->delivery); };
  suspended_ = std::any_of(arrived.begin(), arrived.end(), is_last) ||
               (suspended_ && std::any_of(held.begin(), held.end(), holds_last));
}

bool ConsumerIntake::should_read_limit(SteadyTime now) {
  if (prefetch_ == 0 || (limit_read_at_ && now < *limit_read_at_ + limit_age_max)) return false;
  limit_read_at_ = now;
  return true;
}

void ConsumerIntake::set_limit(std::uint32_t max_receives) noexcept {
  if (max_receives_ == 1 && max_receives != 1) suspended_ = false;
  max_receives_ = max_receives;
}

}  // namespace peerq::detail
