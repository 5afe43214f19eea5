#pragma once
// Which shards a client can use during a fault. It is derived from the links and the running processes, never
// from what the servers report.

#include <cstdint>
#include <map>

#include "harness/partition/network.hpp"

namespace peerq::partition {

/// The servers that have the replicas of each shard.
struct ShardLayout {
  Hosts root_voters;
  std::map<std::uint32_t, Hosts> spread;
};

/// One client's view, at one moment.
class Reachability {
 public:
  /// `running` are the servers whose processes run.
  Reachability(const Network& network, const ShardLayout& layout, Hosts running, Host client);

  /// True if any server will do, because a client leaves a server that cannot reach the root.
  bool reaches_root() const { return reaches_through_any(layout_.root_voters); }
  /// A client does not change its server for one spread shard, so that server must reach the shard.
  bool reaches_spread(std::uint32_t shard) const;

 private:
  bool can_talk(Host one, Host other) const;
  /// Whether the server has, or is linked to, a replica that is linked to a majority.
  bool reaches_through(Host server, const Hosts& replicas) const;
  bool reaches_through_any(const Hosts& replicas) const;

  const Network& network_;
  const ShardLayout& layout_;
  const Hosts running_;
  const Host client_;
  /// The servers that the client is connected to, and has no reason to leave or no better one to go to.
  Hosts in_use_;
};

}  // namespace peerq::partition
