#pragma once
// How a queue's partitions are divided when it gets more parts (S86).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/config.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The layout of the queue's newest generation.
inline PartLayout layout_of(const QueueConfig& queue) {
  if (queue.spreading.is_used()) return queue.spreading.layouts.back();
  PartLayout layout;
  const std::size_t parts = std::max<std::size_t>(queue.shards.size(), 1);
  for (std::size_t partition = 0; partition < queue.options.partitions; ++partition)
    layout.owners.push_back(static_cast<std::uint8_t>(partition % parts));
  return layout;
}

/// The most partitions that keep every key within its former partition.
constexpr std::size_t finest_partitions(std::size_t partitions) noexcept {
  return limits::partitions_max / partitions * partitions;
}

/// The layout in which `added` new parts take all partitions.
inline PartLayout replace_parts(const PartLayout& former, std::size_t added) {
  PartLayout next;
  const std::size_t partitions = added == 1 ? former.owners.size() : finest_partitions(former.owners.size());
  for (std::size_t partition = 0; partition < partitions; ++partition)
    next.owners.push_back(static_cast<std::uint8_t>(former.parts() + partition % added));
  return next;
}

/// The layout in which the largest parts share their partitions with `added` new ones. There must be enough
/// partitions for each part to get one.
inline PartLayout split_parts(const PartLayout& former, std::size_t added) {
  struct Family {
    std::vector<std::size_t> parts;
    std::size_t partitions = 0;
    std::size_t dealt = 0;
  };
  PartLayout next;
  next.owners.resize(finest_partitions(former.owners.size()));
  std::vector<Family> families;
  for (std::size_t part = 0; part < former.parts(); ++part) families.push_back({.parts = {part}});
  for (std::size_t partition = 0; partition < next.owners.size(); ++partition)
    ++families[former.owner_of(partition)].partitions;
  const auto has_smaller_parts = [](const Family& one, const Family& other) {
    return one.partitions * other.parts.size() < other.partitions * one.parts.size();
  };
  for (std::size_t part = former.parts(); part < former.parts() + added; ++part)
    std::ranges::max_element(families, has_smaller_parts)->parts.push_back(part);
  for (std::size_t partition = 0; partition < next.owners.size(); ++partition) {
    Family& family = families[former.owner_of(partition)];
    next.owners[partition] = static_cast<std::uint8_t>(family.parts[family.dealt++ % family.parts.size()]);
  }
  return next;
}

/// The parts and partitions that the queue had before its last generation began.
inline QueueConfig before_last_generation(QueueConfig queue) {
  std::vector<PartLayout>& layouts = queue.spreading.layouts;
  layouts.pop_back();
  queue.shards.resize(layouts.back().parts());
  queue.options.partitions = static_cast<std::uint32_t>(layouts.back().owners.size());
  queue.spreading.progress.stage = SpreadStage::complete;
  if (layouts.size() == 1) layouts.clear();
  return queue;
}

/// For a queue whose `spreading` is used.
inline SpreadStatus spread_status_of(const QueueConfig& queue) {
  const SpreadProgress& progress = queue.spreading.progress;
  return {queue.name, progress.stage,
          static_cast<std::uint32_t>(queue.spreading.layouts.back().active_count()), progress.messages_left,
          progress.groups_left};
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
