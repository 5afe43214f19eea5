// Queue and Delivery: delete, extend, nack, release and reject, and the delete with a result by which a
// worker answers a request (S77).

#include "api/queue/settle.hpp"

#include <algorithm>
#include <type_traits>

#include "api/arguments.hpp"
#include "api/consumer/leases.hpp"
#include "api/handles.hpp"
#include "api/node_state.hpp"
#include "api/queue/given_up.hpp"
#include "api/queue/outgoing.hpp"
#include "node/call/inline.hpp"
#include "peerq/detail/tool_support.hpp"

namespace peerq {

namespace {

using detail::Access;
using detail::DeliveryState;
using detail::OwnSettlement;
using detail::QueueHandle;
using node::SettleRequest;
using MadeSettle = Result<std::shared_ptr<SettleRequest>>;

template <class T>
using Results = std::vector<Result<T>>;

struct SettleAction {
  engine::Verb verb = engine::Verb::erase;
  /// See engine::SettleItem::value_ms.
  std::int64_t value_ms = -1;
  std::string_view reason = {};
  /// Set if the caller's arguments are invalid. The attempt is noted all the same: a nack with invalid
  /// options still says that the messages must not be deleted.
  Error error = {};
};

SettleAction nack_action(const NackOptions& options) {
  return {engine::Verb::nack, options.delay ? options.delay->count() : -1, options.reason,
          detail::check_nack(options)};
}

SettleAction reject_action(std::string_view reason) {
  return {engine::Verb::reject, engine::reject_may_park, reason};
}

/// A delay has the limits of a nack's.
SettleAction release_action(Milliseconds delay) {
  return {engine::Verb::release, delay.count(), {}, detail::check_nack({.delay = delay})};
}

/// Whether the release of this job is a nack (S65). A stop costs no attempt, and Celery has its own rules.
bool counts_release(const DeliveryState& job) {
  detail::NodeState& node = *job.queue->node;
  if (node.forked() || node.trusts_declarations() || job.queue->consumer_stop.stop_requested()) return false;
  return detail::has_outrun_lease(job);
}

/// A batch of several messages may give back jobs that have not begun.
bool counts_release(std::span<const Delivery> jobs) {
  return jobs.size() == 1 && counts_release(*Access::state(jobs.front()));
}

/// A delay of 0 stands for a plain release, which then backs off like any other failure.
NackOptions lost_lease_nack(Milliseconds delay) {
  NackOptions options{.reason = detail::lost_lease_reason};
  if (delay != Milliseconds(0)) options.delay = delay;
  return options;
}

/// The engine shortens an extension that exceeds the queue's limit (S35).
SettleAction extend_action(Milliseconds duration) {
  const Milliseconds capped = std::min<Milliseconds>(duration, limits::max_lease_time_max);
  return {engine::Verb::extend, capped.count(), {}, detail::check_extend(duration)};
}

OwnSettlement attempt_of(const SettleAction& action) {
  switch (action.verb) {
    case engine::Verb::erase: return OwnSettlement::erase;
    case engine::Verb::reject: return OwnSettlement::reject;
    case engine::Verb::release: return OwnSettlement::release;
    case engine::Verb::nack: return OwnSettlement::nack;
    case engine::Verb::extend: break;
  }
  return action.value_ms == 0 ? OwnSettlement::nack : OwnSettlement::none;  // S35
}

// Requests

/// A full disk refuses a whole batch that stores notes. In a FIFO queue, returning or extending a message
/// affects others in a way that depends on the rest of the batch (S44, S110).
bool is_independent_of_batch(const QueueHandle& queue, const SettleAction& action) {
  if (queue.sqs_rules) return false;
  if (action.verb == engine::Verb::erase) return true;
  return !queue.fifo && action.verb != engine::Verb::reject && action.reason.empty();
}

/// A reason is truncated to its limit, at a byte boundary (S36).
std::shared_ptr<SettleRequest> settle_request(const QueueHandle& queue, const SettleAction& action) {
  auto request = queue.node->request_pool().take_detached<SettleRequest>();
  detail::address_once(*request, queue);
  request->verb = action.verb;
  if (is_independent_of_batch(queue, action)) request->coalescing = node::Coalescing::freely;
  if (!action.reason.empty()) request->reason = action.reason.substr(0, limits::reason_size_max);
  return request;
}

/// One invalid MAC fails a whole call, and a client cannot verify a lease that it has not received itself.
bool is_own_lease(const QueueHandle& queue, const DeliveryState& held) {
  return held.queue->node == queue.node;
}
bool is_own_lease(const QueueHandle&, const port::ReceiptParts&) { return false; }

/// `held` is the state of a delivery, or the parts of a receipt.
void add_lease(const QueueHandle& queue, SettleRequest& request, const SettleAction& action,
               const auto& held) {
  request.items.push_back({.lease = held.lease,
                           .value_ms = action.value_ms,
                           .reason = as_bytes(request.reason),
                           .sqs_rules = queue.sqs_rules});
  request.epochs.push_back(held.epoch);
  request.seals.push_back(held.seal);
  if (!is_own_lease(queue, held)) request.coalescing = node::Coalescing::never;
}

std::shared_ptr<SettleRequest> lease_request(const QueueHandle& queue, const auto& held,
                                             const SettleAction& action) {
  auto request = settle_request(queue, action);
  add_lease(queue, *request, action, held);
  return request;
}

/// Verifies a receipt, and notes the attempt to settle its delivery. A `UserHandle` accepts the receipts of
/// its node, and those that its user got through a client.
Result<port::ReceiptParts> open_receipt(const QueueHandle& queue, std::string_view receipt,
                                        const SettleAction& action) {
  if (!queue.node->forked()) {
    if (const auto delivery = queue.node->receipts().find(receipt)) delivery->note(attempt_of(action));
  }
  if (action.error.code != errc::ok) return action.error;
  if (Error error = detail::check_not_moved_from(*queue.node); error.code != errc::ok) return error;
  const auto parts = queue.node->sealer().open(receipt);
  if (!parts) return errc::invalid_receipt;
  if (parts->queue != queue.id)
    return Error(errc::invalid_receipt,
                 "the receipt was issued by another queue, or by a deleted one with the same name");
  const PrincipalId user = queue.node->acting_user();
  const bool is_of_user = user != PrincipalId() && parts->principal == user;
  if (!is_of_user && parts->principal != queue.node->core().principal())
    return Error(errc::permission_denied, "the receipt was issued to another user");
  return *parts;
}

MadeSettle receipt_request(const QueueHandle& queue, std::string_view receipt, const SettleAction& action) {
  auto parts = open_receipt(queue, receipt, action);
  if (!parts) return std::move(parts).error();
  return lease_request(queue, *parts, action);
}

MadeSettle batch_request(const QueueHandle& queue, std::span<const Delivery> deliveries,
                         const SettleAction& action) {
  for (const auto& delivery : deliveries) Access::state(delivery)->note(attempt_of(action));
  if (action.error.code != errc::ok) return action.error;
  if (Error error = detail::check_batch(deliveries.size(), "deliveries"); error.code != errc::ok)
    return error;
  auto request = settle_request(queue, action);
  request->items.reserve(deliveries.size());
  request->epochs.reserve(deliveries.size());
  request->seals.reserve(deliveries.size());
  for (const auto& delivery : deliveries) {
    const DeliveryState& state = *Access::state(delivery);
    if (state.queue->node != queue.node) {
      if (Error error = detail::check_same_data(*queue.node, *state.queue); error.code != errc::ok)
        return error;
    }
    if (state.queue->id != queue.id)
      return Error(errc::invalid_receipt, "the batch contains a delivery from another queue");
    add_lease(queue, *request, action, state);
  }
  return request;
}

/// Adds the result's bytes to the delete of one lease.
MadeSettle with_result(const QueueHandle& queue, MadeSettle made, std::string_view result,
                       const Attributes& attributes) {
  if (!made) return made;
  auto bytes = detail::make_result(queue, result, attributes);
  if (!bytes) return std::move(bytes).error();
  SettleRequest& request = **made;
  request.coalescing = node::Coalescing::never;
  request.items.front().result = request.results.emplace_back(std::move(*bytes)).bytes();
  return made;
}

MadeSettle done_request(const DeliveryState& state, std::string_view result, const Attributes& attributes) {
  return with_result(*state.queue, lease_request(*state.queue, state, {engine::Verb::erase}), result,
                     attributes);
}

MadeSettle done_request(const QueueHandle& queue, std::string_view receipt, std::string_view result,
                        const Attributes& attributes) {
  return with_result(queue, receipt_request(queue, receipt, {engine::Verb::erase}), result, attributes);
}

// Results. `T` is `Deleted`, `Returned` or `Extended`.

template <class T>
PEERQ_INLINE Result<T> item_result(const engine::ItemReply& item, std::string_view why = {}) {
  if (item.code != errc::ok) return Error(item.code, std::string(why));
  if constexpr (std::is_same_v<T, Deleted>)
    return Deleted{.already_gone = item.already_gone, .group_parked = item.already_returned};
  if constexpr (std::is_same_v<T, Returned>) return Returned{.already_returned = item.already_returned};
  if constexpr (std::is_same_v<T, Extended>) return Extended{.granted = item.granted()};
}

template <class T>
Result<T> lease_result(const node::Request& request) {
  if (request.error.code != errc::ok) return request.error;
  return item_result<T>(request.reply.items.front());
}

Result<Deleted> done_result(const node::Request& request) {
  auto deleted = lease_result<Deleted>(request);
  if (deleted) deleted->requester_gone = request.reply.items.front().requester_gone;
  return deleted;
}

/// An extension moves the local deadline. It counts from the entry's timestamp, so it is never later than the
/// deadline in the log.
PEERQ_INLINE void note_extended(std::span<const Delivery> deliveries, const node::Request& request) {
  if (request.get<SettleRequest>().verb != engine::Verb::extend || request.error.code != errc::ok) return;
  for (std::size_t i = 0; i < deliveries.size(); ++i) {
    const engine::ItemReply& item = request.reply.items[i];
    if (item.code == errc::ok)
      Access::state(deliveries[i])->set_deadline(request.stamped_at + item.granted());
    if (item.code == errc::message_not_found && !detail::may_be_settled(deliveries[i]))
      detail::note_missing(deliveries[i]);
  }
}

template <class T>
Result<Results<T>> lease_results(const node::Request& request) {
  if (request.error.code != errc::ok) return request.error;
  Results<T> out;
  out.reserve(request.reply.items.size());
  for (const auto& item : request.reply.items)
    out.push_back(item_result<T>(item, request.detail_of_item(out.size())));
  return out;
}

// Calls. `result` converts the finished request; an extension moves the deadlines of `deliveries`.

template <class T>
Result<T> call_settle(const QueueHandle& queue, MadeSettle request, Result<T> (*result)(const node::Request&),
                      std::span<const Delivery> deliveries = {}) {
  if (!request) return std::move(request).error();
  const node::BorrowedRequest<SettleRequest> borrowed(queue.node->request_pool(), std::move(*request));
  queue.node->call(borrowed.pointer(), queue.timeout);
  note_extended(deliveries, *borrowed);
  return result(*borrowed);
}

template <class T>
void submit_settle(const QueueHandle& queue, MadeSettle request, Result<T> (*result)(const node::Request&),
                   UniqueFunction<void(Result<T>)> answer, RunOn where,
                   std::span<const Delivery> deliveries = {}) {
  if (!request) return queue.node->respond(std::move(answer), std::move(request).error(), where);
  std::vector<Delivery> extended;
  if ((*request)->verb == engine::Verb::extend) extended.assign(deliveries.begin(), deliveries.end());
  (*request)->pool = &queue.node->request_pool();
  (*request)->on_done = [pool_owner = queue.node, answer = std::move(answer), extended = std::move(extended),
                         result](node::Request& ended) mutable {
    note_extended(extended, ended);
    detail::answer_with(answer, [&] { return result(ended); });
  };
  queue.node->submit(std::move(*request), queue.timeout, where);
}

template <class T>
Result<T> settle(const Delivery& delivery, const SettleAction& action) {
  DeliveryState& state = *Access::state(delivery);
  state.note(attempt_of(action));
  if (action.error.code != errc::ok) return action.error;
  return call_settle(*state.queue, lease_request(*state.queue, state, action), lease_result<T>,
                     {&delivery, 1});
}

template <class T>
Result<T> settle(const QueueHandle& queue, std::string_view receipt, const SettleAction& action) {
  return call_settle(queue, receipt_request(queue, receipt, action), lease_result<T>);
}

template <class T>
Result<Results<T>> settle(const QueueHandle& queue, std::span<const Delivery> deliveries,
                          const SettleAction& action) {
  return call_settle(queue, batch_request(queue, deliveries, action), lease_results<T>, deliveries);
}

template <class T>
void settle_async(const QueueHandle& queue, const Delivery& delivery, const SettleAction& action,
                  UniqueFunction<void(Result<T>)> answer, RunOn where) {
  const auto& state = Access::state(delivery);
  state->note(attempt_of(action));
  if (action.error.code != errc::ok) return queue.node->respond(std::move(answer), action.error, where);
  auto request = lease_request(*state->queue, *state, action);
  request->pool = &state->queue->node->request_pool();
  request->on_done = [answer = std::move(answer), delivery](node::Request& ended) mutable {
    note_extended({&delivery, 1}, ended);
    detail::answer_with(answer, [&] { return lease_result<T>(ended); });
  };
  state->queue->node->submit(std::move(request), state->queue->timeout, where);
}

template <class T>
void settle_async(const QueueHandle& queue, std::span<const Delivery> deliveries, const SettleAction& action,
                  UniqueFunction<void(Result<Results<T>>)> answer, RunOn where) {
  submit_settle(queue, batch_request(queue, deliveries, action), lease_results<T>, std::move(answer), where,
                deliveries);
}

void return_with_delays(const QueueHandle& queue, std::span<const Delivery> deliveries,
                        const SettleAction& action, std::span<const Milliseconds> delays,
                        UniqueFunction<void(Result<Results<Returned>>)> answer) {
  PEERQ_ASSERT(delays.empty() || delays.size() == deliveries.size());
  auto request = batch_request(queue, deliveries, action);
  for (std::size_t i = 0; request && i < delays.size(); ++i)
    (*request)->items[i].value_ms = delays[i].count();
  submit_settle(queue, std::move(request), lease_results<Returned>, std::move(answer), RunOn::any_thread);
}

/// Settles the valid receipts of a batch with one request, and fails the others one by one.
template <class T>
class ReceiptBatch {
 public:
  ReceiptBatch(const QueueHandle& queue, engine::Verb verb)
      : queue_(&queue), request_(settle_request(queue, {verb})) {}

  void add(std::string_view receipt, const SettleAction& action) {
    auto parts = open_receipt(*queue_, receipt, action);
    if (parts) add_lease(*queue_, *request_, action, *parts);
    results_.push_back(parts ? Result<T>(T{}) : Result<T>(std::move(parts).error()));
  }

  void submit(UniqueFunction<void(Result<Results<T>>)> answer, RunOn where) {
    detail::NodeState& state = *queue_->node;
    if (Error error = detail::check_batch(results_.size(), "receipts"); error.code != errc::ok)
      return state.respond(std::move(answer), std::move(error), where);
    if (request_->items.empty()) return state.respond(std::move(answer), std::move(results_), where);
    request_->on_done = [answer = std::move(answer),
                         results = std::move(results_)](node::Request& ended) mutable {
      detail::answer_with(answer, [&]() -> Result<Results<T>> {
        if (ended.error.code != errc::ok) return ended.error;
        std::size_t item = 0;
        for (Result<T>& result : results) {
          if (!result) continue;
          result = item_result<T>(ended.reply.items[item], ended.detail_of_item(item));
          ++item;
        }
        return std::move(results);
      });
    };
    state.submit(std::move(request_), queue_->timeout, where);
  }

 private:
  const QueueHandle* queue_;
  std::shared_ptr<SettleRequest> request_;
  /// One for each receipt. Those without an error are placeholders for the request's items, in order.
  Results<T> results_;
};

}  // namespace

bool detail::may_be_settled(const Delivery& delivery) {
  return Access::state(delivery)->own_settlement.load() > OwnSettlement::receipt;
}

/// After the lease, another receiver may have deleted the message.
void detail::note_missing(const Delivery& delivery) {
  if (delivery.lease_left() > Milliseconds(0)) Access::state(delivery)->is_cancelled.store(true);
}

bool detail::was_cancelled(const Delivery& delivery) { return Access::state(delivery)->is_cancelled.load(); }

void detail::nack_with_delays(const Queue& queue, std::span<const Delivery> deliveries,
                              const NackOptions& options, std::span<const Milliseconds> delays,
                              UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer) {
  return_with_delays(*Access::handle(queue), deliveries, nack_action(options), delays, std::move(answer));
}

void detail::reject_for_bridge(const Queue& queue, const Delivery& delivery, std::string_view reason,
                               UniqueFunction<void(Result<Deleted>)> answer) {
  settle_async(*Access::handle(queue), delivery, {engine::Verb::reject, -1, reason}, std::move(answer),
               RunOn::any_thread);
}

void detail::release_with_delays(const Queue& queue, std::span<const Delivery> deliveries,
                                 std::span<const Milliseconds> delays,
                                 UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer) {
  return_with_delays(*Access::handle(queue), deliveries, {engine::Verb::release}, delays, std::move(answer));
}

void detail::release_unseen(const Queue& queue, std::span<const Delivery> deliveries,
                            UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                            std::span<const std::size_t> seen) {
  const QueueHandle& handle = *Access::handle(queue);
  auto request = batch_request(handle, deliveries, {engine::Verb::release, engine::released_unseen});
  for (const std::size_t position : seen) {
    PEERQ_ASSERT(position < deliveries.size());
    if (request) (*request)->items[position].value_ms = -1;
  }
  submit_settle(handle, std::move(request), lease_results<Returned>, std::move(answer), RunOn::any_thread);
}

Result<Delivery> detail::delivery_of_receipt(const Queue& queue, std::string_view receipt) {
  auto parts = open_receipt(*Access::handle(queue), receipt, {engine::Verb::erase});
  if (!parts) return std::move(parts).error();
  auto state = std::make_shared<DeliveryState>();
  state->queue = Access::handle(queue);
  state->lease = parts->lease;
  state->epoch = parts->epoch;
  state->seal = parts->seal;
  return Access::delivery(std::move(state));
}

Result<Deleted> Delivery::erase() const { return settle<Deleted>(*this, {engine::Verb::erase}); }

Result<Returned> Delivery::nack(const NackOptions& options) const {
  detail::log_last_attempts({this, 1}, options.reason);
  return settle<Returned>(*this, nack_action(options));
}

Result<Returned> Delivery::release() const { return release_in(Milliseconds(0)); }

Result<Returned> Delivery::release_in(Milliseconds delay) const {
  if (counts_release({this, 1})) return nack(lost_lease_nack(delay));
  return settle<Returned>(*this, release_action(delay));
}

Result<Deleted> Delivery::reject(std::string_view reason) const {
  detail::log_rejects({this, 1}, reason);
  return settle<Deleted>(*this, reject_action(reason));
}

Result<Extended> Delivery::extend(Milliseconds duration) const {
  return settle<Extended>(*this, extend_action(duration));
}

Result<Results<Deleted>> Queue::erase(std::span<const Delivery> deliveries) const {
  return settle<Deleted>(*handle_, deliveries, {engine::Verb::erase});
}

Result<Results<Returned>> Queue::nack(std::span<const Delivery> deliveries,
                                      const NackOptions& options) const {
  detail::log_last_attempts(deliveries, options.reason);
  return settle<Returned>(*handle_, deliveries, nack_action(options));
}

Result<Results<Returned>> Queue::release(std::span<const Delivery> deliveries) const {
  return release_in(deliveries, Milliseconds(0));
}

Result<Results<Returned>> Queue::release_in(std::span<const Delivery> deliveries, Milliseconds delay) const {
  if (counts_release(deliveries)) return nack(deliveries, lost_lease_nack(delay));
  return settle<Returned>(*handle_, deliveries, release_action(delay));
}

Result<Results<Deleted>> Queue::reject(std::span<const Delivery> deliveries, std::string_view reason) const {
  detail::log_rejects(deliveries, reason);
  return settle<Deleted>(*handle_, deliveries, reject_action(reason));
}

Result<Results<Extended>> Queue::extend(std::span<const Delivery> deliveries, Milliseconds duration) const {
  return settle<Extended>(*handle_, deliveries, extend_action(duration));
}

Result<Deleted> Queue::erase(std::string_view receipt) const {
  return settle<Deleted>(*handle_, receipt, {engine::Verb::erase});
}

Result<Returned> Queue::nack(std::string_view receipt, const NackOptions& options) const {
  detail::log_last_attempt(*this, receipt, options.reason);
  return settle<Returned>(*handle_, receipt, nack_action(options));
}

Result<Returned> Queue::release(std::string_view receipt) const {
  return release_in(receipt, Milliseconds(0));
}

Result<Returned> Queue::release_in(std::string_view receipt, Milliseconds delay) const {
  const auto job = handle_->node->forked() ? nullptr : handle_->node->receipts().find(receipt);
  if (job != nullptr && counts_release(*job)) return nack(receipt, lost_lease_nack(delay));
  return settle<Returned>(*handle_, receipt, release_action(delay));
}

Result<Deleted> Queue::reject(std::string_view receipt, std::string_view reason) const {
  detail::log_reject(*this, receipt, reason);
  return settle<Deleted>(*handle_, receipt, reject_action(reason));
}

Result<Extended> Queue::extend(std::string_view receipt, Milliseconds duration) const {
  return settle<Extended>(*handle_, receipt, extend_action(duration));
}

void Queue::erase_async(const Delivery& delivery, UniqueFunction<void(Result<Deleted>)> answer,
                        RunOn where) const {
  settle_async(*handle_, delivery, {engine::Verb::erase}, std::move(answer), where);
}

void Queue::nack_async(const Delivery& delivery, const NackOptions& options,
                       UniqueFunction<void(Result<Returned>)> answer, RunOn where) const {
  detail::log_last_attempts({&delivery, 1}, options.reason);
  settle_async(*handle_, delivery, nack_action(options), std::move(answer), where);
}

void Queue::release_async(const Delivery& delivery, UniqueFunction<void(Result<Returned>)> answer,
                          RunOn where) const {
  release_in_async(delivery, Milliseconds(0), std::move(answer), where);
}

void Queue::release_in_async(const Delivery& delivery, Milliseconds delay,
                             UniqueFunction<void(Result<Returned>)> answer, RunOn where) const {
  if (counts_release({&delivery, 1}))
    return nack_async(delivery, lost_lease_nack(delay), std::move(answer), where);
  settle_async(*handle_, delivery, release_action(delay), std::move(answer), where);
}

void Queue::reject_async(const Delivery& delivery, std::string_view reason,
                         UniqueFunction<void(Result<Deleted>)> answer, RunOn where) const {
  detail::log_rejects({&delivery, 1}, reason);
  settle_async(*handle_, delivery, reject_action(reason), std::move(answer), where);
}

void Queue::extend_async(const Delivery& delivery, Milliseconds duration,
                         UniqueFunction<void(Result<Extended>)> answer, RunOn where) const {
  settle_async(*handle_, delivery, extend_action(duration), std::move(answer), where);
}

void Queue::erase_async(std::span<const Delivery> deliveries,
                        UniqueFunction<void(Result<Results<Deleted>>)> answer, RunOn where) const {
  settle_async(*handle_, deliveries, {engine::Verb::erase}, std::move(answer), where);
}

void Queue::nack_async(std::span<const Delivery> deliveries, const NackOptions& options,
                       UniqueFunction<void(Result<Results<Returned>>)> answer, RunOn where) const {
  detail::log_last_attempts(deliveries, options.reason);
  settle_async(*handle_, deliveries, nack_action(options), std::move(answer), where);
}

void Queue::release_async(std::span<const Delivery> deliveries,
                          UniqueFunction<void(Result<Results<Returned>>)> answer, RunOn where) const {
  release_in_async(deliveries, Milliseconds(0), std::move(answer), where);
}

void Queue::release_in_async(std::span<const Delivery> deliveries, Milliseconds delay,
                             UniqueFunction<void(Result<Results<Returned>>)> answer, RunOn where) const {
  if (counts_release(deliveries))
    return nack_async(deliveries, lost_lease_nack(delay), std::move(answer), where);
  settle_async(*handle_, deliveries, release_action(delay), std::move(answer), where);
}

void Queue::reject_async(std::span<const Delivery> deliveries, std::string_view reason,
                         UniqueFunction<void(Result<Results<Deleted>>)> answer, RunOn where) const {
  detail::log_rejects(deliveries, reason);
  settle_async(*handle_, deliveries, reject_action(reason), std::move(answer), where);
}

void Queue::extend_async(std::span<const Delivery> deliveries, Milliseconds duration,
                         UniqueFunction<void(Result<Results<Extended>>)> answer, RunOn where) const {
  settle_async(*handle_, deliveries, extend_action(duration), std::move(answer), where);
}

void Queue::erase_receipts_async(std::span<const std::string> receipts,
                                 UniqueFunction<void(Result<Results<Deleted>>)> answer, RunOn where) const {
  ReceiptBatch<Deleted> batch(*handle_, engine::Verb::erase);
  for (const std::string& receipt : receipts) batch.add(receipt, {engine::Verb::erase});
  batch.submit(std::move(answer), where);
}

void Queue::extend_receipts_async(std::span<const Extension> extensions,
                                  UniqueFunction<void(Result<Results<Extended>>)> answer, RunOn where) const {
  ReceiptBatch<Extended> batch(*handle_, engine::Verb::extend);
  for (const Extension& extension : extensions)
    batch.add(extension.receipt, extend_action(extension.duration));
  batch.submit(std::move(answer), where);
}

Result<Deleted> Delivery::done(std::string_view result, const Attributes& attributes) const {
  return call_settle(*state_->queue, done_request(*state_, result, attributes), done_result);
}

Result<Deleted> Queue::done(std::string_view receipt, std::string_view result,
                            const Attributes& attributes) const {
  return call_settle(*handle_, done_request(*handle_, receipt, result, attributes), done_result);
}

void Queue::done_async(const Delivery& delivery, std::string_view result, const Attributes& attributes,
                       UniqueFunction<void(Result<Deleted>)> answer, RunOn where) const {
  const DeliveryState& state = *Access::state(delivery);
  if (Error error = detail::check_same_data(*handle_->node, *state.queue); error.code != errc::ok)
    return handle_->node->respond(std::move(answer), std::move(error), where);
  auto request = done_request(state, result, attributes);
  submit_settle(*handle_, std::move(request), done_result, std::move(answer), where);
}

void Queue::done_async(std::string_view receipt, std::string_view result, const Attributes& attributes,
                       UniqueFunction<void(Result<Deleted>)> answer, RunOn where) const {
  auto request = done_request(*handle_, receipt, result, attributes);
  submit_settle(*handle_, std::move(request), done_result, std::move(answer), where);
}

}  // namespace peerq
