#include "remote/client/calls.hpp"

#include <algorithm>
#include <utility>

#include "node/commands.hpp"

namespace peerq::remote {

namespace {

using node::Kind;
using node::Request;
using port::Ask;
using port::Question;

/// The timeout to send; 0 means none. It is a tenth, but at most 100 ms, less than the remaining time: only
/// the server knows the outcome of a call that times out, so its answer should arrive before the client gives
/// up. An expired call still gets 1 ms.
std::int64_t left_ms(SteadyTime until, SteadyTime now) {
  if (until == SteadyTime::never()) return 0;
  const auto left = std::chrono::duration_cast<Milliseconds>(until - now);
  return std::max<std::int64_t>((left - std::min(left / 10, Milliseconds(100))).count(), 1);
}

std::int64_t wait_ms(const node::ReceiveRequest& request, SteadyTime now) {
  if (request.wait_until <= now) return 0;
  return std::chrono::ceil<Milliseconds>(request.wait_until - now).count();
}

void add_proofs(const std::vector<std::uint32_t>& epochs, const std::vector<std::uint64_t>& seals,
                CallBuffers& buffers) {
  for (std::size_t i = 0; i < epochs.size(); ++i) buffers.proofs.push_back({epochs[i], seals[i]});
}

Ask ask_of(const node::CatalogRequest& request) {
  Ask ask;
  ask.question = request.kind == Kind::find_queue ? Question::find_queue : Question::list_queues;
  ask.name = request.kind == Kind::find_queue ? request.name : request.prefix;
  ask.after = request.after;
  ask.max = static_cast<std::uint32_t>(request.max);
  return ask;
}

Ask ask_of(const node::QueryRequest& request) {
  Ask ask;
  ask.queue = request.queue;
  ask.id = request.id;
  ask.after = request.after;
  ask.max = static_cast<std::uint32_t>(request.max_groups);
  ask.group_state = request.group_state;
  ask.page = request.page_request;
  switch (request.kind) {
    case Kind::facts: ask.question = Question::facts; break;
    case Kind::page: ask.question = Question::page; break;
    case Kind::get: ask.question = Question::get; break;
    case Kind::explain: ask.question = Question::explain; break;
    case Kind::groups: ask.question = Question::groups; break;
    case Kind::redrive_status: ask.question = Question::redrive_status; break;
    default: ask.question = Question::schedules; break;
  }
  return ask;
}

/// Returns nothing unless the request is a query.
std::optional<Ask> ask_of(const Request& request) {
  switch (request.kind) {
    case Kind::find_queue:
    case Kind::list_queues: return ask_of(static_cast<const node::CatalogRequest&>(request));
    case Kind::facts:
    case Kind::page:
    case Kind::get:
    case Kind::explain:
    case Kind::groups:
    case Kind::redrive_status:
    case Kind::schedules: return ask_of(static_cast<const node::QueryRequest&>(request));
    case Kind::outcome: {
      Ask ask;
      ask.question = Question::outcome;
      ask.queue = request.queue;
      ask.id = static_cast<const node::OutcomeRequest&>(request).id;
      return ask;
    }
    case Kind::list_users: {
      const auto& users = static_cast<const node::UserRequest&>(request);
      Ask ask;
      ask.question = Question::list_users;
      ask.after = users.after;
      ask.max = static_cast<std::uint32_t>(users.max);
      return ask;
    }
    case Kind::usage:
    case Kind::cluster: {
      Ask ask;
      ask.question = request.kind == Kind::usage ? Question::usage : Question::cluster;
      return ask;
    }
    default: return std::nullopt;
  }
}

engine::CommandBody transaction_of(const node::TransactRequest& request, CallBuffers& buffers) {
  for (const auto& part : request.parts) {
    buffers.parts.push_back({part.queue, part.erases, part.sends.items});
    add_proofs(part.epochs, part.seals, buffers);
  }
  return engine::Transact{buffers.parts};
}

/// Returns whether the answer is valid: each message has its proof, and comes from a requested queue.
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

/// Returns whether the answer contains what was requested.
bool take_details(node::QueryRequest& request, port::Answer& answer) {
  const auto take = [](auto& from, auto& to) {
    if (from) to = std::move(*from);
    return from.has_value();
  };
  switch (request.kind) {
    case Kind::facts: return take(answer.facts, request.facts);
    case Kind::page: return take(answer.page, request.page);
    case Kind::get: return take(answer.page, request.page) && !request.page.messages.empty();
    case Kind::explain:
      request.epoch = answer.explained.epoch;
      request.seal = answer.explained.seal;
      return take(answer.explanation, request.explanation);
    case Kind::groups: return take(answer.groups, request.groups);
    case Kind::redrive_status: return request.redrive = std::move(answer.redrive), true;
    default: return request.schedules = std::move(answer.schedules), true;
  }
}

bool take_outcome(Request& request, port::Answer& answer) {
  if (request.reply.items.size() != node::items_of(request)) return false;
  switch (request.kind) {
    case Kind::receive: return take_grants(static_cast<node::ReceiveRequest&>(request), answer);
    case Kind::create_queue:
    case Kind::find_queue:
      static_cast<node::CatalogRequest&>(request).configs = std::move(answer.configs);
      return static_cast<node::CatalogRequest&>(request).configs.size() == 1;
    case Kind::list_queues:
      static_cast<node::CatalogRequest&>(request).configs = std::move(answer.configs);
      return true;
    case Kind::facts:
    case Kind::page:
    case Kind::get:
    case Kind::explain:
    case Kind::groups:
    case Kind::redrive_status:
    case Kind::schedules: return take_details(static_cast<node::QueryRequest&>(request), answer);
    case Kind::list_users:
      static_cast<node::UserRequest&>(request).users = std::move(answer.users);
      return true;
    case Kind::outcome:
      if (answer.outcome) static_cast<node::OutcomeRequest&>(request).outcome = std::move(*answer.outcome);
      return answer.outcome.has_value();
    case Kind::usage:
      if (answer.usage) static_cast<node::UsageRequest&>(request).usage = *answer.usage;
      return answer.usage.has_value();
    case Kind::cluster:
      if (answer.cluster) static_cast<node::ClusterRequest&>(request).view = std::move(*answer.cluster);
      return answer.cluster.has_value();
    default: return true;
  }
}

/// The server does not know the name of a queue that was deleted.
void name_deleted(node::TransactRequest& request) {
  const std::uint64_t part = request.reply.count;
  if (request.error.code != errc::queue_deleted || !request.error.detail.empty()) return;
  if (part >= request.parts.size()) return;
  request.error.detail = "queue \"" + request.parts[part].name + "\" was deleted";
}

}  // namespace

port::Call call_of(const Request& request, std::uint64_t number, SteadyTime now, const ServerTime& time,
                   CallBuffers& buffers) {
  port::Call call;
  call.number = number;
  call.shard = request.shard;
  call.timeout_ms = left_ms(request.deadline, now);
  buffers.parts.clear();
  buffers.proofs.clear();
  if (auto ask = ask_of(request)) {
    ask->stale_ok = request.stale_ok;
    call.body = *ask;
    return call;
  }
  if (request.kind == Kind::receive) {
    call.wait_ms = wait_ms(static_cast<const node::ReceiveRequest&>(request), now);
  } else if (request.kind == Kind::settle) {
    const auto& settle = static_cast<const node::SettleRequest&>(request);
    add_proofs(settle.epochs, settle.seals, buffers);
  }
  const bool transact = request.kind == Kind::transact;
  call.body =
      engine::Command{node::origin_of(request),
                      transact ? transaction_of(static_cast<const node::TransactRequest&>(request), buffers)
                               : node::command_of(request)};
  call.proofs = buffers.proofs;
  call.expected_version = request.guard.expected_version;
  call.in_order = request.in_order;
  call.repeated = request.guard.repeated;
  call.first_sent_at = time.to_server(request.guard.first_sent_at);
  if (call.timeout_ms != 0) call.deadline = time.to_server(request.deadline);
  return call;
}

void take_answer(Request& request, port::Answer&& answer, const ServerTime& time) {
  request.error = std::move(answer.error);
  request.reply = std::move(answer.reply);
  request.stamped_at = time.to_local(answer.stamped_at);
  request.stamped_lease = answer.stamped_lease;
  if (request.kind == Kind::transact) name_deleted(static_cast<node::TransactRequest&>(request));
  if (request.error.code != errc::ok || take_outcome(request, answer)) return;
  request.error = Error(errc::frame_invalid, "the server's response does not match the request");
}

}  // namespace peerq::remote
