#include "shard/time/schedule_resolver.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

constexpr auto unreadable_zone_retry = std::chrono::seconds(60);
/// The pause after a failure or after many missed runs, in which the strand serves requests.
constexpr auto resolver_pause = std::chrono::milliseconds(10);
constexpr std::size_t schedules_page = 100;
/// A known run was converted with an earlier reading of the wall time's lead. This margin keeps it from being
/// listed again, and skips no other, because cron runs are a minute apart.
constexpr Milliseconds lead_variation_max = std::chrono::seconds(30);

void find_short_schedules(port::QueueMachine& machine, QueueId queue, std::set<engine::ScheduleKey>& found) {
  for (std::string after;;) {
    const auto page = machine.schedules(queue, after, schedules_page);
    if (!page || page->empty()) return;
    for (const auto& [name, row, payload] : *page) {
      if (row.runs.size() < limits::schedule_runs_low) found.insert({queue, name});
    }
    after = page->back().name;
  }
}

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
  for (const auto& [queue, version] : replica_.queues->queues()) {
    due_.windows.insert(queue);
    find_short_schedules(*replica_.queues, queue, due_.schedules);
  }
}

void ScheduleResolver::poll() {
  if (context_.now >= retry_at_) {
    retry_at_ = SteadyTime::never();
    due_.windows.merge(std::exchange(postponed_.windows, {}));
    due_.schedules.merge(std::exchange(postponed_.schedules, {}));
  }
  if (!due_.empty() && replica_.serves && !replica_.is_stopped() && context_.life.is_running()) resolve();
}

SteadyTime ScheduleResolver::next_deadline() const {
  return due_.empty() || !context_.life.is_running() ? retry_at_ : std::min(retry_at_, resume_at_);
}

void ScheduleResolver::resolve() {
  while (!due_.windows.empty() && context_.now >= resume_at_) {
    auto queue = due_.windows.extract(due_.windows.begin());
    const auto command = resolve_windows(queue.value());
    if (!command) postponed_.windows.insert(std::move(queue));
    if (command && *command != nullptr) intake_.push(*command, 256);
    replica_.queues->trim();  // after an open, this loop reads every queue
  }
  while (!due_.schedules.empty() && context_.now >= resume_at_) {
    auto key = due_.schedules.extract(due_.schedules.begin());
    if (extend_schedule(key.value()) != errc::ok) postponed_.schedules.insert(std::move(key));
  }
}

std::shared_ptr<CommandRequest> ScheduleResolver::take_windows(QueueId queue) {
  if (!due_.windows.contains(queue)) return nullptr;
  auto command = resolve_windows(queue);
  if (!command) return nullptr;
  due_.windows.erase(queue);
  return std::move(*command);
}

/// Null if the queue has no windows.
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
  const bool is_interval = specification.find("every") != std::string_view::npos;
  const Milliseconds lead = is_interval ? Milliseconds(0) : replica_.stamper->offset().lasting();
  if (lead.count() != 0) after = after + (after == anchor ? -lead : lead_variation_max - lead);
  auto found = context_.calendar->runs(specification, zone, anchor, after, max);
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

/// The time after which runs are listed. Missed runs that would only be counted are added to `missed`
/// instead, so that a short interval catches up with a long outage at once. The last of them is listed: the
/// message for all of them is sent when the engine reaches it.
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
  if (runs_examined_ >= limits::schedule_pass_max) {
    runs_examined_ = 0;
    resume_at_ = context_.now + resolver_pause;
  }
  return after;
}

Error ScheduleResolver::failed(const std::string& what, const Error& error) {
  context_.observer->log(LogLevel::error, "cannot compute the next times of " + what + ": " + error.text());
  resume_at_ = context_.now + resolver_pause;
  retry_at_ = std::min(retry_at_, context_.now + unreadable_zone_retry);
  return error;
}

}  // namespace peerq::node
