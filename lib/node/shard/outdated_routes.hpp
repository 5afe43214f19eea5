#pragma once
// Recognises a request with an outdated route. Its router did not yet know that the target part of the queue
// has handed partitions over to new parts (S86).

#include "node/call/request.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

inline bool is_outdated(const engine::QueueConfig* part, const Request& request) noexcept {
  return part != nullptr && part->role.generation > request.generation;
}

inline bool is_outdated(port::QueueMachine& shard, const ReceiveRequest& receive) {
  bool found = false;
  receive.visit_queues([&](QueueId queue) { found = found || is_outdated(shard.config(queue), receive); });
  return found;
}

}  // namespace peerq::node
