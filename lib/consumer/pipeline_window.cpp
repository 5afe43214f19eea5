// ConsumerPipeline: the messages that wait in the window, and the deletes that wait for a batch (S126).

#include <utility>

#include "consumer/pending.hpp"
#include "consumer/pipeline.hpp"

namespace peerq::detail {

/// Under the lock. The time is only needed, and only read, if the window can open.
SteadyTime ConsumerPipeline::window_time() const noexcept {
  return intake_.window().may_open() ? node().core().clock().steady() : SteadyTime();
}

/// Under the lock. Whether `held`, which may be null, was received ahead and may no longer start.
bool ConsumerPipeline::is_outdated(const Held* held, SteadyTime now) const noexcept {
  return held != nullptr && held->ahead && !intake_.window().may_start(held->delivery, *held->ahead, now);
}

/// Under the lock, before the settlement ends.
void ConsumerPipeline::note_delete(SteadyTime sent_at) {
  const SteadyTime now = window_time();
  intake_.window().note_delete(now - sent_at);
  if (order_.ready() > 0 && activity_.handlers < with_.options.concurrency && startable() == 0)
    intake_.window().note_stall(now);
}

/// Under the lock. Returns what to pass to `release_all`.
ConsumerPipeline::HeldList ConsumerPipeline::close_window() {
  intake_.window().close();
  return begin_release(order_.drop_ahead());
}

/// Unlocks.
void ConsumerPipeline::return_window(std::unique_lock<std::mutex> lock) {
  const HeldList unwanted = close_window();
  lock.unlock();
  release_all(unwanted);
  advance();
}

void ConsumerPipeline::arm_hold_timer(SteadyTime at) {
  detail::arm_hold_timer(node(), at, *this,
                         [](ConsumerPipeline& self) { self.contain([&] { self.check_hold(); }); });
}

/// Sends the deletes that wait, and returns the messages that a slow job holds up.
void ConsumerPipeline::check_hold() {
  std::unique_lock lock(mutex_);
  hold_.note_timer_ended();
  HeldList deletes = hold_.take_deletes();
  HeldList unwanted;
  SteadyTime next = SteadyTime::never();
  const Held* const oldest = order_.first_ahead();
  if (is_outdated(oldest, window_time())) {
    unwanted = close_window();
  } else if (oldest != nullptr && oldest->ahead) {
    next = hold_.claim_timer(oldest->ahead->until);
  }
  lock.unlock();
  send_deletes(std::move(deletes));
  release_all(unwanted);
  arm_hold_timer(next);
}

/// Under the lock. Returns what to pass to `send_deletes`.
ConsumerPipeline::HeldList ConsumerPipeline::take_due_deletes(bool receives) noexcept {
  if (hold_.unsent() == 0) return {};
  const bool are_due = receives || intake_.window().are_deletes_due(hold_.unsent(), order_.ready());
  return are_due ? hold_.take_deletes() : HeldList();
}

void ConsumerPipeline::send_deletes(HeldList messages) {
  if (messages.empty()) return;
  std::vector<Delivery> deliveries;
  deliveries.reserve(messages.size());
  for (const auto& held : messages) deliveries.push_back(held->delivery);
  auto answer = [pending = Pending(*this), sent_at = node().core().clock().steady(),
                 batch = std::move(messages)](const Result<std::vector<Result<Deleted>>>& results) mutable {
    pending.end([&](ConsumerPipeline& self) { self.deleted(batch, results, sent_at); });
  };
  with_.queue.erase_async(deliveries, std::move(answer), RunOn::any_thread);
}

/// These messages belong to no FIFO group, so their fate decides about no others.
void ConsumerPipeline::deleted(const HeldList& messages, const Result<std::vector<Result<Deleted>>>& results,
                               SteadyTime sent_at) {
  if (results) {
    for (const Result<Deleted>& result : *results) {
      if (!result) with_.errors->report(result.error());
    }
  } else {
    with_.errors->report(results.error());
  }
  std::unique_lock lock(mutex_);
  note_delete(sent_at);
  for (const auto& held : messages) end_settlement(*held);
  advance(lock);
}

}  // namespace peerq::detail
