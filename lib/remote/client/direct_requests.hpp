#pragma once
// Prepares the request of a direct call (own_node.hpp) for another attempt, after a node has worked on it.

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// Call it before a node gets the request.
void save_address(PendingCall& call);
/// Undoes the node's routing and clears its result, so that the request can be sent to any host.
void restore_address(PendingCall& call);
/// Clears what a node has recorded in the request, so that a node can admit it. An earlier node must have
/// released its store, or have finished the request in the ordinary way.
void renew_for_node(PendingCall& call);

/// Returns whether the request, or one of its items, has failed because the node has.
bool reports_node_failure(const node::Request& request);
/// Returns whether the next host may give the call a better result than its node, which is ending.
bool was_interrupted(const PendingCall& call, SteadyTime now);
/// Returns whether a closing node has ended the call before it could take effect.
bool was_refused_by_close(const PendingCall& call);
/// Returns whether the call is direct, and may add messages or a schedule to a `memory` queue.
bool may_fill_memory_queue(const PendingCall& call);

}  // namespace peerq::remote
