#include "node/scheduler/forward_queue.hpp"

#include "call/batches.hpp"
#include "call/completion.hpp"
#include "call/tasks.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::node {
namespace {

/// A thread drains the queue at most this many times in a row, and then leaves the rest to the core lane.
constexpr int rounds_max = 8;

}  // namespace

void ForwardQueue::publish(Forwards& items) {
  for (auto& item : items) std::visit([this](auto& one) { push(std::move(one)); }, item);
  items.clear();
}

void ForwardQueue::push(RequestPointer&& request) { published_.push(std::move(request)); }

void ForwardQueue::push(Cancellation&& cancellation) {
  published_.push(Task([this, cancellation = std::move(cancellation)] {
    if (const auto forwarder = forwarder_.lock()) forwarder->forward_cancellation(cancellation);
  }));
}

void ForwardQueue::push(LeaderChange&& change) {
  published_.push(Task([this, change = std::move(change)]() mutable {
    const auto forwarder = forwarder_.lock();
    if (forwarder != nullptr) {
      forwarder->leader_changed(std::move(change));
    } else {
      change.done();
    }
  }));
}

/// If the service `front_` is gone, the node is shutting down and nobody waits for the answer.
void ForwardQueue::push(OutboundCall&& call) {
  published_.push(Task([this, request = std::move(call.request)] {
    const auto front = front_.lock();
    if (front != nullptr) {
      front->submit(request);
    } else {
      request->on_done = {};
    }
  }));
}

void ForwardQueue::push(OutboundCancellation&& outbound) {
  published_.push(Task([this, cancellation = std::move(outbound.cancellation)] {
    if (const auto front = front_.lock()) front->cancel(cancellation);
  }));
}

void ForwardQueue::flush(port::Executor& lanes, port::Executor& executor,
                         const std::shared_ptr<void>& alive) {
  if (flushes_.fetch_add(1, std::memory_order_acq_rel) == 0) run(lanes, executor, alive, false);
}

void ForwardQueue::run(port::Executor& lanes, port::Executor& executor, const std::shared_ptr<void>& alive,
                       bool is_stopped) {
  std::uint32_t seen = flushes_.load(std::memory_order_acquire);
  PEERQ_ASSERT(seen != 0);
  for (int rounds = 1; is_stopped || rounds <= rounds_max; ++rounds) {
    const auto forwarder = forwarder_.lock();
    const auto hand_over = [&](RequestPointer request) {
      if (forwarder != nullptr) return forwarder->take(std::move(request));
      request->error = request->may_have_happened ? errc::outcome_unknown : errc::closed;
      Done done{std::move(request)};
      complete(executor, done);
    };
    // The batch lets the forwarded requests share one write to the connection.
    SubmitBatch batch;
    published_.drain(hand_over, [](Task& task) { task(); });
    batch.end();
    if (flushes_.compare_exchange_strong(seen, 0, std::memory_order_acq_rel)) return;
  }
  lanes.post(port::Lane::core, CertainTask([this, &lanes, &executor, alive](bool stopped) {
               run(lanes, executor, alive, stopped);
             }));
}

}  // namespace peerq::node
