#include "node/loop/admission/handover.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "call/content_ids.hpp"
#include "call/shard_errors.hpp"
#include "node/shard/configure_shard.hpp"
#include "node/shard/outdated_routes.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

/// Returns the error for a call that was routed for an earlier generation. A forwarding peer must not retry
/// such a call, because it would use the same outdated route again. The error therefore has the code
/// `timeout`, which no peer retries.
Error route_is_outdated() {
  return {errc::timeout,
          "the queue has been given more shards, and a peer on the way of this call has not "
          "learned of them yet; try again"};
}

bool has_receipt_of_other_part(const std::vector<std::uint32_t>& epochs) {
  return std::ranges::any_of(epochs, [](std::uint32_t epoch) { return part_in_epoch(epoch) != 0; });
}

}  // namespace

/// A command that raises the part's generation *seals* the part (see handover.hpp). In that case, new sends
/// are held until the command is applied, and the sends that wait for capacity in the part are ended. Sends
/// that are already queued for the log are written before the command.
void Handover::configure(const RequestPointer& request) {
  const engine::Configure& command = *command_if<engine::Configure>(*request);
  const QueueId part = command.config.id;
  const engine::QueueConfig* const present = shard_.replica.queues->config(part);
  const bool seals = present != nullptr && command.config.role.generation > present->role.generation;
  if (seals && !PEERQ_PLANTED(seal_overtaken)) sequencer_.pause();
  if (seals) shard_.senders.close(part);
  configure_shard(shard_, command, {}, [this, request, part, seals](const Error& error) {
    if (seals) end_seal(part);
    context_.results.finish(request, error);
  });
}

void Handover::end_seal(QueueId part) {
  if (!PEERQ_PLANTED(seal_overtaken)) sequencer_.resume();
  shard_.senders.reopen(part);
  if (!shard_.replica.is_stopped()) shard_.receivers.hand_back_outdated(part);
}

bool Handover::concerns(const engine::QueueConfig* part, const Request& request) const {
  if (is_outdated(part, request)) return true;
  port::QueueMachine& machine = *shard_.replica.queues;
  if (const auto* receive = request.as<ReceiveRequest>())
    return !receive->several.empty() && is_outdated(machine, *receive);
  const auto* transact = request.as<TransactRequest>();
  return transact != nullptr && std::ranges::any_of(transact->parts, [&](const auto& one) {
           return is_outdated(machine.config(one.queue), request);
         });
}

bool Handover::admit(const RequestPointer& request) {
  port::QueueMachine& machine = *shard_.replica.queues;
  Results& results = context_.results;
  const bool has_session = request->origin.session != SessionId();
  if (const auto* send = request->as<SendRequest>()) {
    // If the session has ended, its stored replies are gone, so this part cannot recognize a retry. Do not
    // relay the send: a successor that does not know yet of the session's end could store it a second time.
    if (has_session && !context_.is_spread() && !machine.session(send->origin.session))
      return results.refuse(request, errc::session_expired);
    if (has_session && machine.has_answered(send->origin, send->items.size()) &&
        !PEERQ_PLANTED(retry_relayed))
      return false;
    if (!send->may_relay || !knows_handover(send->queue)) return results.refuse(request, route_is_outdated());
    relay_send(pointer_as<SendRequest>(request));
    return true;
  }
  if ((has_session && machine.remembers(request->origin)) || holds<engine::Arrive>(*request)) return false;
  if (const auto* settle = request->as<SettleRequest>())
    return has_receipt_of_other_part(settle->epochs) && results.refuse(request, route_is_outdated());
  if (const auto* transact = request->as<TransactRequest>())
    return results.refuse(request, check_transaction(*transact));
  const auto* wait = request->as<QueryOf<AwaitOutcome>>();
  if (wait != nullptr && wait->query.id.incarnation == request->queue) return false;
  bool is_whole = request->kind == Kind::receive;
  if (is_whole) {
    request->get<ReceiveRequest>().visit_queues([&](QueueId queue) {
      if (!is_outdated(machine.config(queue), *request)) return;
      is_whole = is_whole && knows_handover(queue) &&
                 shard_.view.catalog().find_part(queue)->spread->spreading.layouts.front().parts() == 1 &&
                 engine::part_of(queue) == 0;
    });
  }
  if (is_whole) {
    relay_receive(pointer_as<ReceiveRequest>(request));
  } else {
    results.finish(request, route_is_outdated());
  }
  return true;
}

Error Handover::check_transaction(const TransactRequest& transact) const {
  for (const auto& part : transact.parts) {
    const engine::QueueConfig* const config = shard_.replica.queues->config(part.queue);
    if (!is_outdated(config, transact)) continue;
    if (has_receipt_of_other_part(part.epochs)) return route_is_outdated();
    if (!part.sends.items.empty()) return being_spread(config->name);
  }
  return {};
}

/// Returns whether this peer's catalog already knows of the part's latest handover. Only then can this peer's
/// router pass a relayed call to the successors.
bool Handover::knows_handover(QueueId part) const {
  const QueuePlace* const place = shard_.view.catalog().find_part(part);
  return place != nullptr && place->spread != nullptr &&
         place->spread->spreading.generation() >= shard_.replica.queues->config(part)->role.generation;
}

/// Relays a copy of the send. The copy keeps all messages, and merely marks as duplicates those that this
/// part has already stored. The first attempt and any retry thus have the same messages, so the router
/// divides them among the successors in the same way.
void Handover::relay_send(const std::shared_ptr<SendRequest>& send) {
  port::QueueMachine& machine = *shard_.replica.queues;
  if (context_.results.refuse(send, sequencer_.check_waiting(*send))) return;
  identify_by_content(context_, machine.config(send->queue)->options, *send);
  const auto copy = make_part<SendRequest>(send, shard_.view.catalog().queue_of(send->queue), data_shard);
  copy->relayed_by = engine::part_of(send->queue);
  copy->generation = send->generation;
  copy->avoided_parts = send->avoided_parts;
  copy->atomic = send->atomic;
  copy->items = send->items;
  copy->payloads = send->payloads;
  copy->payload_bytes = send->payload_bytes;
  copy->digests = send->digests;
  const WallTime now = shard_.replica.stamper->peek().wall;
  for (engine::SendItem& item : copy->items) {
    if (!PEERQ_PLANTED(old_ids_ignored))
      item.duplicate_of = machine.sent_as(send->queue, item, now).value_or(MessageId{});
  }
  if (shard_.stop_if_damaged()) return context_.results.finish(send, shard_.replica.stopped);
  if (!send->is_forwarded) sequencer_.note_relayed();
  sequencer_.note_detour(*send);
  relay(send, copy);
}

void Handover::relay_receive(const std::shared_ptr<ReceiveRequest>& receive) {
  const auto copy = make_part<ReceiveRequest>(receive, receive->queue, data_shard);
  copy->ask_like(*receive);
  copy->several = receive->several;
  copy->wait_until = receive->wait_until;
  relay(receive, copy);
}

void Handover::relay(const RequestPointer& request, const RequestPointer& copy) {
  request->move_to(Stage::relayed);
  request->wait_position = ++last_position_;
  relays_.emplace(last_position_, Relay{request, copy});
  shard_.call(copy, [this, position = last_position_](const Request&) {
    const auto ended = relays_.extract(position);
    if (!ended.empty()) relayed(ended.mapped().request, *ended.mapped().copy);
  });
  copy->is_background = request->is_background;
}

void Handover::relayed(const RequestPointer& request, Request& copy) {
  if (request->kind == Kind::send && !request->is_forwarded) sequencer_.note_relay_ended();
  sequencer_.note_detour_ended(*request);
  Error error = std::move(copy.error);
  // Do not return `no_quorum` to a forwarding peer. That peer would conclude that this shard has lost its
  // leader, and would hold up all its other sends.
  if (error == errc::no_quorum && request->is_forwarded) error.code = errc::timeout;
  if (error == errc::ok) request->take_result(copy);
  if (auto* receive = request->as<ReceiveRequest>(); receive != nullptr && error == errc::ok) {
    const auto& granted = copy.get<ReceiveRequest>();
    receive->epoch = granted.epoch;
    receive->epochs = granted.epochs;
  }
  request->cause = copy.cause;
  context_.results.finish(request, std::move(error));
}

void Handover::cancel(const Cancellation& cancellation) {
  const RequestPointer& copy = relays_.at(cancellation.target->wait_position).copy;
  context_.forwards.emplace_back(OutboundCancellation{{copy, cancellation.may_ask_again}});
}

void Handover::end_all() {
  for (const auto& [position, relay] : std::exchange(relays_, {})) {
    context_.results.finish(
        relay.request, may_change(*relay.request) ? unanswered_change(errc::closed) : Error(errc::closed));
  }
}

}  // namespace peerq::node
