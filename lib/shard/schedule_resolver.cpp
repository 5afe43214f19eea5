// Delivery windows and recurring schedules: what zones and expressions mean is resolved here, ahead of time,
// and proposed as wall times (S78, S79). The engine says when it runs short.

#include <algorithm>
#include <utility>

#include "node/core.hpp"

namespace peerq::node {

namespace {

/// A zone that could not be read is tried again after this.
constexpr auto calendar_pause = std::chrono::seconds(60);
/// The next zone after it is looked at after this, and the next schedule after many missed runs were passed
/// over: neither holds up anybody.
constexpr auto calendar_breath = std::chrono::milliseconds(10);
constexpr std::size_t schedules_page = 100;

}  // namespace

/// What a checkpointed life left: windows are resolved anew, since the zones' rules may have changed.
void Core::resume_calendar() {
  for (auto& shard : shards_) {
    if (shard.queues == nullptr || !shard.serves) continue;
    for (const auto& [queue, version] : shard.queues->queues()) {
      shard.calendars.insert(queue);
      find_short_schedules(shard, queue);
    }
    for (const QueueId queue : shard.queues->queues_moving()) shard.moves.begun.insert(queue);
  }
}

void Core::find_short_schedules(Shard& shard, QueueId queue) {
  for (std::string after;;) {
    const auto page = shard.queues->schedules(queue, after, schedules_page);
    if (!page || page->empty()) return;
    for (const auto& [name, row] : *page) {
      if (row.runs.size() < limits::schedule_runs_low) shard.schedules.insert({queue, name});
    }
    after = page->back().name;
  }
}

void Core::resolve_calendars() {
  if (closing_.load(std::memory_order_relaxed) || is_failed()) return;
  if (now_ >= retry_calendars_at_) retry_calendars();
  for (auto& shard : shards_) resolve_calendars(shard);
}

void Core::resolve_calendars(Shard& shard) {
  if (!shard.serves) return;
  while (!shard.calendars.empty() && !shard.is_stopped() && now_ >= calendar_at_) {
    auto queue = shard.calendars.extract(shard.calendars.begin());
    if (!resolve_window(shard, queue.value())) shard.calendars_put_off.insert(std::move(queue));
    shard.queues->trim();  // after an open these are all queues
  }
  while (!shard.schedules.empty() && !shard.is_stopped() && now_ >= calendar_at_) {
    auto schedule = shard.schedules.extract(shard.schedules.begin());
    if (!resolve_schedule(shard, schedule.value())) shard.schedules_put_off.insert(std::move(schedule));
  }
}

void Core::retry_calendars() {
  retry_calendars_at_ = SteadyTime::never();
  for (auto& shard : shards_) {
    shard.calendars.merge(std::exchange(shard.calendars_put_off, {}));
    shard.schedules.merge(std::exchange(shard.schedules_put_off, {}));
  }
}

/// Parameters act at once (S9): whoever set them is told when the queue's windows are set too. False when
/// there are none, or nothing to wait for.
bool Core::resolve_at_once(Shard& shard, QueueId queue, const std::shared_ptr<CatalogRequest>& parent) {
  if (parent == nullptr || !shard.calendars.contains(queue)) return false;
  const engine::QueueConfig* config = shard.queues->config(queue);
  if (config == nullptr || config->options.windows.empty()) return false;
  if (!resolve_window(shard, queue, parent)) return false;
  shard.calendars.erase(queue);
  return true;
}

/// False when its zones cannot be read now.
bool Core::resolve_window(Shard& shard, QueueId queue, const std::shared_ptr<CatalogRequest>& parent) {
  const engine::QueueConfig* config = shard.queues->config(queue);
  if (config == nullptr || config->options.windows.empty()) return true;
  auto turns =
      parts_.calendar->turns(config->options.windows, shard.stamper->peek().wall, limits::window_turns);
  if (!turns) return calendar_failed("the delivery windows of queue " + config->name, turns.error());
  auto request = std::make_shared<CalendarRequest>(Kind::set_window);
  request->queue = queue;
  request->shard = shard.id;
  request->version = config->version;
  request->open = turns->open;
  for (const WallTime turn : turns->turns) request->times_ms.push_back(turn.ms);
  request->parent = parent;
  push_pending(shard, std::move(request), 256);
  return true;
}

/// What the engine says of it changes nothing for whoever set the parameters: they stand.
void Core::window_ended(const CalendarRequest& request) {
  const bool applied = request.error.code == errc::ok || request.reply.code != errc::ok;
  if (applied) return confirmed(request.parent);
  creator_failed(request.parent, request.error);
}

bool Core::resolve_schedule(Shard& shard, const engine::ScheduleKey& key) {
  const auto found = shard.queues->schedule(key);
  if (!found || !*found || (*found)->runs.size() >= limits::schedule_runs_low) return true;
  const engine::ScheduleRow& row = **found;
  auto request = std::make_shared<CalendarRequest>(Kind::extend_schedule);
  request->queue = key.queue;
  request->shard = shard.id;
  request->name = key.name;
  request->version = row.version;
  if (const Error error = find_runs(shard, row, *request); error.code != errc::ok) {
    return calendar_failed("schedule " + key.name, error);
  }
  if (!request->times_ms.empty()) push_pending(shard, std::move(request), 1024);
  return true;
}

/// The next runs. Those before them that were missed and could only be counted are passed over, so that a
/// short interval catches up with a long outage at once; but for the last: it stands for them in the log, and
/// what is sent for all of them goes when the engine comes to it.
Error Core::find_runs(const Shard& shard, const engine::ScheduleRow& row, CalendarRequest& request) {
  const auto runs_after = [&](WallTime time, std::size_t max) {
    return parts_.calendar->runs(row.specification, row.zone, row.anchor, time, max);
  };
  WallTime after = row.last_known();
  request.after_ms = after.ms;
  const WallTime late = shard.stamper->peek().wall + -limits::schedule_grace;
  std::size_t page = limits::schedule_runs;
  for (bool more = row.only_counts_missed() && after < late; more;) {
    page = std::min({2 * page, limits::schedule_runs_max, limits::schedule_pass_max - runs_looked_at_});
    const auto runs = runs_after(after, page);
    if (!runs) return runs.error();
    const auto missed = static_cast<std::size_t>(std::ranges::lower_bound(*runs, late) - runs->begin());
    if (missed > 1) after = (*runs)[missed - 2];
    if (missed > 1) request.missed += missed - 1;
    runs_looked_at_ += page;
    more = missed == page && runs_looked_at_ < limits::schedule_pass_max;
  }
  if (runs_looked_at_ >= limits::schedule_pass_max) {
    runs_looked_at_ = 0;
    calendar_at_ = now_ + calendar_breath;
  }
  const auto runs = runs_after(after, limits::schedule_runs - row.runs.size());
  if (!runs) return runs.error();
  for (const WallTime run : *runs) request.times_ms.push_back(run.ms);
  return {};
}

bool Core::calendar_failed(const std::string& name, const Error& error) {
  parts_.observer->log(LogLevel::error, "cannot compute the next times of " + name + ": " + error.text());
  calendar_at_ = now_ + calendar_breath;
  retry_calendars_at_ = std::min(retry_calendars_at_, now_ + calendar_pause);
  return false;
}

}  // namespace peerq::node
