#include "call/completion.hpp"

#include <algorithm>
#include <cstdint>
#include <exception>
#include <utility>

#include "call/batches.hpp"
#include "call/guard/exception_guard.hpp"
#include "call/meters.hpp"
#include "call/request_pool.hpp"
#include "os/sanitizer.hpp"

namespace peerq::node {
namespace {

class HandlerScope;
thread_local const HandlerScope* innermost = nullptr;

/// Marks the calling thread as inside a completion handler. Scopes nest.
class HandlerScope {
 public:
  explicit HandlerScope(const port::Executor& executor) noexcept
      : executor_(&executor.owner()), outer_(std::exchange(innermost, this)) {}
  ~HandlerScope() { innermost = outer_; }
  HandlerScope(const HandlerScope&) = delete;
  HandlerScope& operator=(const HandlerScope&) = delete;

  static bool is_open(const port::Executor& executor) noexcept {
    const HandlerScope* scope = innermost;
    while (scope != nullptr && scope->executor_ != &executor.owner()) scope = scope->outer_;
    return scope != nullptr;
  }

 private:
  const port::Executor* const executor_;
  const HandlerScope* const outer_;
};

/// Runs several pieces of work, and continues if one of them throws. Keeps the first exception for `rethrow`.
class FirstException {
 public:
  template <class Work>
  void attempt(Work&& work) noexcept {
    try {
      std::forward<Work>(work)();
    } catch (...) {
      if (first_ == nullptr) first_ = std::current_exception();
    }
  }
  void rethrow() const {
    if (first_ != nullptr) std::rethrow_exception(first_);
  }

 private:
  std::exception_ptr first_;
};

bool needs_callback_lane(const RequestPointer& request) noexcept {
  return request->on_done && !request->inline_done;
}

/// Marks the request as ended and calls its handler. The handler may own the request, so the handler is first
/// moved into a local variable. That variable must live until the request is back in its pool, because the
/// handler is also what keeps the pool alive.
void call_handler(RequestPointer& request) {
  const os::ApplicationSanitizer::Callback checked;
  auto on_done = std::move(request->on_done);
  request->done.store(Request::ended, std::memory_order_release);
  if (!on_done) return;
  on_done(*request);
  if (request->pool != nullptr) request->pool->put(request);
}

/// The task that calls the handlers of finished requests on the callback lane. If the lane has stopped and
/// never runs the task, the destructor calls the handlers.
class Callbacks {
 public:
  explicit Callbacks(Done requests) noexcept : requests_(std::move(requests)) {}
  Callbacks(Callbacks&&) noexcept = default;
  Callbacks& operator=(Callbacks&&) = delete;
  ~Callbacks() {
    // If an exception was thrown while this task was being posted, return the requests to the guard. The
    // guard then ends them, so their handlers still run on the callback lane.
    for (RequestPointer& request : requests_) {
      ExceptionGuard* const guard = request->tracking.guard;
      if (guard != nullptr && guard == ExceptionGuard::current() && ExceptionGuard::is_unwinding())
        guard->track(std::exchange(request, nullptr));
    }
    (void)call_all();
  }

  void operator()() { call_all().rethrow(); }

 private:
  FirstException call_all() noexcept {
    FirstException thrown;
    for (RequestPointer& request : std::exchange(requests_, {})) {
      if (request == nullptr) continue;
      thrown.attempt([&request] { call_handler(request); });
    }
    return thrown;
  }

  Done requests_;
};

/// Like `Callbacks`, but for a single request after the node has failed. An exception from the handler would
/// normally fail the node. That has already happened, so the exception is ignored.
class LastCallback {
 public:
  explicit LastCallback(RequestPointer request) noexcept : request_(std::move(request)) {}
  LastCallback(LastCallback&&) noexcept = default;
  LastCallback& operator=(LastCallback&&) = delete;
  ~LastCallback() { (*this)(); }

  void operator()() noexcept {
    if (RequestPointer request = std::move(request_))
      FirstException().attempt([&request] { call_handler(request); });
  }

 private:
  RequestPointer request_;
};

void mark_ended(port::Executor& executor, Request& request) {
  const std::uint32_t before = request.done.exchange(Request::ended, std::memory_order_acq_rel);
  PEERQ_ASSERT(before != Request::ended);  // a request is completed only once
  if (before == Request::awaited) executor.wake(request.done);
}

void complete_here(port::Executor& executor, RequestPointer& request) {
  // Move the handler out first: it may own the request, and a blocked caller may continue as soon as the
  // request is marked as ended.
  auto on_done = std::move(request->on_done);
  mark_ended(executor, *request);
  if (!on_done) return;
  const HandlerScope scope(executor);
  on_done(*request);
  if (request->pool != nullptr) request->pool->put(request);
}

/// This function is not inlined, so that `complete` does not pay for a larger stack frame when it only wakes
/// blocked callers.
[[gnu::noinline]] void complete_with_handlers(port::Executor& executor, Done& done) {
  Done callbacks;
  callbacks.reserve(static_cast<std::size_t>(std::ranges::count_if(done, needs_callback_lane)));
  ExceptionGuard::untrack(done);
  FirstException thrown;
  CompletionBatch batch;
  for (RequestPointer& request : done) {
    PEERQ_ASSERT(!request->finished());  // a request is completed only once
    if (needs_callback_lane(request)) {
      callbacks.push_back(std::move(request));
    } else {
      thrown.attempt([&] { complete_here(executor, request); });
    }
  }
  done.clear();
  if (!callbacks.empty())
    thrown.attempt([&] { executor.post(port::Lane::callback, Callbacks(std::move(callbacks))); });
  for (Task& task : batch.end()) thrown.attempt(task);
  thrown.rethrow();
}

}  // namespace

[[gnu::flatten]] void complete(port::Executor& executor, Done& done, SteadyTime now) {
  if (done.empty()) return;
  os::ApplicationSanitizer::synchronize();
  count_finished(done, now);
  for (const RequestPointer& request : done) {
    if (request->direct_caller == nullptr) continue;
    request->direct_caller->take_back(done);
    break;
  }
  const auto has_handler = [](const RequestPointer& request) { return static_cast<bool>(request->on_done); };
  if (std::ranges::any_of(done, has_handler)) {
    complete_with_handlers(executor, done);
  } else {
    // There is nothing to untrack, because the guard tracks only requests that have a handler.
    for (const RequestPointer& request : done) mark_ended(executor, *request);
    done.clear();
  }
  ExceptionGuard::check_inside();
}

void complete_failed(port::Executor* executor, const RequestPointer& request) noexcept {
  request->pool = nullptr;
  LastCallback callback(request);
  if (executor == nullptr) return;
  if (needs_callback_lane(request))
    return FirstException().attempt([&] { executor->post(port::Lane::callback, std::move(callback)); });
  const HandlerScope scope(*executor);
  callback();
}

bool completes_here(const port::Executor& executor) noexcept { return HandlerScope::is_open(executor); }

}  // namespace peerq::node
