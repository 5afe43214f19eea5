// Queue and Delivery: delete, extend, nack, release and reject, and the delete with a result by which a
// worker answers a request (S77). Each form names its `Leases` and a `SettleAction`, of which `lease_request`
// makes the request.

#include "api/queue/settle.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <type_traits>

#include "api/arguments.hpp"
#include "api/handles.hpp"
#include "api/node_state.hpp"
#include "api/queue/given_up.hpp"
#include "api/queue/outgoing.hpp"
#include "call/inline.hpp"

namespace peerq {

namespace {

using detail::Access;
using detail::DeliveryState;
using detail::MessageFate;
using detail::OwnSettlement;
using detail::QueueHandle;
using node::SettleRequest;
using MadeSettle = Result<std::shared_ptr<SettleRequest>>;

template <class T>
using Results = std::vector<Result<T>>;

template <class T>
using OnSettled = UniqueFunction<void(Result<T>)>;

/// The delivery of this process that the receipt was taken from, if it still exists.
std::optional<Delivery> issued_delivery(const QueueHandle& queue, std::string_view receipt) {
  if (queue.node->is_stranded()) return std::nullopt;
  auto state = queue.node->receipts().find(receipt);
  if (state == nullptr) return std::nullopt;
  return Access::delivery(std::move(state));
}

/// What a call settles: deliveries, or the lease of a receipt. One delivery is a batch in its own queue.
struct Leases {
  // NOLINTNEXTLINE(google-explicit-constructor): a delivery is a lease
  Leases(const Delivery& one) : queue(Access::state(one)->queue), deliveries(&one, 1) {}
  Leases(const Queue& of, std::span<const Delivery> batch) : queue(Access::handle(of)), deliveries(batch) {}
  Leases(const Queue& of, std::string_view text)
      : queue(Access::handle(of)), receipt(text), issued(issued_delivery(*queue, text)) {}

  /// The deliveries that the call concerns, also by their receipt.
  std::span<const Delivery> held() const { return issued ? std::span(&*issued, 1) : deliveries; }

  const detail::HandlePointer& queue;
  std::span<const Delivery> deliveries;
  std::optional<std::string_view> receipt;
  std::optional<Delivery> issued;
};

/// What a call does to its leases.
struct SettleAction {
  engine::Verb verb = engine::Verb::erase;
  /// It is noted even if the call fails: a nack with invalid options still says that the messages must not be
  /// deleted.
  OwnSettlement attempt = OwnSettlement::none;
  /// See engine::SettleItem::value_ms.
  std::int64_t value_ms = -1;
  std::string_view reason = {};
  /// Set if the caller's arguments are invalid.
  Error error = {};
};

SettleAction erase_action() { return {engine::Verb::erase, OwnSettlement::erase}; }

SettleAction nack_action(const NackOptions& options) {
  return {engine::Verb::nack, OwnSettlement::nack, options.delay ? options.delay->count() : -1,
          options.reason, detail::check_nack(options)};
}

SettleAction reject_action(std::string_view reason) {
  return {engine::Verb::reject, OwnSettlement::reject, engine::reject_may_park, reason};
}

/// A delay has the limits of a nack's.
SettleAction release_action(Milliseconds delay) {
  Error error = detail::check_nack({.delay = delay});
  return {engine::Verb::release, OwnSettlement::release, delay.count(), {}, std::move(error)};
}

/// The engine shortens an extension that exceeds the queue's limit, and takes one by 0 for a nack (S35).
SettleAction extend_action(Milliseconds duration) {
  const Milliseconds capped = std::min<Milliseconds>(duration, limits::max_lease_time_max);
  const OwnSettlement attempt = duration == Milliseconds(0) ? OwnSettlement::nack : OwnSettlement::none;
  return {engine::Verb::extend, attempt, capped.count(), {}, detail::check_extend(duration)};
}

/// The nack that replaces such a release. Without a delay, it backs off like any other failure.
SettleAction lost_lease_nack(const SettleAction& action) {
  return {engine::Verb::nack, OwnSettlement::nack, action.value_ms == 0 ? -1 : action.value_ms,
          detail::lost_lease_reason, action.error};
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

/// Verifies a receipt. A `UserHandle` accepts the receipts of its node, and those that its user got through a
/// client.
Result<port::ReceiptParts> open_receipt(const QueueHandle& queue, std::string_view receipt,
                                        const SettleAction& action) {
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
  auto request = settle_request(queue, action);
  add_lease(queue, *request, action, *parts);
  return request;
}

/// The request that does exactly what `action` says.
MadeSettle lease_request(const Leases& leases, const SettleAction& action) {
  const QueueHandle& queue = *leases.queue;
  for (const auto& delivery : leases.held()) Access::state(delivery)->note(action.attempt);
  if (leases.receipt) return receipt_request(queue, *leases.receipt, action);
  const std::size_t count = leases.deliveries.size();
  if (action.error.code != errc::ok) return action.error;
  auto request = settle_request(queue, action);
  if (count != 1) {
    if (Error error = detail::check_batch(count, "deliveries"); error.code != errc::ok) return error;
    request->items.reserve(count);
    request->epochs.reserve(count);
    request->seals.reserve(count);
  }
  for (const auto& delivery : leases.deliveries) {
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

/// The request of a public call, whose release may count (S65), and which logs what it gives up (S125).
PEERQ_INLINE MadeSettle public_request(const Leases& leases, const SettleAction& action) {
  // A batch of several messages may give back jobs that have not begun.
  const bool is_lost = action.verb == engine::Verb::release && leases.held().size() == 1 &&
                       detail::counts_release(leases.held().front());
  if (is_lost || action.verb == engine::Verb::nack) {
    const std::string_view reason = is_lost ? detail::lost_lease_reason : action.reason;
    if (leases.receipt) detail::log_last_attempt(leases.queue, *leases.receipt, reason);
    detail::log_last_attempts(leases.deliveries, reason);
  } else if (action.verb == engine::Verb::reject) {
    if (leases.receipt) detail::log_reject(*leases.queue, *leases.receipt, action.reason);
    detail::log_rejects(leases.deliveries, action.reason);
  }
  if (is_lost) return lease_request(leases, lost_lease_nack(action));
  return lease_request(leases, action);
}

/// The delete of one lease, with the bytes of a result.
MadeSettle done_request(const Leases& lease, BodyView result, const Attributes& attributes) {
  auto made = lease_request(lease, erase_action());
  if (!made) return made;
  auto bytes = detail::make_result(*lease.queue, result.text(), attributes);
  if (!bytes) return std::move(bytes).error();
  SettleRequest& request = **made;
  request.coalescing = node::Coalescing::never;
  request.items.front().result = request.results.emplace_back(std::move(*bytes)).bytes();
  return made;
}

// Results. `T` is `Deleted`, `Returned` or `Extended`, and `R` is a `T`, or the `Results<T>` of a batch.

template <class T>
PEERQ_INLINE Result<T> item_result(const node::Request& request, std::size_t index) {
  const engine::ItemReply& item = request.reply.items[index];
  if (item.code != errc::ok) return Error(item.code, std::string(request.detail_of_item(index)));
  if constexpr (std::is_same_v<T, Deleted>) {
    return Deleted{.already_gone = item.already_gone,
                   .requester_gone = item.requester_gone,
                   .group_parked = item.already_returned};
  }
  if constexpr (std::is_same_v<T, Returned>) return Returned{.already_returned = item.already_returned};
  if constexpr (std::is_same_v<T, Extended>) return Extended{.granted = item.granted()};
}

template <class T>
PEERQ_INLINE Result<T> results_as(std::type_identity<T>, const node::Request& request) {
  return item_result<T>(request, 0);
}

template <class T>
Result<Results<T>> results_as(std::type_identity<Results<T>>, const node::Request& request) {
  Results<T> out;
  out.reserve(request.reply.items.size());
  for (std::size_t i = 0; i < request.reply.items.size(); ++i) out.push_back(item_result<T>(request, i));
  return out;
}

/// Tells a delivery the answer to item `index`. An extension moves the local deadline. It counts from the
/// entry's timestamp, so it is never later than the deadline in the log.
void note_answer(const Delivery& delivery, const node::Request& ended, std::size_t index) {
  const auto& request = ended.get<SettleRequest>();
  const engine::ItemReply& item = request.reply.items[index];
  DeliveryState& state = *Access::state(delivery);
  if (request.verb == engine::Verb::extend) {
    if (item.code == errc::message_not_found && !detail::may_be_settled(delivery))
      detail::note_missing(delivery);
    if (item.code == errc::ok) state.set_deadline(request.stamped_at + item.granted());
    return;
  }
  if (item.code != errc::ok) return;
  const bool is_reject = request.verb == engine::Verb::reject;
  if (!is_reject && request.verb != engine::Verb::erase) return state.note_settled(MessageFate::returned);
  // Another attempt, whose answer is missing, may have returned the successors. A delete still succeeds then.
  const bool may_have_returned =
      state.own_settlement.load() > (is_reject ? OwnSettlement::reject : OwnSettlement::transaction);
  if (state.group_lease != nullptr && (may_have_returned || delivery.lease_left() <= Milliseconds(0)))
    return state.note_settled(MessageFate::unknown);
  state.note_settled(item.already_returned ? MessageFate::returned : MessageFate::removed);
}

/// The deliveries that learn the answer. With the caller's request number, it may be that of an earlier call
/// for other messages (S18).
std::span<const Delivery> told_of(const Leases& leases, const MadeSettle& request) {
  if (request && (*request)->origin != engine::Origin{} && (*request)->verb != engine::Verb::extend)
    return {};
  return leases.held();
}

template <class R>
PEERQ_INLINE Result<R> result_of_settle(const node::Request& ended, std::span<const Delivery> held) {
  if (ended.error.code != errc::ok) return ended.error;
  for (std::size_t i = 0; i < held.size(); ++i) note_answer(held[i], ended, i);
  return results_as(std::type_identity<R>(), ended);
}

// Calls

template <class R>
PEERQ_INLINE Result<R> call_settle(const Leases& leases, MadeSettle&& request) {
  if (!request) return std::move(request).error();
  const QueueHandle& queue = *leases.queue;
  const std::span<const Delivery> told = told_of(leases, request);
  const node::BorrowedRequest<SettleRequest> borrowed(queue.node->request_pool(), std::move(*request));
  queue.node->call(borrowed.pointer(), queue.timeout);
  return result_of_settle<R>(*borrowed, told);
}

/// `finish` makes the result of the ended request.
template <class R, class Finish>
PEERQ_INLINE void submit_settle(const QueueHandle& queue, MadeSettle&& request, OnSettled<R>&& answer,
                                RunOn where, Finish finish) {
  if (!request) return queue.node->respond(std::move(answer), std::move(request).error(), where);
  (*request)->pool = &queue.node->request_pool();
  (*request)->on_done = [pool_owner = queue.node, answer = std::move(answer),
                         finish = std::move(finish)](node::Request& ended) mutable {
    detail::answer_with(answer, [&] { return finish(ended); });
  };
  queue.node->submit(std::move(*request), queue.timeout, where);
}

/// Keeps the deliveries until the answer arrives. A single one needs no allocation.
template <class R>
void submit_settle(const Leases& leases, MadeSettle&& request, OnSettled<R>&& answer, RunOn where) {
  const auto submit = [&](auto kept) {
    submit_settle(
        *leases.queue, std::move(request), std::move(answer), where,
        [kept = std::move(kept)](const node::Request& ended) { return result_of_settle<R>(ended, kept); });
  };
  const std::span<const Delivery> held = told_of(leases, request);
  if (held.size() == 1) return submit(std::array{held.front()});
  submit(std::vector(held.begin(), held.end()));
}

template <class R>
Result<R> settle(const Leases& leases, const SettleAction& action) {
  return call_settle<R>(leases, public_request(leases, action));
}

template <class R>
void settle_async(const Leases& leases, const SettleAction& action, OnSettled<R>&& answer, RunOn where) {
  submit_settle(leases, public_request(leases, action), std::move(answer), where);
}

/// Settles the valid receipts of a batch with one request, and fails the others one by one.
template <class T>
class ReceiptBatch {
 public:
  ReceiptBatch(const QueueHandle& queue, engine::Verb verb)
      : queue_(&queue), request_(settle_request(queue, {verb})) {}

  void add(std::string_view receipt, const SettleAction& action) {
    auto issued = issued_delivery(*queue_, receipt);
    if (issued) Access::state(*issued)->note(action.attempt);
    auto parts = open_receipt(*queue_, receipt, action);
    if (parts && issued) issued_.emplace_back(request_->items.size(), std::move(*issued));
    if (parts) add_lease(*queue_, *request_, action, *parts);
    results_.push_back(parts ? Result<T>(T{}) : Result<T>(std::move(parts).error()));
  }

  void submit(OnSettled<Results<T>>&& answer, RunOn where) {
    detail::NodeState& state = *queue_->node;
    if (Error error = detail::check_batch(results_.size(), "receipts"); error.code != errc::ok)
      return state.respond(std::move(answer), std::move(error), where);
    if (request_->items.empty()) return state.respond(std::move(answer), std::move(results_), where);
    auto merge = [results = std::move(results_),
                  issued = std::move(issued_)](const node::Request& ended) mutable -> Result<Results<T>> {
      if (ended.error.code != errc::ok) return ended.error;
      for (const auto& [index, delivery] : issued) note_answer(delivery, ended, index);
      std::size_t item = 0;
      for (Result<T>& result : results) {
        if (result) result = item_result<T>(ended, item++);
      }
      return std::move(results);
    };
    submit_settle(*queue_, std::move(request_), std::move(answer), where, std::move(merge));
  }

 private:
  const QueueHandle* queue_;
  std::shared_ptr<SettleRequest> request_;
  /// One for each receipt. Those without an error are placeholders for the request's items, in order.
  Results<T> results_;
  /// The deliveries behind the receipts, with the indexes of their items.
  std::vector<std::pair<std::size_t, Delivery>> issued_;
};

}  // namespace

bool detail::may_be_settled(const Delivery& delivery) {
  return Access::state(delivery)->own_settlement.load() > OwnSettlement::receipt;
}

/// Otherwise a job that always takes too long would run for ever. A stop costs no attempt, and Celery has its
/// own rules.
bool detail::counts_release(const Delivery& job) {
  const DeliveryState& state = *Access::state(job);
  NodeState& node = *state.queue->node;
  if (node.is_stranded() || node.trusts_declarations() || state.queue->consumer_stop.stop_requested())
    return false;
  return state.is_kept.load(std::memory_order_relaxed) && state.loss_time() <= node.core().clock().steady();
}

/// After the lease, another receiver may have deleted the message.
void detail::note_missing(const Delivery& delivery) {
  if (delivery.lease_left() > Milliseconds(0)) Access::state(delivery)->is_cancelled.store(true);
}

bool detail::was_cancelled(const Delivery& delivery) { return Access::state(delivery)->is_cancelled.load(); }

void detail::nack_quietly(const Queue& queue, std::span<const Delivery> deliveries,
                          const NackOptions& options, OnSettled<Results<Returned>> answer) {
  const Leases leases{queue, deliveries};
  submit_settle(leases, lease_request(leases, nack_action(options)), std::move(answer), RunOn::any_thread);
}

void detail::reject_for_bridge(const Delivery& delivery, std::string_view reason, OnSettled<Deleted> answer) {
  auto request = lease_request(delivery, {engine::Verb::reject, OwnSettlement::reject, -1, reason});
  submit_settle(delivery, std::move(request), std::move(answer), RunOn::any_thread);
}

void detail::release_with_delays(const Queue& queue, std::span<const Delivery> deliveries,
                                 std::span<const Milliseconds> delays, OnSettled<Results<Returned>> answer) {
  PEERQ_ASSERT(delays.empty() || delays.size() == deliveries.size());
  const Leases leases{queue, deliveries};
  auto request = lease_request(leases, {engine::Verb::release, OwnSettlement::release});
  for (std::size_t i = 0; request && i < delays.size(); ++i)
    (*request)->items[i].value_ms = delays[i].count();
  submit_settle(leases, std::move(request), std::move(answer), RunOn::any_thread);
}

void detail::release_unseen(const Queue& queue, std::span<const Delivery> deliveries,
                            OnSettled<Results<Returned>> answer, std::span<const std::size_t> seen,
                            RunOn where) {
  const SettleAction action{engine::Verb::release, OwnSettlement::release, engine::released_unseen};
  auto request = lease_request({queue, deliveries}, action);
  for (const std::size_t position : seen) {
    PEERQ_ASSERT(position < deliveries.size());
    if (request) (*request)->items[position].value_ms = -1;
  }
  submit_settle({queue, deliveries}, std::move(request), std::move(answer), where);
}

void Queue::release_unseen_async(std::span<const Delivery> deliveries, OnSettled<Results<Returned>> answer,
                                 RunOn where) const {
  detail::release_unseen(*this, deliveries, std::move(answer), {}, where);
}

Result<Delivery> detail::delivery_of_receipt(const Queue& queue, std::string_view receipt) {
  auto parts = open_receipt(*Access::handle(queue), receipt, erase_action());
  if (!parts) return std::move(parts).error();
  if (auto issued = issued_delivery(*Access::handle(queue), receipt)) return std::move(*issued);
  auto state = std::make_shared<DeliveryState>();
  state->queue = Access::handle(queue);
  state->lease = parts->lease;
  state->epoch = parts->epoch;
  state->seal = parts->seal;
  return Access::delivery(std::move(state));
}

Result<Deleted> Delivery::erase() const { return settle<Deleted>(*this, erase_action()); }

Result<Returned> Delivery::nack(const NackOptions& options) const {
  return settle<Returned>(*this, nack_action(options));
}

Result<Returned> Delivery::release() const {
  return settle<Returned>(*this, release_action(Milliseconds(0)));
}

Result<Returned> Delivery::release_in(Milliseconds delay) const {
  return settle<Returned>(*this, release_action(delay));
}

Result<Deleted> Delivery::reject(std::string_view reason) const {
  return settle<Deleted>(*this, reject_action(reason));
}

Result<Extended> Delivery::extend(Milliseconds duration) const {
  return settle<Extended>(*this, extend_action(duration));
}

Result<Results<Deleted>> Queue::erase(std::span<const Delivery> deliveries) const {
  return settle<Results<Deleted>>({*this, deliveries}, erase_action());
}

Result<Results<Returned>> Queue::nack(std::span<const Delivery> deliveries,
                                      const NackOptions& options) const {
  return settle<Results<Returned>>({*this, deliveries}, nack_action(options));
}

Result<Results<Returned>> Queue::release(std::span<const Delivery> deliveries) const {
  return settle<Results<Returned>>({*this, deliveries}, release_action(Milliseconds(0)));
}

Result<Results<Returned>> Queue::release_in(std::span<const Delivery> deliveries, Milliseconds delay) const {
  return settle<Results<Returned>>({*this, deliveries}, release_action(delay));
}

Result<Results<Deleted>> Queue::reject(std::span<const Delivery> deliveries, std::string_view reason) const {
  return settle<Results<Deleted>>({*this, deliveries}, reject_action(reason));
}

Result<Results<Extended>> Queue::extend(std::span<const Delivery> deliveries, Milliseconds duration) const {
  return settle<Results<Extended>>({*this, deliveries}, extend_action(duration));
}

Result<Deleted> Queue::erase(std::string_view receipt) const {
  return settle<Deleted>({*this, receipt}, erase_action());
}

Result<Returned> Queue::nack(std::string_view receipt, const NackOptions& options) const {
  return settle<Returned>({*this, receipt}, nack_action(options));
}

Result<Returned> Queue::release(std::string_view receipt) const {
  return settle<Returned>({*this, receipt}, release_action(Milliseconds(0)));
}

Result<Returned> Queue::release_in(std::string_view receipt, Milliseconds delay) const {
  return settle<Returned>({*this, receipt}, release_action(delay));
}

Result<Deleted> Queue::reject(std::string_view receipt, std::string_view reason) const {
  return settle<Deleted>({*this, receipt}, reject_action(reason));
}

Result<Extended> Queue::extend(std::string_view receipt, Milliseconds duration) const {
  return settle<Extended>({*this, receipt}, extend_action(duration));
}

void Queue::erase_async(const Delivery& delivery, OnSettled<Deleted> answer, RunOn where) const {
  settle_async(delivery, erase_action(), std::move(answer), where);
}

void Queue::nack_async(const Delivery& delivery, const NackOptions& options, OnSettled<Returned> answer,
                       RunOn where) const {
  settle_async(delivery, nack_action(options), std::move(answer), where);
}

void Queue::release_async(const Delivery& delivery, OnSettled<Returned> answer, RunOn where) const {
  settle_async(delivery, release_action(Milliseconds(0)), std::move(answer), where);
}

void Queue::release_in_async(const Delivery& delivery, Milliseconds delay, OnSettled<Returned> answer,
                             RunOn where) const {
  settle_async(delivery, release_action(delay), std::move(answer), where);
}

void Queue::reject_async(const Delivery& delivery, std::string_view reason, OnSettled<Deleted> answer,
                         RunOn where) const {
  settle_async(delivery, reject_action(reason), std::move(answer), where);
}

void Queue::extend_async(const Delivery& delivery, Milliseconds duration, OnSettled<Extended> answer,
                         RunOn where) const {
  settle_async(delivery, extend_action(duration), std::move(answer), where);
}

void Queue::erase_async(std::span<const Delivery> deliveries, OnSettled<Results<Deleted>> answer,
                        RunOn where) const {
  settle_async({*this, deliveries}, erase_action(), std::move(answer), where);
}

void Queue::nack_async(std::span<const Delivery> deliveries, const NackOptions& options,
                       OnSettled<Results<Returned>> answer, RunOn where) const {
  settle_async({*this, deliveries}, nack_action(options), std::move(answer), where);
}

void Queue::release_async(std::span<const Delivery> deliveries, OnSettled<Results<Returned>> answer,
                          RunOn where) const {
  settle_async({*this, deliveries}, release_action(Milliseconds(0)), std::move(answer), where);
}

void Queue::release_in_async(std::span<const Delivery> deliveries, Milliseconds delay,
                             OnSettled<Results<Returned>> answer, RunOn where) const {
  settle_async({*this, deliveries}, release_action(delay), std::move(answer), where);
}

void Queue::reject_async(std::span<const Delivery> deliveries, std::string_view reason,
                         OnSettled<Results<Deleted>> answer, RunOn where) const {
  settle_async({*this, deliveries}, reject_action(reason), std::move(answer), where);
}

void Queue::extend_async(std::span<const Delivery> deliveries, Milliseconds duration,
                         OnSettled<Results<Extended>> answer, RunOn where) const {
  settle_async({*this, deliveries}, extend_action(duration), std::move(answer), where);
}

void Queue::erase_receipts_async(std::span<const std::string> receipts, OnSettled<Results<Deleted>> answer,
                                 RunOn where) const {
  ReceiptBatch<Deleted> batch(*handle_, engine::Verb::erase);
  for (const std::string& receipt : receipts) batch.add(receipt, erase_action());
  batch.submit(std::move(answer), where);
}

void Queue::extend_receipts_async(std::span<const Extension> extensions, OnSettled<Results<Extended>> answer,
                                  RunOn where) const {
  ReceiptBatch<Extended> batch(*handle_, engine::Verb::extend);
  for (const Extension& extension : extensions)
    batch.add(extension.receipt, extend_action(extension.duration));
  batch.submit(std::move(answer), where);
}

Result<Deleted> Delivery::done(BodyView result, const Attributes& attributes) const {
  return call_settle<Deleted>(*this, done_request(*this, result, attributes));
}

Result<Deleted> Queue::done(std::string_view receipt, BodyView result, const Attributes& attributes) const {
  const Leases lease(*this, receipt);
  return call_settle<Deleted>(lease, done_request(lease, result, attributes));
}

void Queue::done_async(const Delivery& delivery, BodyView result, const Attributes& attributes,
                       OnSettled<Deleted> answer, RunOn where) const {
  if (Error error = detail::check_same_data(*handle_->node, *Access::state(delivery)->queue);
      error.code != errc::ok)
    return handle_->node->respond(std::move(answer), std::move(error), where);
  submit_settle({*this, std::span(&delivery, 1)}, done_request(delivery, result, attributes),
                std::move(answer), where);
}

void Queue::done_async(std::string_view receipt, BodyView result, const Attributes& attributes,
                       OnSettled<Deleted> answer, RunOn where) const {
  const Leases lease(*this, receipt);
  submit_settle(lease, done_request(lease, result, attributes), std::move(answer), where);
}

}  // namespace peerq
