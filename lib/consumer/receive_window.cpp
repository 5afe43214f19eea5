#include "consumer/receive_window.hpp"

#include <functional>
#include <new>
#include <string>
#include <utility>

#include "api/queue/known_options.hpp"
#include "consumer/crashing_jobs.hpp"

namespace peerq::detail {

namespace {

using Duration = std::chrono::nanoseconds;

/// A commit counts as at least this long, so that a fast disk gets batches too.
constexpr Milliseconds counted_commit_min{1};
/// A commit that takes less than this part of a job is not worth hiding.
constexpr int negligible_commit_part = 16;
/// Nothing needs to extend such a lease while its message or its delete waits.
constexpr Milliseconds long_lease_min{1'000};
constexpr std::chrono::seconds known_options_age_max{1};
/// A crash costs a waiting message an attempt. The next may still run beside other jobs, and the last alone.
constexpr std::uint32_t spare_attempts_min = 3;
/// Workers that take turns with each other can each get a few messages of one group in a row.
constexpr std::size_t lone_group_run = 64;
/// Other workers may get the next attempts, and nothing else would then empty the map.
constexpr std::size_t failed_here_max = 16'384;

/// A window that is planned to last for all of `hold` would close whenever one job is a little late.
Duration planned_wait(Duration hold) { return hold * 3 / 4; }
/// The hold whose planned wait is two round trips.
Duration hold_for(Duration round_trip) { return 2 * round_trip * 4 / 3; }

Duration moving_average(Duration average, Duration sample) { return average + (sample - average) / 8; }

bool has_long_lease(const Delivery& delivery) {
  return Access::state(delivery)->lease_length >= long_lease_min;
}

}  // namespace

ReceiveWindow::ReceiveWindow(const Queue& queue, std::optional<std::uint32_t> prefetch,
                             std::size_t batch_size)
    : queue_(Access::handle(queue)),
      overtakes_(queue_->node->overtakes()),
      prefetch_(prefetch),
      batch_size_(batch_size),
      replaces_messages_(queue_->deduplication_mode == DeduplicationMode::keep_last),
      known_{.max_receives = queue_->max_receives != nullptr ? queue_->max_receives->value.load() : 0,
             .is_bounded = queue_->max_messages || queue_->max_bytes},
      is_suspended_(!prefetch || is_last_attempt(/*receive_count=*/1)) {}

void ReceiveWindow::review_queue() noexcept {
  suits_queue_ = !replaces_messages_ && known_.as_of && has_long_leases_ && known_.tokens > 0 &&
                 !known_.limits_in_flight && !is_last_attempt(spare_attempts_min - 1);
  may_grow_ = suits_queue_ && !loses_turns() && (!queue_->fifo || keeps_turns_ == true);
}

bool ReceiveWindow::asks_for_turns(bool is_for_loop) const noexcept {
  if (known_.has_weights || (!queue_->fifo && turns_left_ == 0)) return false;
  if (adapts() && keeps_turns_ == true) return true;  // a message for a free handler may have to return too
  return (is_for_loop && turns_left_ > 0) || (adapts() && suits_queue_ && was_turn_quick_);
}

void ReceiveWindow::note_turns(std::span<const Delivery> arrived) noexcept {
  keeps_turns_ =
      std::ranges::all_of(arrived, [](const Delivery& one) { return Access::state(one)->keeps_turn; });
}

void ReceiveWindow::note_receive(std::size_t asked, std::span<const Delivery> arrived, bool holds_risk,
                                 SteadyTime now) {
  was_full_ = arrived.size() >= asked;
  if (arrived.empty() || now >= last_turn_end_ + idle_time) start_over();
  if (arrived.empty()) {
    last_group_.reset();
    turns_left_ = 0;
    return review_queue();
  }
  std::size_t bytes = 0;
  is_suspended_ = holds_risk;
  for (const Delivery& delivery : arrived) {
    bytes += Access::state(delivery)->message.size();
    is_suspended_ = is_suspended_ || is_at_risk(delivery);
    note_group(*Access::state(delivery));
  }
  message_bytes_ = std::max<std::size_t>(bytes / arrived.size(), 1);
  has_long_leases_ = has_long_lease(arrived.front());
  review_queue();
  grown_ = std::min(grown_, messages_max() / batch_size_);
  if (!is_suspended_) return;
  grown_ = served_ = earned_ = 0;
  closed_mark_ = last_mark_;
}

void ReceiveWindow::note_group(const DeliveryState& message) {
  const std::size_t group = message.group_id.empty() ? 0 : std::hash<std::string>()(message.group_id);
  if (last_group_.value_or(group) != group) {
    turns_level_ = turns_left_ > 0 ? std::min(turns_level_, message.priority) : message.priority;
    turns_left_ = lone_group_run;
    if (keeps_turns_ != true) grown_ = 0;
  } else if (turns_left_ > 0 && message.priority <= turns_level_) {
    --turns_left_;
  }
  last_group_ = group;
  if (turns_left_ == 0 || queue_->fifo) return;
  if (group_seen_at_.size() > 4 * size_max) group_seen_at_.clear();
  const auto [seen, is_new] = group_seen_at_.try_emplace(group + message.priority, ++messages_seen_);
  round_length_ = is_new ? round_length_ + 1 : messages_seen_ - std::exchange(seen->second, messages_seen_);
}

/// Where groups take turns, it should not hold two messages of one. Their turns cannot both return without
/// delaying a group that has opened since (S110). Half a round leaves room for groups that run empty.
std::size_t ReceiveWindow::messages_max() const noexcept {
  const std::size_t round = turns_left_ > 0 && !queue_->fifo ? (round_length_ + 1) / 2 : unlimited;
  return std::min({std::max(size_max, batch_size_), bytes_max / message_bytes_, known_.tokens, round});
}

/// Without a `prefetch`, any redelivery counts, unless this worker has seen why and attempts are left to
/// spare. The neighbours of a job that crashes its process would otherwise be received with it again, and use
/// up their attempts too.
bool ReceiveWindow::is_at_risk(const Delivery& delivery) const noexcept {
  const std::uint32_t receive_count = Access::state(delivery)->receive_count;
  if (is_crash_suspect(delivery)) return true;
  if (prefetch_) return is_last_attempt(receive_count);
  if (receive_count == 1) return false;
  return !follows_own_failure(delivery) || is_last_attempt(receive_count + spare_attempts_min - 2);
}

void ReceiveWindow::note_failure(const Delivery& delivery) noexcept {
  if (failed_here_.size() == failed_here_max) failed_here_.clear();
  try {
    failed_here_[Access::state(delivery)->id] = Access::state(delivery)->receive_count;
  } catch (const std::bad_alloc&) {
    // At worst, the message's next attempt closes the window, or runs alone.
  }
}

bool ReceiveWindow::follows_own_failure(const Delivery& delivery) const noexcept {
  const auto failed = failed_here_.find(Access::state(delivery)->id);
  return failed != failed_here_.end() && failed->second + 1 == Access::state(delivery)->receive_count;
}

void ReceiveWindow::forget(const Delivery& delivery) noexcept {
  if (Access::state(delivery)->receive_count > 1 && follows_own_failure(delivery))
    failed_here_.erase(Access::state(delivery)->id);
}

void ReceiveWindow::note_sends(const Transaction& sends) noexcept {
  for (const auto& [target, message] : Access::sends(sends)) {
    if (Access::handle(target)->id != queue_->id && !Access::handle(target)->is_topic) continue;
    const std::size_t priority = std::min<std::size_t>(message.options.priority, limits::priority_max);
    overtakes_.note({queue_->id, priority + 1});
  }
}

/// A receive cannot leave out last attempts, and the parts of a spread queue share no commit.
bool ReceiveWindow::may_receive_with_delete(const Delivery& deleted, SteadyTime now) const noexcept {
  return known_.as_of && now < *known_.as_of + known_options_age_max && known_.max_receives == 0 &&
         known_.tokens == unlimited && !queue_->divides_limits && has_long_lease(deleted);
}

bool ReceiveWindow::may_start(const Delivery& delivery, const AheadTerms& terms,
                              SteadyTime now) const noexcept {
  if (terms.is_in_window && (terms.mark <= closed_mark_ || !may_grow_)) return false;
  return now < terms.until && !is_overtaken(delivery, terms.mark);
}

bool ReceiveWindow::is_overtaken(const Delivery& delivery, Overtakes::Mark since) const noexcept {
  const bool has_ids = queue_->deduplication_mode != DeduplicationMode::window;
  const std::size_t priority = std::min(Access::state(delivery)->priority, limits::priority_max);
  return overtakes_.has_reached(queue_->id, has_ids ? 0 : priority + 1, since);
}

/// The next burst goes to other workers too.
void ReceiveWindow::start_over() noexcept {
  if (grown_ > 0) close();
  served_ = earned_ = 0;
}

/// Unless it has earned a size, the jobs count as slow for the next dozen turns, so a cause that lasts wastes
/// few leases.
void ReceiveWindow::close() noexcept {
  if (grown_ > 0 || served_ > 0) earned_ = std::min(grown_, std::exchange(served_, 0) / 2);
  grown_ = 0;
  closed_mark_ = last_mark_;
  pace_ = hold_;
  known_.may_hold_room = false;
}

void ReceiveWindow::end_turn(SteadyTime began, SteadyTime now) noexcept {
  was_turn_quick_ = now - began < hold_;
  const Duration gap = std::max(now - std::max(began, last_turn_end_), Duration(0));
  last_turn_end_ = std::max(last_turn_end_, now);
  if (!adapts()) return;
  if (!was_turn_quick_) return close();
  ++served_;
  pace_ = pace_ && earned_ == 0 ? moving_average(*pace_, gap) : gap;
  // It also shrinks by one, or a single delay of the thread would throttle the jobs that already wait.
  const std::size_t limit = growth_limit();
  if (earned_ > 0 && was_full_ && !is_suspended_) {
    grown_ = std::min(std::exchange(earned_, 0), limit);
  } else if (grown_ > limit) {
    --grown_;
  } else if (grown_ < limit && was_full_ && !is_suspended_) {
    ++grown_;
  }
}

/// A refill begins when half of the window is left, and that half must last until it is committed.
std::size_t ReceiveWindow::growth_limit() const noexcept {
  const Duration commit = std::max<Duration>(commit_time_, counted_commit_min);
  const Duration pace = std::max(pace_.value_or(hold_), Duration(1));
  if (pace >= std::max(2 * commit, negligible_commit_part * commit_time_) || !may_grow_) return 0;
  const auto turns = std::min((2 * commit + pace - Duration(1)) / pace, planned_wait(hold_) / pace);
  return std::min(static_cast<std::size_t>(turns), messages_max() / batch_size_);
}

bool ReceiveWindow::may_delay_delete(const Delivery& delivery) const noexcept {
  if (!was_turn_quick_ || size() == 0 || !suits_queue_ || (known_.is_bounded && !known_.may_hold_room))
    return false;
  // A fixed window may hold the next messages of a FIFO group, which wait for this delete.
  if (prefetch_) return !queue_->fifo && Access::state(delivery)->receive_count == 1;
  return !is_at_risk(delivery);
}

void ReceiveWindow::note_delete(Duration took) noexcept {
  const Duration sample = std::min(took, hold_);
  commit_time_ = commit_time_ == Duration(0) ? sample : moving_average(commit_time_, sample);
  round_trip_ = std::min(took, moving_average(round_trip_, std::min(took, 3 * hold_)));
  hold_ = std::clamp<Duration>(hold_for(round_trip_), hold_min, hold_max);
}

bool ReceiveWindow::begin_read(SteadyTime now) noexcept {
  if (read_at_ && now < *read_at_ + known_options_age_max) return false;
  read_at_ = now;
  return true;
}

void ReceiveWindow::set_options(const QueueOptions& options) noexcept {
  std::size_t tokens = unlimited;
  if (options.rate != RateLimit())
    tokens = options.rate.per_second_thousandths * hold_min.count() / 1'000'000;
  if (options.group_rate != RateLimit()) tokens = 0;
  known_ = {.as_of = read_at_.value_or(SteadyTime()),
            .max_receives = options.max_receives,
            .has_weights = options.priority_mode == PriorityMode::weighted,
            .tokens = tokens,
            .limits_in_flight =
                options.max_in_flight != 0 || (options.max_in_flight_per_group != 0 && !queue_->fifo),
            .is_bounded = options.max_messages.has_value() || options.max_bytes.has_value(),
            .may_hold_room = options.overflow == Overflow::block};
  review_queue();
}

}  // namespace peerq::detail
