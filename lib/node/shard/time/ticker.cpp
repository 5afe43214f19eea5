#include "node/shard/time/ticker.hpp"

#include <algorithm>
#include <chrono>

namespace peerq::node {
namespace {

/// The minimum time between an entry and the next tick.
constexpr auto tick_spacing = std::chrono::milliseconds(10);
/// The wall clock can be set at any time, so it is read at least this often while a timer depends on it.
constexpr auto wall_clock_poll = std::chrono::seconds(1);

}  // namespace

SteadyTime Ticker::due_at() {
  if (context_.life.is_closing()) return SteadyTime::never();  // due timers fire at the next open
  const SteadyTime now = context_.now;
  // Use the cached time only while it is in the future. Once it has passed, compute the time again, because
  // the cached time may have been only the next poll of the wall clock and not a timer.
  if (due_at_ && *due_at_ > now) return *due_at_;
  const engine::NextDue due = replica_.machine->next_due();
  SteadyTime at = replica_.stamper->steady_at(due.lease);
  if (due.needs_stamps) at = std::min(at, stamped_at + limits::stamp_interval);
  if (due.wall != WallTime::never()) {
    const auto left = std::max(due.wall - replica_.stamper->peek().wall, Milliseconds(0));
    at = std::min(at, left > wall_clock_poll ? now + wall_clock_poll : now + left);
  }
  const bool waits_for_checkpoint = due.only_reclaims && replica_.reclaim_yields();
  due_at_ =
      (due.more && !waits_for_checkpoint) || has_more_due ? now : std::max(at, stamped_at + tick_spacing);
  return *due_at_;
}

void Ticker::request_if_due() {
  if (replica_.serves && !replica_.is_stopped() && due_at() <= context_.now) wants_tick = true;
}

}  // namespace peerq::node
