#pragma once
// Calls that run in the background, and signal their end to a waiting thread or through a descriptor.

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <system_error>
#include <thread>
#include <utility>

#include "bindings/c/records.hpp"
#include "bindings/c/results.hpp"
#include "os/threads.hpp"

namespace peerq::c {

/// Shared by the caller's handle and the completion handler. **Thread** any.
class CallState {
 public:
  /// Decides what `cancel` does, and whether closing waits for the call.
  enum class Kind : std::uint8_t {
    receive,
    settlement,
    change,
    long_change,     ///< A change that waits or has further steps, which `cancel` prevents.
    wait,            ///< It changes nothing.
    backup,          ///< After `cancel`, it ends when it has removed its partial copy.
    waiting_commit,  ///< A transaction that waits for room. A stop ends that wait at once.
  };
  using Clock = std::chrono::steady_clock;

  explicit CallState(Kind kind);
  ~CallState();
  CallState(const CallState&) = delete;
  CallState& operator=(const CallState&) = delete;

  Kind kind() const noexcept { return kind_; }
  /// Creates the descriptor. Call it at most once. **Errors** limit_exceeded.
  Result<void> open_descriptor();
  int descriptor() const noexcept { return descriptor_; }
  /// Stopped by `cancel` and `request_stop`.
  std::stop_token stop_token() const noexcept { return stop_.get_token(); }

  /// Ends the call with the result of `make`, unless it was cancelled.
  template <class Make>
  void complete(Make make) {
    const bool is_stored = end(detail::unless_out_of_memory<Items>(std::move(make)), true);
    if (!is_stored) note_answer();
  }
  void cancel();
  void request_stop() { stop_.request_stop(); }
  /// From the first call on, `await_answer` allows only the time that a stopping worker waits.
  void limit_wait();
  /// Waits for the library's answer, which may come after `cancel` has ended the call. Returns false if the
  /// caller still wants it at `deadline`.
  bool await_answer(Clock::time_point deadline);
  /// Returns false after a signal or the timeout, which is as for `poll`. Requires the descriptor.
  bool wait(int timeout_ms) const noexcept;
  /// Needs no descriptor, and ignores signals.
  bool ends_within(Milliseconds time);
  /// Waits for the end, and returns the outcome once.
  Result<Items> take();

 private:
  bool end(Result<Items> outcome, bool is_answer = false);
  void note_answer();

  const Kind kind_;
  /// That of a settlement or a plain change has no state.
  std::stop_source stop_{std::nostopstate};
  std::mutex mutex_;
  /// -1 until `open_descriptor`. It does not change once the program has the call's handle.
  int descriptor_ = -1;
  /// Once it is set, the descriptor stays readable.
  bool has_ended_ = false;
  /// From the end until it is taken.
  std::optional<Result<Items>> outcome_;
  bool is_answered_ = false;
  std::optional<Clock::time_point> give_up_at_;
  /// Signals a change of `has_ended_`, `is_answered_` or `give_up_at_`.
  std::condition_variable changed_;
};

using SharedCall = std::shared_ptr<CallState>;

struct CallHandle : HandleOf<peerq_call, Tag::call> {
  CallHandle(SharedService of, CallState::Kind kind);
  ~CallHandle();

  /// Cancels the call unless it ends within the time that a stopping worker waits.
  void stop() const;

  const SharedService service;
  const SharedCall state;
  /// Only a backup and the wait for an empty queue have one.
  std::thread thread;
};

/// Returns a call with a descriptor, for a `_start` function. **Errors** throws limit_exceeded.
std::unique_ptr<CallHandle> make_pollable_call(SharedService service, CallState::Kind kind);

/// The call of a `_quick` function, which gets a descriptor only if it outlasts the wait.
class QuickCall {
 public:
  /// Without `may_end_at_once`, a wait of 0 always gives a descriptor.
  /// **Errors** throws invalid_argument, limit_exceeded.
  QuickCall(SharedService service, CallState::Kind kind, int wait_ms, bool may_end_at_once = false);

  const CallHandle& handle() const noexcept { return *call_; }
  /// Waits for the started call. Returns its items, or else passes the call to `pending`.
  /// **Errors** throws that of the call or of its item.
  std::optional<Items> finish(peerq_call*& pending);

 private:
  std::unique_ptr<CallHandle> call_;
  const Milliseconds wait_;
};

/// The completion handler of a send or settlement of one message.
inline auto single_completion_of(SharedCall call) {
  return [call = std::move(call)](const auto& result) {
    call->complete([&] {
      Items items;
      items.list.push_back(item_of(result));
      return items;
    });
  };
}

/// The completion handler of a call whose result is a record.
inline auto record_completion_of(SharedCall call) {
  return [call = std::move(call)](const auto& result) {
    call->complete([&]() -> Result<Items> {
      if (!result) return result.error();
      Items items;
      items.list.push_back({.record = make_record(*result)});
      return items;
    });
  };
}

/// Starts a call whose result is a record, and which `work` makes on a thread of its own. `work` takes the
/// call's stop token. `what` is such as "a backup". **Errors** throws limit_exceeded.
template <class Value, class Work>
std::unique_ptr<CallHandle> start_on_thread(SharedService service, CallState::Kind kind, const char* name,
                                            const char* what, Work work) {
  auto call = make_pollable_call(std::move(service), kind);
  auto run = [job = std::move(work), state = call->state]() mutable {
    record_completion_of(state)(
        detail::unless_out_of_memory<Value>([&] { return job(state->stop_token()); }));
  };
  try {
    call->thread = os::start_thread(name, std::move(run));
  } catch (const std::system_error& failure) {
    refuse(errc::limit_exceeded,
           std::string("the thread of ") + what + " cannot be started: " + failure.code().message());
  }
  return call;
}

/// The completion handler of a batch or transaction. It is short, so it may run on any thread.
inline auto completion_of(SharedCall call) {
  return [call = std::move(call)](const auto& batch) { call->complete([&] { return items_of(batch); }); };
}

}  // namespace peerq::c
