#include "properties/pairs/expectations.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace peerq::test::pairs {
namespace {

using Violations = std::vector<Violation>;

bool is_acknowledged(const Job& job) { return job.send_error.code == errc::ok; }

Time named_time(const Job& job) {
  return job.options.deliver_at.value_or(job.plan.now + job.options.delay.value_or(0ms));
}

/// Decides which removals of a job the user has asked for in one queue.
class Intent {
 public:
  Intent(const Record& record, const QueueOptions& options) : record_(record), options_(options) {}

  bool allows(Removal removal, const Job& job) const {
    const DeduplicationMode mode = options_.deduplication_mode;
    const auto same_item = [&](const Job& other) { return other.plan.item == job.plan.item; };
    switch (removal) {
      case Removal::duplicate: return deduplicates(job) && any_earlier(job, same_item);
      case Removal::cancelled:
        if (mode == DeduplicationMode::keep_first) return any_earlier(job, same_item);
        return mode == DeduplicationMode::keep_last && any_later(job, same_item);
      case Removal::expired: return has_outlived(job);
      case Removal::dropped: return can_make_room(job);
      case Removal::attempts: return options_.max_receives != 0 && job.failures >= options_.max_receives;
    }
    return false;
  }

  /// Whether the counters suffice to give each of the jobs a removal that it allows.
  bool accounts_for(std::span<const Job* const> jobs,
                    const std::map<Removal, std::uint64_t>& counters) const {
    if (jobs.empty()) return true;
    for (const auto& [removal, count] : counters) {
      if (count == 0 || !allows(removal, *jobs.front())) continue;
      auto rest = counters;
      --rest[removal];
      if (accounts_for(jobs.subspan(1), rest)) return true;
    }
    return false;
  }

 private:
  bool deduplicates(const Job& job) const {
    if (options_.deduplication_mode != DeduplicationMode::window)
      return options_.deduplication_mode == DeduplicationMode::keep_first;
    const bool has_id = !job.options.deduplication_id.empty() || options_.content_based_deduplication;
    return has_id && options_.deduplication_window != 0ms;
  }

  bool has_outlived(const Job& job) const {
    // An exception lets a delayed job fall due early, and its lifetime counts from then.
    const bool keeps_last = options_.deduplication_mode == DeduplicationMode::keep_last;
    const Time due = keeps_last && job.options.delay ? job.plan.now : named_time(job);
    const auto is_over = [&](std::optional<Milliseconds> time) { return time && due + *time <= record_.end; };
    return is_over(job.options.time_to_live ? job.options.time_to_live : options_.time_to_live) ||
           is_over(options_.retention);
  }

  /// `drop_oldest` gives up a job for a newer one, or for a more urgent one.
  bool can_make_room(const Job& job) const {
    if (options_.overflow != Overflow::drop_oldest || (!options_.max_messages && !options_.max_bytes))
      return false;
    const auto is_as_urgent = [&](const Job& other) {
      return other.options.priority >= job.options.priority;
    };
    const auto displaces = [&](const Job& earlier) {
      return earlier.options.priority > job.options.priority ||
             (is_as_urgent(earlier) && may_have_overtaken(job, earlier));
    };
    return any_later(job, is_as_urgent) || any_earlier(job, displaces);
  }

  /// A bridge sends a message again if the target was full, and the next batch may arrive meanwhile. The
  /// target then takes the earlier job for the newer one, because it goes by arrival (S15).
  bool may_have_overtaken(const Job& job, const Job& earlier) const {
    return record_.setup.send_way == SendWay::bridge && !earlier.sightings.empty() &&
           earlier.sightings.front().at >= job.plan.now;
  }

  using Condition = std::function<bool(const Job&)>;
  static bool any_stored(std::span<const Job> jobs, const Condition& condition) {
    return std::any_of(jobs.begin(), jobs.end(), [&](const Job& job) {
      return (is_acknowledged(job) || job.send_error.code == errc::outcome_unknown) && condition(job);
    });
  }
  bool any_earlier(const Job& job, const Condition& condition) const {
    return any_stored(std::span(record_.jobs).first(job.number), condition);
  }
  bool any_later(const Job& job, const Condition& condition) const {
    return any_stored(std::span(record_.jobs).subspan(job.number + 1), condition);
  }

  const Record& record_;
  const QueueOptions& options_;
};

void check_delivery(const Record& record, const QueueRecord& queue, Expectation expectation,
                    Violations& found) {
  const Intent intent(record, queue.options);
  std::vector<const Job*> discarded;
  // A job that has reached the application comes last, so that it takes no other job's share of a counter.
  std::vector<const Job*> open;
  for (const Job& job : record.jobs) {
    if (is_acknowledged(job) && !queue.completed.contains(job.number)) open.push_back(&job);
  }
  std::stable_partition(open.begin(), open.end(), [](const Job* job) { return job->sightings.empty(); });
  for (const Job* job : open) {
    if (const auto dead = queue.dead.find(job->number); dead != queue.dead.end()) {
      if (intent.allows(dead->second, *job)) continue;
      const Expectation broken =
          dead->second == Removal::attempts ? Expectation::no_attempt_used : expectation;
      found.push_back({broken, "was parked or dead-lettered without cause", job});
      continue;
    }
    discarded.push_back(job);
    if (intent.accounts_for(discarded, queue.discarded)) continue;
    discarded.pop_back();
    found.push_back({expectation, "is gone, and no option with a counter explains it", job});
  }
}

/// Nobody gets the error of a schedule's run, and that of a publish affects every subscriber.
void check_failed_send(const Record& record, const Job& job, Violations& found) {
  const std::string error = job.send_error.text();
  const errc code = job.send_error.code;
  if (record.setup.send_way == SendWay::topic) {
    found.push_back({Expectation::independent, "did not reach the other subscriber: " + error, &job});
  } else if (record.setup.send_way == SendWay::schedule && code != errc::message_too_large) {
    const bool is_unique_run = code == errc::cancelled && record.setup.is_unique();
    if (!is_unique_run) found.push_back({Expectation::delivered, "was scheduled, but " + error, &job});
  }
}

void check_sightings(const Job& job, Violations& found) {
  for (const Sighting& sighting : job.sightings) {
    const auto early = std::chrono::duration_cast<Milliseconds>(named_time(job) - sighting.at);
    if (early > 0ms)
      found.push_back({Expectation::not_early, fmt::format("ran {} ms early", early.count()), &job});
    if (sighting.receive_count <= sighting.failures + 1) continue;
    found.push_back(
        {Expectation::no_attempt_used,
         fmt::format("had the receive count {} after {} failures", sighting.receive_count, sighting.failures),
         &job});
  }
}

/// The next worker must find the jobs that the stopped one never saw as if that had not existed: available at
/// once, and in a unique mode one for each key.
void check_stop(const Record& record, Violations& found) {
  if (record.in_flight_after_stop != 0)
    found.push_back({Expectation::independent, "a stopped worker has left messages in flight"});
  if (!record.setup.is_unique()) return;
  std::set<int> items;
  for (const Job& job : record.jobs) {
    if (job.sightings.empty() || !job.sightings.front().is_after_stop) continue;
    if (!items.insert(job.plan.item).second)
      found.push_back({Expectation::independent, "ran although another waiting job had its key", &job});
  }
}

}  // namespace

Violations violations_of(const Record& record) {
  Violations found;
  if (record.worker_error)
    found.push_back({Expectation::worker_lasts, "the worker ended: " + record.worker_error->text()});
  if (std::none_of(record.jobs.begin(), record.jobs.end(), is_acknowledged))
    found.push_back({Expectation::delivered, "no send succeeded: " + record.jobs.at(0).send_error.text()});
  if (record.stuck != 0) found.push_back({Expectation::delivered, "messages are stuck in the queue"});
  check_delivery(record, record.queue, Expectation::delivered, found);
  if (record.bystander) check_delivery(record, *record.bystander, Expectation::independent, found);
  for (const Job& job : record.jobs) {
    if (!is_acknowledged(job)) check_failed_send(record, job, found);
    check_sightings(job, found);
  }
  check_stop(record, found);
  return found;
}

}  // namespace peerq::test::pairs
