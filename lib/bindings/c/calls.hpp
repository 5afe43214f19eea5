#pragma once
// Calls that run in the background, and signal their end through a descriptor.

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <utility>

#include "c/results.hpp"

namespace peerq::c {

/// Shared by the caller's handle and the completion handler. **Thread** any.
class CallState {
 public:
  enum class Kind : std::uint8_t { receive, settlement, change };
  using Clock = std::chrono::steady_clock;

  /// **Errors** throws limit_exceeded if there is no descriptor.
  explicit CallState(Kind kind);
  ~CallState();
  CallState(const CallState&) = delete;
  CallState& operator=(const CallState&) = delete;

  Kind kind() const noexcept { return kind_; }
  int descriptor() const noexcept { return descriptor_; }
  /// Stopped by `cancel` and `end_long_poll`.
  std::stop_token stop_token() const noexcept { return stop_.get_token(); }

  /// Ends the call with the result of `make`, unless it was cancelled.
  template <class Make>
  void complete(Make make) {
    end(detail::unless_out_of_memory<Items>(std::move(make)));
    note_answer();
  }
  void cancel();
  void end_long_poll() { stop_.request_stop(); }
  /// From the first call on, `await_answer` allows only the time that a stopping worker waits.
  void limit_wait();
  /// Waits for the library's answer, which may come after `cancel` has ended the call. Returns false if the
  /// caller still wants it at `deadline`.
  bool await_answer(Clock::time_point deadline);
  /// Returns false after a signal or the timeout, which is as for `poll`.
  bool wait(int timeout_ms) const noexcept;
  /// Waits for the end, and returns the outcome once.
  Result<Items> take();

 private:
  void end(Result<Items> outcome);
  void note_answer();

  const Kind kind_;
  std::stop_source stop_;
  const int descriptor_;
  std::mutex mutex_;
  /// Once it is set, the descriptor stays readable.
  bool has_ended_ = false;
  /// From the end until it is taken.
  std::optional<Result<Items>> outcome_;
  bool is_answered_ = false;
  std::optional<Clock::time_point> give_up_at_;
  /// Signals a change of the two fields above.
  std::condition_variable changed_;
};

using SharedCall = std::shared_ptr<CallState>;

struct CallHandle : HandleOf<peerq_call, Tag::call> {
  CallHandle(SharedService of, CallState::Kind kind)
      : service(std::move(of)), state(std::make_shared<CallState>(kind)) {
    if (kind != CallState::Kind::change) service->add_lease_call(state);
  }
  ~CallHandle() {
    guarded(nullptr, [this] { state->cancel(); });
  }

  /// Cancels the call unless it ends within the time that a stopping worker waits.
  void stop() const;

  const SharedService service;
  const SharedCall state;
};

/// The completion handler of a batch or transaction. It is short, so it may run on any thread.
inline auto completion_of(SharedCall call) {
  return [call = std::move(call)](const auto& batch) { call->complete([&] { return items_of(batch); }); };
}

}  // namespace peerq::c
