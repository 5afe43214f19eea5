#pragma once
// The messages that the loops of a worker have received ahead, and their deletes that wait for a batch
// (S126). `ReceiveWindow` decides about both.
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
#include <vector>

#include "api/consumer/receive_window.hpp"
#include "bindings/c/results.hpp"

namespace peerq::c {

/// The loops of one service and queue share a window if these are equal.
struct WindowOptions {
  std::optional<std::uint32_t> prefetch;
  std::optional<Milliseconds> visibility_timeout;

  friend bool operator==(const WindowOptions&, const WindowOptions&) = default;
};

/// **Thread** any. Completion handlers run on any thread, possibly inside the call.
class WorkerWindow : public std::enable_shared_from_this<WorkerWindow> {
 public:
  struct Turn {
    Delivery job;
    /// For `end_turn`.
    SteadyTime began;
  };
  using TurnAnswer = UniqueFunction<void(std::optional<Turn>)>;

  WorkerWindow(Queue queue, WindowOptions options, std::shared_ptr<detail::LeaseKeeper> keeper);

  const WindowOptions& options() const noexcept { return options_; }

  /// Nothing is received while no loop has joined.
  void join();
  void leave();

  /// Answers with the next message, or with nothing if the loop must receive one by itself.
  void take(TurnAnswer answer);
  /// Reports the message of such a receive, and returns when its turn began.
  SteadyTime note_own_receive(const Delivery& job);
  void end_turn(SteadyTime began);
  /// After `end_turn`. If it returns false, the loop must delete the message, and then call `note_delete`.
  bool delete_later(const Delivery& job);
  void note_delete(std::chrono::nanoseconds took);
  /// Whether a message that a loop received now would come after those of the window.
  bool has_messages();

  /// Starts to send the deletes and to return the messages. Returns whether anything is in flight.
  bool flush();
  /// Runs `task` when that has ended.
  void after_flush(Task task);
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

  bool is_busy() const noexcept;
  bool may_start(const Waiting& waiting, SteadyTime time) const;
  void note_receive(std::size_t asked, std::span<const Delivery> arrived);
  void return_waiting();
  void advance(Lock lock, SteadyTime time);
  void start(const Requests& requests);
  void resume(Lock lock);
  void arrived(Result<std::vector<Delivery>> received, std::size_t asked, detail::Overtakes::Mark mark);
  void deleted(const Result<std::vector<Result<Deleted>>>& results, std::size_t count, SteadyTime sent_at);
  void check_hold();
  detail::NodeState& node() const noexcept { return *detail::Access::handle(queue_)->node; }
  SteadyTime now() const { return node().core().clock().steady(); }

  const Queue queue_;
  const WindowOptions options_;
  /// Null unless the window is fixed. Other messages return long before their leases need an extension.
  const std::shared_ptr<detail::LeaseKeeper> keeper_;

  /// Guards the fields below. It is not held during a request to the node.
  std::mutex mutex_;
  detail::ReceiveWindow window_;
  std::size_t loops_ = 0;
  std::deque<Waiting> waiting_;
  /// The last message at risk that a loop has received.
  std::weak_ptr<detail::DeliveryState> job_at_risk_;
  /// For the next `advance`, which follows before the lock is released.
  std::vector<Delivery> unwanted_;
  std::vector<Delivery> unsent_deletes_;
  /// Messages, not requests.
  std::size_t deleting_ = 0;
  std::size_t releasing_ = 0;
  bool is_receiving_ = false;
  /// From `flush` until nothing is in flight. No receive begins, and no delete waits.
  bool is_flushing_ = false;
  std::condition_variable flushed_;
  /// A timer will call `check_hold`.
  bool has_timer_ = false;
  /// Calls that try again when a request has ended.
  std::vector<Task> deferred_;
};

}  // namespace peerq::c
