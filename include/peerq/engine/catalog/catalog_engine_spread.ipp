#pragma once
// CatalogEngine: the shards of spread queues (S84).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Decides on the shards of a new queue, and adds to `map` those that do not exist yet.
template <Tables T>
Error CatalogEngine<T>::place(const CreateQueue& command, ShardMap& map, QueueConfig& config) const {
  const QueueOptions& options = command.options;
  // A FIFO queue that compares deduplication ids across groups must see all its messages in one place.
  const bool can_split =
      options.type != QueueType::fifo || options.deduplication_scope == DeduplicationScope::group;
  if (options.beside.empty()) {
    if (command.holders.empty()) return {};
    if (!can_split && options.partitions > 1 && options.placement == QueuePlacement::spread) {
      return {errc::invalid_argument,
              "a spread FIFO queue with several partitions needs `deduplication_scope` group"};
    }
    config.shards =
        choose_shards(map, command.holders, can_split ? options.partitions : 1, members(), header_.rules());
    return {};
  }
  const auto refuse = [&options](errc code, const std::string& why) {
    return Error(code, "`beside` names queue " + in_quotes(options.beside) + ", which " + why);
  };
  const auto other = find(options.beside);
  if (!other) return refuse(errc::invalid_argument, "does not exist; create it first");
  const bool is_other_spread = !other->shards.empty();
  if (other->options.durability != Durability::sync)
    return refuse(errc::invalid_argument, "does not have durability sync");
  if (options.placement == (is_other_spread ? QueuePlacement::shared : QueuePlacement::spread))
    return refuse(errc::invalid_argument, "has another placement; leave `placement` unset");
  if (!is_other_spread) return {};
  if (other->spreading.is_used())
    return refuse(errc::invalid_argument, "was spread after its creation, and can have no queue beside it");
  if (other->options.partitions != options.partitions) {
    return refuse(errc::invalid_argument, "has " + std::to_string(other->options.partitions) +
                                              " partitions; both queues must have the same number");
  }
  if (other->shards.size() > 1 && !can_split)
    return refuse(errc::invalid_argument,
                  "is on several shards; a FIFO queue needs `deduplication_scope` group");
  config.shards = other->shards;
  config.family = other->family;
  return {};
}

/// Stores `map`, with a queue counted on the shards of these parts.
template <Tables T>
void CatalogEngine<T>::count_parts(ShardMap map, const std::vector<ShardId>& parts, bool is_added) {
  if (parts.empty()) return;
  for (const ShardId id : parts) {
    if (!is_spread(id)) continue;
    ShardPlace* const shard = map.find(id);
    if (shard == nullptr) throw TablesFailure{Error(errc::corrupt, "the catalog refers to a missing shard")};
    if (is_added) {
      ++shard->queues;
    } else {
      --shard->queues;
    }
  }
  save_shards(std::move(map));
}

template <Tables T>
void CatalogEngine<T>::save_shards(ShardMap map) {
  CatalogCountersRow totals = counters_.load();
  totals.shards = std::move(map);
  counters_.save(totals);
  effects_->shards = true;
}

template <Tables T>
void CatalogEngine<T>::execute(const ChangeShards& command, Reply& reply) {
  ShardMap map = shards();
  if (Error error = apply_change(command, map); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  save_shards(std::move(map));
  if (command.verb == ShardVerb::gather || command.verb == ShardVerb::recover)
    unconfirm_spread_queues(command, reply);
}

/// Shards that were gathered or recovered may be empty, or older or newer than the catalog, so they are
/// configured again. A shard ignores a version that is not above its own, so the versions skip any that were
/// lost.
template <Tables T>
void CatalogEngine<T>::unconfirm_spread_queues(const ChangeShards& command, Reply& reply) {
  const bool is_for_all = command.verb == ShardVerb::gather;
  constexpr std::uint64_t versions_skipped = std::uint64_t{1} << 32;
  const TextKey last{"\x7f"};
  TextKey name;
  while (auto found = tables_->template first<CatalogQueueRow>(name, last)) {
    name.text = found->key.text + '\0';
    const auto& parts = found->row.config.shards;
    if (is_for_all ? parts.empty() : std::ranges::count(parts, command.shard) == 0) continue;
    found->row.config.version += versions_skipped;
    found->row.confirmed = 0;
    save_queue(found->row);
    if (!is_for_all) reply.to_configure.push_back({std::move(found->row.config), false});
  }
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
