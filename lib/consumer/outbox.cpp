#include "consumer/outbox.hpp"

#include <algorithm>
#include <iterator>
#include <optional>
#include <ranges>
#include <utility>

#include "api/queue/outgoing.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

std::size_t jobs_in(const Shipment& shipment) noexcept {
  std::size_t jobs = 0;
  for (const FinishedWork& work : shipment.work) jobs += work.jobs.size();
  return jobs;
}

/// The handler's transaction may name the delete of its job too.
void add_to_transaction(const FinishedWork& work, Transaction& all) {
  const auto& named = Access::erases(*work.outcome.sends);
  for (const HeldPtr& job : work.jobs) {
    const auto is_job = [&job](const auto& erase) {
      return Access::state(erase.delivery) == Access::state(job->delivery);
    };
    if (std::ranges::any_of(named, is_job)) continue;
    if (work.outcome.result.empty()) {
      all.erase(job->delivery);
    } else {
      all.done(job->delivery, work.outcome.result);
    }
  }
  Access::append(all, *work.outcome.sends);
}

}  // namespace

Transaction Shipment::transaction() const {
  Transaction all;
  for (const FinishedWork& one : work) add_to_transaction(one, all);
  return all;
}

void Outbox::add(HeldList jobs, Outcome outcome) {
  PEERQ_ASSERT(!jobs.empty() && outcome.sends != nullptr);
  const std::size_t count = jobs.size();
  waiting_.push_back({std::move(jobs), std::move(outcome), ++last_number_});
  jobs_ += count;
  unsent_ += count;
}

/// How many of the first handlers one transaction can serve, without a change in the order of their sends. It
/// stores the copies of its publishes after all direct sends (S99), topic by topic.
std::size_t Outbox::count_joinable() const {
  if (spans_partitions_) return 1;
  const auto part_of = [](const FinishedWork& work) {
    return Access::state(work.jobs.front()->delivery)->id.incarnation;
  };
  std::size_t count = 0;
  std::size_t operations = 0;
  std::size_t bytes = 0;
  // The topic of the publishes so far, or 0 if there are several.
  std::optional<QueueId> topic;
  for (const FinishedWork& work : waiting_ | std::views::take(joined_max_)) {
    const std::optional<QueueId> earlier_topic = topic;
    bool fits = part_of(work) == part_of(waiting_.front());
    for (const auto& send : Access::sends(*work.outcome.sends)) {
      const QueueHandle& target = *Access::handle(send.queue);
      fits = fits && earlier_topic.value_or(target.id) == target.id;
      if (target.is_topic) topic = topic.value_or(target.id) == target.id ? target.id : QueueId();
      bytes += size_of(send.message.body, send.message.options);
    }
    operations += work.jobs.size() + work.outcome.sends->size();
    if (!fits || operations > limits::batch_max || bytes > limits::send_bytes_max) break;
    ++count;
  }
  return std::max<std::size_t>(count, 1);
}

/// How many of the first handlers can each have a transaction in flight. None may have to wait for room while
/// a later one commits, so their queues are unbounded. A handle's limits can be outdated, so they also need
/// the same room.
std::size_t Outbox::count_separable() const {
  const auto target_of = [](const auto& send) { return Access::handle(send.queue)->id; };
  const auto is_bounded = [](const auto& send) {
    const QueueHandle& target = *Access::handle(send.queue);
    return target.max_messages || target.max_bytes;
  };
  const auto& first = Access::sends(*waiting_.front().outcome.sends);
  if (has_lacked_room_ || std::ranges::any_of(first, is_bounded)) return 0;
  const auto other = std::ranges::find_if_not(waiting_, [&](const FinishedWork& work) {
    return std::ranges::equal(Access::sends(*work.outcome.sends), first, {}, target_of, target_of);
  });
  return static_cast<std::size_t>(other - waiting_.begin());
}

/// Work that cannot be joined still shares a commit, with a transaction for each handler.
std::vector<Shipment> Outbox::begin() {
  PEERQ_ASSERT(is_due() && !waiting_.empty());
  const std::size_t joined = is_held_back_ ? 1 : count_joinable();
  const bool is_cut = joined < std::min(waiting_.size(), joined_max_);
  const std::size_t separate = is_cut && !is_held_back_ ? count_separable() : 0;
  const bool separates = separate > 2 * joined;
  std::vector<Shipment> shipments(separates ? separate : 1);
  for (std::size_t i = 0; i < (separates ? separate : joined); ++i) {
    shipments[separates ? i : 0].work.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  if (is_held_back_) {
    wait_ = std::stop_source();
    shipments.front().wait = wait_.get_token();
    held_back_ = shipments.front().work.front().jobs;
  }
  in_flight_ = shipments.size();
  unsent_ = 0;
  return shipments;
}

void Outbox::end(const Shipment& shipment, errc result) noexcept {
  PEERQ_ASSERT(in_flight_ > 0 && jobs_ >= jobs_in(shipment) + unsent_);
  --in_flight_;
  jobs_ -= jobs_in(shipment);
  lacks_room_ = is_held_back_ && !shipment.wait.stop_possible();
  if (result == errc::cross_shard) spans_partitions_ = false;  // joining was not the cause
  if (result == errc::ok) joined_max_ = std::min(2 * joined_max_, limits::batch_max);
  if (!shipment.wait.stop_possible()) return;
  is_held_back_ = false;
  held_back_.clear();
}

void Outbox::divide(Shipment shipment, errc cause) {
  PEERQ_ASSERT(shipment.work.size() > 1);
  lacks_room_ = cause == errc::queue_full;
  if (cause == errc::cross_shard) {
    spans_partitions_ = true;
  } else {
    joined_max_ = shipment.work.size() / 2;
  }
  put_back(std::move(shipment));
}

void Outbox::hold_back(Shipment shipment) {
  PEERQ_ASSERT(shipment.work.size() == 1);
  is_held_back_ = lacks_room_ = has_lacked_room_ = true;
  put_back(std::move(shipment));
}

void Outbox::put_back(Shipment shipment) {
  PEERQ_ASSERT(in_flight_ > 0);
  const auto at = std::ranges::upper_bound(waiting_, shipment.work.front().number, {}, &FinishedWork::number);
  waiting_.insert_range(at, shipment.work | std::views::as_rvalue);
  --in_flight_;
}

/// An extension is due when half of the lease is left, and the lease counts as lost later than this.
SteadyTime Outbox::latest_return() const noexcept {
  SteadyTime earliest = SteadyTime::never();
  const auto note = [&earliest](const HeldPtr& job) {
    const DeliveryState& state = *Access::state(job->delivery);
    const std::chrono::nanoseconds margin = state.lease_length / 4;
    earliest = std::min(earliest, SteadyTime{state.deadline().ns - margin.count()});
  };
  std::ranges::for_each(held_back_, note);
  for (const FinishedWork& work : waiting_) std::ranges::for_each(work.jobs, note);
  return earliest;
}

std::deque<FinishedWork> Outbox::take_waiting() {
  for (const FinishedWork& work : waiting_) jobs_ -= work.jobs.size();
  unsent_ = 0;
  is_held_back_ = lacks_room_ = false;
  held_back_.clear();
  return std::exchange(waiting_, {});
}

}  // namespace peerq::detail
