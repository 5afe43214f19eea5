// Deadlines of requests, ticks for what falls due, timed calls, and the one timer.

#include <algorithm>

#include "node/core.hpp"

namespace peerq::node {

namespace {

/// Ticks that serve nobody's request come at least this far apart.
constexpr auto tick_spacing = std::chrono::milliseconds(10);
/// The calendar may be set while we sleep: look at it again after this.
constexpr auto calendar_poll = std::chrono::seconds(1);
/// After a look at more requests than this for those that are late, the next one comes so much later at the
/// earliest: where requests wait longer than they may, each step would find some.
constexpr std::size_t late_looks_max = 4'096;
constexpr auto late_pause = std::chrono::milliseconds(10);

}  // namespace

void Core::expire_deadlines() {
  for (auto& shard : shards_) {
    while (auto waiter = shard.waiters.expired(now_)) finish(waiter);  // empty is success (S22)
    while (!shard.waits.empty() && shard.waits.begin()->first.first <= now_) {
      end_wait(shard, *shard.waits.begin()->second, false);
    }
  }
  if (now_ < next_deadline_) return;
  next_deadline_ = SteadyTime::never();
  std::size_t looks = 0;
  for (auto& shard : shards_) looks += expire_pending(shard);
  looks += expire_held();
  if (looks > late_looks_max) next_deadline_ = std::max(next_deadline_, now_ + late_pause);
}

/// Ends the wait of a sender for room, or for an outcome.
void Core::end_wait(Shard& shard, const Request& request, bool cancelled) {
  if (request.kind == Kind::outcome) {
    const errc code = cancelled ? errc::cancelled : errc::timeout;
    return end_outcome(shard, static_cast<const OutcomeRequest&>(request), Error(code));
  }
  const errc code = cancelled ? errc::cancelled : errc::queue_full;
  end_blocked(shard, static_cast<const SendRequest&>(request), Error(code));
}

/// Requests whose caller waits no longer: pending ones did not happen here, proposed ones may. How many were
/// looked at.
std::size_t Core::expire_pending(Shard& shard) {
  std::size_t looks = shard.pending.size();
  std::vector<std::shared_ptr<Request>> late;
  for (const auto& request : shard.pending) {
    if (request == nullptr) continue;
    expire_creator(*request);
    if (request->deadline <= now_)
      late.push_back(request);
    else
      next_deadline_ = std::min(next_deadline_, request->deadline);
  }
  for (const auto& request : late) {
    shard.pending.remove(*request);
    finish(request, Error(errc::timeout));
  }
  for (const auto& entry : shard.under_way) looks += expire_proposed(entry);
  for (const auto& [place, entry] : shard.lost) looks += expire_proposed(entry);
  return looks;
}

std::size_t Core::expire_proposed(const EntryUnderWay& entry) {
  for (const auto& request : entry.requests) {
    if (request == nullptr || request->stage == Stage::finished) continue;
    expire_creator(*request);
    if (request->deadline > now_) {
      next_deadline_ = std::min(next_deadline_, request->deadline);
      continue;
    }
    if (!request->cancelled) request->keeps_leases = is_repeatable(*request);
    finish(request, Error(is_answered_by_state(request->kind) ? errc::timeout : errc::outcome_unknown));
  }
  return entry.requests.size();
}

/// Whoever creates, updates or deletes a queue waits no longer than it said; the configuration goes on
/// without.
void Core::expire_creator(const Request& request) {
  if (request.kind != Kind::configure && request.kind != Kind::set_window) return;
  const auto& creator = request.kind == Kind::configure ? static_cast<const ConfigureRequest&>(request).parent
                                                        : static_cast<const CalendarRequest&>(request).parent;
  if (creator == nullptr || creator->stage == Stage::finished) return;
  if (creator->deadline <= now_)
    finish(creator, Error(errc::outcome_unknown));
  else
    next_deadline_ = std::min(next_deadline_, creator->deadline);
}

void Core::consider_ticks() {
  if (confirm_clock_.exchange(false, std::memory_order_relaxed)) {
    for (auto& shard : shards_) shard.stamper->confirm();
  }
  const bool suspect = shard(data_shard).stamper->suspect();
  if (suspect != clock_suspect_) {
    clock_suspect_ = suspect;
    parts_.observer->event(suspect ? NodeEvent::clock_suspect : NodeEvent::clock_confirmed, "", 1);
    for (auto& shard : shards_) {
      shard.due_known = false;
      shard.tick_now = true;  // the engine learns of it from the next entry, which nobody else may ask for
    }
  }
  for (auto& shard : shards_) {
    if (!shard.serves || shard.is_stopped() || due_at(shard) > now_) continue;
    shard.due_known = false;  // it may have been only a look at the calendar
    if (due_at(shard) <= now_) shard.tick_now = true;
  }
}

/// When the shard needs an entry although nobody asks for anything (S2, S3).
SteadyTime Core::due_at(Shard& shard) {
  // What is due stays so: the next life begins with it.
  if (closing_.load(std::memory_order_relaxed)) return SteadyTime::never();
  if (shard.due_known) return shard.due_at;
  const engine::NextDue due = shard.machine->next_due();
  SteadyTime at = SteadyTime::never();
  if (due.lease != LeaseTime::never()) {
    at = std::min(shard.stamper->steady_at(due.lease), shard.stamped_at + limits::stamp_interval);
  }
  if (due.wall != WallTime::never()) {
    const WallTime calendar = shard.stamper->peek().wall;
    const bool held_back = clock_suspect_ && due.wall <= shard.machine->stamps().wall;  // S64
    const auto left = std::max(due.wall - calendar, Milliseconds(0));
    const SteadyTime then = held_back || left > calendar_poll ? now_ + calendar_poll : now_ + left;
    at = std::min(at, then);
  }
  // What rests is looked at again when the checkpoint is written.
  const bool rests = due.only_reclaims && reclaim_rests(shard);
  if ((due.more && !rests) || shard.more_due) {
    at = now_;
  } else {
    at = std::max(at, shard.stamped_at + tick_spacing);
  }
  shard.due_at = at;
  shard.due_known = true;
  return at;
}

void Core::admit_call(const std::shared_ptr<Request>& request) {
  calls_.emplace(static_cast<const CallAtRequest&>(*request).at, request);
}

void Core::run_calls() {
  while (!calls_.empty() && calls_.begin()->first <= now_) {
    auto request = std::move(calls_.begin()->second);
    calls_.erase(calls_.begin());
    finish(request);
  }
}

void Core::arm_timer() {
  arm_beat();
  const bool goes_on = !closing_.load(std::memory_order_relaxed) && !is_failed();
  SteadyTime at = std::min({next_deadline_, retry_checkpoint_at_, beat_at_});
  if (goes_on && strip_at_ > now_) at = std::min(at, strip_at_);
  if (!calls_.empty()) at = std::min(at, calls_.begin()->first);
  if (goes_on) at = std::min({at, retry_calendars_at_, transfer_at_});
  const bool is_stuck = retry_write_at_ != SteadyTime::never();
  if (may_write()) at = std::min(at, is_stuck ? retry_write_at_ : shard(interval_shard).write_by);
  for (auto& shard : shards_) {
    if (shard.is_stopped()) continue;
    if (takes_part(shard)) at = std::min(at, shard.group->wake_at());
    if (!shard.serves) continue;
    at = std::min(at, shard.waiters.next_deadline());
    if (!shard.waits.empty()) at = std::min(at, shard.waits.begin()->first.first);
    const bool moves = shard.moves.under_way == 0 && shard.moves.held.empty();
    if (moves && goes_on) at = std::min(at, shard.moves.chains.next_at());
    const bool calendars = !shard.calendars.empty() || !shard.schedules.empty();
    if (calendars && goes_on) at = std::min(at, calendar_at_);
    // While a tick is held back by the writer, the writer's end brings the next step.
    if (!shard.tick_now) at = std::min(at, due_at(shard));
  }
  if (at >= armed_at_) return;
  armed_at_ = at;
  parts_.executor->arm(at, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->timer_fired_.store(true, std::memory_order_relaxed);
    self->run(Runner::core_lane, nullptr);
  });
}

}  // namespace peerq::node
