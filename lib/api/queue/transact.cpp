// QueueService: atomic transactions of deletes and sends (S76).
//
// A transaction waits for room at the leader (S112). It is submitted again if it comes back early,
// because something that does not wait, such as a redrive, has taken its room.

#include "api/queue/transact.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "api/arguments.hpp"
#include "api/back_pressure.hpp"
#include "api/handles.hpp"
#include "api/node_state.hpp"
#include "api/queue/outgoing.hpp"
#include "api/queue/stoppable.hpp"
#include "call/tasks.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {

namespace {

using detail::Access;
using detail::HandlePointer;
using detail::NodeState;
using detail::QueueHandle;
using detail::RefusedTransaction;
using node::TransactRequest;
using Sents = std::vector<Sent>;
using SharedBackPressure = std::shared_ptr<detail::BackPressureRecord>;

thread_local const detail::BackPressureScope* innermost_back_pressure_scope = nullptr;

constexpr Milliseconds resubmission_pause{100};
/// A submission needs this much of the timeout, or its outcome could remain unknown.
constexpr Milliseconds resubmission_time_min{400};

/// The request, and what is needed to interpret its reply.
struct BuiltTransaction {
  std::shared_ptr<TransactRequest> request;
  /// One for each part of the request.
  std::vector<HandlePointer> queues;
  std::vector<Delivery> deliveries = {};
  /// Null unless the call began in a `BackPressureScope`.
  SharedBackPressure callers_record = {};
  /// The stops of its consumers cancel the request as long as these exist.
  std::vector<std::shared_ptr<void>> stop_watches = {};
  /// It has the caller's request number, so its result may be that of an earlier call (S18).
  bool may_be_repeat = false;
};

Error check_size(const Transaction& transaction) {
  if (transaction.size() == 0)
    return {errc::invalid_argument, "the transaction is empty; add a delete or a send"};
  if (transaction.size() > limits::batch_max) {
    return {errc::batch_too_large,
            fmt::format("the transaction has {} deletes and sends, but the limit is {}", transaction.size(),
                        limits::batch_max)};
  }
  std::size_t bytes = 0;
  for (const auto& erase : Access::erases(transaction)) {
    if (erase.result) bytes += detail::size_of(erase.result->body, erase.result->attributes);
  }
  for (const auto& send : Access::sends(transaction)) {
    bytes += detail::size_of(send.message.body, send.message.options);
  }
  if (bytes <= limits::send_bytes_max) return {};
  return {errc::batch_too_large,
          fmt::format("the transaction has {}, but the limit is {}", engine::size_text(bytes),
                      engine::size_text(limits::send_bytes_max))};
}

/// All queues must belong to this node and to one shard, because a transaction is a single log entry.
Error check_queue(const NodeState& node, const QueueHandle& queue, const BuiltTransaction& made) {
  if (Error error = detail::check_opened_by(node, queue); error.code != errc::ok) return error;
  if (made.queues.empty()) return {};
  const QueueHandle& first = *made.queues.front();
  if (first.shard == queue.shard) return {};
  return {errc::cross_shard,
          fmt::format("queues \"{}\" and \"{}\" differ in durability, so one transaction cannot use both; "
                      "create them with the same durability",
                      first.name, queue.name)};
}

/// Finds or adds the part for this queue. There are few parts, so the search is linear.
Result<std::size_t> part_of(const NodeState& node, const HandlePointer& queue, BuiltTransaction& made) {
  if (Error error = detail::check_same_data(node, *queue); error.code != errc::ok) return error;
  auto& parts = made.request->parts;
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (parts[i].queue == queue->id) return i;
  }
  if (Error error = check_queue(node, *queue, made); error.code != errc::ok) return error;
  auto& part = parts.emplace_back();
  part.queue = queue->id;
  part.name = queue->name;
  part.is_topic = queue->is_topic;
  made.queues.push_back(queue);
  return parts.size() - 1;
}

Error add_erases(const NodeState& node, const Transaction& transaction, BuiltTransaction& made) {
  for (const auto& [delivery, result] : Access::erases(transaction)) {
    const auto& state = *Access::state(delivery);
    const auto index = part_of(node, state.queue, made);
    if (!index) return index.error();
    auto& part = made.request->parts[*index];
    part.erases.push_back({.lease = state.lease, .value_ms = -1, .reason = {}, .result = {}});
    made.deliveries.push_back(delivery);
    part.epochs.push_back(state.epoch);
    part.seals.push_back(state.seal);
    if (!result) continue;
    auto bytes = detail::make_result(*state.queue, result->body, result->attributes);
    if (!bytes) return std::move(bytes).error();
    part.results.push_back(std::move(*bytes));
    part.erases.back().result = part.results.back().bytes();
  }
  return {};
}

/// Counts the sends first, because the items point into payloads that must not be reallocated.
Error add_sends(const NodeState& node, const Transaction& transaction, BuiltTransaction& made) {
  const auto& sends = Access::sends(transaction);
  std::vector<std::size_t> part_of_send;
  for (std::size_t i = 0; i < sends.size(); ++i) {
    const auto& message = sends[i].message;
    const detail::HandlePointer& queue = Access::handle(sends[i].queue);
    if (Error error = detail::check_message(*queue, message.body, message.options); error.code != errc::ok) {
      return {error.code, fmt::format("send {}: {}", i, error.detail)};
    }
    const auto index = part_of(node, queue, made);
    if (!index) return index.error();
    part_of_send.push_back(*index);
    made.request->parts[*index].places.push_back(i);
  }
  for (auto& part : made.request->parts) detail::reserve(part.sends, part.places.size());
  for (std::size_t i = 0; i < sends.size(); ++i) {
    const std::size_t part = part_of_send[i];
    const auto& message = sends[i].message;
    detail::add_message(*made.queues[part], message.body, message.options, made.request->parts[part].sends);
  }
  return {};
}

/// A consumer's stop must not wait for the next stage, which may have stopped already.
void wait_unless_stopping(NodeState& node, BuiltTransaction& made) {
  std::vector<std::stop_token> stops;
  for (const Delivery& delivery : made.deliveries) {
    std::stop_token stop = Access::state(delivery)->queue->consumer_stop.get_token();
    if (stop.stop_requested()) return;
    if (stop.stop_possible() && !std::ranges::contains(stops, stop)) stops.push_back(std::move(stop));
  }
  made.request->waits_for_room = true;
  if (node.is_stranded()) return;  // another thread may have held a token's lock
  for (const std::stop_token& stop : stops)
    made.stop_watches.push_back(detail::cancel_on_stop(node.shared_from_this(), made.request, stop));
}

Result<BuiltTransaction> build_transaction(NodeState& node, const Transaction& transaction,
                                           const TransactOptions& options,
                                           const SharedBackPressure& callers_record) {
  if (callers_record != nullptr) callers_record->set({});
  for (const auto& erase : Access::erases(transaction)) {
    Access::state(erase.delivery)->note(detail::OwnSettlement::transaction);
    Access::state(erase.delivery)->back_pressure.set({});
  }
  if (Error error = detail::check_timeout(options.timeout); error.code != errc::ok) return error;
  if (Error error = check_size(transaction); error.code != errc::ok) return error;
  for (const auto& send : Access::sends(transaction)) {
    if (Access::handle(send.queue)->origin == engine::Origin{}) continue;
    return Error(errc::invalid_argument,
                 "the transaction uses a queue made by Queue::in; set the "
                 "session request in the transaction's options instead");
  }
  BuiltTransaction made{.request = std::make_shared<TransactRequest>(), .queues = {}};
  made.callers_record = callers_record;
  if (Error error = add_erases(node, transaction, made); error.code != errc::ok) return error;
  if (Error error = add_sends(node, transaction, made); error.code != errc::ok) return error;
  detail::address(*made.request, *made.queues.front());
  made.request->origin = detail::origin_of(options.request);
  made.may_be_repeat = options.request != RequestId();
  if (options.wait_for_room) wait_unless_stopping(node, made);
  return made;
}

bool exceeds_size_limit(const Error& error) {
  return error == errc::batch_too_large || error == errc::message_too_large;
}

Result<BuiltTransaction> make(NodeState& node, const Transaction& transaction, const TransactOptions& options,
                              const SharedBackPressure& callers_record) {
  auto made = build_transaction(node, transaction, options, callers_record);
  if (!exceeds_size_limit(made.error())) return made;
  const RefusedTransaction refusal{made.error(), RefusedTransaction::Cause::too_large};
  if (callers_record != nullptr) callers_record->set(refusal);
  const auto& erases = Access::erases(transaction);
  if (erases.size() == 1) Access::state(erases.front().delivery)->back_pressure.set(refusal);
  return made;
}

bool is_back_pressure(const TransactRequest& request) {
  if (request.error == errc::cancelled) return request.waits_for_room;
  if (request.error != errc::queue_full) return false;
  return request.full_cause == node::FullCause::back_pressure;
}

/// Also records the cause, for the rules of failed jobs (S94).
Error transaction_error(const TransactRequest& request, const BuiltTransaction& made) {
  Error error = request.error;
  if (error == errc::queue_full && made.queues.front()->divides_limits)
    error.detail += " in this part, which is its share of the queue's limit";
  auto cause = RefusedTransaction::Cause::none;
  if (is_back_pressure(request)) {
    cause = RefusedTransaction::Cause::back_pressure;
    if (error == errc::cancelled) error.detail = "the wait for room was stopped";
  } else if (exceeds_size_limit(error) || request.full_cause == node::FullCause::never_fits) {
    cause = RefusedTransaction::Cause::too_large;
  }
  if (made.callers_record != nullptr) made.callers_record->set({error, cause});
  // Of several messages, any might be the one whose output is too large.
  if (cause == RefusedTransaction::Cause::too_large && made.deliveries.size() > 1) return error;
  for (const Delivery& delivery : made.deliveries) Access::state(delivery)->back_pressure.set({error, cause});
  return error;
}

/// The reply has the deletes of all parts, then the sends of all parts.
Result<Sents> result_of(const TransactRequest& request, const BuiltTransaction& made) {
  const std::vector<HandlePointer>& queues = made.queues;
  std::size_t sends = 0;
  std::size_t next = 0;
  for (std::size_t i = 0; i < request.parts.size(); ++i) {
    detail::note_options(*queues[i], request.parts[i].sends);
    next += request.parts[i].erases.size();
    sends += request.parts[i].places.size();
  }
  if (request.error == errc::queue_deleted && request.deleted_part) {
    return detail::deleted_error(*queues[*request.deleted_part]);
  }
  if (request.error.code != errc::ok) return transaction_error(request, made);
  PEERQ_ASSERT(request.reply.items.size() == next + sends);
  for (const Delivery& delivery : made.deliveries) {
    if (!made.may_be_repeat) Access::state(delivery)->note_settled(detail::MessageFate::removed);
  }
  Sents out(sends);
  for (std::size_t i = 0; i < request.parts.size(); ++i) {
    const auto& part = request.parts[i];
    for (std::size_t j = 0; j < part.places.size(); ++j) {
      auto sent = detail::sent_of(*queues[i], part.sends, j, request.reply.items[next++]);
      if (!sent) return std::move(sent).error();
      out[part.places[j]] = *sent;
    }
  }
  return out;
}

/// Returns the timeout of the next submission, which begins after the pause, or nothing if the result is
/// final. A session would only repeat its result for the caller's request number.
std::optional<Milliseconds> resubmission_timeout(const NodeState& node, const TransactRequest& request,
                                                 const TransactOptions& options) {
  if (!request.waits_for_room || request.error != errc::queue_full || !is_back_pressure(request) ||
      options.request.session != SessionId())
    return std::nullopt;
  const SteadyTime start = node.core().clock().steady() + resubmission_pause;
  if (request.deadline < start + resubmission_time_min) return std::nullopt;
  if (request.deadline == SteadyTime::never()) return Milliseconds::max();
  return std::chrono::duration_cast<Milliseconds>(request.deadline - start);
}

/// An asynchronous call.
struct TransactionCall {
  std::shared_ptr<NodeState> node;
  /// A copy for further submissions; empty unless it waits for room.
  Transaction transaction;
  TransactOptions options;
  UniqueFunction<void(Result<Sents>)> answer;
  RunOn where;
  SharedBackPressure callers_record;
  bool is_of_consumer = false;
};

void submit_transaction(const std::shared_ptr<TransactionCall>& call, const Transaction& transaction) {
  auto made = make(*call->node, transaction, call->options, call->callers_record);
  if (!made) return call->node->respond(std::move(call->answer), std::move(made).error(), call->where);
  auto request = std::move(made->request);
  request->is_of_consumer = call->is_of_consumer;
  auto ended = [call, built = std::move(*made)](const TransactRequest& finished) {
    NodeState& state = *call->node;
    const auto timeout = resubmission_timeout(state, finished, call->options);
    if (!timeout) return detail::answer_with(call->answer, [&] { return result_of(finished, built); });
    call->options.timeout = timeout;
    auto again = [call](bool /*is_stopped*/) { submit_transaction(call, call->transaction); };
    state.call_at(state.core().clock().steady() + resubmission_pause, node::CertainTask(std::move(again)));
  };
  const Milliseconds timeout = call->options.timeout.value_or(call->node->call_timeout());
  detail::submit(call->node, std::move(request), timeout, call->options.stop, call->where, std::move(ended));
}

bool blocks_next_stage(const Transaction& transaction) {
  return std::ranges::any_of(Access::sends(transaction), [](const auto& send) {
    return detail::blocks_consumer_of(*Access::handle(send.queue));
  });
}

/// The job fails from back-pressure instead, which uses no attempt (S94) and lets the next stage run.
Result<Sents> transact_without_wait(QueueService& service, const Transaction& transaction,
                                    TransactOptions options) {
  options.wait_for_room = false;
  auto result = service.transact(transaction, options);
  if (result.error() != errc::queue_full) return result;
  return Error(errc::queue_full, std::string(result.error().detail).append(detail::blocked_consumer_note));
}

}  // namespace

detail::BackPressureScope::BackPressureScope(SharedBackPressure record) noexcept
    : record_(std::move(record)), outer_(std::exchange(innermost_back_pressure_scope, this)) {}

detail::BackPressureScope::~BackPressureScope() {
  PEERQ_ASSERT(innermost_back_pressure_scope == this);
  innermost_back_pressure_scope = outer_;
}

SharedBackPressure detail::BackPressureScope::current() noexcept {
  return innermost_back_pressure_scope != nullptr ? innermost_back_pressure_scope->record_ : nullptr;
}

void detail::transact_for_consumer(const Queue& queue, const Transaction& transaction,
                                   TransactOptions options, UniqueFunction<void(Result<Sents>)> answer) {
  const QueueHandle& handle = *Access::handle(queue);
  options.timeout = options.timeout.value_or(handle.timeout);
  TransactionCall call{handle.node,          {}, options, std::move(answer), RunOn::any_thread, {},
                       handle.is_of_consumer};
  if (options.wait_for_room) call.transaction = transaction;
  submit_transaction(std::make_shared<TransactionCall>(std::move(call)), transaction);
}

Result<Sents> QueueService::transact(const Transaction& transaction, const TransactOptions& options) {
  if (options.wait_for_room && blocks_next_stage(transaction))
    return transact_without_wait(*this, transaction, options);
  std::optional<Milliseconds> timeout = options.timeout.value_or(state_->call_timeout());
  for (;;) {
    auto made = make(*state_, transaction, options, detail::BackPressureScope::current());
    if (!made) return std::move(made).error();
    detail::call(*state_, made->request, *timeout, options.stop);
    timeout = resubmission_timeout(*state_, *made->request, options);
    if (!timeout) return result_of(*made->request, *made);
    std::atomic<std::uint32_t> never_set{0};
    state_->core().executor().wait(never_set, 0, state_->core().clock().steady() + resubmission_pause);
  }
}

void QueueService::transact_async(const Transaction& transaction, const TransactOptions& options,
                                  UniqueFunction<void(Result<Sents>)> answer, RunOn where) {
  TransactionCall call{state_, {}, options, std::move(answer), where, detail::BackPressureScope::current()};
  if (options.wait_for_room) call.transaction = transaction;
  submit_transaction(std::make_shared<TransactionCall>(std::move(call)), transaction);
}

}  // namespace peerq
