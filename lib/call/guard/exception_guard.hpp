#pragma once
// This folder turns an exception in any component of a node or client into a failure of the whole node or
// client. lib/api/open creates the `ExceptionGuard`, and wraps the service and the executors in the adapters
// of adapters.hpp. lib/remote wraps the handlers of connections likewise. The folder has no thread of
// its own: its code runs on the threads of the application, the executors and the transports when they enter
// the node.
//
// The components are not exception safe: after a failed allocation, a strand may stay locked, a request may
// be missing from every list, and a table may be half changed. Threads therefore use the components only
// inside the guard, and after the first exception no thread can enter it again. The last thread to leave ends
// all open calls with node_failed. Closing then releases the threads and files without running the
// components. Nothing more is written, so the data directory is in the same state as after a crash. None of
// these steps needs an allocation.

#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

#include "call/request.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::node {

/// A node has one guard. It is shared by the main store, the replicas of spread shards, and the clients that
/// forward requests to other peers.
/// **Thread** any.
class ExceptionGuard {
 public:
  /// `subject` is "node" or "client". `observer` may be null.
  ExceptionGuard(const char* subject, std::shared_ptr<Observer> observer)
      : subject_(subject),
        observer_(observer != nullptr ? std::move(observer) : std::make_shared<Observer>()) {}
  ExceptionGuard(const ExceptionGuard&) = delete;
  ExceptionGuard& operator=(const ExceptionGuard&) = delete;

  /// Sets the executor on which callers wait and completion handlers run. Call it before `run`.
  void set_executor(std::weak_ptr<port::Executor> executor, bool is_hosted = false) noexcept {
    executor_ = std::move(executor);
    is_hosted_ = is_hosted;
  }
  /// Whether that executor runs on the application's threads.
  bool is_hosted() const noexcept { return is_hosted_; }
  /// Shared by all executors of this guard.
  port::HostClosing& host_closing() noexcept { return host_closing_; }

  /// Runs `work` inside the guard. Returns false if `work` threw, or was not run because of an earlier
  /// failure. Leaving the guard may complete open calls, so the caller must not hold a lock. Calls of `run`
  /// may be nested.
  template <class Work>
  bool run(Work&& work) {
    const Scope scope(*this);
    if (!scope.is_inside) return false;
    try {
      std::forward<Work>(work)();
      return true;
    } catch (...) {
      if (PEERQ_PLANTED(exception_keeps_strand)) throw;
      fail();
      return false;
    }
  }

  /// Fails the guard with the exception that the calling thread is handling. Code that runs outside the guard
  /// calls this method from its `catch` block.
  void fail() noexcept;
  bool has_failed() const noexcept { return (state_.load() & failed) != 0; }
  /// Returns a node_failed error that names the cause. The cause is left out if there is no memory for the
  /// text. `has_failed` must be true.
  Error failure() const noexcept;

  /// Waits like `port::Executor::wait`. A thread that is inside the guard leaves it for the duration of the
  /// wait. If the guard fails meanwhile, the thread must not return to its work, so this method throws an
  /// exception that the enclosing `run` catches.
  void wait(port::Executor& executor, std::atomic<std::uint32_t>& word, std::uint32_t old,
            SteadyTime deadline);

  /// Returns the guard of the calling thread's innermost `run`, or null if the thread is in no `run`.
  static ExceptionGuard* current() noexcept;
  /// Returns whether an exception is unwinding the calling thread's stack towards its innermost `run`.
  static bool is_unwinding() noexcept;
  /// Must be called after user code has run inside the guard. That code may have left the guard to wait for
  /// the node. If the guard failed during the wait, this method throws an exception that the enclosing `run`
  /// catches.
  static void check_inside();

  // The following methods keep track of the open asynchronous calls.

  /// Registers a request, so that a failure will end it unless it is untracked first. The caller must be
  /// inside the guard.
  void track(const RequestPointer& request) noexcept;
  /// Unregisters requests that the caller is about to complete, and skips any that are not tracked. The
  /// caller must be inside the guard.
  static void untrack(std::span<const RequestPointer> requests) noexcept;
  /// Returns the registered requests that `selects` accepts, oldest first. Other threads are working on
  /// them, so `selects` may read only the fields that stay constant after submission.
  std::vector<RequestPointer> tracked(bool (*selects)(const Request&));
  /// Returns whether a request that `tracked` has returned is still registered.
  bool is_tracked(const Request& request) noexcept;
  /// Ends a request with node_failed after a failure. No component may still use the request or access it
  /// later.
  void end(const RequestPointer& request) const noexcept;

  // The following methods serve requests that pass from a client's guard into that of a node.

  /// Counts as `count` more threads inside the guard until `release`, so that a failure ends no request while
  /// another guard's components have it. The caller must be inside the guard.
  void hold(std::uint32_t count) noexcept { state_.fetch_add(count); }
  /// Ends `count` holds. That may complete open calls, so the caller must not hold a lock.
  void release(std::uint32_t count) noexcept;
  /// Sets the task that runs when the last thread has left the failed guard. It replaces an earlier task, and
  /// must not throw. Returns false if the guard has already failed.
  bool on_empty(Task task);

  // The following members deal with the time after a failure.

  /// After a failure, the guard wakes each thread that is blocked in `wait` by storing this value in the
  /// `word` on which that thread waits.
  static constexpr std::uint32_t interrupted = ~std::uint32_t{0};

  /// Blocks until no thread is inside the guard. From then on, no component accesses any request.
  void await_empty() noexcept;
  /// Blocks until no thread is inside the guard and all open calls have been ended. Returns false if
  /// `timeout` passes first.
  bool await_ended(std::chrono::nanoseconds timeout) noexcept;

  /// Registers a resource, such as a connection, that must be released after a failure. `discard` will call
  /// `release(*owner)` if `owner` still exists. `release` must not access a request or rely on the state of a
  /// component.
  template <class Owner, class Release>
  void on_discard(const std::shared_ptr<Owner>& owner, Release release) {
    add_resource({owner, [&owner = *owner, release = std::move(release)] { release(owner); }});
  }
  /// Waits as `await_ended` does, and then releases the registered resources, the newest first.
  /// **Thread** any thread that does not belong to the node.
  void discard() noexcept;

 private:
  /// Marks the calling thread as inside the guard, unless the guard has already failed.
  struct Scope {
    explicit Scope(ExceptionGuard& entered) noexcept;
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

    const os::CancellationDisabled no_cancellation;
    ExceptionGuard& guard;
    Scope* const outer;
    const int exceptions;
    bool is_inside;
  };
  struct Waiter {
    std::atomic<std::uint32_t>& word;
    std::uint32_t old;
    Waiter* previous = nullptr;
    Waiter* next = nullptr;
  };
  struct Resource {
    std::weak_ptr<void> owner;
    Task release;
  };
  enum class Stage : std::uint8_t { in_use, empty, ended };

  static constexpr std::uint32_t failed = std::uint32_t{1} << 31;

  static Scope*& innermost() noexcept;
  bool enter() noexcept;
  void leave() noexcept;
  bool leave_all() noexcept;
  void interrupt_waiters() noexcept;
  void end_tracked() noexcept;
  RequestPointer unlink(Request& request) noexcept;
  void add_resource(Resource resource);

  const char* const subject_;
  const std::shared_ptr<Observer> observer_;
  std::weak_ptr<port::Executor> executor_;
  port::HostClosing host_closing_;
  bool is_hosted_ = false;
  /// The low bits count the scopes that are inside the guard, and the top bit is `failed`.
  std::atomic<std::uint32_t> state_{0};
  /// The text that describes the exception. It does not change once `failed` is set.
  std::array<char, 256> cause_{};

  /// Guards the fields below and the links of tracked requests. It is also held while `failed` is being set.
  std::mutex mutex_;
  Request* oldest_ = nullptr;
  Request* newest_ = nullptr;
  Waiter* waiters_ = nullptr;
  std::vector<Resource> resources_;
  Task on_empty_;
  Stage stage_ = Stage::in_use;
  std::condition_variable stage_changed_;
};

/// Runs `work` like `ExceptionGuard::run`, or directly if `guard` is null. A simulated node has no guard, so
/// that its exceptions reach the test.
template <class Work>
bool guarded(ExceptionGuard* guard, Work&& work) {
  if (guard != nullptr) return guard->run(std::forward<Work>(work));
  std::forward<Work>(work)();
  return true;
}

}  // namespace peerq::node
