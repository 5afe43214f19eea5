#pragma once
// Turns the terse details of queue engine replies into messages for users.

#include <string>

#include "peerq/base/errc.hpp"

namespace peerq::node {

/// The error for a reply with this code and detail. Sessions store replies, so the engine's details are
/// replicated state that every version must produce byte for byte. An unknown detail is passed on unchanged.
Error explain_reply(errc code, const std::string& detail);

}  // namespace peerq::node
