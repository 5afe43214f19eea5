#pragma once
// Turns the engine's replies into results for callers.

#include <string>

#include "call/request.hpp"

namespace peerq::node {

/// The error for a reply with this code and detail. Sessions store replies, so the engine's details are
/// replicated state that every version must produce byte for byte. An unknown detail is passed on unchanged.
Error explain_reply(errc code, const std::string& detail);

/// The result of a request whose `reply` is set.
Error result_of_reply(const Request& request);

/// Whether a finished command reached the engine, which may have refused it.
inline bool was_applied(const Request& request) noexcept {
  return request.error == errc::ok || request.reply.code != errc::ok;
}

}  // namespace peerq::node
