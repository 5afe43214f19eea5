#pragma once
// Turns the engine's replies into results for callers.

#include <string>

#include "call/request.hpp"

namespace peerq::node {

/// Returns the error that a caller sees for a reply with this code and detail. The engine's own wording
/// must not change: sessions store replies as replicated state, so every version must produce the same
/// detail byte for byte. This function therefore rewords the detail afterwards. An unknown detail is passed
/// on unchanged.
Error explain_reply(errc code, const std::string& detail);

/// Returns the result of a request whose `reply` is set.
Error result_of_reply(const Request& request);

/// Returns whether the request has succeeded and has no session. Such a request needs no check by
/// `result_of_reply`, because only a session can return a reply that was stored for a different request.
inline bool is_plain_success(const Request& request) noexcept {
  return request.reply.code == errc::ok && request.origin.session.value == 0;
}

/// Returns whether a finished command reached the engine. A command that the engine refused counts too.
inline bool was_applied(const Request& request) noexcept {
  return request.error == errc::ok || request.reply.code != errc::ok;
}

}  // namespace peerq::node
