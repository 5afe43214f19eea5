#include "node/routing/router.hpp"

#include <algorithm>
#include <utility>

#include "node/replies.hpp"

namespace peerq::node {

void Router::route(const RequestPointer& request) {
  Results& results = context_.results;
  context_.note_deadline(request->deadline);
  if (request->stage == Stage::forwarded) request->stage = Stage::fresh;
  if (request->cancelled) return results.finish(request, errc::cancelled);
  if (context_.is_closing() && !asks(*request, port::Question::cluster))
    return results.finish(request, errc::closed);
  if (context_.is_clustered()) {
    if (route_to_home(request) || to_.sequencer.intercept(request)) return;
    if (!is_served_here(*request)) return forward_to_leader(request);
    if (results.refuse(request, check_caught_up(*request))) return;
  }
  switch (request->scope) {
    case Scope::queue: return to_.admission.admit(request);
    case Scope::catalog: return to_.catalog.admit_queues(request);
    case Scope::users: return to_.catalog.admit_users(request);
    case Scope::members: return to_.cluster.admit(pointer_as<CommandRequest>(request));
    case Scope::node: return answer_about_node(request);
    case Scope::internal: return results.finish(request, errc::not_supported);
  }
}

/// Handles a request for a queue that one peer stores, unless that is this peer and it is ready. Returns
/// whether it did. A peer can be asked before it has applied the queue's creation; the request is held until
/// then.
bool Router::route_to_home(const RequestPointer& request) {
  if (holds<engine::CreateQueue>(*request))
    to_.placement.choose_home(std::get<engine::CreateQueue>(request->get<CommandRequest>().body));
  ShardRunner& shard = shards_[request->shard];
  if (shard.replica.group != nullptr || request->kind == Kind::session) return false;
  if (shard.replica.queues->config(request->queue) != nullptr) {
    const bool can_check = request->origin.principal == PrincipalId() || shards_.catalog().knows_access();
    if (can_check && to_.sessions.open_at_home(*request)) return false;
    to_.sequencer.hold(request);
    return true;
  }
  const auto config = context_.catalog().find(request->queue);
  const bool can_tell = !shards_[catalog_shard].has_stopped();  // otherwise it waits for the rebuild
  if (context_.has_failed()) {
    context_.results.finish(request, context_.failure);
  } else if (can_tell &&
             (config ? &shards_.of(*config) != &shard : to_.placement.has_heard_of(request->queue))) {
    context_.results.finish(request, errc::queue_deleted);
  } else if (can_tell && config && to_.placement.is_remote(*config)) {
    forward_to_home(request, PeerId(config->options.home));
  } else if (can_tell && config && shard.has_stopped()) {
    context_.results.finish(request, shard.replica.stopped);
  } else {
    to_.sequencer.hold(request);
  }
  return true;
}

/// A home never changes, so a request that another peer forwarded here has reached the wrong one.
void Router::forward_to_home(const RequestPointer& request, PeerId home) {
  if (!to_.placement.is_member(home)) {
    return context_.results.finish(
        request, Error(errc::no_quorum, "the queue is stored on " + home_text(home.value) +
                                            ", which has left the cluster; delete the queue"));
  }
  if (request->is_forwarded || !forward_queue_.has_forwarder())
    return context_.results.finish(request, errc::no_quorum);
  request->renew();
  request->home = home;
  forward_queue_.forward(request);
}

/// A user's rights are in the catalog. A peer that leads only the data shard may have an old copy of it, and
/// would refuse what was granted.
bool Router::is_served_here(const Request& request) const {
  if (request.scope == Scope::node || request.kind == Kind::backup) return true;
  if (request.stale_ok && is_answered_by_state(request)) return true;
  const bool needs_rights = request.origin.principal != PrincipalId() && request.shard == data_shard;
  return needs_rights || is_for_node(request) ? shards_.serves_both() : shards_[request.shard].replica.serves;
}

void Router::forward_to_leader(const RequestPointer& request) {
  Results& results = context_.results;
  if (request->cancelled) return results.finish(request, errc::cancelled);
  if (request->kind == Kind::backup)
    return results.finish(
        request, Error(errc::not_supported, "this peer is not the leader; make the backup on the leader"));
  if (!forward_queue_.has_forwarder() || request->is_forwarded || request->scope == Scope::internal ||
      is_partly_applied(*request))
    return results.finish(request, errc::no_quorum);
  request->renew();
  to_.sequencer.must_wait(*request) ? to_.sequencer.hold(request) : forward_queue_.forward(request);
}

/// Refuses what this peer would answer from tables that may be older than they were before its restart.
Error Router::check_caught_up(const Request& request) const {
  const auto is_behind = [](const ShardRunner& shard) {
    return !shard.replica.is_stopped() &&
           !shard.replica.raft.horizon.covers_state(shard.replica.machine->applied());
  };
  const bool reads_stale = request.stale_ok && shards_[request.shard].replica.group != nullptr;
  const bool lacks_state = reads_stale && std::ranges::any_of(shards_.replicated(), is_behind);
  const bool lacks_users = request.origin.principal != PrincipalId() && !shards_.catalog().knows_access();
  if (!lacks_state && !lacks_users) return {};
  return {errc::no_quorum,
          "this peer has not caught up with a leader since it started, and its copy may lack "
          "changes that it had already applied"};
}

void Router::answer_about_node(const RequestPointer& request) {
  const bool wants_usage = asks(*request, port::Question::usage);
  const char* const action = wants_usage ? "read the node's disk usage" : "inspect or change the cluster";
  if (context_.results.refuse(request, to_.access.check_administrator(*request, action))) return;
  port::Answer& answer = request->get<QueryRequest>().answer;
  if (wants_usage) {
    answer.usage = context_.store->usage();
  } else {
    answer.cluster = to_.cluster.view();
  }
  context_.results.finish(request);
}

void Router::cancel(Cancellation cancellation) {
  const RequestPointer target = cancellation.target;
  switch (target->stage) {
    case Stage::forwarded:
      if (!cancellation.was_forwarded) forward_queue_.forward(std::move(cancellation));
      return;
    case Stage::pending:
    case Stage::waiting: return shards_[target->shard].cancel(target);
    case Stage::held: return to_.sequencer.cancel(target);
    default:
      // A proposed receive gives back its grants; anything else keeps its result. A request can be cancelled
      // twice: by its caller, and by the end of its connection.
      target->keeps_leases = cancellation.may_ask_again && (!target->cancelled || target->keeps_leases);
      target->cancelled = true;
  }
}

bool Router::drain() {
  bool has_any = false;
  while (const auto item = context_.results.take_handed_back()) {
    has_any = true;
    switch (item->next) {
      case Results::Next::forward: forward_to_leader(item->request); break;
      case Results::Next::applied: applied(item->request); break;
      case Results::Next::notify:
        item->request->get<CommandRequest>().on_outcome(item->request->get<CommandRequest>());
    }
  }
  return has_any;
}

void Router::applied(const RequestPointer& request) {
  Results& results = context_.results;
  if (request->kind == Kind::session) return to_.sessions.applied(pointer_as<SessionRequest>(request));
  if (request->kind == Kind::query) return route(request);  // the entry was its read barrier
  if (std::exchange(request->guard.skipped, false)) {
    if (!results.refuse(request, to_.guard.check(*request))) route(request);
    return;
  }
  if (results.refuse(request, result_of_reply(*request))) return;
  request->scope == Scope::catalog ? to_.configurator.changed(request) : results.finish(request);
}

}  // namespace peerq::node
