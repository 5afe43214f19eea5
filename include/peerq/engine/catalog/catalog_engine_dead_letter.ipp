#pragma once
// CatalogEngine: which queue may dead-letter into which (S11).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <utility>

#include "peerq/engine/catalog/catalog_engine.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Resolves and checks the `dead_letter_queue` of a queue, whose id is 0 if it is not created yet.
template <Tables T>
typename CatalogEngine<T>::DeadLetterTarget CatalogEngine<T>::check_dead_letter(
    const QueueConfig& queue) const {
  const QueueId source = queue.id;
  const QueueOptions& options = queue.options;
  const std::string& wanted = options.dead_letter_queue;
  const auto refuse = [&](errc code, std::string why) {
    return DeadLetterTarget{{code, "`dead_letter_queue` \"" + wanted + "\" " + std::move(why)}, {}, false};
  };
  if (wanted.empty()) return {};
  if (wanted == queue.name) return refuse(errc::invalid_argument, "must not be the queue itself");
  const auto row = tables_->template find<CatalogQueueRow>(TextKey{wanted});
  if (!row) {
    const bool fits = source.value == 0 || longest_source_chain(source, 0) < limits::dead_letter_chain_max;
    if (fits) return {{}, {}, true};
    return refuse(errc::invalid_argument, "would make a chain of more than 8 dead-letter queues");
  }
  if (row->config.topic.is_topic) return refuse(errc::invalid_argument, "is a topic, but must be a queue");
  using peerq::detail::shown_option;
  const QueueOptions& target = row->config.options;
  if (target.type != options.type) {
    return refuse(errc::invalid_argument, "is a " + shown_option("type", target) + " queue, but must be " +
                                              shown_option("type", options) + " like its source");
  }
  if (target.durability > options.durability) {
    return refuse(errc::invalid_argument, "is less durable (" + shown_option("durability", target) +
                                              ") than its source (" + shown_option("durability", options) +
                                              ")");
  }
  // Each part sends its dead letters to one part, and a group must stay in the part that its id selects.
  if (row->config.shards.size() > 1 && !is_beside(row->config, queue)) {
    return refuse(errc::invalid_argument,
                  "is on several shards; create the queue beside it, or use one with a single partition");
  }
  if (Error error = check_chain(source, *row); error.code != errc::ok)
    return refuse(error.code, error.detail);
  return {{}, row->config.id, false};
}

/// Checks that linking `source` to `target` makes no cycle and no chain of more than 8 hops.
template <Tables T>
Error CatalogEngine<T>::check_chain(QueueId source, const CatalogQueueRow& target) const {
  std::size_t hops = 1;
  QueueId next = target.config.dead_letter;
  if (target.config.id == source) return {errc::invalid_argument, "would make a cycle of dead-letter queues"};
  while (next.value != 0) {
    if (next == source) return {errc::invalid_argument, "would make a cycle of dead-letter queues"};
    if (++hops > limits::dead_letter_chain_max) break;
    const auto row = find_by_id(next);
    if (!row) throw TablesFailure{Error(errc::corrupt, "the catalog refers to a missing dead-letter queue")};
    next = row->config.dead_letter;
  }
  if (source.value != 0) hops += longest_source_chain(source, 0);
  if (hops > limits::dead_letter_chain_max)
    return {errc::invalid_argument, "would make a chain of more than 8 dead-letter queues"};
  return {};
}

/// Adds the length of the longest chain of sources that ends in this queue to `hops`. Stops counting at the
/// limit.
template <Tables T>
std::size_t CatalogEngine<T>::longest_source_chain(QueueId queue, std::size_t hops) const {
  std::size_t most = hops;
  if (hops >= limits::dead_letter_chain_max) return most;
  QueueId after{0};
  while (const auto source = first_source(queue, after)) {
    most = std::max(most, longest_source_chain(*source, hops + 1));
    after = *source;
  }
  return most;
}

/// Returns the id of the dead-letter queue, creating it with default options if it is missing. That of a
/// spread queue is on its first shard.
template <Tables T>
QueueId CatalogEngine<T>::ensure_dead_letter(const DeadLetterTarget& target, const QueueConfig& source,
                                             Reply& reply) {
  if (!target.missing) {
    const auto row = target.queue.value != 0 ? find_by_id(target.queue) : std::nullopt;
    if (row && row->confirmed < row->config.version) reply.to_configure.push_back({row->config, false});
    return target.queue;
  }
  QueueConfig config{.id = {}, .version = 1, .name = source.options.dead_letter_queue, .options = {}};
  config.options.type = source.options.type;
  config.options.durability = source.options.durability;
  config.options.home = source.options.home;
  if (!source.shards.empty() && is_spread(source.shards.front())) config.shards = {source.shards.front()};
  if (source.shards.size() == 1) config.family = source.family;
  count_parts(shards(), config.shards, true);
  const CatalogQueueRow row = insert_queue(std::move(config));
  reply.to_configure.push_back({row.config, false});
  return row.config.id;
}

template <Tables T>
void CatalogEngine<T>::link(QueueId source, QueueId target) {
  tables_->template insert<CatalogSourceRow>({target, source}, CatalogSourceRow{});
  unlinked_through_.erase(target);
}

template <Tables T>
void CatalogEngine<T>::unlink(QueueId source, QueueId target) {
  tables_->template erase<CatalogSourceRow>({target, source});
}

/// The first source of the target with an id greater than `after`.
template <Tables T>
std::optional<QueueId> CatalogEngine<T>::first_source(QueueId target, QueueId after) const {
  const CatalogSourceRow::Key from{target, QueueId{after.value + 1}};
  const auto found = tables_->template first<CatalogSourceRow>(from, {QueueId{target.value + 1}, QueueId{0}});
  if (!found) return std::nullopt;
  return found->key.source;
}

/// Removes the dead-letter queue from the options of up to `max` of its sources, for a forced delete. Returns
/// whether no source is left.
template <Tables T>
bool CatalogEngine<T>::unlink_sources(QueueId target, std::size_t max, Reply& reply) {
  QueueId& after = unlinked_through_[target];
  for (std::size_t unlinked = 0; const auto source = first_source(target, after); ++unlinked) {
    if (unlinked == max) return false;
    after = *source;
    auto row = find_by_id(*source);
    if (!row)
      throw TablesFailure{
          Error(errc::corrupt, "the catalog refers to a missing source of a dead-letter queue")};
    row->config.options.dead_letter_queue.clear();
    row->config.dead_letter = QueueId{0};
    ++row->config.version;
    save_queue(*row);
    unlink(*source, target);
    reply.to_configure.push_back({std::move(row->config), false});
  }
  unlinked_through_.erase(target);
  return true;
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
