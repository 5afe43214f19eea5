#pragma once
// The `ChangeCondition::expected_version` of a `Subscribe` that is derived from the stored subjects (S100).

#include <cstdint>
#include <string>

#include "peerq/engine/commands/partition.hpp"
#include "peerq/engine/commands/topic_role.hpp"

namespace peerq::node {

/// A hash of the subjects, which is never 0. `subscriber` is null for a queue that is not subscribed. The
/// topic's own version would also change with each other subscriber.
inline std::uint64_t subjects_version(const engine::Subscriber* subscriber) {
  if (subscriber == nullptr) return 2;
  std::string all;
  for (const std::string& prefix : subscriber->filter.prefixes) all.append(prefix).push_back('\0');
  return engine::partition_hash(as_bytes(all)) | 1U;
}

}  // namespace peerq::node
