#pragma once
// Upgrades a cluster of three processes peer by peer, as docs/manual/node/upgrading.md describes it, while a
// client of each version keeps it busy. If the release allows that, the cluster is then rolled back to it.
//
// These differences are expected while older servers or peers run:
// - A client's `readiness`, `metrics` and `confirm_clock` need 0.3.0, but only at its own server or at the
//   host of its directory.
// - With a server or leader before 0.4.0, `wait_for_room` asks again every 100 ms, and waiting transactions
//   keep no order. Waiting, and the retry that uses no attempt, then require that the transaction has no
//   publish, and that each of its queues with a limit had the policy `block` when its handle was opened.
// - `wait_until_empty` and `drain` work with a leader before 0.4.0, but one that has just been cut off can
//   report an outdated state.
// - A client does not coalesce its sends to a server before 0.4.0. Coalesced calls count as one request in
//   the server's metrics until both run 0.5.0.
// - Until all peers run 0.4.0, a full source on another shard can hold up a bulk retry's other sources on
//   other shards.
// - Until all peers run 0.3.0, they report different SQS SequenceNumbers for a message that has been redriven
//   or is in a spread queue.
// - Releases before 0.3.0 refuse root as the host of another user's directory.
// - A peer of the first 0.1.0 release can abort when a peer stops or the leader changes during a receive. It
//   can also stop a shard with a false `corrupt` while it sends a snapshot, if a deduplication id or group
//   name of one byte is the start of another, such as `1` and `10`.

#include <atomic>
#include <cstdint>

#include "stage.hpp"

namespace peerq::upgrade {

struct Counts {
  std::uint64_t upgraded_peers = 0;
  std::uint64_t rolled_back_peers = 0;
  /// Those of `KeyedLoad`.
  std::uint64_t keyed_messages = 0;
  /// Installed from a leader of the other version.
  std::uint64_t snapshots = 0;
  /// How often all three peers were found to have the same state digest at the same entry.
  std::uint64_t digest_checks = 0;
  /// Restarts of peers of the first release after its known abort (`SupervisedPeer`).
  std::atomic<std::uint64_t> released_aborts = 0;
  std::uint64_t calls = 0;
  /// Queue changes and revokes that were made again after `outcome_unknown`.
  std::uint64_t repeated = 0;
  std::uint64_t failed = 0;
  std::uint64_t lost = 0;
  std::uint64_t duplicates = 0;
  std::uint64_t reordered = 0;
  /// While a queue was being spread, or afterwards (growth.hpp).
  std::uint64_t longest_send_ms = 0;

  std::uint64_t violations() const noexcept { return failed + lost + duplicates + reordered; }
};

/// Adds to `counts`. Throws when a process fails, peers disagree, or a step does not finish. `seed` decides
/// the order of the peers.
void run_rolling_upgrade(const Stage& stage, const Version& released, const Version& current,
                         std::uint64_t seed, Counts& counts);

}  // namespace peerq::upgrade
