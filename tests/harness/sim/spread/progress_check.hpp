#pragma once
// Checks during the faults of a simulated cluster that the shards which they have spared keep working (S85).

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/spread/shard_faults.hpp"

namespace peerq::test {

/// Violations go to the world, and the sends to its history.
class ProgressCheck {
 public:
  /// `number` is its process number in the history.
  ProgressCheck(ClusterWorld& world, const ShardWatch& watch, const ShardHolders& holders,
                std::uint32_t number)
      : world_(world), watch_(watch), holders_(holders), number_(number) {}

  /// Sends through one of the `spared` peers to each part of the queue "work" whose shard has a majority
  /// among them, as has that of a part which forwards to it (S86). Does nothing unless they are a majority of
  /// the root. No fault is repaired meanwhile.
  void run(const std::vector<std::size_t>& spared);

 private:
  bool is_route_spared(const std::vector<std::size_t>& spared, const std::string& group) const;
  Error send(std::size_t peer, const std::string& group);

  ClusterWorld& world_;
  const ShardWatch& watch_;
  const ShardHolders& holders_;
  const std::uint32_t number_;
  std::uint64_t sends_ = 0;
};

}  // namespace peerq::test
