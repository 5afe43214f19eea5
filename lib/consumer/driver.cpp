// WorkerDriver: receiving messages, holding them, and starting their jobs.

#include "consumer/driver.hpp"

#include <algorithm>
#include <span>

#include "api/queue/known_options.hpp"
#include "api/queue/receive.hpp"
#include "api/queue/settle.hpp"
#include "call/batches.hpp"
#include "consumer/crashing_jobs.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

/// Receives that one thread begins in a row. They can complete inside the call, and the thread is borrowed.
constexpr int receives_per_turn = 8;

}  // namespace

WorkerDriver::WorkerDriver(Queue queue, const WorkerOptions& options, std::optional<std::size_t> concurrency,
                           bool has_tokens)
    : queue_(std::move(queue)),
      extends_(options.extend),
      has_tokens_(has_tokens),
      intake_(queue_, options, concurrency),
      handlers_(concurrency.value_or(0)) {
  if (options.batches) batching_.emplace(*options.batches, order_);
}

/// Stops without an allocation. The leases of the messages expire.
void WorkerDriver::give_up() {
  {
    const std::lock_guard lock(mutex_);
    progress_.is_stopping = progress_.has_given_up = true;
    if (progress_.status.code == errc::ok) progress_.status = errc::node_failed;
  }
  node().contain([this] { lock_and_advance(); });
}

void WorkerDriver::begin_stop(const Error& cause) {
  progress_.is_stopping = true;
  if (progress_.status.code == errc::ok) progress_.status = cause;
  flush_window(/*keeps_lone=*/false);
  cancel_receives();
}

void WorkerDriver::lock_and_advance() {
  Lock lock(mutex_);
  advance(lock);
}

void WorkerDriver::advance_later() {
  node().core().executor().post(port::Lane::core, [self = shared_from_this()] {
    self->contain([&self] { self->lock_and_advance(); });
  });
}

/// No allocation separates the updates of the counters, so the assertions hold after an exception too.
std::optional<WorkerDriver::Requests> WorkerDriver::plan() {
  PEERQ_ASSERT(progress_.running <= intake_.slots());
  PEERQ_ASSERT(progress_.settling + progress_.releasing <= progress_.requests);
  PEERQ_ASSERT(progress_.leaving <= progress_.settling && progress_.leaving <= held_.size());
  PEERQ_ASSERT(unsent_.size() + unsent_failures_.size() + outbox_.jobs() <= progress_.settling);
  if (!is_submitting_ && !progress_.is_stopping && !outbox_.is_held_back() &&
      occupancy() < intake_.wanted()) {
    if (auto receive = choose_receive()) {
      due().receive = std::move(receive);
      is_submitting_ = true;
      flush_deletes();
    }
  }
  // Deletes that were sent behind a refill would take a commit of their own, and delay the next refill.
  const std::size_t coming = order_.ready() + (intake_.is_refilling() ? 1 : 0);
  if (unsent() > 0 && intake_.window().are_deletes_due(unsent(), coming)) flush_deletes();
  if (outbox_.is_due()) due().shipments = outbox_.begin();
  if (outbox_.is_held_back()) review_wait_for_room();
  if (!due_) return std::nullopt;
  return std::exchange(due_, std::nullopt);
}

void WorkerDriver::submit(Requests&& requests) {
  contain([&] {
    start(requests);
    for (int begun = 1; requests.receive; ++begun) {
      Lock lock(mutex_);
      is_submitting_ = false;
      std::optional<Requests> more = begun < receives_per_turn ? plan() : std::nullopt;
      lock.unlock();
      if (begun == receives_per_turn) advance_later();
      if (!more) return;
      requests = std::move(*more);
      start(requests);
    }
  });
}

/// The settlements and the receive share an entry.
void WorkerDriver::start(Requests& requests) {
  requests.cancellation.request_stop();
  requests.room_wait.request_stop();
  if (requests.reads_options) read_options();
  std::optional<node::SubmitBatch> batch;
  const bool settles =
      !requests.deletes.empty() || !requests.shipments.empty() || !requests.settlements.empty();
  if (settles && !node::SubmitBatch::is_open()) batch.emplace();
  if (!requests.deletes.empty()) send_deletes(std::move(requests.deletes));
  for (Shipment& shipment : requests.shipments) ship(std::move(shipment));
  for (const auto& [job, decision] : requests.settlements) settle(job, decision, {});
  if (!requests.releases.empty()) send_releases(requests.releases);
  if (requests.receive) receive(*requests.receive);
  if (batch) batch->end();
  if (requests.check_leases_at != SteadyTime::never()) leases_->arm(requests.check_leases_at);
  if (const SteadyTime at = requests.check_at; at != SteadyTime::never())
    call_at(at, [this, at] { check(at); });
}

// Receiving

void WorkerDriver::read_options_if_due(SteadyTime time) {
  if (!progress_.is_stopping && intake_.should_read_options(time)) due().reads_options = true;
}

/// If the read fails, the receives report why.
void WorkerDriver::read_options() {
  read_queue_options(queue_, [weak = weak_from_this()](const Result<QueueOptions>& options) {
    const auto self = weak.lock();
    if (self != nullptr && options) self->update([&] { self->intake_.window().set_options(*options); });
  });
}

/// Under the lock: the messages that count against the intake's capacity. Isolation does not wait for a job
/// that has lost its lease, because it may never end.
std::size_t WorkerDriver::occupancy() const {
  if (!intake_.isolation().is_on() || progress_.running == intake_.slots())
    return held_.size() - progress_.leaving;
  const auto has_lease = [](const HeldPtr& held) { return !held->lost; };
  return static_cast<std::size_t>(std::ranges::count_if(held_, has_lease)) - progress_.leaving;
}

std::optional<PlannedReceive> WorkerDriver::begin_receive(ReceiveFor purpose, std::size_t shares) {
  // A receive must not overtake a release, whose messages come first in the queue.
  if (progress_.releasing > 0) return std::nullopt;
  // A batch that is about to start decides how much room is left.
  if (batching_ && free_handlers() > 0 && has_enough()) return std::nullopt;
  const std::size_t groups = order_.groups() - std::min(order_.groups(), progress_.leaving);
  auto receive = intake_.begin_receive(purpose, occupancy(), groups, shares);
  if (receive) ++progress_.requests;
  return receive;
}

void WorkerDriver::limit_wait(PlannedReceive& plan) const {
  if (!batching_ || batching_->wait_end() == SteadyTime::never()) return;
  const SteadyTime end = batching_->wait_end();
  plan.options.wait =
      std::min(plan.options.wait, std::chrono::ceil<Milliseconds>(end - std::min(end, now())));
  plan.may_wait_longer = false;
}

void WorkerDriver::receive(const PlannedReceive& plan) {
  auto answer = [this, pending = Pending(*this), plan](Result<std::vector<Delivery>>&& result,
                                                       bool is_message_corrupt) mutable {
    pending.end([&] { received(plan, result, is_message_corrupt); });
  };
  receive_for_consumer(queue_, plan, std::move(answer));
}

void WorkerDriver::received(const PlannedReceive& plan, Result<std::vector<Delivery>>& result,
                            bool is_message_corrupt) {
  Lock lock(mutex_);
  note_receive(lock, plan, result, is_message_corrupt);
  PEERQ_ASSERT(progress_.requests > 0);
  --progress_.requests;
  const std::span<Delivery> arrived = result ? std::span(*result) : std::span<Delivery>();
  const SteadyTime time = now();
  intake_.end_receive(plan, arrived, held_, time);
  if (leases_ == nullptr) {
    leases_ = std::make_shared<LeaseKeeper>(queue_, extends_, [weak = weak_from_this()](const HeldPtr& held) {
      if (const auto self = weak.lock()) self->contain([&] { self->lose(held); });
    });
  }
  // No message may outlast an earlier one when the window closes.
  const bool follows_window = order_.first_ahead() != nullptr ||
                              (progress_.releasing > 0 && intake_.window().has_closed_since(plan.mark));
  const std::size_t free_slots =
      follows_window ? 0 : intake_.slots() - std::min(intake_.slots(), occupancy());
  const std::size_t in_order = intake_.count_in_order(plan, arrived, held_);
  const Held* last_ahead = nullptr;
  for (std::size_t i = 0; i < arrived.size(); ++i) {
    auto held = std::make_shared<Held>(std::move(arrived[i]));
    if (has_tokens_) held->stop = std::stop_source();
    held->runs_alone = intake_.isolation().is_on() && intake_.isolation().must_run_alone(held->delivery);
    held->since = time;
    held->ahead = intake_.terms_of(plan, i, held->delivery, i < free_slots, time);
    if (i >= in_order) held->ahead = AheadTerms{.mark = plan.mark, .until = time};
    if (held->ahead) last_ahead = held.get();
    held_.insert(held);
    check_leases_at(leases_->watch(held));
    order_.add(std::move(held));
  }
  if (result) read_options_if_due(time);
  if (progress_.is_stopping) {
    release(order_.drop_waiting(0));
    return advance(lock);
  }
  if (is_outdated(last_ahead, time)) {
    close_window();
  } else if (last_ahead != nullptr && last_ahead->ahead) {
    check_at(last_ahead->ahead->until);
  }
  if (batching_) set_handlers(handlers_);
  drop_surplus();
  check_at(intake_.isolation().review(held_, time));
  advance(lock);
}

/// Under the lock.
void WorkerDriver::cancel_receives() {
  if (intake_.receives() > 0 && !due().cancellation.stop_possible())
    due().cancellation = intake_.take_cancellation();
}

// Holding

void WorkerDriver::drop_surplus() {
  if (!intake_.has_surplus(occupancy())) return;
  std::size_t kept = 0;
  if (!intake_.isolation().is_on()) {
    const auto has_begun = [](const HeldPtr& held) { return held->begun; };
    const auto begun = static_cast<std::size_t>(std::ranges::count_if(held_, has_begun)) - progress_.leaving;
    kept = intake_.slots() - std::min(intake_.slots(), begun);
  } else if (const HeldPtr lone = order_.promote_lone()) {
    kept = intake_.isolation().may_keep(lone->delivery, held_) ? 1 : 0;
  }
  release(order_.drop_waiting(kept));
  cancel_receives();
}

/// Under the lock. Whether `held`, which may be null, was received ahead and may no longer start.
bool WorkerDriver::is_outdated(const Held* held, SteadyTime time) const noexcept {
  return held != nullptr && held->ahead && !intake_.window().may_start(held->delivery, *held->ahead, time);
}

/// Under the lock.
void WorkerDriver::close_window() {
  intake_.window().close();
  release(order_.drop_ahead());
}

void WorkerDriver::flush_window(bool keeps_lone) {
  flush_deletes();
  const bool has_lone = keeps_lone && progress_.running > 0 && order_.promote_lone() != nullptr;
  const HeldList waiting = order_.drop_waiting(has_lone ? 1 : 0);
  if (!waiting.empty()) intake_.window().close();
  release(waiting);
}

void WorkerDriver::check_at(SteadyTime at) {
  if (at < check_at_) due().check_at = check_at_ = at;
}

/// Under the lock.
void WorkerDriver::check_leases_at(SteadyTime at) {
  if (at != SteadyTime::never()) due().check_leases_at = std::min(due().check_leases_at, at);
}

/// Under the lock.
void WorkerDriver::watch_window(SteadyTime time) {
  const Held* const oldest = order_.first_ahead();
  if (is_outdated(oldest, time)) {
    close_window();
  } else if (oldest != nullptr && oldest->ahead) {
    check_at(oldest->ahead->until);
  }
}

/// Under the lock. The ready messages have no free handler any more, so they return unless one becomes free
/// soon.
void WorkerDriver::limit_waiting(SteadyTime time) {
  ReceiveWindow& window = intake_.window();
  if (order_.ready() == 0 || (!window.adapts() && window.size() > 0)) return;
  const AheadTerms terms{
      .mark = window.begin_receive(), .until = time + window.hold(), .is_in_window = false};
  order_.for_each_ready([&terms](Held& held) {
    if (!held.ahead && !held.is_rerun) held.ahead = terms;
  });
  check_at(terms.until);
}

/// Sends the deletes that wait, returns the messages that a slow job holds up, and ends a rest.
void WorkerDriver::check(SteadyTime armed_for) {
  Lock lock(mutex_);
  if (check_at_ != armed_for || progress_.is_stopping) return;
  check_at_ = SteadyTime::never();
  const SteadyTime time = now();
  flush_deletes();
  note_check(time);
  watch_window(time);
  check_at(intake_.isolation().review(held_, time));
  advance(lock);
}

/// Interrupts the job that runs under this lease. Messages that wait under it are released, so that they
/// neither use up an attempt nor run without a lease. One for which a slot is free still starts in a standard
/// queue, or a very short lease would let nothing run.
void WorkerDriver::lose(const HeldPtr& held) {
  HeldList interrupted;
  Lock lock(mutex_);
  if (held->settled || held->lost) return;
  const auto mark = [&](const HeldPtr& one) {
    if (one->settled || std::exchange(one->lost, true)) return;
    ++progress_.leases_lost;
    // Before a handler has the token, no stop callback can be registered.
    if (one->begun) {
      interrupted.push_back(one);
    } else {
      (void)one->stop.request_stop();
    }
  };
  mark(held);
  if (held->group_lease() != nullptr) {
    for (const auto& other : held_) {
      if (other->group_lease() == held->group_lease()) mark(other);
    }
    release(order_.drop_lease_of(*held));
  } else if (order_.drop_if_waiting(held, has_enough() && !held->is_rerun ? free_handlers() : 0)) {
    release({held});
  }
  lock.unlock();
  interrupt(interrupted);
  lock_and_advance();
}

// Starting jobs

/// A message that was received in place of a leaving one waits until that has left, so a crash repeats no
/// more messages than the worker may hold.
[[gnu::flatten]] std::size_t WorkerDriver::startable() const {
  const std::size_t ready = order_.ready();
  if (ready == 0 || progress_.is_stopping || intake_.has_surplus(occupancy())) return 0;
  if (outbox_.lacks_room()) return 0;
  if (batching_) return may_start_batch() ? 1 : 0;
  const std::size_t idle = intake_.slots() - progress_.running;
  if (progress_.leaving == 0) return std::min(ready, idle);
  const std::size_t limit = intake_.undeleted_max();
  return std::min({ready, idle, limit - std::min(limit, progress_.running + progress_.settling)});
}

/// It checks the time too, because the timer may be late.
HeldPtr WorkerDriver::take() {
  if (order_.next().ahead && is_outdated(&order_.next(), now())) {
    close_window();
    return nullptr;
  }
  HeldPtr held = order_.take();
  const auto is_earlier_attempt = [&held](const HeldPtr& other) {
    return other != held && other->is_running() && other->delivery.id() == held->delivery.id();
  };
  if (Access::state(held->delivery)->is_cancelled ||
      (keeps_crashing(held->delivery) && std::ranges::none_of(held_, is_earlier_attempt))) {
    const Decision decision{.outcome =
                                was_cancelled(held->delivery) ? done : reject(crash_reason(held->delivery))};
    begin_settlement(held, decision);
    due().settlements.push_back({std::move(held), decision});
    return nullptr;
  }
  held->since = intake_.window().begin_turn(held->since);
  ++progress_.running;
  if (batching_) fill_batch(*held);
  return held;
}

}  // namespace peerq::detail
