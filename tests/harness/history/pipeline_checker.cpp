#include "harness/history/pipeline_checker.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "harness/history/checkers.hpp"

namespace peerq::history {

namespace {

std::string describe(const BodyTag& tag) {
  return fmt::format("send {} of producer {}", tag.number, tag.producer);
}

/// All that happened to the message of one send.
struct Deliveries {
  std::vector<const Operation*> grants;
  std::vector<const Operation*> deletes;

  /// A FIFO queue may hand out the next message only behind this one in the same batch, or once this one is
  /// deleted.
  bool precede(const Operation& next) const {
    const auto is_earlier_in_batch = [&](const Operation* grant) {
      return grant->process == next.process && grant->number == next.number && grant->part < next.part;
    };
    const auto may_be_earlier = [&](const Operation* erase) { return !certainly_before(next, *erase); };
    return std::ranges::any_of(grants, is_earlier_in_batch) || std::ranges::any_of(deletes, may_be_earlier);
  }
};

std::map<BodyTag, Deliveries> deliveries_from(const History& history, const std::string& queue) {
  std::map<BodyTag, Deliveries> deliveries;
  std::map<std::string, BodyTag> tags;
  for (const Operation& operation : history.operations) {
    if (operation.queue != queue || !is_grant(operation) || !operation.body) continue;
    deliveries[*operation.body].grants.push_back(&operation);
    tags.emplace(operation.message, *operation.body);
  }
  for (const Operation& operation : history.operations) {
    if (operation.kind != Kind::erase || operation.outcome == Outcome::fail) continue;
    const auto tag = tags.find(operation.message);
    if (tag != tags.end()) deliveries[tag->second].deletes.push_back(&operation);
  }
  return deliveries;
}

/// A client repeats a delete whose answer was lost, so `already_gone` may be the effect of the same call.
/// Returns the history in which such deletes removed the message with the given certainty.
History with_repeated_deletes_as(Outcome outcome, History history) {
  for (Operation& operation : history.operations) {
    if (std::exchange(operation.already_gone, false)) operation.outcome = outcome;
  }
  return history;
}

}  // namespace

PipelineChecker::PipelineChecker(History history, std::vector<std::string> fifo_queues)
    : history_(std::move(history)), fifo_queues_(std::move(fifo_queues)) {}

std::vector<PipelineChecker::Finding> PipelineChecker::check_safety() const {
  std::vector<Finding> findings;
  check_completeness(findings);
  const Findings losses = check_no_loss(with_repeated_deletes_as(Outcome::info, history_), {});
  for (const Violation& violation : losses.violations)
    findings.push_back({violation.loss ? Problem::lost : Problem::duplicated, violation.what});
  check_origins(findings);
  const Findings revivals = check_deleted_stays_deleted(with_repeated_deletes_as(Outcome::ok, history_), {});
  for (const Violation& violation : revivals.violations)
    findings.push_back({Problem::delivered_after_delete, violation.what});
  for (const Violation& violation : check_exclusive_leases(history_, {}).violations)
    findings.push_back({Problem::leased_twice, violation.what});
  for (const std::string& queue : fifo_queues_) check_order(queue, findings);
  return findings;
}

std::vector<PipelineChecker::Finding> PipelineChecker::check_gaps(const std::vector<ReachablePeriod>& periods,
                                                                  std::int64_t limit_us) const {
  std::vector<Finding> findings;
  for (const ReachablePeriod& period : periods) {
    const std::int64_t gap_us = longest_gap_us(period);
    if (gap_us <= limit_us) continue;
    findings.push_back(
        {Problem::stalled, fmt::format("producer {} had no acknowledged send for {} ms; the limit is {} ms",
                                       period.producer, gap_us / 1000, limit_us / 1000)});
  }
  return findings;
}

std::int64_t PipelineChecker::longest_gap_us(const ReachablePeriod& period) const {
  std::set<std::int64_t> times{period.until_us};
  for (const Operation& send : history_.operations) {
    if (send.kind != Kind::send || send.outcome != Outcome::ok || !send.body || !send.end_us) continue;
    if (send.body->producer == period.producer && *send.end_us < period.until_us) times.insert(*send.end_us);
  }
  std::int64_t longest = 0;
  std::int64_t previous = period.from_us;
  for (auto time = times.upper_bound(previous); time != times.end(); previous = *time++)
    longest = std::max(longest, *time - previous);
  return longest;
}

std::uint64_t PipelineChecker::count_sends(Outcome outcome) const {
  return std::ranges::count_if(history_.operations, [outcome](const Operation& operation) {
    return operation.kind == Kind::send && operation.outcome == outcome;
  });
}

void PipelineChecker::check_completeness(std::vector<Finding>& findings) const {
  std::set<std::string> undrained;
  for (const Operation& operation : history_.operations) {
    if (operation.kind == Kind::send) undrained.insert(operation.queue);
    if (operation.kind == Kind::drained && operation.outcome == Outcome::ok) undrained.erase(operation.queue);
  }
  for (const std::string& queue : undrained)
    findings.push_back({Problem::incomplete, "queue " + queue + " was not drained after its last send"});
  if (count_sends(Outcome::ok) == 0) findings.push_back({Problem::incomplete, "no send was acknowledged"});
  if (history_.damaged_lines != 0)
    findings.push_back({Problem::incomplete, fmt::format("{} lines are unreadable", history_.damaged_lines)});
}

void PipelineChecker::check_origins(std::vector<Finding>& findings) const {
  std::map<BodyTag, const Operation*> sends;
  std::map<BodyTag, std::set<std::string>> messages;
  for (const Operation& operation : history_.operations) {
    if (operation.body_bad) findings.push_back({Problem::unexpected, operation.message + " was altered"});
    if (!operation.body) continue;
    if (operation.kind == Kind::send) sends[*operation.body] = &operation;
    if (!operation.message.empty()) messages[*operation.body].insert(operation.message);
  }
  for (const auto& [tag, ids] : messages) {
    const auto send = sends.find(tag);
    if (send == sends.end()) {
      findings.push_back({Problem::unexpected, describe(tag) + " was delivered but never made"});
    } else if (send->second->outcome == Outcome::fail) {
      findings.push_back({Problem::unexpected, fmt::format("{} failed with {} but was stored", describe(tag),
                                                           peerq::name_of(send->second->code))});
    }
    if (ids.size() > 1)
      findings.push_back(
          {Problem::duplicated, fmt::format("{} made {} messages", describe(tag), ids.size())});
  }
}

void PipelineChecker::check_order(const std::string& queue, std::vector<Finding>& findings) const {
  const std::map<BodyTag, Deliveries> deliveries = deliveries_from(history_, queue);
  for (auto earlier = deliveries.begin(); earlier != deliveries.end(); ++earlier) {
    const auto later = std::next(earlier);
    if (later == deliveries.end() || later->first.producer != earlier->first.producer) continue;
    const auto is_in_order = [&](const Operation* grant) { return earlier->second.precede(*grant); };
    if (std::ranges::all_of(later->second.grants, is_in_order)) continue;
    findings.push_back({Problem::reordered, fmt::format("{} was delivered ahead of send {}",
                                                        describe(later->first), earlier->first.number)});
  }
}

std::string_view name_of(PipelineChecker::Problem problem) noexcept {
  using Problem = PipelineChecker::Problem;
  switch (problem) {
    case Problem::lost: return "lost";
    case Problem::duplicated: return "duplicated";
    case Problem::unexpected: return "unexpected";
    case Problem::delivered_after_delete: return "delivered_after_delete";
    case Problem::leased_twice: return "leased_twice";
    case Problem::reordered: return "reordered";
    case Problem::stalled: return "stalled";
    case Problem::incomplete: return "incomplete";
  }
  return "unknown";
}

}  // namespace peerq::history
