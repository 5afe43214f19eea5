#include "call/retries.hpp"

#include <algorithm>
#include <string>

#include "call/reorder_buffer.hpp"

namespace peerq::node {

bool may_change(const Request& request) {
  const auto* receive = request.as<ReceiveRequest>();
  // An ordinary receive does not count as a change, because its leases expire by themselves.
  return receive != nullptr ? receive->erase : request.kind != Kind::query;
}

bool is_owed_at_close(const Request& request) {
  const bool is_local = request.caller != 0 && request.call_number == 0;
  return is_local && !request.is_of_consumer && !request.cancelled && may_change(request);
}

/// Returns false for the following changes, which are safe to apply twice:
/// - Deleting a queue or removing a peer by its id. Ids are never reused, so the repeat cannot hit a newer
///   queue or peer.
/// - Promoting a peer. No caller can demote a voter, so the repeat cannot undo a demotion.
/// - Transferring the leadership, which stores nothing.
/// - Spreading a queue, which changes nothing the second time.
///
/// The creation of a queue is treated as safe too, although it is not quite: if the queue was deleted between
/// the two attempts, the repeat creates it again, empty. The leader prevents that only if it knows that the
/// first attempt was applied.
bool can_undo_later_change(const Request& request) {
  if (request.kind != Kind::command ||
      holds<engine::CreateQueue, engine::CreateSubscribedTopic, engine::SpreadQueue>(request))
    return false;
  if (holds<engine::DeleteQueue>(request)) return request.queue == QueueId();
  const auto* change = command_if<engine::ChangeMembers>(request);
  if (change == nullptr) return request.scope == Scope::catalog || request.scope == Scope::users;
  switch (change->verb) {
    case engine::MemberVerb::add:
    case engine::MemberVerb::replace:
    case engine::MemberVerb::drain:
    case engine::MemberVerb::resume: return true;
    case engine::MemberVerb::remove: return change->peer == PeerId();
    default: return false;
  }
}

bool is_peer_removal(const Request& request) {
  const auto* change = command_if<engine::ChangeMembers>(request);
  return change != nullptr && change->verb == engine::MemberVerb::remove;
}

bool is_marked_when_repeated(const Request& request) {
  return can_undo_later_change(request) || is_peer_removal(request);
}

bool has_change_id(const Request& request) {
  return holds<engine::CreateQueue, engine::CreateSubscribedTopic>(request) || can_undo_later_change(request);
}

Error result_of_both_attempts(const Request& request, Error error) {
  const auto unknown = [&] {
    std::string met(name_of(error.code));
    if (!error.detail.empty()) met.append(" (").append(error.detail).append(")");
    return Error(errc::outcome_unknown,
                 "the first attempt may have taken effect; its retry failed with " + met);
  };
  // A `ChangeShards` command is refused if the shard's row in the shard map has changed since the command was
  // made. The first attempt may itself have changed that row.
  if (error == errc::in_use && holds<engine::ChangeShards>(request)) return unknown();
  switch (error.code) {
    case errc::session_expired:
      return request.origin.session.value != 0 && may_change(request) ? unknown() : error;
    // The following errors say nothing about the first attempt, because the retry can get them before the
    // shard has looked up that attempt's result in the session.
    case errc::cancelled:
    case errc::closed:
    case errc::limit_exceeded:
    case errc::permission_denied:
    case errc::timeout:
    case errc::no_quorum: return may_change(request) ? unknown() : error;
    // The next two errors mean that the shard has stopped, which says nothing about the first attempt either.
    // The exception is a `SessionRequest`, which keeps its error. Its caller needs the error to recognise a
    // stopped shard, and then continues the session on the other shards.
    case errc::corrupt:
    case errc::version_mismatch:
      return may_change(request) && request.kind != Kind::session ? unknown() : error;
    // The first attempt may still be in transit, and be applied once there is space. The session does not
    // prevent that, because it does not store `storage_full` as the call's reply.
    case errc::storage_full: {
      const bool is_session_change = request.origin.session.value != 0 && may_change(request);
      return sends_messages(request) || is_session_change ? unknown() : error;
    }
    // If a transaction waits for capacity, its own first attempt may have filled the queue. If the caller got
    // `queue_full`, it would resubmit the transaction under a new sequence number, and the transaction would
    // be applied twice. A transaction that deletes a message is safe, because the delete can succeed only
    // once (S112).
    case errc::queue_full: {
      const auto* transact = request.as<TransactRequest>();
      if (transact == nullptr || !transact->waits_for_room) return error;
      const auto has_delete = [](const auto& part) { return !part.erases.empty(); };
      return std::ranges::any_of(transact->parts, has_delete) ? error : unknown();
    }
    // The queue was spread in the meantime, so the retry may have reached a different part, which knows
    // nothing of the first attempt (S86).
    case errc::cross_shard: return request.kind == Kind::transact ? unknown() : error;
    // The queue or user no longer exists. If the request was meant to remove it, the request has succeeded.
    case errc::queue_deleted:
    case errc::queue_not_found: return holds<engine::DeleteQueue>(request) ? Error() : error;
    case errc::user_not_found: return holds<engine::RemoveUser>(request) ? Error() : error;
    case errc::queue_exists:
    case errc::user_exists: return unknown();
    // The `ChangeGuard` has refused the retry, because it might apply the change twice.
    case errc::in_use: return has_change_id(request) ? unknown() : error;
    // The first attempt may already have revoked the right, removed the access key or removed the peer.
    case errc::invalid_argument:
      return holds<engine::RevokeRights, engine::RemoveAccessKey, engine::ChangeMembers>(request) ? unknown()
                                                                                                  : error;
    default: return error;
  }
}

}  // namespace peerq::node
