#include "consumer/batching.hpp"

#include <chrono>

#include "peerq/engine/wording.hpp"

namespace peerq::detail {

Result<BatchLimits> batch_limits(std::optional<std::uint32_t> size, std::optional<Milliseconds> wait) {
  BatchLimits chosen;
  chosen.size = size.value_or(chosen.size);
  chosen.wait = wait.value_or(chosen.wait);
  if (chosen.size < 1 || chosen.size > limits::batch_max)
    return engine::out_of_range("`batch_size`", chosen.size, 1, limits::batch_max);
  if (chosen.wait < Milliseconds(0) || chosen.wait > limits::batch_wait_max)
    return Error(errc::invalid_argument, "`batch_wait` must be 0 to 1 h");
  return chosen;
}

std::size_t Batching::room(std::size_t free_handlers, std::size_t rerunning) const noexcept {
  const bool is_single = order_.ready() > 0 ? runs_singly(order_.next()) : was_redelivery_;
  const std::size_t reruns = order_.reruns() + rerunning;
  return std::max(reruns, is_single || reruns > 0 ? free_handlers : free_handlers * size());
}

bool Batching::is_due(SteadyTime now) const noexcept {
  if (order_.ready() == 0) return false;
  return order_.ready() >= size() || runs_singly(order_.next()) || limits_.wait == Milliseconds(0) ||
         now >= wait_end_;
}

SteadyTime Batching::collect(SteadyTime now) noexcept {
  return wait_end_ = std::min(wait_end_, now + limits_.wait);
}

void Batching::note_start(const Held& first) noexcept {
  was_redelivery_ = Access::state(first.delivery)->receive_count > 1;
  end_wait();
}

}  // namespace peerq::detail
