#pragma once
// Where callers, servers and other peers enter the `ExceptionGuard`.

#include <memory>

#include "call/service.hpp"

namespace peerq::node {

/// Calls `inner` inside the guard of its environment. After a failure every call ends with node_failed, and
/// `shut` discards the node. The result is also a `port::PeerListener`, which passes peer messages on if
/// `inner` is one. Returns `inner` itself if it has no guard.
std::shared_ptr<Service> make_guarded_service(std::shared_ptr<Service> inner);

}  // namespace peerq::node
