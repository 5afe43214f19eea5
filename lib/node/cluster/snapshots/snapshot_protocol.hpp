#pragma once
// How a follower that lacks trimmed entries gets a snapshot while the shard keeps running
// (docs/internals/replication.md, snapshots).
//
//   leader    offer ------------------------------>  follower
//             <------------- wanted 0, wanted 1, ...
//             chunk 0, chunk 1, ... ------------->   stored in staging tables
//             an empty chunk -------------------->   complete: the log names it, then it replaces the state
//
// Nothing waits for an answer. A loss shows as silence: the leader then offers again, and the follower asks
// for what it lacks. The leader keeps every chunk that the follower may still lack. Each side holds a few MiB
// at most.
//
// Requesting each chunk bounds the memory, matches the follower's disk, and needs no timer on the follower. A
// new term ends the transfer on both sides, and a restarted follower starts over. While the follower installs
// the snapshot, its shard applies nothing and starts no checkpoint.

#include <chrono>
#include <cstdint>
#include <limits>

namespace peerq::node {

/// After this long without progress, something was lost.
inline constexpr auto snapshot_silence_max = std::chrono::seconds(1);

/// The number of an empty chunk that says that the snapshot cannot be continued.
inline constexpr std::uint64_t snapshot_abandoned = std::numeric_limits<std::uint64_t>::max();

}  // namespace peerq::node
