#pragma once
// What the engine keeps of a send while it looks for room in a full queue (S15).

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::engine {
inline namespace v1 {

/// What a send or a transaction asks of a queue.
struct Demand {
  std::uint64_t freed = 0;
  std::uint64_t freed_bytes = 0;
  std::uint64_t count = 0;
  std::uint64_t bytes = 0;
  std::uint8_t lowest = limits::priority_max;
  std::set<std::string> ids = {};
};

/// A walk over the ready messages of a level, for what may be dropped.
struct OldestReady {
  std::uint8_t level = 0;
  /// Without a group: where to look for the next that returned, and the next that is fresh.
  Sequence returned = {};
  Sequence fresh = {};
  std::size_t looks_left = limits::drop_skip_budget;
  /// With a group: where to look for the next first message of a group, and what comes next in those whose
  /// first was found.
  Sequence first = {};
  std::set<Sequence> followers = {};
};

}  // namespace v1
}  // namespace peerq::engine
