#pragma once
// A listing shows the available parts of a queue, and then fails if others are missing.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cstdint>
#include <set>
#include <vector>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

class MissingShards {
 public:
  void add(const std::vector<std::uint32_t>& shards) { shards_.insert(shards.begin(), shards.end()); }

  /// Throws `Failure` if any were added, so that no script takes the listing for complete.
  void check() const {
    if (shards_.empty()) return;
    throw Failure{Error(errc::no_quorum, fmt::format("the listing lacks the parts on unavailable shards: {}",
                                                     fmt::join(shards_, ", ")))};
  }

 private:
  std::set<std::uint32_t> shards_;
};

}  // namespace peerq::tool
