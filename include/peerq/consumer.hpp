#pragma once
// A consumer receives messages, runs a handler on each, extends their leases meanwhile, and settles them
// according to the handler's outcome.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>
#include <utility>

#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/detail/handler.ipp"
#include "peerq/handler.hpp"
#include "peerq/queue.hpp"
#include "peerq/transaction.hpp"

namespace peerq {

namespace detail {
class ConsumerState;
}  // namespace detail

/// Processed: delete the message and commit `sends`, together or not at all (S127). The handler does not wait
/// for that, so quick jobs share a commit.
///
/// While a `block` queue has no room for them, the consumer keeps the job's lease and starts no other job.
/// Sends that can never fit reject the message. Any other refusal but a full disk fails the job.
inline Outcome done_and(Transaction sends) {
  return {.sends = std::make_shared<const Transaction>(std::move(sends))};
}

/// What runs the tasks of `ConsumerOptions::executor`.
enum class ExecutorKind : std::uint8_t {
  /// Jobs go on while one of its threads blocks, so any of them may wait for the consumer.
  pool,
  /// One thread, which the jobs need. The consumer knows that thread once it has run a task.
  event_loop,
};

struct ConsumerOptions {
  /// Number of handlers that run at once, 1 to 1,024. In a FIFO queue, the number of groups handled at once.
  std::uint32_t concurrency = 1;
  /// Number of messages to receive ahead of those being handled, 0 to 1,000. By default the consumer chooses
  /// it: while its jobs are quick, it receives up to 256 ahead and deletes in batches, and it returns what
  /// has waited for 10 ms, or longer on a slow link (S126). With 0, a handler's next job starts only when its
  /// last delete is durable.
  ///
  /// With a number, the messages wait as long as it takes, and their leases are extended. In a FIFO queue
  /// most of them are the next messages of the groups being handled. Prefetching is suspended while messages
  /// are on their last attempt (`max_receives`), so a crash can dead-letter one unhandled only in the moment
  /// between its lease and its return.
  std::optional<std::uint32_t> prefetch = {};
  /// Length of each lease. Defaults to the queue's visibility timeout.
  std::optional<Milliseconds> visibility_timeout = {};
  /// While a handler runs, renews its lease for the full length whenever half of it has passed.
  bool extend = true;
  /// Runs handlers; if empty, the consumer starts its own threads. It must run each task once, on any thread.
  /// It is called on the node's callback thread or executor; if it throws, the consumer ends with
  /// limit_exceeded. A future that a handler returns does not occupy the executor: a thread of the consumer
  /// waits for it.
  std::function<void(Task)> executor = {};
  /// Required if a handler returns a future to `executor`, and invalid without an `executor`. If it is empty,
  /// stopping waits for the handlers as on a pool, but the thread that ran the last task cannot call `drain`.
  std::optional<ExecutorKind> executor_kind = {};
  /// Receives errors of receiving and settling. If it is empty, they go to the observer's log, as handler
  /// failures and exceptions thrown by this function always do. **Thread** any, one call at a time.
  std::function<void(const Error&)> on_error = {};
  /// Runs a message's last attempt (`max_receives`) alone if the previous one may have ended in a crash, so
  /// that a job that kills the process takes no others to the dead-letter queue. The consumer that keeps the
  /// message first waits for its running handlers, except those that have lost their lease. Other consumers
  /// go on. Turn it off if handlers wait for each other.
  ///
  /// A last attempt still runs concurrently if it is also the first, if the previous one failed in this
  /// consumer, or if the message was sent after this consumer started and has been nacked with a reason.
  ///
  /// It also runs a job alone after three of its leases in a row have expired (S71).
  bool isolate_last_attempts = true;
  /// Only for `consume_batches`: the most jobs that a handler gets at once, 1 to 1,000. The default is 100.
  std::optional<std::uint32_t> batch_size = {};
  /// Only for `consume_batches`: how long a free handler that has fewer jobs waits for more, up to 1 h. By
  /// default it does not wait.
  std::optional<Milliseconds> batch_wait = {};
};

struct ConsumerStatistics {
  /// Jobs that have ended, including failed ones. One that runs again after its batch has failed counts once.
  std::uint64_t handled = 0;
  std::uint64_t failed = 0;
  std::uint64_t leases_lost = 0;
};

/// Runs a handler for each message of a queue, until it is stopped or destroyed.
///
/// The handler gets the delivery and a stop token. The token is stopped when the lease is lost, or is about
/// to end and cannot be extended in time (S65); another consumer may then receive the message. An exception
/// thrown by the handler counts as `retry(what())`. After `Queue::cancel_running`, the token is stopped at
/// the next extension, and the handler's result is then ignored (S98).
///
/// A message is deleted only if its handler succeeded; `Outcome` lists what each return type means. If the
/// handler settles the message itself (nack, release, reject, delete or a transaction), its return value does
/// not change that. A handler that takes the token and returns `void` after the token was stopped may not
/// have finished, so its message is returned to the queue; return `done` to delete it anyway. If the
/// consumer's stop has stopped the token, a failure without a reason, such as `false`, uses no attempt
/// either.
///
/// In a FIFO queue, the messages of a group are handled one at a time, in order (S42): each starts when the
/// delete or reject of the previous one is durable. If a message is retried or released, loses its lease or
/// cannot be settled, the later messages received from its group are not handled. They return to the queue
/// without counting the attempt, and are delivered again after it (S44).
///
/// Every thread that peerq starts blocks signals, but runs a consumer's handler, `executor`, `on_error` and
/// stop callbacks with the signal mask of the thread that created the consumer. A program that they start
/// inherits the mask, so prefer a signal handler to `sigwait` or `signalfd`. For those, block the signals
/// before you create a consumer, and start programs with `posix_spawnattr_setsigmask`.
/// **Thread** any.
class PEERQ_API Consumer {
 public:
  using Handler = std::function<Outcome(const Delivery&, std::stop_token)>;

  /// Starts consuming at once. `handler` takes (const Delivery&, std::stop_token) or (const Delivery&). It
  /// may be an Asio coroutine; see peerq/asio.hpp.
  template <detail::TakesDeliveryAndOptionalStopToken F>
  [[nodiscard]] Consumer(const Queue& queue, ConsumerOptions options, F handler)
      : Consumer(std::make_unique<detail::Runner<detail::DeliveryForm<F>, F>>(std::move(handler)), queue,
                 std::move(options)) {}
  template <detail::TakesDeliveryAndOptionalStopToken F>
  [[nodiscard]] Consumer(const Queue& queue, F handler)
      : Consumer(queue, ConsumerOptions{}, std::move(handler)) {}
  /// For peerq's own adapters, such as `TypedQueue::consume`.
  Consumer(std::unique_ptr<detail::HandlerRunner> runner, const Queue& queue, ConsumerOptions options);

  /// Stops the consumer with no grace period. Like `stop`, it does nothing in a forked process.
  ///
  /// In a callback of the node or of this consumer, it waits at most 5 s for handlers on other threads,
  /// because they may depend on the caller; call `stop_async` first if they can take longer. It cannot wait
  /// for coroutines whose executor is stopped, or runs on the calling thread and is not an
  /// `ExecutorKind::pool`, so it cancels them and releases their messages. On its event loop it does the
  /// same, with a warning, for futures that are not ready within 250 ms. Their work may then outlive it, so
  /// call `stop_async` first, or `stop_within` if other threads complete them.
  ~Consumer();
  Consumer(Consumer&&) noexcept;
  Consumer& operator=(Consumer&&) noexcept;

  /// Stops receiving and releases the messages that have not reached a handler. Running handlers get `grace`
  /// to finish; then their tokens are stopped. Returns when they have ended and their messages are settled,
  /// so a handler that ignores its token delays it; a warning is logged after 1 s. It may be called
  /// repeatedly.
  ///
  /// Once the handlers have ended, it waits at most 2 s for the settlements. It then reports timeout to
  /// `on_error`, and leaves the unsettled messages to their leases (S93).
  ///
  /// Where waiting could deadlock, it returns and the handlers finish in the background: in this consumer's
  /// own handler, `on_error` or stop callback, in a callback of the node, on the executor of its
  /// coroutines unless that is an `ExecutorKind::pool`, or on its event loop while a future is pending.
  void stop(Milliseconds grace = limits::stop_grace_default);
  /// Like `stop`, but returns after `timeout` at the latest. `grace` defaults to three quarters of it.
  /// **Errors** forked; timeout: handlers are still running, or their messages are not settled yet. They keep
  /// their leases and are settled when they end. The destructor still waits for them, because they may use
  /// the caller's data; to give up on them, close the node and end the process with `std::quick_exit`.
  Result<void> stop_within(Milliseconds timeout, std::optional<Milliseconds> grace = {});
  /// Non-blocking `stop`. `answer` is called on the node's callback thread or executor when every handler has
  /// ended and every message is settled or left to its lease. **Errors** forked.
  void stop_async(Milliseconds grace, UniqueFunction<void(Result<void>)> answer);

  /// Waits like `Queue::wait_until_empty`, and then stops like `stop`. The timeout and the stop token cover
  /// both steps. If they end the first step, the consumer keeps running.
  /// **Errors** as `Queue::wait_until_empty`; the error that ended the consumer (see `status`); cancelled
  /// also if the consumer was stopped with work left; invalid_argument where `stop` would not wait, and
  /// on the consumer's event loop (see `ConsumerOptions::executor_kind`).
  Result<Drained> drain(const DrainOptions& options = {});

  ConsumerStatistics statistics() const;

  /// Returns success if the consumer is running or was stopped, otherwise the error that ended it:
  /// invalid_argument (bad options; it never started), queue_deleted, closed, node_failed, corrupt, forked,
  /// or limit_exceeded (no thread could be started). With fewer threads than requested, the consumer keeps
  /// running and reports that to `on_error`.
  Result<void> status() const;

 private:
  std::shared_ptr<detail::ConsumerState> state_;
};

/// Starts a consumer whose handler takes (std::span<const Delivery>, std::stop_token) or
/// (std::span<const Delivery>), as for one insert of many rows (S128). A batch from a FIFO queue has one job
/// of each group.
///
/// The handler must return how the batch ended, as described at `Outcome`. That applies to the jobs that it
/// has not settled itself. If a batch of several jobs fails or is rejected, they use no attempt, and run
/// again in batches of one. So does every redelivery, and there a failure counts. The token is stopped when
/// any of the batch's leases is lost.
template <detail::TakesBatchAndOptionalStopToken<Delivery> F>
[[nodiscard]] Consumer consume_batches(const Queue& queue, ConsumerOptions options, F handler) {
  using Runner = detail::Runner<detail::BatchForm<F>, F>;
  return Consumer(std::make_unique<Runner>(std::move(handler)), queue, std::move(options));
}

/// Returns a message as a `Consumer` does after its handler has failed: the attempt counts, and the message
/// waits for a backoff (S94). It is for a program that runs its jobs itself.
/// **Errors** as `Queue::nack`. **Thread** any; it blocks.
PEERQ_API Result<Returned> return_failed_job(const Queue& queue, std::string_view receipt,
                                             std::string_view reason);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
