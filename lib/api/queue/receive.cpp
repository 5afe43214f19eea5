// Queue: receiving.

#include <algorithm>
#include <array>
#include <memory>
#include <span>
#include <utility>

#include "api/arguments.hpp"
#include "api/deadline.hpp"
#include "api/queue/receive.hpp"
#include "api/queue/stoppable.hpp"
#include "call/own_payloads.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::detail {

namespace {

using node::ReceiveRequest;
using Deliveries = std::vector<Delivery>;

/// Caps a duration, so that adding to an unlimited one cannot overflow.
Milliseconds longest(Milliseconds time) { return std::min(time, limits::expiry_max); }

/// The leases of a receive's FIFO groups, by the position of the group's first delivery.
using GroupLeases = std::shared_ptr<GroupLease[]>;

/// Returns the lease of the next delivery, of `count` in all. It shares that of its queue's previous delivery
/// if that has the same group, because a FIFO queue delivers the messages of a group together (S43).
std::shared_ptr<GroupLease> lease_of(const DeliveryState& state, const Deliveries& before, std::size_t count,
                                     GroupLeases& leases) {
  for (std::size_t i = before.size(); i-- > 0;) {
    const DeliveryState& previous = *Access::state(before[i]);
    if (previous.queue->id != state.queue->id) continue;
    if (previous.group_id == state.group_id) return previous.group_lease;
    break;
  }
  // NOLINTNEXTLINE(modernize-make-shared): in libstdc++, that needs elements that can be copied
  if (leases == nullptr) leases.reset(new GroupLease[count]);
  return {leases, leases.get() + before.size()};
}

/// Allocates the states of a receive's deliveries. Eight small messages share their allocations, so a
/// delivery that is kept can keep up to `block_bytes_max` of messages in memory.
class DeliveryAllocator {
 public:
  /// Returns a state for the first of the remaining grants, and detaches its payload from its log entry.
  std::shared_ptr<DeliveryState> next(std::span<engine::Grant> remaining) {
    if (unused_ == 0) {
      if (!fills_block(remaining)) {
        node::detach_from_entry(remaining.front().payload);
        return std::make_shared<DeliveryState>();
      }
      detach_together(remaining.first(block_size));
      block_ = std::make_shared<std::array<DeliveryState, block_size>>();
      unused_ = block_size;
    }
    --unused_;
    return {block_, &(*block_)[unused_]};
  }

 private:
  static constexpr std::size_t block_size = 8;
  static constexpr std::size_t block_bytes_max = std::size_t{16} << 10;

  static bool fills_block(std::span<const engine::Grant> grants) noexcept {
    if (grants.size() < block_size) return false;
    std::size_t bytes = 0;
    for (const engine::Grant& grant : grants.first(block_size)) bytes += grant.payload.bytes.size();
    return bytes <= block_bytes_max;
  }

  /// Copies the payloads that share a log entry into one buffer, aligned as the codec requires.
  static void detach_together(std::span<engine::Grant> grants) {
    const auto padded_size = [](const engine::Payload& payload) {
      return (payload.bytes.size() + 7) / 8 * 8;
    };
    std::size_t size = 0;
    for (const engine::Grant& grant : grants) {
      if (grant.payload.shares_entry) size += padded_size(grant.payload);
    }
    if (size == 0) return;
    auto [buffer, space] = SharedBytes::allocate(size);
    for (engine::Grant& grant : grants) {
      engine::Payload& payload = grant.payload;
      if (!std::exchange(payload.shares_entry, false)) continue;
      std::copy_n(payload.bytes.bytes().data(), payload.bytes.size(), space.data());
      payload.bytes = buffer.slice(space.first(payload.bytes.size()));
      space = space.subspan(padded_size(payload));
    }
  }

  std::shared_ptr<std::array<DeliveryState, block_size>> block_;
  /// The states at the start of `block_` that no delivery has yet.
  std::size_t unused_ = 0;
};

/// Null if the note cannot be decoded.
std::unique_ptr<const Failure> decode_failure(std::string_view encoded) {
  engine::NoteRow note;
  if (!engine::decode_row(as_bytes(encoded), note)) return nullptr;
  return std::make_unique<const Failure>(failure_of(note));
}

/// Moves the request's grant number `index`, whose payload `view` shows, into a new state.
void fill_delivery(const HandlePointer& queue, ReceiveRequest& request, std::size_t index,
                   port::MessageView& view, const Deliveries& before, GroupLeases& leases,
                   DeliveryState& state) {
  engine::Grant& grant = request.reply.grants[index];
  state.queue = plain(queue);
  state.message = std::move(grant.payload.bytes);
  state.body = view.body;
  if (!view.attributes.empty() || !view.reply_to.empty() || !view.correlation_id.empty())
    state.parts = std::make_unique<DeliveredParts>(std::move(view));
  state.id = grant.id;
  state.lease = grant.lease;
  state.epoch = request.epoch_of(index);
  state.seal = request.seal_of(index);
  state.receive_count = grant.receive_count;
  state.expired_leases = grant.expired_leases;
  state.keeps_turn = grant.keeps_turn;
  state.first_sent = grant.first_sent;
  state.priority = grant.priority;
  if (!grant.group_id.empty()) state.group_id = std::move(grant.group_id);
  if (!grant.note.empty()) state.failure = decode_failure(grant.note);
  if (request.erase) return;
  if (queue->fifo) state.group_lease = lease_of(state, before, request.reply.grants.size(), leases);
  const auto length = grant.deadline - request.stamped_lease;
  state.set_deadline(request.stamped_at + std::chrono::nanoseconds(length));
  if (grant.time_to_live_ms != 0)
    state.expires_at =
        request.stamped_at + std::min<Milliseconds>(Milliseconds(grant.time_to_live_ms), limits::expiry_max);
  state.lease_length = std::chrono::duration_cast<Milliseconds>(length);
}

Error check_session(const QueueHandle& queue, const ReceiveOptions& options, bool erase) {
  const bool in_session = queue.origin != engine::Origin{};
  if (in_session && options.request != RequestId{}) {
    return {errc::invalid_argument,
            "a session request is set both in the options and by Queue::in; use only one"};
  }
  if (!options.bind_to_session) return {};
  if (erase)
    return {errc::invalid_argument,
            "bind_to_session cannot be used with receive_and_delete, which takes no lease"};
  if (in_session || options.request != RequestId{}) return {};
  return {errc::invalid_argument, "bind_to_session needs a session request; use Queue::in"};
}

void copy_receive_options(const ReceiveOptions& options, ReceiveRequest& request) {
  request.origin = origin_of(options.request);
  request.max_messages = options.max_messages;
  request.max_bytes = options.max_bytes;
  request.visibility_ms = options.visibility_timeout ? options.visibility_timeout->count() : 0;
  request.bind_to_session = options.bind_to_session;
}

/// Validates the options, and fills in a new request.
Error fill_receive(const QueueHandle& queue, const ReceiveOptions& options, bool erase,
                   ReceiveRequest& request) {
  if (Error error = erase ? check_receive_and_delete(options) : check_receive(options); error != errc::ok)
    return error;
  if (Error error = check_session(queue, options, erase); error != errc::ok) return error;
  if (options.stop.stop_requested()) return errc::cancelled;
  copy_receive_options(options, request);
  address(request, queue);
  if (options.request == RequestId{}) request.origin = queue.origin;
  request.erase = erase;
  if (!options.attempt_id.empty()) request.attempt_id = options.attempt_id;
  request.arrived_at = queue.node->core().clock().steady();
  request.wait_until = deadline_after(request.arrived_at, longest(options.wait));
  return {};
}

Result<Deliveries> receive_blocking(const HandlePointer& queue, const ReceiveOptions& options, bool erase) {
  const node::BorrowedRequest<ReceiveRequest> request(queue->node->request_pool());
  if (Error error = fill_receive(*queue, options, erase, *request); error != errc::ok) return error;
  call(*queue->node, request.pointer(), whole_timeout(options, queue->timeout), options.stop);
  return deliveries_of(*request, std::span(&queue, 1));
}

void receive_later(const HandlePointer& queue, const ReceiveOptions& options,
                   UniqueFunction<void(Result<Deliveries>)> answer, RunOn where, bool erase) {
  auto request = queue->node->request_pool().take<ReceiveRequest>();
  if (Error error = fill_receive(*queue, options, erase, *request); error != errc::ok)
    return queue->node->respond(std::move(answer), std::move(error), where);
  auto ended = [queue, answer = std::move(answer)](ReceiveRequest& finished) mutable {
    answer_with(answer, [&] { return deliveries_of(finished, std::span(&queue, 1)); });
  };
  submit(queue->node, std::move(request), whole_timeout(options, queue->timeout), options.stop, where,
         std::move(ended));
}

}  // namespace

void receive_for_consumer(const Queue& queue, const WorkerReceive& receive, ConsumerAnswer answer) {
  const auto& [options, may_wait_longer, is_for_window, second_stop] = receive;
  const HandlePointer& handle = Access::handle(queue);
  auto request = handle->node->request_pool().take<ReceiveRequest>();
  if (Error refusal = fill_receive(*handle, options, false, *request); refusal != errc::ok) {
    auto refuse = [answer = std::move(answer), error = std::move(refusal)](node::Request&) mutable {
      answer(std::move(error), false);
    };
    return handle->node->notify(std::move(refuse), RunOn::any_thread);
  }
  request->may_wait_longer = may_wait_longer;
  request->is_for_window = is_for_window;
  auto ended = [handle, second_stop, on_stop = cancel_on_stop(handle->node, request, second_stop),
                answer = std::move(answer)](ReceiveRequest& finished) mutable {
    on_stop.reset();
    if (second_stop.stop_requested()) finished.pool = nullptr;  // as in `submit`
    auto result =
        unless_out_of_memory<Deliveries>([&] { return deliveries_of(finished, std::span(&handle, 1)); });
    answer(std::move(result), finished.cause == port::ErrorCause::corrupt_message);
  };
  submit(handle->node, std::move(request), whole_timeout(options, handle->timeout), options.stop,
         RunOn::any_thread, std::move(ended));
}

Milliseconds whole_timeout(const ReceiveOptions& options, Milliseconds timeout) {
  return longest(options.wait) + longest(options.timeout.value_or(timeout));
}

SteadyTime wait_until(const NodeState& node, const ReceiveOptions& options) {
  return deadline_after(node.core().clock().steady(), longest(options.wait));
}

std::shared_ptr<ReceiveRequest> receive_request(const ReceiveOptions& options) {
  auto request = std::make_shared<ReceiveRequest>();
  copy_receive_options(options, *request);
  return request;
}

Result<Deliveries> deliveries_of(ReceiveRequest& request, std::span<const HandlePointer> queues) {
  if (request.error.code != errc::ok) return request.error;
  Deliveries out;
  auto& grants = request.reply.grants;
  out.reserve(grants.size());
  GroupLeases leases;
  DeliveryAllocator allocator;
  for (std::size_t i = 0; i < grants.size(); ++i) {
    const auto matches = [&](const HandlePointer& queue) { return queue->id == grants[i].queue; };
    const auto queue = std::ranges::find_if(queues, matches);
    PEERQ_ASSERT(queue != queues.end());
    auto state = allocator.next(std::span(grants).subspan(i));
    auto view = (*queue)->node->core().codec().read_message(grants[i].payload.bytes);
    if (view) {
      fill_delivery(*queue, request, i, *view, out, leases, *state);
      out.push_back(Access::delivery(std::move(state)));
      continue;
    }
    // A corrupt message is never delivered, and stops its shard unless that is on another peer. The intact
    // messages of the batch are still returned (S55).
    Error error(errc::corrupt,
                "message " + to_string(grants[i].id) + " cannot be decoded: " + view.error().text());
    if (request.home == PeerId()) (*queue)->node->core().report_damage(request.shard, error);
    if (grants.size() != 1) continue;
    request.cause = port::ErrorCause::corrupt_message;
    return error;
  }
  return out;
}

}  // namespace peerq::detail

namespace peerq {

Result<std::vector<Delivery>> Queue::receive(const ReceiveOptions& options) const {
  return detail::receive_blocking(handle_, options, false);
}

Result<std::vector<Delivery>> Queue::receive_and_delete(const ReceiveOptions& options) const {
  return detail::receive_blocking(handle_, options, true);
}

void Queue::receive_async(const ReceiveOptions& options,
                          UniqueFunction<void(Result<std::vector<Delivery>>)> answer, RunOn where) const {
  detail::receive_later(handle_, options, std::move(answer), where, false);
}

void Queue::receive_and_delete_async(const ReceiveOptions& options,
                                     UniqueFunction<void(Result<std::vector<Delivery>>)> answer,
                                     RunOn where) const {
  detail::receive_later(handle_, options, std::move(answer), where, true);
}

}  // namespace peerq
