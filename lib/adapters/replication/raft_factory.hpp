#pragma once
// What the rest of the library needs of Raft. A build with PEERQ_WITH_CLUSTER=OFF has only
// disabled/raft_factory.cpp behind it.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/consensus.hpp"
#include "peerq/port/log.hpp"

namespace peerq::replication {

struct RaftOptions {
  ShardId shard;
  PeerId self;
  /// Seeds the election timer; must differ between peers.
  std::uint32_t seed = 1;
  /// At least five heartbeat intervals.
  Milliseconds election_timeout{300};
  /// How many bytes of records a message carries; one record always fits.
  std::size_t message_bytes_max = std::size_t{1024} * 1024;
  /// Records kept for peers that are a little behind; those that are not durable yet come on top.
  std::size_t cache_bytes_max = std::size_t{16} * 1024 * 1024;
  /// Followers hear at once what is committed, at one more message each; else with the next heartbeat.
  bool announces_commits = false;
  /// The last entry in the shard's tables at open. It is committed, whether or not a leader says so again.
  LogIndex applied = {};
  /// If set, it returns this group's share of a cache that several groups divide. The records beyond it, up
  /// to `cache_bytes_max`, are kept only in the log.
  std::function<std::size_t()> cache_share = nullptr;
};

struct OpenedRaft {
  /// Null if the replica cannot be opened at all.
  std::unique_ptr<port::Consensus> replica;
  /// If set beside a replica, a record of the log is corrupt and the replica is only there to be rebuilt.
  Error error;
};

/// Checks that this build has Raft, and that the libraft which the process has loaded is supported.
/// **Errors** not_supported, version_mismatch.
Result<void> check_raft();

/// Continues from what the log holds, and blocks on reading it. `update` gets the replica's first actions.
OpenedRaft open_raft(port::Log& log, const RaftOptions& options, SteadyTime now,
                     port::ReplicatorUpdate& update);

}  // namespace peerq::replication
