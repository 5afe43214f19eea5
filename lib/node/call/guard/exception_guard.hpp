#pragma once
// Turns an exception in any part of a node or client into a failure of the whole.
//
// The components are not exception safe: after a failed allocation, a strand may stay locked, a request may
// be in no list, and a table may be half changed. So threads use them only inside the guard, and after the
// first exception no thread enters again. The last one to leave ends all open calls with node_failed. Closing
// then releases the threads and files without running the components. Nothing more is written, so the
// directory is as after a crash. None of these steps needs an allocation.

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

/// A root, its spread replicas and its forwarding clients share one. **Thread** any.
class ExceptionGuard {
 public:
  /// `subject` is "node" or "client". `observer` may be null.
  ExceptionGuard(const char* subject, std::shared_ptr<Observer> observer)
      : subject_(subject),
        observer_(observer != nullptr ? std::move(observer) : std::make_shared<Observer>()) {}
  ExceptionGuard(const ExceptionGuard&) = delete;
  ExceptionGuard& operator=(const ExceptionGuard&) = delete;

  /// Sets the executor on which callers wait and completion handlers run. Call it before `run`.
  void set_executor(std::weak_ptr<port::Executor> executor) noexcept { executor_ = std::move(executor); }

  /// Runs `work` inside the guard. Returns false if it threw, or did not run because of an earlier failure.
  /// It may complete calls, so the caller must hold no lock. Calls nest.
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

  /// Reports the exception that the calling thread is handling, for code that runs outside the guard.
  void fail() noexcept;
  bool has_failed() const noexcept { return (state_.load() & failed) != 0; }
  /// node_failed with the cause, or without it if memory is short. Requires `has_failed`.
  Error failure() const noexcept;

  /// As `port::Executor::wait`. A thread that is inside the guard leaves it meanwhile, and cannot return to
  /// its work after a failure: the call then throws, up to `run`.
  void wait(port::Executor& executor, std::atomic<std::uint32_t>& word, std::uint32_t old,
            SteadyTime deadline);

  /// The guard that the calling thread has entered last; null if there is none.
  static ExceptionGuard* current() noexcept;
  /// Whether an exception is on its way to the innermost `run` of the calling thread.
  static bool is_unwinding() noexcept;
  /// After user code: throws up to `run` if that code has waited for the node and met a failure.
  static void check_inside();

  // Asynchronous calls.

  /// Inside the guard: a failure will end the request, unless it is untracked first.
  void track(const RequestPointer& request) noexcept;
  /// Inside the guard: the caller will complete these requests. Those that are not tracked are skipped.
  static void untrack(std::span<const RequestPointer> requests) noexcept;
  /// After a failure: ends a request that no component has, or will touch again.
  void end(const RequestPointer& request) const noexcept;

  // After a failure.

  /// The value that is stored in a waiter's `word` to wake it after a failure.
  static constexpr std::uint32_t interrupted = ~std::uint32_t{0};

  /// Blocks until no thread is inside, so that no request is touched any more.
  void await_empty() noexcept;
  /// Blocks until the open calls are ended too. False after `timeout`.
  bool await_ended(std::chrono::nanoseconds timeout) noexcept;

  /// `discard` will call `release` with the owner, if that still exists. `release` must not touch a request
  /// or rely on the state of a component.
  template <class Owner, class Release>
  void on_discard(const std::shared_ptr<Owner>& owner, Release release) {
    add_resource({owner, [&owner = *owner, release = std::move(release)] { release(owner); }});
  }
  /// Waits for `await_ended`, and releases the resources, the newest first. **Thread** none of the node's.
  void discard() noexcept;

 private:
  /// Marks the calling thread as inside, unless there has been a failure.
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
  /// The number of scopes that are inside, and the bit `failed`.
  std::atomic<std::uint32_t> state_{0};
  /// Constant once `failed` is set.
  std::array<char, 256> cause_{};

  /// Guards the fields below, the links of tracked requests and the setting of `failed`.
  std::mutex mutex_;
  Request* oldest_ = nullptr;
  Request* newest_ = nullptr;
  Waiter* waiters_ = nullptr;
  std::vector<Resource> resources_;
  Stage stage_ = Stage::in_use;
  std::condition_variable stage_changed_;
};

/// As `ExceptionGuard::run`. A simulated node has no guard, and lets exceptions reach its test.
template <class Work>
bool guarded(ExceptionGuard* guard, Work&& work) {
  if (guard != nullptr) return guard->run(std::forward<Work>(work));
  std::forward<Work>(work)();
  return true;
}

}  // namespace peerq::node
