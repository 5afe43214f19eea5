#include "node/routing/parts/generation_gate.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/retries.hpp"
#include "call/tasks.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::routing {
namespace {

constexpr auto held_send_check_interval = std::chrono::milliseconds(50);

}  // namespace

void GenerationGate::submit(QueueId id, Send send, Caller caller) {
  std::unique_lock lock(mutex_);
  const auto found = send.may_relay ? queues_.try_emplace(id).first : queues_.find(id);
  is_idle_ = queues_.empty();
  if (found != queues_.end()) {
    Queue& queue = found->second;
    if (queue.held.size() >= limits::waiters_max) {
      lock.unlock();
      return router_.end(send.request, too_many_held());
    }
    if (queue.is_releasing || !queue.held.empty() || !queue.admits(send)) {
      PEERQ_ASSERT(queue.is_releasing || !queue.pending.empty());
      queue.held.push_back(std::move(send));
      if (std::exchange(is_expiring_, true)) return;
      return router_.environment().executor->set_timer(this, router_.now() + held_send_check_interval,
                                                       node::while_alive(*this, &GenerationGate::expire));
    }
    if (send.may_relay) ++queue.pending[send.generation];
  }
  lock.unlock();
  send.start(std::move(send.request), caller);
}

/// Starts the held sends one at a time, so that the remaining ones can still be cancelled.
void GenerationGate::ended(QueueId id, std::size_t generation) {
  std::unique_lock lock(mutex_);
  Queue& queue = queues_.at(id);
  if (--queue.pending.at(generation) == 0) queue.pending.erase(generation);
  if (std::exchange(queue.is_releasing, true)) return;
  while (!queue.held.empty() && queue.admits(queue.held.front())) {
    Send send = std::move(queue.held.front());
    queue.held.pop_front();
    if (send.may_relay) ++queue.pending[send.generation];
    lock.unlock();
    send.start(std::move(send.request), Caller::network);
    lock.lock();
  }
  queue.is_releasing = false;
  if (queue.pending.empty()) queues_.erase(id);
  is_idle_ = queues_.empty();
}

bool GenerationGate::remove(const node::Request& request) {
  if (is_idle_) return false;
  const std::lock_guard lock(mutex_);
  for (auto& [id, queue] : queues_) {
    const auto is_it = [&request](const Send& send) { return send.request.get() == &request; };
    if (std::erase_if(queue.held, is_it) != 0) return true;
  }
  return false;
}

bool GenerationGate::holds_owed_call() {
  const auto is_owed = [](const Send& send) { return node::is_owed_at_close(*send.request); };
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(queues_, [&](const auto& one) {
    return one.second.is_releasing || std::ranges::any_of(one.second.held, is_owed);
  });
}

void GenerationGate::expire() {
  Requests late;
  {
    const std::lock_guard lock(mutex_);
    is_expiring_ = false;
    for (auto& [id, queue] : queues_) {
      std::erase_if(queue.held, [&late, now = router_.now()](const Send& send) {
        const bool is_late = send.request->deadline <= now || send.request->cancelled;
        if (is_late) late.push_back(send.request);
        return is_late;
      });
      is_expiring_ = is_expiring_ || !queue.held.empty();
    }
    if (is_expiring_) {
      router_.environment().executor->set_timer(this, router_.now() + held_send_check_interval,
                                                node::while_alive(*this, &GenerationGate::expire));
    }
  }
  for (const RequestPointer& request : late)
    router_.end(request, request->cancelled ? errc::cancelled : errc::timeout);
}

}  // namespace peerq::routing
