#pragma once
// Peers that write garbage to their shared memory. A well-behaved peer of the same listener must be
// unaffected.

#include <cstdint>
#include <map>
#include <string>

#include "peerq/base/errc.hpp"

namespace peerq::test {

struct HostilePeersOptions {
  std::uint64_t rounds = 1'000;
  std::uint64_t seed = 1;
};

struct HostilePeersResult {
  std::uint64_t rounds = 0;
  /// How the connections ended.
  std::map<errc, std::uint64_t> ends;
  std::uint64_t violations = 0;
  std::string first_violation;
};

HostilePeersResult run_hostile_peers(const HostilePeersOptions& options);

}  // namespace peerq::test
