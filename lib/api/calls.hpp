#pragma once
// Blocking calls that carry one engine command or one query.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <span>
#include <stop_token>
#include <string_view>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "os/testkit_api.hpp"

namespace peerq::detail {

/// Like `NodeState::call`, but returns the request's error. At a stop it returns at once, although a frozen
/// server or a leader without a quorum may never confirm the cancellation. The request may then still be in
/// use, so the caller must not read it after an error. The functions below stop in the same way.
/// **Errors** also cancelled; outcome_unknown: a command was stopped after it had been submitted.
Error call_until_stopped(NodeState& state, const node::RequestPointer& request, Milliseconds timeout,
                         const std::stop_token& stop);

Result<engine::Reply> execute(NodeState& state, const std::shared_ptr<node::CommandRequest>& request,
                              Milliseconds timeout, const std::stop_token& stop = {});
/// Executes a command about queues, users or members, with the node's default timeout.
PEERQ_TESTKIT_API Result<engine::Reply> execute(NodeState& state, engine::CommandBody command);
/// Executes a command on the queue's shard, under the handle's session request if it has one (S18).
Result<engine::Reply> execute(const QueueHandle& queue, engine::CommandBody command);
/// Executes a `Command` for each batch of the ids, and adds what each successful one affects to `affected`.
template <class Command>
Result<void> execute_in_batches(const QueueHandle& queue, std::span<const MessageId> ids,
                                std::uint64_t& affected) {
  for (std::size_t at = 0; at < ids.size(); at += limits::batch_max) {
    const auto batch = ids.subspan(at, std::min<std::size_t>(ids.size() - at, limits::batch_max));
    const auto reply = execute(queue, Command{queue.id, batch});
    if (!reply) return reply.error();
    affected += reply->affected();
  }
  return {};
}

/// Builds a query for the queue's shard.
template <node::IsQuery Query>
std::shared_ptr<node::QueryOf<Query>> make_query(const QueueHandle& queue, Query asked) {
  auto request = node::make_query(std::move(asked));
  address(*request, queue);
  return request;
}
/// Moves the result out of a finished query.
template <class Query>
Result<node::ResultOf<Query>> take_answer(node::QueryOf<Query>& finished) {
  if (finished.error.code != errc::ok) return finished.error;
  return std::move(finished.result);
}

/// Like `call_until_stopped`, but a lookup of a queue first waits for the queue's pending declarations.
Error run_query(NodeState& state, const std::shared_ptr<node::QueryRequest>& request, Milliseconds timeout,
                const std::stop_token& stop);
/// Asks the node or its catalog.
template <node::IsQuery Query>
Result<node::ResultOf<Query>> query(NodeState& state, Query asked, Milliseconds timeout,
                                    const std::stop_token& stop = {}) {
  const auto request = node::make_query(std::move(asked));
  if (Error error = run_query(state, request, timeout, stop); error != errc::ok) return error;
  return take_answer(*request);
}
/// Asks the queue's shard.
template <node::IsQuery Query>
Result<node::ResultOf<Query>> query(const QueueHandle& queue, Query asked, bool stale_ok = false) {
  const auto request = make_query(queue, std::move(asked));
  request->stale_ok = stale_ok;
  queue.node->call(request, queue.timeout);
  return take_answer(*request);
}

/// The same for the queries that `Queue::allow_partial` affects. Adds to `missing_shards`, which is sorted.
template <node::IsQuery Query>
Result<node::ResultOf<Query>> query_parts(const QueueHandle& queue, Query asked,
                                          std::vector<std::uint32_t>& missing_shards, bool stale_ok = false) {
  static_assert(Query::traits.may_be_partial);
  const auto request = make_query(queue, std::move(asked));
  request->stale_ok = stale_ok;
  request->allows_partial = queue.allows_partial;
  queue.node->call(request, queue.timeout);
  for (const std::uint32_t shard : request->missing_shards) {
    const auto at = std::ranges::lower_bound(missing_shards, shard);
    if (at == missing_shards.end() || *at != shard) missing_shards.insert(at, shard);
  }
  return take_answer(*request);
}

Result<engine::QueueConfig> find_queue(NodeState& state, std::string_view name, Milliseconds timeout,
                                       bool stale_ok = false, const std::stop_token& stop = {});
/// The `interval` queues that have a home.
Result<std::vector<engine::QueueConfig>> list_home_queues(NodeState& state, Milliseconds timeout);

/// Checks that the queue's dead letters can move to the queue of this name. Returns 0 if it is empty.
Result<QueueId> find_redrive_target(const QueueHandle& queue, const std::string& name);

inline Result<void> without_reply(Result<engine::Reply> reply) {
  if (!reply) return std::move(reply).error();
  return {};
}

}  // namespace peerq::detail
