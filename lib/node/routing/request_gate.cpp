#include "node/routing/request_gate.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "call/completion.hpp"
#include "call/retries.hpp"
#include "call/tasks.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::routing {
namespace {

constexpr auto expiry_interval = std::chrono::milliseconds(50);

}  // namespace

void end_request(port::Executor& executor, const RequestPointer& request, Error error) {
  if (error == errc::no_quorum && request->forwarded_on != nullptr) request->forwarded_on->is_broken = true;
  request->error = std::move(error);
  node::Done done{request};
  node::complete(executor, done);
}

Error too_many_held() { return engine::limit_reached(limits::waiters_max, "calls that wait for a shard"); }

RequestGate::Entry RequestGate::enter(const RequestPointer& request) {
  const std::lock_guard lock(mutex_);
  if (is_open_) {
    PEERQ_ASSERT(held_.empty());
    ++inside_;
    return Entry::passed;
  }
  if (held_.size() >= limits::waiters_max) return Entry::full;
  held_.push_back(request);
  if (!std::exchange(is_expiring_, true)) schedule_expiry();
  return Entry::held;
}

void RequestGate::leave() {
  std::unique_lock lock(mutex_);
  PEERQ_ASSERT(inside_ > 0);
  if (--inside_ != 0 || !on_empty_) return;
  Task then = std::exchange(on_empty_, {});
  lock.unlock();
  then();
}

void RequestGate::close(Task then) {
  {
    const std::lock_guard lock(mutex_);
    PEERQ_ASSERT(!on_empty_);
    is_open_ = false;
    ++inside_;
    on_empty_ = std::move(then);
  }
  leave();
}

/// Takes the held requests out one at a time, so that the remaining ones can still be cancelled.
void RequestGate::open(const std::function<void(RequestPointer)>& deliver) {
  std::unique_lock lock(mutex_);
  is_delivering_ = true;
  while (!held_.empty()) {
    RequestPointer request = std::move(held_.front());
    held_.pop_front();
    lock.unlock();
    deliver(std::move(request));
    lock.lock();
  }
  is_delivering_ = false;
  is_open_ = true;
}

bool RequestGate::remove(const node::Request& request) {
  const std::lock_guard lock(mutex_);
  return std::erase_if(held_, [&request](const RequestPointer& one) { return one.get() == &request; }) != 0;
}

bool RequestGate::holds_any() const {
  const std::lock_guard lock(mutex_);
  return !held_.empty();
}

bool RequestGate::holds_owed_call() const {
  const auto is_owed = [](const RequestPointer& request) { return node::is_owed_at_close(*request); };
  const std::lock_guard lock(mutex_);
  return is_delivering_ || std::ranges::any_of(held_, is_owed);
}

void RequestGate::schedule_expiry() {
  executor_->set_timer(this, clock_->steady() + expiry_interval,
                       node::while_alive(*this, &RequestGate::expire));
}

void RequestGate::expire() {
  std::vector<RequestPointer> late;
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(held_, [&late, now = clock_->steady()](const RequestPointer& request) {
      if (request->deadline <= now || request->cancelled) late.push_back(request);
      return !late.empty() && late.back() == request;
    });
    is_expiring_ = !held_.empty();
    if (is_expiring_) schedule_expiry();
  }
  for (const RequestPointer& request : late)
    end_request(*executor_, request, request->cancelled ? errc::cancelled : errc::no_quorum);
}

}  // namespace peerq::routing
