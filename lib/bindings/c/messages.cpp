// Sending, receiving and settling, alone, in batches and in transactions.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <utility>

#include "api/queue/send_many.hpp"
#include "api/queue/settle.hpp"
#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"
#include "bindings/c/records.hpp"
#include "consumer/failed_jobs.hpp"
#include "peerq/base/input.hpp"
#include "peerq/consumer.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::c {

namespace {

void start_many(const Queue& queue, const void* const* bodies, const std::size_t* sizes,
                const peerq_options* const* each, std::size_t count, const peerq_options* options,
                const SharedCall& call) {
  const SendOptions common = read_send(options, "a send of many messages");
  const Queue timed = common.timeout ? queue.within(*common.timeout) : queue;
  auto messages = read_messages(bodies, sizes, each, count, common);
  detail::send_many(timed, std::move(messages), call->stop_token(), completion_of(call));
}

/// A single message takes the faster path of a single send.
void start_sends(const Queue& queue, SendBatch batch, const SharedCall& call) {
  if (batch.messages.size() > 1)
    return queue.send_each_async(batch.messages, batch.options, completion_of(call), RunOn::any_thread);
  Message& message = batch.messages.front();
  message.options.timeout = batch.options.timeout;
  queue.send_async(message.body, message.options, single_completion_of(call), RunOn::any_thread);
}

struct Receive {
  ReceiveOptions options;
  /// Null without `keep_alive`.
  std::shared_ptr<detail::LeaseKeeper> keeper;
};

Receive prepare_receive(const QueueHandle& queue, const peerq_options* given, bool is_batch) {
  OptionReader in(given);
  Receive receive;
  ReceiveOptions& options = receive.options;
  in.duration("wait", options.wait);
  in.duration("visibility_timeout", options.visibility_timeout);
  bool keeps_alive = false;
  in.flag("keep_alive", keeps_alive);
  if (keeps_alive) receive.keeper = queue.keeper;
  in.bytes("attempt_id", options.attempt_id);
  options.timeout = read_timeout(in);
  if (is_batch) {
    const auto count = in.number("max_messages", 1, limits::receive_messages_max);
    options.max_messages = static_cast<std::uint32_t>(count.value_or(1));
    options.max_bytes = in.size("max_bytes", options.max_bytes);
  }
  in.finish(is_batch ? "a receive" : "a receive of one message");
  return receive;
}

/// The arguments of a receive from several queues.
struct ReceiveFrom {
  SharedService service;
  std::vector<WeightedQueue> queues;
  ReceiveOptions options;
  LeaseKeepers keepers;
};

ReceiveFrom prepare_receive_from(peerq_queue* const* queues, const std::uint32_t* weights, std::size_t count,
                                 const peerq_options* options) {
  if (count == 0 || count > limits::receive_queues_max)
    throw BadResult(engine::out_of_range("the number of queues", count, 1, limits::receive_queues_max));
  if (queues == nullptr) refuse_argument("queues", "is null");
  const auto& first = use_handle<QueueHandle>(queues[0], "queues[i]");
  Receive receive = prepare_receive(first, options, true);
  const bool keeps_alive = receive.keeper != nullptr;
  ReceiveFrom from;
  from.service = first.service;
  from.options = std::move(receive.options);
  for (std::size_t i = 0; i < count; ++i) {
    const auto& queue = use_handle<QueueHandle>(queues[i], "queues[i]");
    from.keepers.emplace(detail::Access::handle(queue.queue)->id, keeps_alive ? queue.keeper : nullptr);
    from.queues.push_back({queue.queue, weights == nullptr ? 1U : weights[i]});
  }
  // A short wait lets it find the messages that were received ahead.
  for (const WeightedQueue& one : from.queues) {
    if (!from.service->start_releases(one.queue).empty())
      from.options.wait = std::max(from.options.wait, brief_wait);
  }
  return from;
}

/// Ends a receive with the items that `convert` makes of its result.
template <class Received, class Convert>
void complete_receive(CallState& call, Result<Received> received, const Convert& convert) {
  // If the caller cancelled the call, it has ended already. So a stop comes from a close.
  if (received.error() == errc::cancelled && call.stop_token().stop_requested()) received = errc::closed;
  call.complete([&]() -> Result<Items> {
    if (!received) return std::move(received).error();
    return convert(std::move(*received));
  });
}

/// Like the handlers of a `Consumer`, it only starts requests and timers, so it may run on any thread.
/// `keeper` is as for `received_items`.
template <class Keeper>
auto receive_completion_of(SharedCall call, Keeper keeper) {
  return [call = std::move(call), keeper = std::move(keeper)](Result<std::vector<Delivery>> received) {
    complete_receive(*call, std::move(received), [&keeper](std::vector<Delivery>&& deliveries) {
      return received_items(std::move(deliveries), keeper);
    });
  };
}

Result<std::vector<Delivery>> run_receive(const QueueHandle& from, const Receive& receive) {
  from.service->release_ahead(from.queue, brief_wait);
  return from.queue.receive(receive.options);
}

void start_receive(const QueueHandle& from, Receive receive, const SharedCall& call) {
  receive.options.stop = call->stop_token();
  from.service->release_ahead_then(from.queue, [queue = from.queue, receive = std::move(receive), call] {
    queue.receive_async(receive.options, receive_completion_of(call, receive.keeper), RunOn::any_thread);
  });
}

/// The output parameters of a quick receive. The constructor checks and clears them.
class ReceiveOutputs {
 public:
  ReceiveOutputs(peerq_message** message, const void** body, std::size_t* size, peerq_call** call)
      : message_(message), body_(body), size_(size), call_(call) {
    if (call != nullptr) *call = nullptr;
    output(message, "message");
    output(call, "call");
    store_body();
  }

  void finish(QuickCall& call) const {
    std::optional<Items> items = call.finish(*call_);
    if (!items || items->list.empty()) return;
    std::optional<Lease>& lease = items->list.front().lease;
    *message_ = hand_over(std::make_unique<MessageHandle>(call.handle().service, std::move(*lease)));
    lease.reset();
    store_body();
  }

 private:
  void store_body() const {
    const void* const body = peerq_message_body(*message_, size_);
    if (body_ != nullptr) *body_ = body;
  }

  peerq_message** message_;
  const void** body_;
  std::size_t* size_;
  peerq_call** call_;
};

struct ConsumerHandle : HandleOf<peerq_consumer, Tag::consumer> {
  ConsumerHandle(const QueueHandle& of, const WorkerKey& key, const detail::LoopOptions& options)
      : service(of.service),
        worker(service->worker_of(of.queue, key)),
        loop(std::make_shared<detail::JobLoop>(options)),
        takes_batches(key.options.batches.has_value()) {}
  ~ConsumerHandle() {
    guarded(nullptr, [this] {
      worker->end_loop(*loop);
      if (may_block) worker->await_flush(CallState::Clock::now() + brief_wait);
    });
  }

  /// Returns the call, which the caller must finish.
  QuickCall start_next(int wait_ms) {
    QuickCall quick(service, CallState::Kind::receive, wait_ms, /*may_end_at_once=*/loop->options.is_worker);
    may_block = wait_ms > 0;
    start_next(quick.handle().state);
    return quick;
  }

  void start_next(const SharedCall& call) {
    if (has_begun.exchange(true)) return ask(*worker, loop, call);
    // Another worker may still hold a message, or be releasing it.
    service->release_ahead_then(
        worker->queue(), [of = worker, asking = loop, call] { ask(*of, asking, call); }, worker.get());
  }

  static void ask(detail::LoopWorker& of, const detail::LoopPtr& asking, const SharedCall& call) {
    of.next(asking, call->stop_token(), [call](Result<detail::LoopJob> job) {
      complete_receive(*call, std::move(job), [](detail::LoopJob&& taken) {
        Items items;
        if (taken.held == nullptr) return items;
        items.list.reserve(1 + taken.companions.size());
        items.list.emplace_back().lease.emplace(std::move(taken.held), taken.worker);
        for (detail::HeldPtr& other : taken.companions) {
          other->is_unclaimed.store(true, std::memory_order_relaxed);
          items.list.emplace_back().lease.emplace(std::move(other), taken.worker);
        }
        return items;
      });
    });
  }

  const MessageHandle& use_message(const peerq_message* message) const {
    const auto& received = use_handle<MessageHandle>(message, "message");
    if (received.service != service)
      refuse_argument("message", "belongs to another service than the consumer");
    return received;
  }

  void complete(const MessageHandle& first, Outcome outcome) const {
    Result<void>(worker->complete(loop, first.lease.delivery(), std::move(outcome))).value();
  }

  const SharedService service;
  const SharedWorker worker;
  const detail::LoopPtr loop;
  const bool takes_batches;
  std::atomic<bool> has_begun{false};
  /// The last `peerq_consumer_next` was allowed to wait, so the loop does not run on an event loop.
  std::atomic<bool> may_block{false};
};

/// Returns whether the delete was left to the consumer's window. It never waits.
bool defer_ack(const ConsumerHandle& of, const MessageHandle& received) {
  if (received.service != of.service || !of.worker->erase_later(of.loop, received.lease.delivery()))
    return false;
  received.lease.stop_keeping();
  return true;
}

void ack_in_loop(peerq_consumer* consumer, peerq_message* message, bool may_wait, int wait_ms,
                 peerq_call** call) {
  auto& pending = output(call, "call");
  const auto& of = use_handle<ConsumerHandle>(consumer, "consumer");
  const auto& received = of.use_message(message);
  // `QuickCall` refuses a negative wait.
  if (may_wait && wait_ms >= 0 && defer_ack(of, received)) return;
  QuickCall quick(of.service, CallState::Kind::settlement, wait_ms);
  received.lease.stop_keeping();
  auto answer = [complete = single_completion_of(quick.handle().state)](const Error& error) {
    complete(Result<void>(error));
  };
  of.worker->erase(of.loop, received.lease.delivery(), std::move(answer));
  quick.finish(pending);
}

/// What `done` passes to the requester.
struct JobResult {
  std::string body;
  Attributes attributes;
};

JobResult read_job_result(OptionReader& in) {
  JobResult result;
  in.bytes("result", result.body);
  read_attributes(in, result.attributes);
  return result;
}

/// Each reject that has succeeded gets a record.
Result<Items> rejected_items(const Result<std::vector<Result<Deleted>>>& batch) {
  Result<Items> items = items_of(batch);
  for (std::size_t i = 0; items && i < batch->size(); ++i) {
    if (const Result<Deleted>& one = (*batch)[i]) items->list[i].record = make_record(*one);
  }
  return items;
}

/// An action of the settle functions, with its options.
class Settlement {
 public:
  /// `count` is the number of messages to settle.
  Settlement(int action, const peerq_options* options, std::size_t count = 1) : action_(action) {
    if (action < PEERQ_ACK || action > PEERQ_DONE) {
      refuse_argument("action", fmt::format("is {}, but must be PEERQ_ACK, PEERQ_NACK, PEERQ_RELEASE, "
                                            "PEERQ_REJECT, PEERQ_EXTEND, PEERQ_FAIL or PEERQ_DONE",
                                            action));
    }
    if (action == PEERQ_DONE && count > 1) refuse_argument("count", "must be 1 for PEERQ_DONE");
    OptionReader in(options);
    if (action == PEERQ_DONE) result_ = read_job_result(in);
    if (action == PEERQ_NACK || action == PEERQ_RELEASE) in.duration("delay", nack_.delay);
    if (action == PEERQ_NACK || action == PEERQ_REJECT || action == PEERQ_FAIL)
      in.bytes("reason", nack_.reason);
    if (action == PEERQ_FAIL) read_job_end(in);
    if (action == PEERQ_EXTEND) in.duration("visibility_timeout", length_);
    timeout_ = read_timeout(in);
    constexpr std::array names{"an ack",       "a nack",    "a release", "a reject",
                               "an extension", "a failure", "a result"};
    in.finish(names.at(static_cast<std::size_t>(action) - 1));
    if (action == PEERQ_EXTEND && !length_)
      refuse(errc::invalid_argument, "PEERQ_EXTEND needs the option visibility_timeout");
  }

  /// Call it before settling. A message that cannot be settled then returns when its lease ends.
  void stop_keeping(std::span<peerq_message* const> messages) const {
    if (action_ == PEERQ_EXTEND) return;
    for (peerq_message* const message : messages) find_handle<MessageHandle>(message)->lease.stop_keeping();
  }

  void run(const Queue& queue, std::string_view receipt) const {
    if (action_ == PEERQ_DONE) {
      with_timeout(queue).done(receipt, result_.body, result_.attributes).value();
      return;
    }
    if (action_ != PEERQ_FAIL)
      return settle<void>(queue, receipt, [](const auto& result) { result.value(); });
    if (is_interrupted_ || (end_ != detail::JobEnd::failed && end_ != detail::JobEnd::counted))
      refuse(errc::invalid_argument, "cause and exit_status need a message, not a receipt");
    return_failed_job(with_timeout(queue), receipt, nack_.reason).value();
  }

  Result<Items> run(const SharedService& service, std::span<const Delivery> deliveries) const {
    if (action_ == PEERQ_REJECT)
      return rejected_items(with_timeout(queue_of(deliveries.front())).reject(deliveries, nack_.reason));
    if (action_ != PEERQ_FAIL && action_ != PEERQ_DONE)
      return settle<Result<Items>>(queue_of(deliveries.front()), deliveries,
                                   [](const auto& batch) { return items_of(batch); });
    const CallHandle call(service, CallState::Kind::settlement);
    start(deliveries, call);
    return call.state->take();
  }

  void start(std::span<const Delivery> deliveries, const CallHandle& call) const {
    const Queue queue = with_timeout(queue_of(deliveries.front()));
    const auto answer = completion_of(call.state);
    constexpr RunOn where = RunOn::any_thread;
    switch (action_) {
      case PEERQ_ACK: return queue.erase_async(deliveries, answer, where);
      case PEERQ_NACK: return queue.nack_async(deliveries, nack_, answer, where);
      case PEERQ_RELEASE: return queue.release_in_async(deliveries, release_delay(), answer, where);
      case PEERQ_REJECT: return start_reject(queue, deliveries, call);
      case PEERQ_FAIL: return start_failure(queue, deliveries, call);
      case PEERQ_DONE:
        return queue.done_async(deliveries.front(), result_.body, result_.attributes,
                                record_completion_of(call.state), where);
      default: return queue.extend_async(deliveries, *length_, answer, where);
    }
  }

 private:
  void read_job_end(OptionReader& in) {
    in.flag("quiet", is_quiet_);
    const std::string* const cause = in.value("cause");
    const auto status = in.number("exit_status", 0, UINT8_MAX);
    if (cause != nullptr && status)
      refuse(errc::invalid_argument, "cause and exit_status are both set; use only one of them");
    if (status) end_ = detail::job_end_of_exit(static_cast<std::uint8_t>(*status));
    if (cause != nullptr) {
      end_ = static_cast<detail::JobEnd>(OptionReader::named(
          "cause", detail::input::read_word(*cause, {"failed", "cancelled", "stopped", "unstarted",
                                                     "held_back", "crashed", "counted", "too_large"})));
    }
    using enum detail::JobEnd;
    is_interrupted_ =
        status || std::ranges::contains(std::array{cancelled, stopped, unstarted, crashed}, end_);
  }

  Milliseconds release_delay() const { return nack_.delay.value_or(Milliseconds(0)); }
  Queue with_timeout(const Queue& queue) const { return timeout_ ? queue.within(*timeout_) : queue; }

  /// Settles a receipt or a span of deliveries, and returns what `convert` makes of the result.
  template <class Value, class What, class Convert>
  Value settle(const Queue& of, What what, Convert convert) const {
    const Queue queue = with_timeout(of);
    switch (action_) {
      case PEERQ_ACK: return convert(queue.erase(what));
      case PEERQ_NACK: return convert(queue.nack(what, nack_));
      case PEERQ_RELEASE: return convert(queue.release_in(what, release_delay()));
      case PEERQ_REJECT: return convert(queue.reject(what, nack_.reason));
      default: return convert(queue.extend(what, *length_));
    }
  }

  void start_reject(const Queue& queue, std::span<const Delivery> deliveries, const CallHandle& call) const {
    auto answer = [state = call.state](const Result<std::vector<Result<Deleted>>>& batch) {
      state->complete([&] { return rejected_items(batch); });
    };
    queue.reject_async(deliveries, nack_.reason, std::move(answer), RunOn::any_thread);
  }

  void start_failure(const Queue& queue, std::span<const Delivery> deliveries, const CallHandle& call) const {
    auto answer = [state = call.state](detail::ReturnedJobs results) {
      state->complete([&] { return items_of(Result<detail::ReturnedJobs>(std::move(results))); });
    };
    detail::FailedJob job{.end = end_, .reason = nack_.reason, .is_quiet = is_quiet_};
    detail::return_failed_jobs(queue, deliveries, std::move(job), std::move(answer));
    if (is_interrupted_ && !timeout_) call.stop();
  }

  int action_;
  /// A reject and a failure use its reason too, and a release its delay.
  NackOptions nack_;
  JobResult result_;
  detail::JobEnd end_ = detail::JobEnd::failed;
  /// The job was cancelled or stopped, or is ending its process, so the program may be shutting down.
  bool is_interrupted_ = false;
  bool is_quiet_ = false;
  std::optional<Milliseconds> length_;
  std::optional<Milliseconds> timeout_;
};

struct SettleBatch {
  SharedService service;
  std::vector<Delivery> deliveries;
};

SettleBatch read_settle_batch(peerq_message* const* messages, std::size_t count) {
  check_count(count, "messages");
  if (messages == nullptr) refuse_argument("messages", "is null");
  SettleBatch batch;
  batch.deliveries.reserve(count);
  for (peerq_message* const given : std::span(messages, count)) {
    const auto& message = use_handle<MessageHandle>(given, "messages[i]");
    if (batch.service == nullptr) batch.service = message.service;
    // Queues of different directories can have the same id.
    if (batch.service != message.service) refuse_argument("messages", "has messages of different services");
    batch.deliveries.push_back(message.lease.delivery());
  }
  return batch;
}

struct TransactionHandle : HandleOf<peerq_transaction, Tag::transaction> {
  /// Returns the queue, topic or message behind the parameter `name`, which must be of the same service.
  template <class T>
  const T& use_part(typename T::Pointer pointer, std::string_view name) const {
    const T& part = use_handle<T>(pointer, name);
    if (part.service != service) refuse_argument(name, "belongs to another service than the transaction");
    return part;
  }

  /// A body that no queue accepts is refused before the commit.
  std::string read_body(const void* body, std::size_t size) const {
    back_pressure->set({});
    try {
      return std::string(bytes_argument(body, size, "body"));
    } catch (const BadResult& refused) {
      if (refused.error() == errc::message_too_large)
        back_pressure->set({refused.error(), detail::RefusedTransaction::Cause::too_large});
      throw;
    }
  }

  static SendOptions read_step(const peerq_options* options) {
    OptionReader in(options);
    SendOptions sending;
    read_message_options(in, sending);
    in.finish("a message");
    return sending;
  }

  SharedService service;
  Transaction steps;
  /// Shared with a commit in flight, which may outlive the handle.
  std::shared_ptr<detail::BackPressureRecord> back_pressure = std::make_shared<detail::BackPressureRecord>();
};

int was_refused_for(const peerq_transaction* transaction, detail::RefusedTransaction::Cause cause) {
  const auto* const of = find_handle<TransactionHandle>(transaction);
  return of != nullptr && of->back_pressure->cause() == cause ? 1 : 0;
}

TransactOptions read_commit_options(const peerq_options* options) {
  OptionReader in(options);
  TransactOptions commit{.timeout = read_timeout(in)};
  in.flag("wait_for_room", commit.wait_for_room);
  in.finish("a commit");
  return commit;
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_send(peerq_queue* queue, const void* body, size_t size, const peerq_options* options, char* id,
               peerq_error** error) {
  if (id != nullptr) *id = '\0';
  return guarded(error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    const SendOptions sending = read_send(options);
    store_id(to.queue.send(bytes_argument(body, size, "body"), sending).value().id, id);
  });
}

int peerq_send_quick(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                     char* id, int* deduplicated, int wait_ms, peerq_call** call, peerq_error** error) {
  if (id != nullptr) *id = '\0';
  if (deduplicated != nullptr) *deduplicated = 0;
  return guarded(error, [&] {
    auto& pending = output(call, "call");
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    const SendOptions sending = read_send(options);
    const std::string_view bytes = bytes_argument(body, size, "body");
    QuickCall quick(to.service, CallState::Kind::change, wait_ms);
    to.queue.send_async(bytes, sending, single_completion_of(quick.handle().state), RunOn::any_thread);
    const std::optional<Items> items = quick.finish(pending);
    if (!items) return;
    const Sent& sent = *items->list.front().sent;
    store_id(sent.id, id);
    if (deduplicated != nullptr) *deduplicated = sent.deduplicated ? 1 : 0;
  });
}

int peerq_send_batch(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                     const peerq_options* const* each, size_t count, const peerq_options* options,
                     peerq_results** results, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    const SendBatch batch = read_send_batch(bodies, sizes, each, count, options);
    deliver(to.service, items_of(to.queue.send_each(batch.messages, batch.options)), results);
  });
}

int peerq_send_start(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                     const peerq_options* const* each, size_t count, const peerq_options* options,
                     peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    SendBatch batch = read_send_batch(bodies, sizes, each, count, options);
    auto started = make_pollable_call(to.service, CallState::Kind::change);
    start_sends(to.queue, std::move(batch), started->state);
    return started;
  });
}

int peerq_send_many(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                    const peerq_options* const* each, size_t count, const peerq_options* options,
                    peerq_results** results, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    const CallHandle call(to.service, CallState::Kind::long_change);
    start_many(to.queue, bodies, sizes, each, count, options, call.state);
    deliver(to.service, call.state->take(), results);
  });
}

int peerq_send_many_start(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                          const peerq_options* const* each, size_t count, const peerq_options* options,
                          peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    auto started = make_pollable_call(to.service, CallState::Kind::long_change);
    start_many(to.queue, bodies, sizes, each, count, options, started->state);
    return started;
  });
}

int peerq_receive(peerq_queue* queue, const peerq_options* options, peerq_message** message,
                  peerq_error** error) {
  return guarded(error, [&] {
    auto& out = output(message, "message");
    const auto& from = use_handle<QueueHandle>(queue, "queue");
    Receive receive = prepare_receive(from, options, false);
    std::vector<Delivery> received = run_receive(from, receive).value();
    if (received.empty()) return;
    Lease lease(std::move(received.front()), std::move(receive.keeper));
    out = hand_over(std::make_unique<MessageHandle>(from.service, std::move(lease)));
  });
}

int peerq_receive_quick(peerq_queue* queue, const peerq_options* options, peerq_message** message,
                        const void** body, size_t* size, int wait_ms, peerq_call** call,
                        peerq_error** error) {
  return guarded(error, [&] {
    const ReceiveOutputs outputs(message, body, size, call);
    const auto& from = use_handle<QueueHandle>(queue, "queue");
    Receive receive = prepare_receive(from, options, false);
    QuickCall quick(from.service, CallState::Kind::receive, wait_ms);
    start_receive(from, std::move(receive), quick.handle().state);
    outputs.finish(quick);
  });
}

int peerq_receive_batch(peerq_queue* queue, const peerq_options* options, peerq_results** results,
                        peerq_error** error) {
  return guarded(error, [&] {
    output(results, "results");
    const auto& from = use_handle<QueueHandle>(queue, "queue");
    const Receive receive = prepare_receive(from, options, true);
    deliver(from.service, received_items(run_receive(from, receive), receive.keeper), results);
  });
}

int peerq_receive_start(peerq_queue* queue, const peerq_options* options, peerq_call** call,
                        peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& from = use_handle<QueueHandle>(queue, "queue");
    Receive receive = prepare_receive(from, options, true);
    auto started = make_pollable_call(from.service, CallState::Kind::receive);
    start_receive(from, std::move(receive), started->state);
    return started;
  });
}

int peerq_receive_from(peerq_queue* const* queues, const uint32_t* weights, size_t count,
                       const peerq_options* options, peerq_results** results, peerq_error** error) {
  return guarded(error, [&] {
    output(results, "results");
    const ReceiveFrom from = prepare_receive_from(queues, weights, count, options);
    auto received = from.service->queues().receive_from(from.queues, from.options);
    deliver(from.service, received_items(std::move(received), from.keepers), results);
  });
}

int peerq_receive_from_start(peerq_queue* const* queues, const uint32_t* weights, size_t count,
                             const peerq_options* options, peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    ReceiveFrom from = prepare_receive_from(queues, weights, count, options);
    auto started = make_pollable_call(from.service, CallState::Kind::receive);
    from.options.stop = started->state->stop_token();
    auto answer = receive_completion_of(started->state, std::move(from.keepers));
    from.service->queues().receive_from_async(from.queues, from.options, std::move(answer),
                                              RunOn::any_thread);
    return started;
  });
}

int peerq_settle(peerq_message* message, int action, const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    const auto& received = use_handle<MessageHandle>(message, "message");
    const Settlement settlement(action, options);
    settlement.stop_keeping({&message, 1});
    deliver(received.service, settlement.run(received.service, std::span(&received.lease.delivery(), 1)),
            nullptr);
  });
}

int peerq_settle_quick(peerq_message* message, int action, const peerq_options* options, int wait_ms,
                       peerq_call** call, peerq_error** error) {
  return guarded(error, [&] {
    auto& pending = output(call, "call");
    const auto& received = use_handle<MessageHandle>(message, "message");
    const Settlement settlement(action, options);
    QuickCall quick(received.service, CallState::Kind::settlement, wait_ms);
    settlement.stop_keeping({&message, 1});
    settlement.start({&received.lease.delivery(), 1}, quick.handle());
    quick.finish(pending);
  });
}

int peerq_settle_receipt(peerq_queue* queue, const char* receipt, int action, const peerq_options* options,
                         peerq_error** error) {
  return guarded(error, [&] {
    const auto& of = use_handle<QueueHandle>(queue, "queue");
    Settlement(action, options).run(of.queue, text_argument(receipt, "receipt"));
  });
}

int peerq_settle_batch(peerq_message* const* messages, size_t count, int action, const peerq_options* options,
                       peerq_results** results, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    const SettleBatch batch = read_settle_batch(messages, count);
    const Settlement settlement(action, options, count);
    settlement.stop_keeping({messages, count});
    deliver(batch.service, settlement.run(batch.service, batch.deliveries), results);
  });
}

int peerq_settle_start(peerq_message* const* messages, size_t count, int action, const peerq_options* options,
                       peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const SettleBatch batch = read_settle_batch(messages, count);
    const Settlement settlement(action, options, count);
    auto started = make_pollable_call(batch.service, CallState::Kind::settlement);
    settlement.stop_keeping({messages, count});
    settlement.start(batch.deliveries, *started);
    return started;
  });
}

int peerq_consumer_new(peerq_queue* queue, const peerq_options* options, peerq_consumer** consumer,
                       peerq_error** error) {
  return returning(consumer, "consumer", error, [&] {
    const auto& from = use_handle<QueueHandle>(queue, "queue");
    OptionReader in(options);
    detail::LoopOptions loop;
    in.duration("wait", loop.wait);
    in.flag("may_wait_longer", loop.may_wait_longer);
    in.flag("worker", loop.is_worker);
    WorkerKey key{.queue = detail::Access::handle(from.queue)->id, .options = {}};
    in.duration("visibility_timeout", key.options.visibility_timeout);
    in.flag("isolate_last_attempts", key.options.isolate_last_attempts);
    if (const auto prefetch = in.number("prefetch", 0, limits::receive_messages_max))
      key.options.prefetch = static_cast<std::uint32_t>(*prefetch);
    std::optional<std::uint32_t> batch_size;
    if (const auto size = in.number("batch_size", 0, UINT32_MAX))
      batch_size = static_cast<std::uint32_t>(*size);
    std::optional<Milliseconds> batch_wait;
    in.duration("batch_wait", batch_wait);
    if (batch_size || batch_wait) key.options.batches = detail::batch_limits(batch_size, batch_wait).value();
    in.finish("a consumer");
    if (!loop.is_worker) {
      if (key.options.prefetch) refuse(errc::invalid_argument, "prefetch needs the option worker");
      key.options.prefetch = 0;
    }
    return std::make_unique<ConsumerHandle>(from, key, loop);
  });
}

int peerq_consumer_next(peerq_consumer* consumer, peerq_message** message, const void** body, size_t* size,
                        int wait_ms, peerq_call** call, peerq_error** error) {
  return guarded(error, [&] {
    const ReceiveOutputs outputs(message, body, size, call);
    auto& from = use_handle<ConsumerHandle>(consumer, "consumer");
    if (from.takes_batches) refuse_argument("consumer", "takes batches; use peerq_consumer_next_batch");
    QuickCall quick = from.start_next(wait_ms);
    outputs.finish(quick);
  });
}

int peerq_consumer_next_batch(peerq_consumer* consumer, peerq_results** results, int wait_ms,
                              peerq_call** call, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    auto& pending = output(call, "call");
    output(results, "results");
    auto& from = use_handle<ConsumerHandle>(consumer, "consumer");
    if (!from.takes_batches) refuse_argument("consumer", "takes single jobs; give it the option batch_size");
    if (auto items = from.start_next(wait_ms).finish(pending))
      deliver(from.service, std::move(*items), results);
  });
}

int peerq_consumer_ack(peerq_consumer* consumer, peerq_message* message, int wait_ms, peerq_call** call,
                       peerq_error** error) {
  return guarded(error, [&] { ack_in_loop(consumer, message, /*may_wait=*/false, wait_ms, call); });
}

int peerq_consumer_ack_later(peerq_consumer* consumer, peerq_message* message, int wait_ms, peerq_call** call,
                             peerq_error** error) {
  return guarded(error, [&] { ack_in_loop(consumer, message, /*may_wait=*/true, wait_ms, call); });
}

int peerq_consumer_try_ack_later(peerq_consumer* consumer, peerq_message* message) {
  bool is_deferred = false;
  guarded(nullptr, [&] {
    is_deferred = defer_ack(use_handle<ConsumerHandle>(consumer, "consumer"),
                            use_handle<MessageHandle>(message, "message"));
  });
  return is_deferred ? 1 : 0;
}

int peerq_consumer_ack_and(peerq_consumer* consumer, peerq_message* message, peerq_transaction* transaction,
                           peerq_error** error) {
  return guarded(error, [&] {
    const auto& of = use_handle<ConsumerHandle>(consumer, "consumer");
    const auto& first = of.use_message(message);
    if (transaction == nullptr) return of.complete(first, done);
    auto& sends = use_handle<TransactionHandle>(transaction, "transaction");
    if (sends.service != of.service)
      refuse_argument("transaction", "belongs to another service than the consumer");
    const auto steps = std::make_shared<Transaction>(std::exchange(sends.steps, {}));
    const Result<void> result = of.worker->complete(of.loop, first.lease.delivery(), {.sends = steps});
    if (!result) sends.steps = std::move(*steps);
    result.value();
  });
}

int peerq_consumer_fail_batch(peerq_consumer* consumer, peerq_message* message, const peerq_options* options,
                              peerq_error** error) {
  return guarded(error, [&] {
    const auto& of = use_handle<ConsumerHandle>(consumer, "consumer");
    const auto& first = of.use_message(message);
    OptionReader in(options);
    std::string reason;
    in.bytes("reason", reason);
    in.finish("a failed batch");
    of.complete(first, retry(std::move(reason)));
  });
}

int peerq_consumer_flush(peerq_consumer* consumer, int wait_ms, peerq_call** call, peerq_error** error) {
  return guarded(error, [&] {
    auto& pending = output(call, "call");
    const auto& of = use_handle<ConsumerHandle>(consumer, "consumer");
    QuickCall quick(of.service, CallState::Kind::settlement, wait_ms);
    of.worker->flush(/*keeps_lone=*/false);
    of.worker->after_flush([state = quick.handle().state] { state->complete([] { return Items(); }); });
    quick.finish(pending);
  });
}

void peerq_consumer_free(peerq_consumer* consumer) { free_handle<ConsumerHandle>(consumer); }

int peerq_transaction_new(peerq_service* service, peerq_transaction** transaction, peerq_error** error) {
  return returning(transaction, "transaction", error, [&] {
    auto made = std::make_unique<TransactionHandle>();
    made->service = service_of(service);
    return made;
  });
}

int peerq_transaction_ack(peerq_transaction* transaction, peerq_message* message, peerq_error** error) {
  return guarded(error, [&] {
    auto& to = use_handle<TransactionHandle>(transaction, "transaction");
    const auto& received = to.use_part<MessageHandle>(message, "message");
    to.steps.erase(received.lease.delivery());
  });
}

int peerq_transaction_done(peerq_transaction* transaction, peerq_message* message,
                           const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    auto& to = use_handle<TransactionHandle>(transaction, "transaction");
    const auto& received = to.use_part<MessageHandle>(message, "message");
    OptionReader in(options);
    JobResult result = read_job_result(in);
    in.finish("a result");
    to.steps.done(received.lease.delivery(), std::move(result.body), std::move(result.attributes));
  });
}

int peerq_transaction_ack_receipt(peerq_transaction* transaction, peerq_queue* queue, const char* receipt,
                                  const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    auto& to = use_handle<TransactionHandle>(transaction, "transaction");
    const auto& of = to.use_part<QueueHandle>(queue, "queue");
    OptionReader in(options);
    JobResult result = read_job_result(in);
    in.finish("a result");
    Delivery delivery = detail::delivery_of_receipt(of.queue, text_argument(receipt, "receipt")).value();
    if (result.body.empty() && result.attributes.empty()) {
      to.steps.erase(std::move(delivery));
    } else {
      to.steps.done(std::move(delivery), std::move(result.body), std::move(result.attributes));
    }
  });
}

int peerq_transaction_send(peerq_transaction* transaction, peerq_queue* queue, const void* body, size_t size,
                           const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    auto& to = use_handle<TransactionHandle>(transaction, "transaction");
    const auto& target = to.use_part<QueueHandle>(queue, "queue");
    to.steps.send(target.queue, to.read_body(body, size), TransactionHandle::read_step(options));
  });
}

int peerq_transaction_publish(peerq_transaction* transaction, peerq_topic* topic, const void* body,
                              size_t size, const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    auto& to = use_handle<TransactionHandle>(transaction, "transaction");
    const auto& target = to.use_part<TopicHandle>(topic, "topic");
    to.steps.publish(target.topic, to.read_body(body, size), TransactionHandle::read_step(options));
  });
}

int peerq_transaction_commit(peerq_transaction* transaction, const peerq_options* options,
                             peerq_results** results, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    const auto& of = use_handle<TransactionHandle>(transaction, "transaction");
    const detail::BackPressureScope recording(of.back_pressure);
    const auto sent = of.service->queues().transact(of.steps, read_commit_options(options));
    deliver(of.service, items_of(sent), results);
  });
}

int peerq_transaction_start(peerq_transaction* transaction, const peerq_options* options, peerq_call** call,
                            peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& of = use_handle<TransactionHandle>(transaction, "transaction");
    TransactOptions commit = read_commit_options(options);
    const auto kind = commit.wait_for_room ? CallState::Kind::waiting_commit : CallState::Kind::change;
    auto started = make_pollable_call(of.service, kind);
    commit.stop = started->state->stop_token();
    const detail::BackPressureScope recording(of.back_pressure);
    of.service->queues().transact_async(of.steps, commit, completion_of(started->state), RunOn::any_thread);
    return started;
  });
}

int peerq_transaction_held_back(const peerq_transaction* transaction) {
  return was_refused_for(transaction, detail::RefusedTransaction::Cause::back_pressure);
}

int peerq_transaction_too_large(const peerq_transaction* transaction) {
  return was_refused_for(transaction, detail::RefusedTransaction::Cause::too_large);
}

void peerq_transaction_free(peerq_transaction* transaction) { free_handle<TransactionHandle>(transaction); }
