#include "call/guard/exception_guard.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <exception>
#include <new>

#include "call/completion.hpp"
#include "os/exceptions.hpp"
#include "os/sanitizer.hpp"

namespace peerq::node {
namespace {

/// Is thrown to unwind a thread that must not continue its work, because the guard has failed meanwhile.
struct GuardHasFailed {};

}  // namespace

ExceptionGuard::Scope::Scope(ExceptionGuard& entered) noexcept
    : guard(entered), outer(innermost()), exceptions(std::uncaught_exceptions()), is_inside(guard.enter()) {
  innermost() = this;
}

ExceptionGuard::Scope::~Scope() {
  innermost() = outer;
  if (is_inside) guard.leave();
}

ExceptionGuard::Scope*& ExceptionGuard::innermost() noexcept {
  thread_local Scope* scope = nullptr;
  return scope;
}

ExceptionGuard* ExceptionGuard::current() noexcept {
  return innermost() != nullptr ? &innermost()->guard : nullptr;
}

bool ExceptionGuard::is_unwinding() noexcept {
  return innermost() != nullptr && std::uncaught_exceptions() > innermost()->exceptions;
}

void ExceptionGuard::check_inside() {
  if (innermost() != nullptr && !innermost()->is_inside) throw GuardHasFailed();
}

bool ExceptionGuard::enter() noexcept {
  os::ApplicationSanitizer::enter_library();
  if ((state_.fetch_add(1) & failed) == 0) return true;
  leave();
  return false;
}

void ExceptionGuard::leave() noexcept {
  if (state_.fetch_sub(1) == failed + 1) end_tracked();
  os::ApplicationSanitizer::leave_library();
}

void ExceptionGuard::release(std::uint32_t count) noexcept {
  if (state_.fetch_sub(count) == failed + count) end_tracked();
}

bool ExceptionGuard::on_empty(Task task) {
  const std::lock_guard lock(mutex_);
  if (has_failed()) return false;
  on_empty_ = std::move(task);
  return true;
}

/// Takes the calling thread out of the guard, even if it has entered several times. Returns whether the
/// thread was inside.
bool ExceptionGuard::leave_all() noexcept {
  bool was_inside = false;
  for (Scope* scope = innermost(); scope != nullptr; scope = scope->outer) {
    if (&scope->guard != this || !std::exchange(scope->is_inside, false)) continue;
    was_inside = true;
    leave();
  }
  return was_inside;
}

void ExceptionGuard::fail() noexcept {
  {
    const std::lock_guard lock(mutex_);
    if (has_failed()) return;
    std::snprintf(cause_.data(), cause_.size(), "the %s has stopped after an exception: %s", subject_,
                  os::current_exception_text());
    // Enter the guard while marking it as failed. The last thread to leave ends the open calls, so the
    // `leave` below ends them if no other thread is inside.
    state_.fetch_add(failed + 1);
    os::ApplicationSanitizer::enter_library();
  }
  observer_->log(LogLevel::error, cause_.data());
  observer_->event(NodeEvent::node_failed, "exception", 1);
  interrupt_waiters();
  leave();
}

Error ExceptionGuard::failure() const noexcept {
  try {
    return {errc::node_failed, cause_.data()};
  } catch (const std::bad_alloc&) {
    return errc::node_failed;
  }
}

void ExceptionGuard::wait(port::Executor& executor, std::atomic<std::uint32_t>& word, std::uint32_t old,
                          SteadyTime deadline) {
  if (current() != this) return executor.wait(word, old, deadline);
  Waiter waiter{word, old};
  {
    const std::lock_guard lock(mutex_);
    if (has_failed()) throw GuardHasFailed();
    waiter.next = std::exchange(waiters_, &waiter);
    if (waiter.next != nullptr) waiter.next->previous = &waiter;
  }
  leave_all();
  executor.wait(word, old, deadline);
  {
    const std::lock_guard lock(mutex_);
    (waiter.previous != nullptr ? waiter.previous->next : waiters_) = waiter.next;
    if (waiter.next != nullptr) waiter.next->previous = waiter.previous;
  }
  for (Scope* scope = innermost(); scope != nullptr; scope = scope->outer) {
    if (&scope->guard == this) scope->is_inside = enter();
  }
  if (has_failed()) throw GuardHasFailed();
}

void ExceptionGuard::interrupt_waiters() noexcept {
  const auto executor = executor_.lock();
  const std::lock_guard lock(mutex_);
  for (const Waiter* waiter = waiters_; waiter != nullptr && executor != nullptr; waiter = waiter->next) {
    std::uint32_t old = waiter->old;
    waiter->word.compare_exchange_strong(old, interrupted);
    executor->wake(waiter->word);
  }
}

void ExceptionGuard::track(const RequestPointer& request) noexcept {
  Tracking& tracking = request->tracking;
  PEERQ_ASSERT(tracking.self == nullptr);
  tracking.guard = this;
  tracking.self = request;
  const std::lock_guard lock(mutex_);
  tracking.older = std::exchange(newest_, request.get());
  (tracking.older != nullptr ? tracking.older->tracking.newer : oldest_) = request.get();
}

void ExceptionGuard::untrack(std::span<const RequestPointer> requests) noexcept {
  std::unique_lock<std::mutex> lock;
  for (const RequestPointer& request : requests) {
    if (request->tracking.self == nullptr) continue;
    ExceptionGuard& guard = *request->tracking.guard;
    if (!lock) lock = std::unique_lock(guard.mutex_);
    PEERQ_ASSERT(lock.mutex() == &guard.mutex_);
    guard.unlink(*request);
  }
}

std::vector<RequestPointer> ExceptionGuard::tracked(bool (*selects)(const Request&)) {
  std::vector<RequestPointer> selected;
  const std::lock_guard lock(mutex_);
  for (const Request* request = oldest_; request != nullptr; request = request->tracking.newer) {
    if (selects(*request)) selected.push_back(request->tracking.self);
  }
  return selected;
}

bool ExceptionGuard::is_tracked(const Request& request) noexcept {
  const std::lock_guard lock(mutex_);
  return request.tracking.self != nullptr;
}

/// Removes the request from the list of tracked requests. The caller must hold `mutex_`.
RequestPointer ExceptionGuard::unlink(Request& request) noexcept {
  Request* const older = std::exchange(request.tracking.older, nullptr);
  Request* const newer = std::exchange(request.tracking.newer, nullptr);
  (older != nullptr ? older->tracking.newer : oldest_) = newer;
  (newer != nullptr ? newer->tracking.older : newest_) = older;
  return std::move(request.tracking.self);
}

void ExceptionGuard::end(const RequestPointer& request) const noexcept {
  request->error = failure();
  request->reply = {};  // a received message could keep a read snapshot of the tables open
  complete_failed(executor_.lock().get(), request);
}

/// Ends all tracked requests. It is called when the last thread leaves a failed guard. A thread that later
/// fails to enter the guard can cause another call, which does nothing.
void ExceptionGuard::end_tracked() noexcept {
  std::unique_lock lock(mutex_);
  if (stage_ != Stage::in_use) return;
  stage_ = Stage::empty;
  stage_changed_.notify_all();
  if (Task task = std::move(on_empty_)) {
    lock.unlock();
    task();
    lock.lock();
  }
  while (oldest_ != nullptr) {
    RequestPointer request = unlink(*oldest_);
    lock.unlock();
    end(request);
    request.reset();
    lock.lock();
  }
  stage_ = Stage::ended;
  stage_changed_.notify_all();
}

void ExceptionGuard::await_empty() noexcept {
  PEERQ_ASSERT(has_failed());
  leave_all();
  std::unique_lock lock(mutex_);
  stage_changed_.wait(lock, [this] { return stage_ != Stage::in_use; });
}

bool ExceptionGuard::await_ended(std::chrono::nanoseconds timeout) noexcept {
  PEERQ_ASSERT(has_failed());
  leave_all();
  std::unique_lock lock(mutex_);
  // Limit the timeout, so that the deadline does not overflow the clock's range.
  constexpr std::chrono::nanoseconds timeout_max = std::chrono::years(10);
  return stage_changed_.wait_for(lock, std::min(timeout, timeout_max),
                                 [this] { return stage_ == Stage::ended; });
}

void ExceptionGuard::add_resource(Resource resource) {
  const std::lock_guard lock(mutex_);
  std::erase_if(resources_, [](const Resource& one) { return one.owner.expired(); });
  resources_.push_back(std::move(resource));
}

void ExceptionGuard::discard() noexcept {
  await_ended(std::chrono::nanoseconds::max());
  std::unique_lock lock(mutex_);
  std::vector<Resource> resources = std::exchange(resources_, {});
  lock.unlock();
  for (; !resources.empty(); resources.pop_back()) {
    try {
      if (const auto owner = resources.back().owner.lock()) resources.back().release();
    } catch (...) {
      os::log_exception(*observer_, "releasing a connection or thread");
    }
  }
}

}  // namespace peerq::node
