#pragma once
// The loop behind a `peerq_consumer`. It takes each message from those that were received ahead, or else
// receives one, and lets a job that may be crashing its process run alone (S71).

#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <vector>

#include "api/node_state.hpp"
#include "bindings/c/loop_isolation.hpp"
#include "bindings/c/receive_ahead.hpp"

namespace peerq::c {

/// **Thread** any. Completion handlers run on any thread, possibly inside the call.
class ConsumerLoop : public std::enable_shared_from_this<ConsumerLoop> {
 public:
  using Received = Result<std::vector<Delivery>>;
  using Answer = UniqueFunction<void(Received)>;

  struct Parts {
    std::shared_ptr<LoopIsolation> isolation;
    /// It has no window.
    std::shared_ptr<ReceiveAhead> own;
    /// Null unless the loop belongs to a worker whose window can open.
    std::shared_ptr<ReceiveAhead> window;
  };

  /// `options` are those of the loop's receives, and ask for one message.
  ConsumerLoop(Queue queue, ReceiveOptions options, Parts parts, bool may_wait_longer);
  ~ConsumerLoop() { with_.isolation->forget(*this); }
  ConsumerLoop(const ConsumerLoop&) = delete;
  ConsumerLoop& operator=(const ConsumerLoop&) = delete;

  const Queue& queue() const noexcept { return queue_; }
  /// May be null.
  const ReceiveAhead* window() const noexcept { return with_.window.get(); }

  /// Answers with the next message. It waits while another loop's job runs alone, and rejects a job that
  /// keeps crashing (S71).
  void next(const std::stop_token& stop, Answer answer);
  /// Deletes a message of the loop. If it also receives the next one, it answers after both.
  void erase(const Delivery& delivery, ReceiveAhead::DeleteAnswer answer);
  /// Returns whether the window will delete the message. Otherwise the caller must call `erase`.
  bool erase_later(const Delivery& delivery);

  /// These are as in `ReceiveAhead`. `stop` only flushes the window, which other loops may still use.
  void flush();
  void stop();
  void after_flush(Task task);
  void await_flush(std::chrono::steady_clock::time_point deadline);

 private:
  void wait_for_turn(SteadyTime until, const std::stop_token& stop, Answer answer);
  void take_next(const std::stop_token& stop, Answer answer);
  void take_from_window(const std::stop_token& stop, Answer answer);
  void receive(const std::stop_token& stop, Answer answer);
  void offer_own(std::vector<Delivery> taken, const std::stop_token& stop, Answer answer);
  void offer(std::vector<Delivery> taken, const std::stop_token& stop, Answer answer);
  void start_alone(std::vector<Delivery> taken, SteadyTime latest, const std::stop_token& stop,
                   Answer answer);
  void begin_turn(SteadyTime began);
  void end_turn();
  detail::NodeState& node() const noexcept { return *detail::Access::handle(queue_)->node; }
  SteadyTime now() const { return node().core().clock().steady(); }

  const Queue queue_;
  const ReceiveOptions options_;
  const Parts with_;
  /// See `node::ReceiveRequest::may_wait_longer`.
  const bool may_wait_longer_;

  /// Guards the fields below. It is held during no other call.
  std::mutex mutex_;
  /// The loop's current message, until the loop deletes it or asks for another.
  std::optional<MessageId> current_;
  /// When the turn of that message began, until the window has been told of its end.
  std::optional<SteadyTime> turn_began_;
};

}  // namespace peerq::c
