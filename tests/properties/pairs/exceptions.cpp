// The cases in which an expectation does not hold. docs/manual/reference/guarantees.md has the same list.

#include <algorithm>
#include <array>

#include "properties/pairs/expectations.hpp"

namespace peerq::test::pairs {
namespace {

bool send_failed_with(const Violation& violation, errc code) {
  return violation.job != nullptr && violation.job->send_error.code == code;
}

bool is_repeated_key(const Violation& violation) {
  return violation.expectation == Expectation::independent && send_failed_with(violation, errc::ok) &&
         !violation.job->sightings.empty() && violation.job->sightings.front().is_after_stop;
}

bool lost_answer(const Record& record, const Violation& violation) {
  if (record.setup.consume_way != ConsumeWay::lost_answers || record.in_flight_after_stop == 0) return false;
  const bool is_lease = violation.expectation == Expectation::independent && violation.job == nullptr;
  return is_lease || is_repeated_key(violation) || violation.expectation == Expectation::no_attempt_used;
}

bool deleted_on_receipt(const Record& record, const Violation& violation) {
  return record.setup.consume_way == ConsumeWay::receive_and_delete &&
         violation.expectation == Expectation::delivered && violation.job != nullptr &&
         violation.job->failures != 0;
}

/// Only a job that the application held is excused, and not one that waited inside peerq.
bool expired_lease(const Record& record, const Violation& violation) {
  const Setup& setup = record.setup;
  if (violation.expectation != Expectation::no_attempt_used || violation.job->sightings.empty()) return false;
  if (violation.job->sightings.front().receive_count > 1) return false;
  const bool extends = setup.consume_way == ConsumeWay::consumer ||
                       setup.consume_way == ConsumeWay::prefetch || setup.consume_way == ConsumeWay::bridge;
  return (extends && !setup.has_failover ? setup.queue.max_lease_time : setup.queue.visibility_timeout) <= 1s;
}

bool atomic_publish(const Record& record, const Violation& violation) {
  if (record.setup.send_way != SendWay::topic) return false;
  return send_failed_with(violation, errc::message_too_large) ||
         (send_failed_with(violation, errc::queue_full) && record.setup.queue.overflow == Overflow::reject);
}

bool lost_run(const Record& record, const Violation& violation) {
  return record.setup.send_way == SendWay::schedule && send_failed_with(violation, errc::queue_full);
}

bool redriven_key(const Record& record, const Violation& violation) {
  return record.setup.send_way == SendWay::redrive && record.setup.is_unique() && is_repeated_key(violation);
}

/// The check of the counter cannot tell which of the duplicates is missing from it.
bool uncounted_duplicate(const Record& record, const Violation& violation) {
  const Setup& setup = record.setup;
  if (setup.send_way != SendWay::batch || setup.queue.overflow != Overflow::block || setup.is_unique() ||
      violation.expectation != Expectation::delivered || !send_failed_with(violation, errc::ok))
    return false;
  const Job& job = *violation.job;
  const auto is_original = [&job](const Job& other) {
    return other.number < job.number && other.plan.item == job.plan.item && other.send_error == errc::ok;
  };
  const auto was_refused = [](const Job& other) { return other.send_error == errc::queue_full; };
  const bool has_id = setup.queue.content_based_deduplication || !job.options.deduplication_id.empty();
  return has_id && std::ranges::any_of(record.jobs, is_original) &&
         std::ranges::any_of(record.jobs, was_refused);
}

constexpr std::array<KnownException, 7> exceptions{{
    {"S23: the server cannot tell a lost answer from a slow worker", lost_answer},
    {"S69: receive_and_delete delivers at most once", deleted_on_receipt},
    {"S71: an expired lease cannot be told from a crash", expired_lease},
    {"S79: a schedule has no caller who could wait for room", lost_run},
    {"S96: a redrive must neither discard a dead letter nor displace a newer job", redriven_key},
    {"S101: a publish is atomic, so that the publisher can repeat it", atomic_publish},
    {"S109: a batch that never has its turn writes nothing, not even a count", uncounted_duplicate},
}};

}  // namespace

std::span<const KnownException> known_exceptions() { return exceptions; }

}  // namespace peerq::test::pairs
