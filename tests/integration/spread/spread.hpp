#pragma once
// What the tests of spread queues share.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "integration/support/queues.hpp"
#include "peerq/queue_service.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

inline QueueOptions spread_over(std::uint32_t partitions, QueueOptions options = {}) {
  options.placement = QueuePlacement::spread;
  options.partitions = partitions;
  return options;
}

inline QueueOptions spread_fifo(std::uint32_t partitions, QueueOptions options = {}) {
  options.type = QueueType::fifo;
  options.deduplication_scope = DeduplicationScope::group;
  return spread_over(partitions, options);
}

/// Lists the queue in small pages, so that cursors pass through all its parts.
inline std::multiset<std::string> listed_bodies(const Queue& queue) {
  std::multiset<std::string> bodies;
  for (std::optional<std::uint64_t> after = 0; after;) {
    const ListPage page = queue.list({.after = *after, .max_messages = 3}).value();
    for (const MessageSummary& message : page.messages) bodies.insert(message.body);
    after = page.next;
    REQUIRE(bodies.size() <= 1'000);
  }
  return bodies;
}

inline std::multiset<std::string> numbers_below(int count) {
  std::multiset<std::string> bodies;
  for (int i = 0; i < count; ++i) bodies.insert(std::to_string(i));
  return bodies;
}

/// "0" to `count - 1`, each in the group of that name.
inline std::vector<Message> one_per_group(int count) {
  std::vector<Message> messages;
  for (int i = 0; i < count; ++i) messages.push_back({std::to_string(i), {.group_id = std::to_string(i)}});
  return messages;
}

/// Sends the batch, all of which must be stored.
inline std::vector<MessageId> send_all(const Queue& queue, const std::vector<Message>& messages) {
  std::vector<MessageId> ids;
  const auto results = queue.send_each(messages).value();
  for (const auto& sent : results) ids.push_back(sent.value().id);
  return ids;
}

/// The incarnation in a message's id is that of its part.
inline std::size_t parts_among(const std::vector<MessageId>& ids) {
  std::set<QueueId> parts;
  for (const MessageId& id : ids) parts.insert(id.incarnation);
  return parts.size();
}

inline std::ptrdiff_t replicas_on(const ClusterStatus& status, std::uint64_t peer) {
  return std::ranges::count_if(status.shards, [peer](const ShardSummary& shard) {
    return std::ranges::contains(shard.replicas, peer, &ReplicaSummary::peer);
  });
}

}  // namespace peerq::test
