#pragma once
// The rules for retrying a call whose answer was lost. Such a call is retried by a client, or by a peer that
// forwarded the call and has since become the leader.

#include "call/request.hpp"

namespace peerq::node {

/// Returns whether the call can change something. If such a call is not answered, its outcome is unknown.
bool may_change(const Request& request);

/// Returns whether closing the node must wait for the request. That is the case for a change that the
/// application in this process still waits for (S93). The calls of clients and other peers do not count,
/// because their senders retry them at another peer.
bool is_owed_at_close(const Request& request);

/// Returns whether the request is a change of the catalog that could revert a later change if it were applied
/// twice. For example, the retry of a grant could restore a right that was revoked after the first attempt.
bool can_undo_later_change(const Request& request);

bool is_peer_removal(const Request& request);

/// Returns whether the leader treats a retry of the request differently from a first attempt. Such a retry
/// must set `ChangeCondition::repeated`.
bool is_marked_when_repeated(const Request& request);

/// Returns whether the request gets a random `ChangeCondition::change_id` when it is sent to a server, so
/// that the leader can recognise a duplicate.
bool has_change_id(const Request& request);

/// Returns the result to report to the caller, given that the first attempt went unanswered and the retry
/// ended with `error`. The result is not always `error`, because the first attempt may have taken effect, and
/// may even have caused the error (S57).
Error result_of_both_attempts(const Request& request, Error error);

/// Returns whether a call has failed only because no server or leader could answer it. The other retryable
/// errors report that a limit is reached.
inline bool is_outage(const Error& error) noexcept {
  return error.is_retryable() && error != errc::queue_full && error != errc::storage_full &&
         error != errc::limit_exceeded && error != errc::slow_consumer;
}

/// Returns whether the error says only that no leader answered in time. That is any outage (`is_outage`)
/// except a client's failure to connect or to log in.
inline bool is_unanswered(const Error& error) noexcept {
  return is_outage(error) && error != errc::unreachable && error != errc::auth_busy;
}

}  // namespace peerq::node
