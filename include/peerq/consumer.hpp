#pragma once
// A consumer: receives, runs a handler on each message, extends leases meanwhile, settles by the handler's
// outcome.

#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <utility>

#include "peerq/base/export.hpp"
#include "peerq/handler.hpp"
#include "peerq/handler.ipp"
#include "peerq/queue.hpp"

namespace peerq {

namespace detail {
class ConsumerState;
}  // namespace detail

struct ConsumerOptions {
  /// Handlers that run at once. 1 to 1,024. In a FIFO queue: groups that are worked on at once.
  std::uint32_t concurrency = 1;
  /// Messages received ahead, beyond those being handled; their leases are extended too. 0 to 1,000. In a
  /// FIFO queue most of them are the next messages of the groups being handled. Prefetching is suspended
  /// while messages are on their last attempt (`max_receives`), so that a crash cannot dead-letter them
  /// unhandled.
  std::uint32_t prefetch = 0;
  /// Left out: the queue's visibility timeout.
  std::optional<Milliseconds> visibility_timeout = {};
  /// Extend leases while a handler runs, at half their time, by their own length.
  bool extend = true;
  /// Runs handlers; empty = the consumer starts its own threads. Must run each task once, on any thread. It
  /// is called on the node's callback lane; if it throws, the consumer ends with limit_exceeded.
  std::function<void(Task)> executor = {};
  /// Receives errors of receiving and settling; may be empty. Failures of the handler, and exceptions that
  /// leave this function, go to the observer's log. **Thread** any, one call at a time.
  std::function<void(const Error&)> on_error = {};
};

struct ConsumerStatistics {
  std::uint64_t handled = 0;
  std::uint64_t failed = 0;
  std::uint64_t leases_lost = 0;
};

/// Runs a handler for each message of a queue until it is stopped or destroyed.
///
/// The handler gets the delivery and a token that is stopped when the lease is lost, or will be before it
/// could be extended (S65): another consumer may then have the message. An exception that leaves the handler
/// counts as `retry(what())`.
///
/// A message is deleted only if its handler succeeded; `Outcome` lists what each return type means. If the
/// handler settles the message itself (nack, release, reject, delete or a transaction), that stands whatever
/// it returns. A handler that takes the token and returns nothing after the token was stopped may not have
/// finished, so its message is returned to the queue; return `done` to delete it all the same.
///
/// Of a group of a FIFO queue one message is handled at a time, in order (S42): the next one when the delete
/// or reject of the one before is durable. When a message is retried or released, when its lease is lost or
/// it cannot be settled, those received behind it in its group are not handled: they go back, uncounted, and
/// come again after it (S44).
/// **Thread** any.
class PEERQ_API Consumer {
 public:
  using Handler = std::function<Outcome(const Delivery&, std::stop_token)>;

  /// Starts at once. `handler` takes (const Delivery&, std::stop_token) or (const Delivery&). It may be an
  /// Asio coroutine; see peerq/asio.hpp.
  template <class F>
    requires detail::HandlerOf<F, detail::DeliveryForm<F>>
  Consumer(const Queue& queue, ConsumerOptions options, F handler)
      : Consumer(std::make_unique<detail::Runner<detail::DeliveryForm<F>, F>>(std::move(handler)), queue,
                 std::move(options)) {}
  template <class F>
    requires detail::HandlerOf<F, detail::DeliveryForm<F>>
  Consumer(const Queue& queue, F handler) : Consumer(queue, ConsumerOptions{}, std::move(handler)) {}
  /// For peerq's own adapters, such as `TypedQueue::consume`.
  Consumer(std::unique_ptr<detail::HandlerRunner> runner, const Queue& queue, ConsumerOptions options);

  /// As `stop` with no grace period. Does nothing in a fork of the process, as does `stop`.
  ///
  /// In a callback of the node or of this consumer it waits at most 5 s for handlers on other threads, which
  /// may depend on the caller; use `stop_async` first if they can take longer. It cannot wait for coroutines
  /// whose executor is stopped or runs on the calling thread: it cancels them and releases their messages.
  ~Consumer();
  Consumer(Consumer&&) noexcept;
  Consumer& operator=(Consumer&&) noexcept;

  /// Stops receiving and releases the messages that no handler has. Running handlers may finish until `grace`
  /// has passed; then their tokens are stopped. Returns when they have ended and their messages are settled.
  /// May be called more than once.
  ///
  /// Where waiting for the handlers could deadlock, they finish in the background instead: in this consumer's
  /// own handler, `on_error` or stop callback, in a callback of the node, or on the executor of its
  /// coroutines.
  void stop(Milliseconds grace = std::chrono::seconds(30));
  /// As `stop`, but returns at once. `answer` is called on the node's callback lane when every handler has
  /// ended and every message is settled. **Errors** forked.
  void stop_async(Milliseconds grace, UniqueFunction<void(Result<void>)> answer);

  ConsumerStatistics statistics() const;

  /// Success while it receives or was stopped; else what ended it: invalid_argument (its options; it never
  /// began), limit_exceeded (the system gave no thread at all; with fewer than asked for it goes on, and
  /// `on_error` is told), queue_deleted, closed, node_failed, corrupt, forked.
  Result<void> status() const;

 private:
  std::shared_ptr<detail::ConsumerState> state_;
};

}  // namespace peerq
