#pragma once
// Peers that write anything into the memory they share, while an honest one at the same listener must not
// notice.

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
