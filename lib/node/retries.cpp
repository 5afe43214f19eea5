#include "node/retries.hpp"

#include <string>

namespace peerq::node {

bool may_change(const Request& request) {
  switch (request.kind) {
    case Kind::outcome:
    case Kind::usage:
    case Kind::cluster:
    case Kind::list_users: return false;
    // What it leased comes again.
    case Kind::receive: return static_cast<const ReceiveRequest&>(request).erase;
    default: return !is_answered_by_state(request.kind);
  }
}

Error told_of_both_tries(const Request& request, Error error) {
  const auto unknown = [&] {
    std::string met(name_of(error.code));
    if (!error.detail.empty()) met.append(" (").append(error.detail).append(")");
    return Error(errc::outcome_unknown,
                 "the first attempt may have taken effect; its retry failed with " + met);
  };
  switch (error.code) {
    case errc::session_expired:
      return request.origin.session.value != 0 && may_change(request) ? unknown() : error;
    // Whoever said this may not have looked for what became of the first.
    case errc::cancelled:
    case errc::closed:
    case errc::limit_exceeded:
    case errc::permission_denied:
    case errc::timeout:
    case errc::no_quorum: return may_change(request) ? unknown() : error;
    // Nor has a shard that has stopped. A session goes on without that one, and has to know.
    case errc::corrupt:
    case errc::version_mismatch:
      return may_change(request) && request.kind != Kind::session ? unknown() : error;
    // It is gone, as it was asked for.
    case errc::queue_deleted:
    case errc::queue_not_found: return request.kind == Kind::delete_queue ? Error() : error;
    case errc::user_not_found: return request.kind == Kind::remove_user ? Error() : error;
    case errc::queue_exists:
    case errc::user_exists: return unknown();
    // The repeat was refused by its guard (catalog_guard.hpp), or by a server that has none.
    case errc::in_use:
    case errc::not_supported: return has_change_id(request) ? unknown() : error;
    // There is nothing left to be revoked, or the peer has left.
    case errc::invalid_argument:
      return request.kind == Kind::revoke_rights || request.kind == Kind::change_members ? unknown() : error;
    default: return error;
  }
}

}  // namespace peerq::node
