#include "reachability.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace peerq::partition {

Reachability::Reachability(const Network& network, const ShardLayout& layout, Hosts running, Host client)
    : network_(network),
      layout_(layout),
      running_(std::move(running)),
      client_(client),
      in_use_(network.connections_of(client)) {
  if (reaches_root())
    std::erase_if(in_use_, [&](Host server) { return !reaches_through(server, layout.root_voters); });
}

bool Reachability::reaches_spread(std::uint32_t shard) const {
  const Hosts& replicas = layout_.spread.at(shard);
  return reaches_through_any(replicas) &&
         std::ranges::all_of(in_use_, [&](Host server) { return reaches_through(server, replicas); });
}

bool Reachability::can_talk(Host one, Host other) const {
  const auto runs = [this](Host host) { return host == client_ || running_.contains(host); };
  return runs(one) && runs(other) && network_.are_linked(one, other);
}

bool Reachability::reaches_through(Host server, const Hosts& replicas) const {
  const auto can_lead = [&](Host replica) {
    return 2 * std::ranges::count_if(replicas, [&](Host other) { return can_talk(replica, other); }) >
           std::ssize(replicas);
  };
  return can_talk(client_, server) &&
         std::ranges::any_of(replicas, [&](Host one) { return can_talk(server, one) && can_lead(one); });
}

bool Reachability::reaches_through_any(const Hosts& replicas) const {
  return std::ranges::any_of(running_, [&](Host server) { return reaches_through(server, replicas); });
}

}  // namespace peerq::partition
