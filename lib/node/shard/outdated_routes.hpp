#pragma once
// Recognises a request whose route is outdated. When a queue is spread over more shards, an existing part of
// the queue hands partitions over to new parts, and the old part's *generation* number rises (S86). A request
// that carries a lower generation was routed by a router that did not know of the new parts yet.

#include "call/request.hpp"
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
