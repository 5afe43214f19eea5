#include "node/shard/time/schedule_resolver.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

constexpr auto resolver_retry = std::chrono::seconds(60);
/// The resolver pauses this long after a failure or after computing many runs, so that the strand can serve
/// requests.
constexpr auto resolver_pause = std::chrono::milliseconds(10);
/// After resolving this many windows and schedules, the resolver leaves the rest for a later step.
constexpr std::size_t resolved_per_step = 32;
constexpr auto resolver_step_interval = std::chrono::microseconds(100);
/// The search for further runs starts this long after the last planned run. The offset between wall time and
/// the clock may have changed slightly since that run was planned, so without a margin the search could find
/// the same run again. The margin skips no other run, because cron runs are at least a minute apart.
constexpr Milliseconds lead_variation_max = std::chrono::seconds(30);
/// A planned run is kept if it differs from the newly computed time by no more than this.
constexpr Milliseconds plan_error_max = std::chrono::seconds(1);
/// The start of 2020. A clock that shows an earlier time has not been set since the machine booted.
constexpr WallTime set_clock_min{1'577'836'800'000};
/// A new leader waits this long before it checks the planned runs, so that it first learns the clocks and
/// versions of the other peers.
constexpr auto replicated_plan_delay = std::chrono::seconds(2);

bool is_interval_schedule(std::string_view specification) { return specification.contains("every"); }

}  // namespace

std::vector<std::int64_t> milliseconds_of(const std::vector<WallTime>& times) {
  std::vector<std::int64_t> out;
  for (const WallTime time : times) out.push_back(time.ms);
  return out;
}

void ScheduleResolver::note_applied() {
  for (const QueueId queue : replica_.effects.calendars) due_.windows.insert(queue);
  for (const auto& key : replica_.effects.schedules) due_.schedules.insert(key);
}

void ScheduleResolver::resume() {
  if (replica_.queues == nullptr || !replica_.serves) return;
  planned_lead_ = replica_.stamper->offset().lasting();
  scans_.start(Scan::windows, [this, after = QueueId()]() mutable { return find_windows(after); });
  scans_.start(Scan::schedules,
               [this, after = engine::ScheduleKey()]() mutable { return find_schedules(after); });
}

void ScheduleResolver::reset() {
  due_ = postponed_ = {};
  scans_.cancel(Scan::windows);
  scans_.cancel(Scan::schedules);
}

/// A schedule that has used up its planned runs sends nothing until further runs are planned. The scan that
/// `resume` starts would find such a schedule, but a short-lived process may end before the scan gets there.
/// This function therefore plans further runs at once, for up to `resolved_per_step` of the queue's
/// schedules.
void ScheduleResolver::resume_queue(const engine::QueueConfig& queue) {
  if (!replica_.serves) return;
  if (!queue.options.windows.empty()) due_.windows.insert(queue.id);
  if (!scans_.is_running(Scan::schedules) && due_.schedules.empty()) return;
  const auto page = replica_.queues->schedules(queue.id, "", resolved_per_step);
  if (!page || !context_.life.is_running()) return;
  for (const engine::ScheduleInfo& schedule : *page) {
    const engine::ScheduleKey key{queue.id, schedule.name};
    if (extend_schedule(key) == errc::ok) due_.schedules.erase(key);
    // Stop if `extend_schedule` has paused the resolver, because it failed or has computed many runs.
    if (resume_at_ >= context_.now + resolver_pause) return;
  }
}

ScanProgress ScheduleResolver::find_windows(QueueId& after) {
  const auto page = replica_.queues->queues_after(after, scan_slice);
  for (const auto& [config, removed] : page) {
    after = config.id;
    if (!removed && !config.options.windows.empty()) due_.windows.insert(config.id);
  }
  return progress_after(page.size());
}

ScanProgress ScheduleResolver::find_schedules(engine::ScheduleKey& after) {
  const auto page = replica_.queues->schedules_after(after, scan_slice);
  for (const auto& [key, row] : page) {
    after = key;
    if (row.runs.size() < limits::schedule_runs_low) due_.schedules.insert(key);
    if (is_interval_schedule(row.specification)) continue;
    if (replica_.group == nullptr) {
      due_.plans.insert(key);
    } else {
      postponed_.plans.insert(key);
      retry_at_ = std::min(retry_at_, context_.now + replicated_plan_delay);
    }
  }
  return progress_after(page.size());
}

void ScheduleResolver::follow_offset(Milliseconds lead) {
  const Milliseconds step_back = lead - planned_lead_;
  if (std::chrono::abs(step_back) <= plan_error_max || replica_.queues == nullptr) return;
  if (replica_.is_stopped() || !context_.life.is_running()) return;
  const bool is_small = std::chrono::abs(step_back) <= limits::clock_suspect_jump;
  repeats_until_ =
      is_small ? std::max(repeats_until_, replica_.stamper->peek().wall) + step_back : WallTime();
  resume();
  // Commands that were resolved for the old offset may still be in flight. Propose a tick behind them, and
  // check everything again once the tick is applied.
  const auto barrier = make_command(engine::Tick{});
  barrier->on_outcome = [this](const CommandRequest& ended) {
    if (ended.error == errc::ok) resume();
  };
  intake_.push(barrier, 64);
}

void ScheduleResolver::retry_postponed() {
  retry_at_ = SteadyTime::never();
  due_.windows.merge(std::exchange(postponed_.windows, {}));
  due_.schedules.merge(std::exchange(postponed_.schedules, {}));
  due_.plans.merge(std::exchange(postponed_.plans, {}));
}

SteadyTime ScheduleResolver::next_deadline() const {
  return due_.empty() || !context_.life.is_running() ? retry_at_ : std::min(retry_at_, resume_at_);
}

void ScheduleResolver::resolve() {
  if (!replica_.serves || replica_.is_stopped() || !context_.life.is_running()) return;
  while (!due_.windows.empty() && context_.now >= resume_at_) {
    auto queue = due_.windows.extract(due_.windows.begin());
    const auto command = resolve_windows(queue.value());
    if (!command) postponed_.windows.insert(std::move(queue));
    if (command && *command != nullptr) intake_.push(*command, 256);
    count_resolved();
  }
  extend_due_schedules();
  while (!due_.plans.empty() && context_.now >= resume_at_) {
    auto key = due_.plans.extract(due_.plans.begin());
    if (!check_plan(key.value())) postponed_.plans.insert(std::move(key));
    count_resolved();
  }
  if (due_.empty()) resolved_ = 0;
}

void ScheduleResolver::extend_due_schedules() {
  while (!due_.schedules.empty() && context_.now >= resume_at_) {
    auto key = due_.schedules.extract(due_.schedules.begin());
    if (extend_schedule(key.value()) != errc::ok) postponed_.schedules.insert(std::move(key));
    count_resolved();
  }
}

bool ScheduleResolver::catch_up() {
  PEERQ_ASSERT(context_.life.is_closing() && replica_.log.empty());
  scans_.advance(Scan::schedules);
  if (!due_.schedules.empty()) {
    resume_at_ = context_.now;  // skip any pause, because a closing shard serves no requests
    extend_due_schedules();
    return true;
  }
  if (replica_.machine->next_due().wall > replica_.stamper->peek().wall)
    return scans_.is_running(Scan::schedules);
  intake_.push(make_command(engine::Tick{}), 64);
  return true;
}

void ScheduleResolver::count_resolved() {
  if (++resolved_ < resolved_per_step) return;
  resolved_ = 0;
  resume_at_ = std::max(resume_at_, context_.now + resolver_step_interval);
}

std::shared_ptr<CommandRequest> ScheduleResolver::take_windows(QueueId queue) {
  if (!due_.windows.contains(queue)) return nullptr;
  auto command = resolve_windows(queue);
  if (!command) return nullptr;
  due_.windows.erase(queue);
  return std::move(*command);
}

/// Returns the `SetWindow` command for the queue, or null if the queue has no delivery windows.
Result<std::shared_ptr<CommandRequest>> ScheduleResolver::resolve_windows(QueueId queue) {
  const engine::QueueConfig* config = replica_.queues->config(queue);
  if (config == nullptr || config->options.windows.empty()) return std::shared_ptr<CommandRequest>();
  const Milliseconds lead = replica_.stamper->offset().lasting();
  auto turns = context_.calendar->turns(config->options.windows, replica_.stamper->peek().wall + -lead,
                                        limits::window_turns);
  if (!turns) return failed("the delivery windows of queue " + config->name, turns.error());
  for (WallTime& turn : turns->turns) turn = turn + lead;
  return make_command(engine::SetWindow{queue, config->version, turns->open, milliseconds_of(turns->turns)});
}

Result<std::vector<WallTime>> ScheduleResolver::runs(std::string_view specification, std::string_view zone,
                                                     WallTime anchor, WallTime after, std::size_t max) const {
  const bool is_interval = is_interval_schedule(specification);
  const Milliseconds lead = is_interval ? Milliseconds(0) : replica_.stamper->offset().lasting();
  if (lead.count() != 0) after = after + (after == anchor ? -lead : lead_variation_max - lead);
  auto found = context_.calendar->runs(specification, zone, anchor, std::max(after, WallTime()), max);
  if (!found) return found;
  for (WallTime& run : *found) run = run + lead;
  return found;
}

Error ScheduleResolver::extend_schedule(const engine::ScheduleKey& key) {
  const auto found = replica_.queues->schedule(key);
  if (!found || !*found || (*found)->runs.size() >= limits::schedule_runs_low) return {};
  const engine::ScheduleRow& row = **found;
  std::uint64_t missed = 0;
  const auto after = skip_missed(row, missed);
  if (!after) return failed("schedule " + key.name, after.error());
  const auto runs =
      this->runs(row.specification, row.zone, row.anchor, *after, limits::schedule_runs - row.runs.size());
  if (!runs) return failed("schedule " + key.name, runs.error());
  if (runs->empty()) return {};
  intake_.push(make_command(engine::ExtendSchedule{key.queue, key.name, row.version, milliseconds_of(*runs),
                                                   missed, row.last_known().ms}),
               1024);
  return {};
}

/// Replaces the planned runs of a cron schedule if they differ from the runs that the current clock gives.
/// Returns false if the check must be repeated later.
bool ScheduleResolver::check_plan(const engine::ScheduleKey& key) {
  const auto found = replica_.queues->schedule(key);
  if (!found || !*found || is_interval_schedule((*found)->specification)) return true;
  const engine::ScheduleRow& row = **found;
  const WallTime now = replica_.stamper->peek().wall;
  if (now + -planned_lead_ < set_clock_min)
    return true;  // the clock is not set; keep the plan, so that missed runs can be found once it is set
  const auto planned = std::ranges::upper_bound(row.runs, now);
  if (planned == row.runs.end()) return true;
  // Rounding can shift the computed time of a run slightly. The search therefore starts a little after `now`,
  // so that it does not find a run that was just sent. It must still start before the next planned run.
  const WallTime after = std::max(std::min(now + plan_error_max, *planned + -plan_error_max), repeats_until_);
  const auto wanted = runs(row.specification, row.zone, after, after, limits::schedule_runs);
  if (!wanted) {
    failed("schedule " + key.name, wanted.error());
    return false;
  }
  runs_examined_ += wanted->size();
  pause_after_many_runs();
  const auto is_same = [](WallTime a, WallTime b) { return std::chrono::abs(a - b) <= plan_error_max; };
  if (std::mismatch(planned, row.runs.end(), wanted->begin(), wanted->end(), is_same).first == row.runs.end())
    return true;
  intake_.push(make_command(engine::ExtendSchedule{.queue = key.queue,
                                                   .name = key.name,
                                                   .version = row.version,
                                                   .runs_ms = milliseconds_of(*wanted),
                                                   .replaces = true}),
               1024);
  return true;
}

/// Returns the time after which the schedule's next runs must be planned.
///
/// After an outage, most missed runs send no message and are only counted. This function skips such runs and
/// adds their number to `missed`, so that a schedule with a short interval catches up at once. The last
/// missed run is not skipped, because the engine may have to send one catch-up message for it
/// (`MissedRuns::one`).
Result<WallTime> ScheduleResolver::skip_missed(const engine::ScheduleRow& row, std::uint64_t& missed) {
  WallTime after = row.last_known();
  const WallTime late = replica_.stamper->peek().wall + -limits::schedule_grace;
  std::size_t page = limits::schedule_runs;
  for (bool more = row.only_counts_missed() && after < late; more;) {
    page = std::min({2 * page, limits::schedule_runs_max, limits::schedule_pass_max - runs_examined_});
    const auto runs = this->runs(row.specification, row.zone, row.anchor, after, page);
    if (!runs) return runs.error();
    const auto count = static_cast<std::size_t>(std::ranges::lower_bound(*runs, late) - runs->begin());
    if (count > 1) {
      after = (*runs)[count - 2];
      missed += count - 1;
    }
    runs_examined_ += page;
    more = count == page && runs_examined_ < limits::schedule_pass_max;
  }
  pause_after_many_runs();
  return after;
}

void ScheduleResolver::pause_after_many_runs() {
  if (runs_examined_ < limits::schedule_pass_max) return;
  runs_examined_ = 0;
  resume_at_ = context_.now + resolver_pause;
}

Error ScheduleResolver::failed(const std::string& what, const Error& error) {
  context_.observer->log(LogLevel::error, "cannot compute the next times of " + what + ": " + error.text());
  resume_at_ = context_.now + resolver_pause;
  retry_at_ = std::min(retry_at_, context_.now + resolver_retry);
  return error;
}

}  // namespace peerq::node
