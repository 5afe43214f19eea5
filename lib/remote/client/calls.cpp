#include "remote/client/calls.hpp"

#include <algorithm>
#include <utility>

#include "call/request.hpp"
#include "remote/encodings.hpp"
#include "remote/query_codec.hpp"

namespace peerq::remote {

namespace {

using node::Request;

/// Returns the timeout to put into a call, or 0 if the call has no deadline. Only the server knows the
/// outcome of a call that times out, so its answer should arrive before the client gives up. The timeout is
/// therefore the remaining time minus a margin, which is 10 % but at most 100 ms. A call whose deadline has
/// already passed gets 1 ms.
std::int64_t left_ms(SteadyTime until, SteadyTime now) {
  if (until == SteadyTime::never()) return 0;
  const auto left = std::chrono::duration_cast<Milliseconds>(until - now);
  return std::max<std::int64_t>((left - std::min(left / 10, Milliseconds(100))).count(), 1);
}

/// Returns the request's deadline on the server's clock.
///
/// If a request waits for capacity in a full queue, the server's answer `queue_full` should arrive before the
/// client gives up and reports `outcome_unknown`. A call carries both a timeout and a deadline, and normally
/// the margin that `left_ms` subtracts from the timeout is enough. On a slow link it is not, because the
/// server starts the timeout only when the call arrives. On such a link, this function therefore subtracts
/// the same margin from the deadline.
SteadyTime deadline_at_server(const Request& request, SteadyTime now, const ServerTime& time) {
  const SteadyTime deadline = time.to_server(request.deadline);
  const auto round_trip = request.deadline - time.to_local(deadline);
  if (round_trip < Milliseconds(50) || !node::may_wait_for_room(request)) return deadline;
  return std::min(deadline, time.to_server(now + Milliseconds(left_ms(request.deadline, now))));
}

std::int64_t wait_ms(const node::ReceiveRequest& request, SteadyTime now) {
  if (request.wait_until <= now) return 0;
  return std::chrono::ceil<Milliseconds>(request.wait_until - now).count();
}

void add_proofs(const std::vector<std::uint32_t>& epochs, const std::vector<std::uint64_t>& seals,
                std::vector<port::LeaseProof>& proofs) {
  for (std::size_t i = 0; i < epochs.size(); ++i) proofs.push_back({epochs[i], seals[i]});
}

/// Copies the epoch and the MAC of each receipt (`port::LeaseProof`) from the answer into the request.
/// Returns false if the answer is invalid: either it does not have one proof for each message, or a message
/// is from a queue that the request did not name.
bool take_grants(node::ReceiveRequest& request, port::Answer& answer) {
  const auto& grants = request.reply.grants;
  if (answer.proofs.size() != grants.size() || !node::are_asked_for(request, grants)) return false;
  for (const auto& proof : answer.proofs) {
    request.epochs.push_back(proof.epoch);
    request.seals.push_back(proof.seal);
  }
  if (!request.epochs.empty()) request.epoch = request.epochs.front();
  return true;
}

/// Moves the fields that are specific to the request's kind from a successful answer into the request.
/// Returns false if the answer does not match the request.
bool take_outcome(Request& request, port::Answer& answer) {
  if (request.reply.items.size() != node::items_of(request)) return false;
  if (auto* receive = request.as<node::ReceiveRequest>()) return take_grants(*receive, answer);
  if (request.kind != node::Kind::command || request.scope != node::Scope::catalog) return true;
  // The answer to a catalog change normally includes the queue's configuration. It may lack it, as after a
  // repeated deletion, unless the change creates a queue.
  if (answer.configs.size() != 1) return !node::holds<engine::CreateQueue, engine::Subscribe>(request);
  request.reply.config = std::move(answer.configs.front());
  return true;
}

}  // namespace

port::Call call_of(const Request& request, std::uint64_t number, SteadyTime now, const ServerTime& time,
                   std::vector<port::LeaseProof>& proofs) {
  port::Call call;
  call.number = number;
  call.shard = request.shard;
  call.generation = request.generation;
  call.may_relay = request.may_relay;
  call.timeout_ms = left_ms(request.deadline, now);
  proofs.clear();
  if (const auto* query = request.as<node::QueryRequest>()) {
    encode_query(*query, call);
    return call;
  }
  if (const auto* receive = request.as<node::ReceiveRequest>()) {
    call.wait_ms = wait_ms(*receive, now);
    call.is_first_try = receive->is_first_try;
  } else if (const auto* send = request.as<node::SendRequest>()) {
    call.is_first_try = send->is_tentative;
  } else if (const auto* settle = request.as<node::SettleRequest>()) {
    add_proofs(settle->epochs, settle->seals, proofs);
  } else if (const auto* transact = request.as<node::TransactRequest>()) {
    for (const auto& part : transact->parts) add_proofs(part.epochs, part.seals, proofs);
    if (transact->waits_for_room) call.wait_ms = transaction_waits;
  } else if (request.scope == node::Scope::users) {
    call.wait_ms = request.condition.is_unchecked ? user_change_unchecked : user_change_checked;
  }
  set_coalesced_calls(call, request.calls);
  call.body = engine::Command{node::origin_of(request), request.command()};
  call.proofs = proofs;
  call.expected_version = request.condition.expected_version;
  call.avoided_parts = request.avoided_parts;
  call.in_order = request.in_order;
  call.repeated = request.condition.repeated;
  call.first_sent_at = time.to_server(request.condition.first_sent_at);
  if (call.timeout_ms != 0) call.deadline = deadline_at_server(request, now, time);
  return call;
}

void take_answer(Request& request, port::Answer&& answer, const ServerTime& time) {
  auto* const query = request.as<node::QueryRequest>();
  const bool lacks_result =
      query != nullptr && answer.error.code == errc::ok && !decode_query_result(answer, *query);
  request.cause = cause_of(request, answer);
  request.error = std::move(answer.error);
  request.reply = std::move(answer.reply);
  request.stamped_at = time.to_local(answer.stamped_at);
  request.stamped_lease = answer.stamped_lease;
  request.is_shard_down = answer.is_shard_down;
  decode_result(request);
  if (request.error.code != errc::ok || (!lacks_result && take_outcome(request, answer))) return;
  request.error = Error(errc::frame_invalid, "the server's response does not match the request");
}

}  // namespace peerq::remote
