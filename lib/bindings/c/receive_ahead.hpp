#pragma once
// Receives the next message of a loop together with the delete of its current one, so that they share a
// commit.
//
// The program has not asked for that message yet. Other receivers cannot get it, and a crash would cost it an
// attempt. So it is requested only if the loop came straight back after its previous delete, and it is held
// only briefly. `ReceiveWindow` says which queues allow that.
//
// The loop of a worker also takes messages from a `WorkerWindow`, and may leave its deletes to that.

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <vector>

#include "api/consumer/receive_window.hpp"
#include "api/node_state.hpp"
#include "bindings/c/loop_isolation.hpp"
#include "bindings/c/worker_window.hpp"

namespace peerq::c {

/// **Thread** any. Completion handlers run on any thread, possibly inside the call.
class ReceiveAhead : public std::enable_shared_from_this<ReceiveAhead> {
 public:
  using Received = Result<std::vector<Delivery>>;

  /// How long an interruptible call waits for a release. It stays below what a user notices after Ctrl-C.
  static constexpr Milliseconds brief_wait{100};

  /// `options` are those of the loop's receives, and ask for one message. `shared` may be null.
  ReceiveAhead(Queue queue, ReceiveOptions options, std::shared_ptr<LoopIsolation> isolation,
               std::shared_ptr<WorkerWindow> shared, bool may_wait_longer);
  ~ReceiveAhead() { isolation_->forget(*this); }
  ReceiveAhead(const ReceiveAhead&) = delete;
  ReceiveAhead& operator=(const ReceiveAhead&) = delete;

  const Queue& queue() const noexcept { return queue_; }
  QueueId queue_id() const noexcept { return detail::Access::handle(queue_)->id; }

  /// Answers with the message that is held, unless a send has overtaken it. Otherwise it receives one.
  /// It waits while another loop's job runs alone, and rejects a job that keeps crashing (S71).
  void next(const std::stop_token& stop, UniqueFunction<void(Received)> answer);
  /// Deletes a message of the loop. If it also receives the next one, it answers after both.
  void erase(const Delivery& delivery, UniqueFunction<void(Result<Deleted>)> answer);
  /// Returns whether the worker's window will delete the message. Otherwise the caller must call `erase`.
  bool erase_later(const Delivery& delivery);

  /// Starts to release the messages that are held, and to send the deletes that wait. Returns whether any of
  /// that is in flight.
  bool release();
  /// Also releases a message that arrives later, and requests no further one.
  void stop();
  /// Waits for a release that is in flight, but only until it is `settlement_patience` old (S93).
  void await_release(std::chrono::steady_clock::time_point deadline);
  /// Runs `task` when no release is in flight.
  void after_release(Task task);

 private:
  enum class State : std::uint8_t { idle, receiving, holding, releasing };
  using Lock = std::unique_lock<std::mutex>;

  void wait_for_turn(SteadyTime until, const std::stop_token& stop, UniqueFunction<void(Received)> answer);
  void take_next(const std::stop_token& stop, UniqueFunction<void(Received)> answer);
  void receive(const std::stop_token& stop, UniqueFunction<void(Received)> answer);
  void offer_own(std::vector<Delivery> taken, const std::stop_token& stop,
                 UniqueFunction<void(Received)> answer);
  void begin_turn(SteadyTime began);
  void end_turn();
  void offer(std::vector<Delivery> taken, const std::stop_token& stop, UniqueFunction<void(Received)> answer);
  void start_alone(std::vector<Delivery> taken, SteadyTime latest, const std::stop_token& stop,
                   UniqueFunction<void(Received)> answer);
  bool may_receive_after(const Delivery& delivery) const noexcept;
  bool is_busy() const noexcept { return state_ == State::receiving || state_ == State::releasing; }
  void refresh_options();
  void erased(Result<Deleted> result, UniqueFunction<void(Result<Deleted>)> answer);
  void arrived(Received received);
  void start_release(Lock lock);
  void resume(Lock lock, State state);
  void check_hold();
  detail::NodeState& node() const noexcept { return *detail::Access::handle(queue_)->node; }
  SteadyTime now() const { return node().core().clock().steady(); }

  const Queue queue_;
  const ReceiveOptions options_;
  const std::shared_ptr<LoopIsolation> isolation_;
  /// Null unless the loop belongs to a worker.
  const std::shared_ptr<WorkerWindow> shared_;
  /// See `node::ReceiveRequest::may_wait_longer`.
  const bool may_wait_longer_;

  /// Guards the fields below. It is not held during a call into the node.
  std::mutex mutex_;
  State state_ = State::idle;
  /// Signals the end of a busy state.
  std::condition_variable resumed_;
  /// Set exactly in the state `holding`.
  std::optional<Delivery> held_;
  /// As of the request for `held_`.
  detail::Overtakes::Mark mark_ = 0;
  /// When `held_` is released.
  SteadyTime held_until_;
  /// In the state `releasing`: when `await_release` gives up.
  std::chrono::steady_clock::time_point give_up_at_;
  /// Calls that continue when the state is no longer busy. Empty in the other states.
  std::vector<Task> deferred_;
  /// A timer will call `check_hold`. Always true in the state `holding`.
  bool has_timer_ = false;
  bool is_stopped_ = false;

  /// The loop's current message, until the loop deletes it or asks for another.
  std::optional<MessageId> current_;
  /// When the turn of that message began, until the worker's window has been told of its end.
  std::optional<SteadyTime> turn_began_;
  /// When the last delete ended, unless `next` or `release` was called since.
  std::optional<SteadyTime> erased_at_;
  /// The last `next` followed a delete closely, so it would have found a message that was received ahead.
  bool is_prompt_ = false;

  /// The loop waits for each delete, so a wider window would save no commit.
  detail::ReceiveWindow window_{queue_, 1};
};

}  // namespace peerq::c
