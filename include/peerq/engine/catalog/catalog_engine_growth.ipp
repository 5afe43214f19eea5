#pragma once
// CatalogEngine: spreading a queue that exists, and giving it more parts (S86).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/engine/catalog/layout_changes.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

inline Error cannot_spread(const QueueConfig& queue, errc code, const std::string& why) {
  return {code, "queue " + in_quotes(queue.name) + " cannot be spread: " + why};
}

/// The new parts of a queue.
struct Growth {
  /// 0 if the queue has as many as it is to have.
  std::size_t added = 0;
  /// The only part hands all partitions over, because it is in the root or compares ids across groups.
  bool replaces = false;
  bool changes_scope = false;
};

/// `available`: over how many shards the cluster spreads a queue.
inline Result<Growth> plan_growth(const SpreadQueue& command, const QueueConfig& queue,
                                  std::size_t available) {
  if (queue.options.durability != Durability::sync)
    return cannot_spread(queue, errc::not_supported, "its durability is not sync");
  if (queue.options.deduplication_mode != DeduplicationMode::window) {
    return cannot_spread(queue, errc::not_supported,
                         "with its `deduplication_mode`, the ids of waiting messages cannot move to other "
                         "shards; create a new queue with `placement` spread");
  }
  const PartLayout layout = layout_of(queue);
  const std::size_t now = queue.shards.empty() ? 0 : layout.active_count();
  Growth growth;
  growth.changes_scope =
      command.options.deduplicate_by_group && queue.options.deduplication_scope != DeduplicationScope::group;
  growth.replaces = now == 0 || growth.changes_scope;
  if (growth.changes_scope && now > 1) {
    return cannot_spread(queue, errc::invalid_argument,
                         "its `deduplication_scope` cannot change, because it is on several shards already");
  }
  const bool began_shared = queue.shards.empty() || queue.spreading.part_block != QueueId();
  const std::size_t parts_max = began_shared ? limits::spread_later_shards_max + 1 : limits::partitions_max;
  const std::size_t kept = growth.replaces ? 0 : now;
  const std::size_t most =
      std::min({kept + parts_max - layout.parts(), finest_partitions(layout.owners.size()),
                std::max(available - std::min(available, now - kept), kept)});
  const std::size_t wanted = command.options.shards != 0 ? command.options.shards : most;
  if (wanted < now && command.options.shards != 0) {
    return cannot_spread(queue, errc::invalid_argument,
                         "it is on " + std::to_string(now) + " shards, and never gets fewer");
  }
  if (wanted > most || wanted == 0) {
    const bool has_own_limit = most < available - std::min(available, now - kept);
    return cannot_spread(
        queue, errc::limit_exceeded,
        "it can have at most " + std::to_string(most) + " shards" +
            (has_own_limit ? "" : "; add peers, or raise `replicas_per_peer` with `configure_shards`"));
  }
  growth.added = wanted - kept;
  const bool compares_across_groups =
      queue.options.deduplication_scope != DeduplicationScope::group && !growth.changes_scope;
  const bool needs_groups =
      queue.options.type == QueueType::fifo || (queue.options.content_based_deduplication && now <= 1);
  if (needs_groups && compares_across_groups && wanted > 1) {
    return cannot_spread(queue, errc::invalid_argument,
                         "on several shards it can compare deduplication ids only within a group; "
                         "allow that with `deduplicate_by_group`, or set `shards` to 1");
  }
  return growth;
}

}  // namespace detail

/// Succeeds without a change if the queue has these shards, or is getting them.
template <Tables T>
void CatalogEngine<T>::execute(const SpreadQueue& command, Reply& reply) {
  auto row = find_queue(command.name, command.queue, reply);
  if (!row) return;
  QueueConfig& config = row->config;
  if (command.holders.empty())
    return detail::fail(reply, errc::invalid_argument, "no peer can store a shard");
  ShardMap map = shards();
  const std::size_t available = shard_target(map.options, staying_holders(command.holders, members()).size());
  const auto growth = detail::plan_growth(command, config, available);
  if (Error error = !growth              ? growth.error()
                    : growth->added != 0 ? check_may_grow(config)
                                         : Error();
      error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  if (growth->added == 0) return reply_with(*row, reply);
  const std::vector<ShardId> used = config.shards.empty() ? std::vector{data_shard} : config.shards;
  const std::vector<ShardId> added =
      choose_shards(map, command.holders, growth->added, members(), header_.rules(), used);
  if (added.empty() || (added.size() < growth->added && command.options.shards != 0)) {
    return detail::fail(reply, detail::cannot_spread(config, errc::limit_exceeded,
                                                     "too few other shards have a reachable majority"));
  }
  count_parts(std::move(map), added, true);

  Spreading& spreading = config.spreading;
  const PartLayout former = layout_of(config);
  if (!spreading.is_used()) begin_spreading(config);
  if (growth->changes_scope) {
    spreading.queue_scoped_parts = static_cast<std::uint8_t>(config.shards.size());
    config.options.deduplication_scope = DeduplicationScope::group;
  }
  spreading.layouts.push_back(growth->replaces ? replace_parts(former, added.size())
                                               : split_parts(former, added.size()));
  spreading.progress.stage = SpreadStage::creating;
  config.shards.insert(config.shards.end(), added.begin(), added.end());
  config.options.partitions = static_cast<std::uint32_t>(spreading.layouts.back().owners.size());
  ++config.version;
  save_queue(*row);
  reply_with(*row, reply);
}

template <Tables T>
Error CatalogEngine<T>::check_may_grow(const QueueConfig& queue) const {
  if (const SpreadStage stage = queue.spreading.progress.stage; stage != SpreadStage::complete) {
    return detail::cannot_spread(queue, errc::in_use,
                                 "it is still being spread, in the stage " + std::string(name_of(stage)));
  }
  if (const auto source = first_source(queue.id, QueueId{0})) {
    const std::string name = in_quotes(find(*source).value_or(QueueConfig{}).name);
    return detail::cannot_spread(queue, errc::in_use, "it is the dead-letter queue of " + name);
  }
  if (!queue.topic.subscribed_to.empty()) {
    const std::string name = in_quotes(require_linked(queue.topic.subscribed_to.front()).config.name);
    return detail::cannot_spread(queue, errc::in_use,
                                 "it is a subscriber, and must stay beside topic " + name);
  }
  if (queue.shards.size() <= 1 || queue.spreading.is_used()) return {};
  const TextKey last{"\x7f"};
  TextKey name;
  while (const auto found = tables_->template first<CatalogQueueRow>(name, last)) {
    name.text = found->key.text + '\0';
    const QueueConfig& other = found->row.config;
    if (other.id != queue.id && is_beside(other, queue))
      return detail::cannot_spread(queue, errc::in_use, "it must stay beside " + in_quotes(other.name));
  }
  return {};
}

/// Records generation 0. The queue leaves its family, whose other queues do not get its new shards.
template <Tables T>
void CatalogEngine<T>::begin_spreading(QueueConfig& queue) {
  const bool is_shared = queue.shards.empty();
  PartLayout first = layout_of(queue);
  queue.spreading.layouts.push_back(std::move(first));
  CatalogCountersRow totals = counters_.load();
  queue.family = take_queue_id(totals.next_queue, is_shared);
  counters_.save(totals);
  if (!is_shared) return;
  queue.spreading.part_block = queue.family;
  queue.shards = {data_shard};
  queue.options.placement = QueuePlacement::spread;
}

/// A stage ends only when all parts have its configuration. A step of a former leader is ignored.
template <Tables T>
void CatalogEngine<T>::execute(const AdvanceSpreading& command, Reply& reply) {
  auto row = find_by_id(command.queue);
  if (!row || !row->config.spreading.is_used() || row->config.spreading.generation() != command.generation)
    return;
  SpreadProgress& progress = row->config.spreading.progress;
  const SpreadStage stage = command.progress.stage;
  const bool is_next = static_cast<unsigned>(stage) == static_cast<unsigned>(progress.stage) + 1;
  if (is_next ? row->confirmed < row->config.version : stage != progress.stage)
    return reply_with(*row, reply);
  progress.stage = stage;
  progress.messages_left = command.progress.messages_left;
  progress.groups_left = command.progress.groups_left;
  if (is_next && stage == SpreadStage::draining) progress.marks = command.progress.marks;
  if (is_next) ++row->config.version;
  save_queue(*row);
  reply_with(*row, reply);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
