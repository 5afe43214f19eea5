#include "node/partitions.hpp"

#include <fmt/format.h>

#include <optional>

#include "peerq/engine/partition.hpp"

namespace peerq::node {

Error check_partitions(const engine::QueueConfig& queue, std::span<const engine::SendItem> items) {
  const std::uint32_t partitions = queue.options.partitions;
  if (partitions == 1) return {};
  std::optional<std::uint32_t> first;
  std::size_t first_place = 0;
  for (std::size_t i = 0; i < items.size(); ++i) {
    const auto partition = engine::partition_of(items[i], partitions);
    if (!partition || partition == first) continue;
    if (first) {
      return {errc::cross_shard, fmt::format("messages {} and {} to queue \"{}\" belong to partitions {} and "
                                             "{}, but an atomic operation must stay in one partition",
                                             first_place, i, queue.name, *first, *partition)};
    }
    first = partition;
    first_place = i;
  }
  return {};
}

}  // namespace peerq::node
