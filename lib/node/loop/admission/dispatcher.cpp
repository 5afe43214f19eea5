#include "node/loop/admission/dispatcher.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/inline.hpp"
#include "call/replies.hpp"
#include "node/loop/disk/backup_source.hpp"
#include "node/shard/topic_rights.hpp"

namespace peerq::node {
namespace {

/// Checks the delivery windows in the request's queue options if they differ from the current windows.
/// Unchanged windows are not checked, so that a time zone that has gone missing does not block other changes.
Error check_changed_windows(Context& context, const Request& request) {
  const QueueOptions* const options = options_of(request);
  if (options == nullptr || options->windows.empty()) return {};
  const auto current = context.catalog().find(subject_of(request));
  if (current && current->options.windows == options->windows) return {};
  return context.calendar->check(options->windows).error();
}

/// Returns a queue that the request names and that belongs in this shard, but that the shard does not have
/// yet, or null. An interval or memory shard can lose its queues in a restart, and the catalog then restores
/// them. The data shard lacks a queue if the leader failed between the two entries of its creation.
const QueuePlace* find_missing_queue(ShardRunner& shard, const Request& request) {
  if (shard.replica.is_stopped() || shard.view.is_stopped(catalog_shard)) return nullptr;
  const Placement placement(shard.services.context, shard.view);
  const QueuePlace* found = nullptr;
  visit_named_queues(request, [&](QueueId queue) {
    if (found != nullptr || queue == QueueId() || shard.replica.queues->config(queue) != nullptr) return;
    const QueuePlace* const place = shard.view.catalog().queues.find(queue);
    if (place == nullptr || place->spread != nullptr) return;
    if (place->shard == shard.replica.id && !placement.is_remote(place->home)) found = place;
  });
  return found;
}

bool needs_unread_topics(const ShardRunner& catalog, const Request& request) {
  const auto* listing = request.as<QueryOf<ListQueues>>();
  const bool lists_topics = listing != nullptr && listing->query.of_topics;
  return (lists_topics || takes_topic_rights(request)) && catalog.replica.group == nullptr &&
         !catalog.view[catalog_shard].has_all_queues && !catalog.replica.is_stopped();
}

/// A single node loads its stored sessions in the background after it opens. Returns whether the request must
/// wait for the end of that loading. Two kinds of request wait:
/// - Every request of a logged-in user. The user's rights on a reply queue depend on who owns the queue's
///   session. The user's other requests wait as well, so that they do not overtake a request for a reply
///   queue.
/// - A request to the memory shard whose session is not loaded yet. The memory shard has lost its sessions in
///   the restart, and needs the session's stored idle timeout to open it again.
bool needs_unread_sessions(const ShardRunner& shard, const Request& request) {
  if (shard.services.context.is_spread()) return false;
  if (request.origin.principal != PrincipalId()) return true;
  const auto* named = request.as<SessionRequest>();
  const SessionId session = named != nullptr ? named->session : request.origin.session;
  return shard.replica.id == memory_shard && session != SessionId() && !shard.sessions.contains(session) &&
         !shard.view.sessions().contains(session);
}

/// Holds the request until the background scans of the tables have loaded what it needs, and starts any scans
/// that were deferred. The request is dispatched again whenever a shard has made progress.
void hold_for_scans(ShardRunner& shard, SendSequencer& sequencer, const RequestPointer& request) {
  if (request->arrival == 0) {
    for (const ShardId id : {catalog_shard, data_shard, interval_shard})
      shard.tell(id, [](ShardRunner& runner) { runner.scans.end_deferral(); });
  }
  sequencer.hold(request);
}

port::StoreUsage read_about_store(const ReadUsage&, Context& context, RaftDriver*) {
  return context.store->usage();
}

ClusterReport read_about_store(const ReadCluster&, Context&, RaftDriver* raft) {
  return {.cluster = raft != nullptr ? raft->health.view() : port::ClusterView()};
}

}  // namespace

void Dispatcher::dispatch(const RequestPointer& request) {
  PEERQ_ASSERT(shard_.services.strand.is_current());
  Results& results = context_.results;
  if (request->kind == Kind::notification) return results.finish(request);
  context_.note_deadline(request->deadline);
  if (request->stage == Stage::forwarded) request->move_to(Stage::fresh);
  if (request->cancelled) return results.finish(request, errc::cancelled);
  if (context_.life.is_closing() && !asks<ReadCluster>(*request))
    return results.finish(request, errc::closed);
  if (context_.is_clustered()) {
    if (to_.raft != nullptr) to_.raft->note_request(*request);
    if (route_to_home(request) || to_.sequencer.intercept(request)) return;
    if (!is_served_here(*request)) return forward_to_leader(request);
    if (results.refuse(request, check_caught_up(*request))) return;
    if (to_.raft != nullptr && to_.raft->reads.hold(request)) return;
  } else if (to_.sequencer.intercept(request)) {
    return;
  } else if (view_[data_shard].is_loading && !view_.is_stopped(data_shard) &&
             needs_unread_sessions(shard_, *request)) {
    return to_.sequencer.hold(request);
  }
  switch (request->scope) {
    case Scope::queue: return admit_to_queues(request);
    case Scope::users:
    case Scope::catalog: return admit_to_catalog(request);
    case Scope::members: return to_.catalog->cluster.admit(pointer_as<CommandRequest>(request));
    case Scope::node: return answer_about_node(request);
    case Scope::internal: return results.finish(request, errc::not_supported);
  }
}

PEERQ_INLINE void Dispatcher::admit_to_queues(const RequestPointer& request) {
  if (asks<RunBackupStep>(*request)) {
    if (to_.backups != nullptr) {
      to_.backups->admit(request);
    } else {
      context_.results.finish(request, errc::invalid_argument);
    }
    return;
  }
  if (to_.spread != nullptr && asks<ReadShard>(*request)) return to_.spread->reporter.answer(request);
  if (to_.spread != nullptr && asks<WatchQueues>(*request))
    return shard_.watchers.admit_joint(pointer_as<QueryOf<WatchQueues>>(request));
  if (to_.spread != nullptr && awaits_configuration(*request)) {
    return context_.results.finish(
        request, {errc::no_quorum, fmt::format("shard {} has not been given its part of the queue yet",
                                               request->shard.load().value)});
  }
  if (shard_.may_await_queues ||
      (to_.raft != nullptr && to_.spread == nullptr && shard_.replica.queues != nullptr)) {
    const QueuePlace* const missing = find_missing_queue(shard_, *request);
    if (missing != nullptr && shard_.may_await_queues) return hold_for_scans(shard_, to_.sequencer, request);
    if (missing != nullptr) return await_creation(request, *missing);
  }
  if (to_.spread != nullptr) note_removal(*request);
  if (to_.copier == nullptr || to_.copier->admit(request)) to_.admission.admit(request);
}

/// A peer that has just started gives out the handle of any queue in its catalog. The leader's lookup of such
/// a queue completes its creation, so the request waits for one. Later sends wait behind it, to keep their
/// order (S61).
void Dispatcher::await_creation(const RequestPointer& request, const QueuePlace& queue) {
  if (!shard_.replica.serves) return context_.results.finish(request, errc::no_quorum);
  const auto lookup = make_query(FindQueue{.name = queue.name, .is_topic = queue.is_topic});
  lookup->deadline = context_.now + std::chrono::seconds(1);
  to_.sequencer.pause();
  to_.sequencer.hold(request);
  shard_.call(lookup, [this](const Request&) { to_.sequencer.resume(); });
}

/// Returns whether this spread shard still waits for the catalog's leader to send it the queue's
/// configuration. That happens if the shard was recovered, or was down when the queue was created. Meanwhile
/// the shard must not report the queue as deleted. A topic also waits for the configurations of its
/// subscribers, because a publish would skip a subscriber that is missing.
bool Dispatcher::awaits_configuration(QueueId queue) const {
  if (!engine::is_spread(queue) || shard_.replica.is_stopped()) return false;
  const engine::QueueConfig* const config = shard_.replica.queues->config(queue);
  if (config == nullptr) return !view_.catalog().has_deleted(queue) && !removed_parts_.contains(queue);
  const auto awaits = [this](const engine::Subscriber& one) { return awaits_configuration(one.queue); };
  return std::ranges::any_of(config->topic.subscribers, awaits);
}

bool Dispatcher::awaits_configuration(const Request& request) const {
  const auto* transact = request.as<TransactRequest>();
  if (transact == nullptr) return awaits_configuration(request.queue);
  return std::ranges::any_of(transact->parts,
                             [this](const auto& part) { return awaits_configuration(part.queue); });
}

void Dispatcher::note_removal(const Request& request) {
  const auto* configure = command_if<engine::Configure>(request);
  if (configure == nullptr || !configure->removed) return;
  std::erase_if(removed_parts_, [this](QueueId part) { return view_.catalog().has_deleted(part); });
  removed_parts_.insert(configure->config.id);
}

void Dispatcher::admit_to_catalog(const RequestPointer& request) {
  if (request->kind == Kind::command &&
      !to_.catalog->cluster.feature_admission().admit(pointer_as<CommandRequest>(request)))
    return;
  if (needs_unread_topics(shard_, *request)) return hold_for_scans(shard_, to_.sequencer, request);
  if (request->scope == Scope::users) return to_.catalog->requests.admit_users(request);
  if (context_.results.refuse(request, check_changed_windows(context_, *request))) return;
  to_.catalog->requests.admit_queues(request);
}

/// Routes a request for a queue that has a home. If the request creates a queue, also chooses the queue's
/// home.
///
/// Returns false if the caller must continue with the request, because the request needs no home, or because
/// this peer is the home and is ready. Returns true if the request was forwarded, ended or held. A request is
/// held, for example, if it arrives before this peer has applied the creation or the move of its queue.
bool Dispatcher::route_to_home(const RequestPointer& request) {
  const Placement placement(context_, view_);
  if (holds<engine::CreateQueue>(*request))
    placement.choose_home(std::get<engine::CreateQueue>(request->get<CommandRequest>().body));
  if (shard_.replica.group != nullptr || request->kind == Kind::session) return false;
  if (context_.results.refuse(request, placement.check_one_home(*request))) return true;
  if (shard_.replica.queues->config(request->queue) != nullptr) {
    const bool can_check = request->origin.principal == PrincipalId() || view_.knows_access();
    // Hold all requests while the catalog is loading. Redrives and imports look up other queues in the
    // catalog, and later requests must not overtake them.
    if (can_check && !view_[catalog_shard].is_loading) return false;
    to_.sequencer.hold(request);
    return true;
  }
  const QueuePlace* const place = view_.catalog().queues.find(request->queue);
  const bool can_tell = !view_.is_stopped(catalog_shard);  // a stopped catalog must be rebuilt first
  const bool is_known = can_tell && place != nullptr;
  if (context_.life.has_failed()) {
    context_.results.finish(request, context_.life.failure);
  } else if (is_known ? place->shard != shard_.replica.id
                      : can_tell && placement.has_heard_of(request->queue)) {
    context_.results.finish(request, errc::queue_deleted);
  } else if (is_known && placement.is_remote(place->home) && !placement.awaits_new_home(*place)) {
    forward_to_home(request, place->home);
  } else if (is_known && shard_.stop_if_damaged()) {
    context_.results.finish(request, shard_.replica.stopped);
  } else {
    to_.sequencer.hold(request);
  }
  return true;
}

/// Forwards the request to the queue's home. If another peer has already forwarded the request, it is refused
/// instead. The other peer must have sent it to the wrong place, because a queue keeps its home for as long
/// as that is a member.
void Dispatcher::forward_to_home(const RequestPointer& request, PeerId home) {
  if (!Placement(context_, view_).is_member(home)) {
    return context_.results.finish(
        request, Error(errc::no_quorum, "the queue is stored on " + home_text(home.value) +
                                            ", which has left the cluster; delete the queue"));
  }
  if (request->is_forwarded || !to_.forwards.has_forwarder())
    return context_.results.finish(request, errc::no_quorum);
  request->renew();
  request->home = home;
  forward(request);
}

/// Returns whether this peer can serve the request itself. If a logged-in user sends a request to the data
/// shard, this peer must also lead the catalog, which holds the user's rights. A peer that leads only the
/// data shard may have an old copy of the catalog, and could refuse a user who has just been granted a right.
bool Dispatcher::is_served_here(const Request& request) const {
  if (request.scope == Scope::node || request.kind == Kind::backup) return true;
  if (request.stale_ok && is_answered_by_state(request)) return true;
  const bool needs_rights = request.origin.principal != PrincipalId() && request.shard == data_shard;
  const bool needs_both = needs_rights || is_for_node(request) || asks<RunBackupStep>(request);
  return needs_both ? view_.serves_both() : shard_.replica.serves;
}

void Dispatcher::forward_to_leader(const RequestPointer& request) {
  Results& results = context_.results;
  if (request->cancelled) return results.finish(request, errc::cancelled);
  if (request->kind == Kind::backup)
    return results.finish(
        request, Error(errc::not_supported, "this peer is not the leader; make the backup on the leader"));
  const bool is_internal =
      request->scope == Scope::internal || (context_.is_spread() && request->kind == Kind::session);
  if (!to_.forwards.has_forwarder() || request->is_forwarded || is_internal || is_partly_applied(*request))
    return results.finish(request, errc::no_quorum);
  request->renew();
  if (to_.sequencer.must_wait(*request)) {
    to_.sequencer.hold(request);
  } else {
    forward(request);
  }
}

void Dispatcher::forward(const RequestPointer& request) {
  request->move_to(Stage::forwarded);
  context_.forwards.emplace_back(request);
}

/// Returns an error if this peer would answer the request from tables that may lack changes which the peer
/// had applied before its restart.
Error Dispatcher::check_caught_up(const Request& request) const {
  const auto is_behind = [this](ShardId shard) {
    const Role role = view_.role(shard);
    return !role.is_stopped() && !role.covers_state;
  };
  const auto* lookup = request.as<QueryOf<FindQueue>>();
  const bool accepts_checkpoint = lookup != nullptr && lookup->query.accepts_unconfirmed;
  const bool reads_stale = request.stale_ok && !accepts_checkpoint && shard_.replica.group != nullptr;
  const bool lacks_state = reads_stale && std::ranges::any_of(leader_shards, is_behind);
  const bool lacks_users = request.origin.principal != PrincipalId() && !view_.knows_access();
  if (!lacks_state && !lacks_users) return {};
  return {errc::no_quorum,
          "this peer has not caught up with a leader since it started, and its copy may lack "
          "changes that it had already applied"};
}

void Dispatcher::answer_about_node(const RequestPointer& request) {
  auto& query = request->get<QueryRequest>();
  if (context_.results.refuse(request, shard_.access.check_query(query))) return;
  visit_query(query, [this]<class Query>(QueryOf<Query>& typed) {
    if constexpr (Query::traits.scope == Scope::node && !Query::traits.is_for_monitor)
      typed.result = read_about_store(typed.query, context_, to_.raft);
  });
  context_.results.finish(request);
}

void Dispatcher::cancel(Cancellation cancellation) {
  const RequestPointer target = cancellation.target;
  switch (target->stage) {
    case Stage::forwarded:
      if (!cancellation.was_forwarded) context_.forwards.emplace_back(std::move(cancellation));
      return;
    case Stage::pending:
    case Stage::waiting: target->keeps_leases = cancellation.may_ask_again; return shard_.cancel(target);
    case Stage::held: return to_.sequencer.cancel(target);
    case Stage::relayed: return to_.handover.cancel(cancellation);
    case Stage::unopened: return to_.copier->cancel(target);
    default:
      // The request cannot be withdrawn at this stage, so only mark it. A marked receive releases the
      // messages that it gets, unless `keeps_leases` is set. Other requests end with their normal result.
      //
      // A request can be cancelled twice: by its caller, and because its connection has ended. A receive then
      // keeps its leases only if both cancellations say that the caller may ask for the same messages again.
      target->keeps_leases = cancellation.may_ask_again && (!target->cancelled || target->keeps_leases);
      target->cancelled = true;
  }
}

void Dispatcher::continue_handed_back() {
  while (const auto item = context_.results.take_handed_back()) {
    switch (item->next) {
      case Results::Next::forward: forward_to_leader(item->request); break;
      case Results::Next::route: dispatch(item->request); break;
      case Results::Next::applied: applied(item->request); break;
      case Results::Next::notify:
        item->request->get<CommandRequest>().on_outcome(item->request->get<CommandRequest>());
    }
  }
}

void Dispatcher::applied(const RequestPointer& request) {
  Results& results = context_.results;
  if (request->kind == Kind::session) return to_.sessions.applied(pointer_as<SessionRequest>(request));
  if (request->kind == Kind::query) return dispatch(request);  // its entry served as a read barrier
  if (std::exchange(request->is_skipped, false)) {
    if (!results.refuse(request, to_.catalog->guard.check(*request, shard_.view.catalog())))
      dispatch(request);
    return;
  }
  if (results.refuse(request, result_of_reply(*request))) return;
  if (request->scope == Scope::users) return to_.catalog->barrier.applied(request);
  if (request->scope == Scope::catalog) {
    to_.catalog->configurator.changed(request);
  } else {
    results.finish(request);
  }
}

}  // namespace peerq::node
