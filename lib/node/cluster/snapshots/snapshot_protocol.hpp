#pragma once
// This folder transfers a snapshot to a follower that needs entries that the leader has trimmed, and rebuilds
// a corrupt shard from such a snapshot (docs/contributing/replication.md, snapshots). The leader's shard
// keeps running meanwhile. `RaftDriver` calls the sender, the receiver and `ShardRepair`; `ClusterManager`
// and `ReplicaManager` call `Quarantine`. All of them run on a shard's strand, and offload the reading and
// storing of chunks and the copying of files to the executor's lanes.
//
//   leader    offer ------------------------------>  follower
//             <----------- request 0, request 1, ...
//             chunk 0, chunk 1, ... ------------->   stores the chunks in staging tables
//             an empty chunk (the end) ---------->   names the snapshot in its log, then installs it
//
// Neither side blocks for an answer. If a message is lost, the transfer stalls. The leader then repeats its
// offer, and the follower requests the chunks that it lacks. For this purpose the leader keeps each sent
// chunk until the follower has stored it. Each side holds a few MiB at most.
//
// The follower requests each chunk. That bounds the memory, paces the transfer to the follower's disk, and
// needs no timer on the follower. A new term ends the transfer on both sides, and a restarted follower starts
// over. While the follower installs the snapshot, its shard applies nothing and starts no checkpoint.

#include <chrono>
#include <cstdint>
#include <limits>

namespace peerq::node {

/// After this long without progress, the leader assumes that a message was lost, and repeats its offer.
inline constexpr auto snapshot_silence_max = std::chrono::seconds(1);

/// An empty chunk with this number tells the follower that the transfer cannot be continued.
inline constexpr std::uint64_t snapshot_abandoned = std::numeric_limits<std::uint64_t>::max();

}  // namespace peerq::node
