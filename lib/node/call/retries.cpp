#include "call/retries.hpp"

#include <algorithm>
#include <string>

#include "call/reorder_buffer.hpp"

namespace peerq::node {

bool may_change(const Request& request) {
  const auto* receive = request.as<ReceiveRequest>();
  return receive != nullptr ? receive->erase : request.kind != Kind::query;  // a lease expires by itself
}

bool is_owed_at_close(const Request& request) {
  const bool is_local = request.caller != 0 && request.call_number == 0;
  return is_local && !request.is_of_consumer && !request.cancelled && may_change(request);
}

/// Ids of queues and peers are never reused, no caller demotes a voter, and leadership is not stored.
/// Spreading a queue twice changes nothing. Creating a queue is repeated unless it is known to have been
/// applied: at worst an empty queue comes back.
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
  // The shard has changed, perhaps through the first attempt.
  if (error == errc::in_use && holds<engine::ChangeShards>(request)) return unknown();
  switch (error.code) {
    case errc::session_expired:
      return request.origin.session.value != 0 && may_change(request) ? unknown() : error;
    // These can be returned before the session is checked for the first attempt.
    case errc::cancelled:
    case errc::closed:
    case errc::limit_exceeded:
    case errc::permission_denied:
    case errc::timeout:
    case errc::no_quorum: return may_change(request) ? unknown() : error;
    // So can the errors of a stopped shard. A session continues without that shard and must learn the cause.
    case errc::corrupt:
    case errc::version_mismatch:
      return may_change(request) && request.kind != Kind::session ? unknown() : error;
    // A session does not remember this refusal, so a first attempt that is still on its way may yet be
    // stored.
    case errc::storage_full: {
      const bool is_session_change = request.origin.session.value != 0 && may_change(request);
      return sends_messages(request) || is_session_change ? unknown() : error;
    }
    // The caller would submit a waiting transaction under a new number, although the first attempt may be
    // what took the room. Only a delete keeps both from being applied (S112).
    case errc::queue_full: {
      const auto* transact = request.as<TransactRequest>();
      if (transact == nullptr || !transact->waits_for_room) return error;
      const auto has_delete = [](const auto& part) { return !part.erases.empty(); };
      return std::ranges::any_of(transact->parts, has_delete) ? error : unknown();
    }
    // The queue was spread, and the retry has met another part than the first attempt (S86).
    case errc::cross_shard: return request.kind == Kind::transact ? unknown() : error;
    // What was to be removed is gone.
    case errc::queue_deleted:
    case errc::queue_not_found: return holds<engine::DeleteQueue>(request) ? Error() : error;
    case errc::user_not_found: return holds<engine::RemoveUser>(request) ? Error() : error;
    case errc::queue_exists:
    case errc::user_exists: return unknown();
    // The retry was refused by the `ChangeGuard`, or by a server that has none.
    case errc::in_use:
    case errc::not_supported: return has_change_id(request) ? unknown() : error;
    // Nothing is left to revoke or remove, or the peer has left.
    case errc::invalid_argument:
      return holds<engine::RevokeRights, engine::RemoveAccessKey, engine::ChangeMembers>(request) ? unknown()
                                                                                                  : error;
    default: return error;
  }
}

}  // namespace peerq::node
