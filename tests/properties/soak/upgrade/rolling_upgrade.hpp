#pragma once
// Upgrades a cluster of three processes peer by peer, as docs/manual/node/upgrading.md describes it, while a
// client of each version keeps it busy. The cluster is then rolled back to the release.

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
