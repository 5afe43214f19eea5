#pragma once
// Holds the messages that loops have received ahead, and the deletes that wait for a batch. `ReceiveWindow`
// decides about both (S126). The program has not asked for those messages yet. Other receivers cannot get
// them, and a crash would cost each an attempt.
//
// Every loop has one without a window. It receives the next message together with the delete of the current
// one, so that they share a commit, but only if the loop came straight back after its previous delete.
// The loops of a worker also share one with a window.
//
// It never waits for a message. When it has none, a loop receives one by itself, after everything here is
// settled. So a redelivered job has no neighbours, and a loop that ends idle leaves nothing in flight.

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <vector>

#include "bindings/c/results.hpp"
#include "consumer/receive_window.hpp"
#include "consumer/window_hold.hpp"

namespace peerq::c {

/// The workers of one service and queue share a window if these are equal.
struct WindowOptions {
  std::optional<std::uint32_t> prefetch;
  std::optional<Milliseconds> visibility_timeout;

  friend bool operator==(const WindowOptions&, const WindowOptions&) = default;
};

/// **Thread** any. Completion handlers run on any thread, possibly inside the call.
class ReceiveAhead : public std::enable_shared_from_this<ReceiveAhead> {
 public:
  struct Turn {
    Delivery job;
    /// For `end_turn`.
    SteadyTime began;
  };
  using TurnAnswer = UniqueFunction<void(std::optional<Turn>)>;
  using DeleteAnswer = UniqueFunction<void(Result<Deleted>)>;

  /// How long an interruptible call waits for a flush. It stays below what a user notices after Ctrl-C.
  static constexpr Milliseconds brief_wait{100};

  ReceiveAhead(Queue queue, WindowOptions options, std::shared_ptr<detail::LeaseKeeper> keeper);

  const WindowOptions& options() const noexcept { return options_; }
  /// It never changes.
  bool has_window() const noexcept { return window_.may_open(); }

  /// Answers with the next message, or with nothing if the loop must receive one by itself.
  void take(const std::stop_token& stop, TurnAnswer answer);

  // Without a window

  /// Deletes the loop's current message. If it also receives the next one, it answers after both.
  void erase(const Delivery& job, bool may_receive, DeleteAnswer answer);
  /// The loop has left that delete to a window.
  void note_erased();

  // With a window

  /// Call it after the receive that follows a `take` without a message.
  void end_own_receive();
  /// Reports a message that a loop has received by itself, and returns when its turn began.
  SteadyTime note_own_receive(const Delivery& job);
  void end_turn(SteadyTime began);
  /// After `end_turn`. If it returns false, the loop must delete the message, and then call `note_delete`.
  bool erase_later(const Delivery& job);
  void note_delete(std::chrono::nanoseconds took);
  /// Whether a message that a loop received now would come after those of the window.
  bool has_messages();

  /// Starts to send the deletes and to return the messages. Returns whether any of that is in flight.
  bool flush();
  /// Like `flush`. It also returns a message that arrives later, and requests no further one.
  void stop();
  bool is_stopped();
  /// Runs `task` when no flush is in flight.
  void after_flush(Task task);
  /// Waits for a flush, but only until it is `settlement_patience` old (S93).
  void await_flush(std::chrono::steady_clock::time_point deadline);

 private:
  using Lock = std::unique_lock<std::mutex>;
  struct Waiting {
    Lease lease;
    detail::AheadTerms terms;
    SteadyTime arrived_at;
  };
  /// Requests that are decided under the lock, and started after it.
  struct Requests {
    std::vector<Delivery> releases;
    std::vector<Delivery> deletes;
    std::size_t receive_count = 0;
    detail::Overtakes::Mark mark = 0;
    bool reads_options = false;
    SteadyTime timer_at = SteadyTime::never();
  };

  bool is_settling() const noexcept;
  bool is_busy() const noexcept;
  bool may_start(const Waiting& waiting, SteadyTime time) const;
  SteadyTime hold_end(SteadyTime arrived_at) const noexcept;
  std::size_t refill_count() const noexcept;
  SteadyTime claim_timer(SteadyTime time) noexcept;
  void note_receive(std::size_t asked, std::span<const Delivery> arrived);
  void return_waiting();
  void begin_flush();
  void advance(Lock lock, SteadyTime time, bool are_deletes_due = false);
  void start(const Requests& requests);
  void start_receive(std::size_t count, detail::Overtakes::Mark mark);
  void read_options();
  void arm_timer(SteadyTime at) { detail::arm_hold_timer(node(), at, *this, &ReceiveAhead::check_hold); }
  void resume(Lock lock);
  void arrived(Result<std::vector<Delivery>> received, detail::Overtakes::Mark mark);
  void erased(Result<Deleted> result, DeleteAnswer answer);
  void deleted(const Result<std::vector<Result<Deleted>>>& results, std::size_t count, SteadyTime sent_at);
  void check_hold();
  detail::NodeState& node() const noexcept { return *detail::Access::handle(queue_)->node; }
  SteadyTime now() const { return node().core().clock().steady(); }

  /// An exception stops the node. The deferred calls then go on, because no request may end any more.
  template <class Work>
  bool contain(const Work& work) {
    if (node().contain(work)) return true;
    resume(Lock(mutex_));
    return false;
  }

  const Queue queue_;
  const WindowOptions options_;
  /// Null unless the window is fixed. Other messages return long before their leases need an extension.
  const std::shared_ptr<detail::LeaseKeeper> keeper_;

  /// Guards the fields below. It is not held during a request to the node.
  std::mutex mutex_;
  detail::ReceiveWindow window_;
  std::deque<Waiting> waiting_;
  /// The last message at risk that a loop has received.
  std::weak_ptr<detail::DeliveryState> job_at_risk_;
  /// For the next `advance`.
  std::vector<Delivery> unwanted_;
  /// Its timer calls `check_hold`.
  detail::WindowHold<Delivery> hold_;
  /// The messages of the requests in flight. There is at most one receive.
  std::size_t receiving_ = 0;
  std::size_t deleting_ = 0;
  std::size_t releasing_ = 0;
  /// Calls that try again when a request has ended, and how many of them are those of `take`.
  std::vector<Task> deferred_;
  std::size_t free_loops_ = 0;
  /// The loops that are receiving by themselves.
  std::size_t own_receives_ = 0;

  /// When the loop's last delete ended, unless `take` or `flush` was called since.
  std::optional<SteadyTime> erased_at_;
  /// The last `take` followed a delete closely, so it would have found a message that was received ahead.
  bool is_prompt_ = false;
  /// A loop has received a message since the last flush, so the window may be refilled.
  bool is_wanted_ = false;
  bool is_stopped_ = false;
  /// Set from `flush` until nothing is in flight, to when `await_flush` gives up.
  std::optional<std::chrono::steady_clock::time_point> flush_deadline_;
  std::condition_variable flushed_;
};

}  // namespace peerq::c
