#pragma once
// The calls with which a backup reads a store from the leader of its shard (docs/contributing/sharding.md).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <vector>

#include "peerq/port/store_copy.hpp"

namespace peerq::port {

/// The values are bytes of the wire protocol. Every step can be repeated.
enum class BackupStep : std::uint8_t {
  pause,        ///< Begins a backup, and stops the messages that move from this store to other shards.
  pin,          ///< Pins the store, with everything that it has acknowledged.
  resume,       ///< Ends the pause. It succeeds only if this peer has led the shard since `pause`.
  read,         ///< `PinnedStore::read`
  release_log,  ///< `PinnedStore::release_log`
  poll,         ///< `PinnedStore::poll`
  end
};

struct BackupAsk {
  BackupStep step = BackupStep::pause;
  /// A spread shard; 0 = the root.
  ShardId shard = {};
  /// Names the backup. The caller chooses it at random.
  std::uint64_t ticket = 0;
  /// For `read`.
  StoreFile file = StoreFile::log;
  std::uint64_t offset = 0;
};

struct BackupAnswer {
  /// `pause` and `resume`: when the pause began, by the leader's clock. Different times reveal a gap.
  std::int64_t paused_at_ns = 0;
  /// `pause` of the root: the spread shards.
  std::vector<ShardId> shards = {};
  /// `pin`.
  PinnedFiles files = {};
  /// `read`.
  SharedBytes block = {};
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
