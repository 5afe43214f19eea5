// Inspects a data directory and converts the findings to the API's types.

#include <algorithm>
#include <array>

#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/bootstrap_id.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/shards/inspect_replicas.hpp"
#include "api/node_state.hpp"
#include "os/cancellation.hpp"
#include "peerq/backup.hpp"
#include "peerq/base/encoding.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/queue_counters.hpp"
#include "peerq/cluster.hpp"
#include "peerq/engine/commands/spread_ids.hpp"
#include "repair/progress.hpp"

namespace peerq {

namespace {

constexpr std::array shard_names{"catalog", "data", "interval"};

ShardInspection shown_shard(const std::string& name, const storage::InspectedShard& shard) {
  return {.name = name,
          .first_index = shard.log.first.value,
          .last_index = shard.log.last.value,
          .last_term = shard.log.last_term.value,
          .term = shard.log.hard.term.value,
          .applied_index = shard.state.applied.value,
          .log_bytes = shard.log_bytes,
          .state_bytes = shard.state_bytes};
}

/// Null if the directory has none. While a lost replica is being replaced, only the newer one counts.
const storage::InspectedStore* newest_replica(const storage::InspectedDirectory& directory, ShardId shard) {
  const storage::InspectedStore* newest = nullptr;
  for (const storage::InspectedReplica& replica : directory.replicas) {
    if (replica.name.shard == shard) newest = &replica.store;
  }
  return newest;
}

QueueInspection shown_queue(const storage::InspectedQueue& queue,
                            const storage::InspectedDirectory& directory) {
  const std::vector<ShardId>& shards = queue.config.shards;
  QueueInspection out{.name = queue.config.name,
                      .options = queue.config.options,
                      .paused = queue.config.paused,
                      .parts = std::max(static_cast<std::uint32_t>(shards.size()), 1U)};
  QueueStatistics total;
  const auto count = [&](const engine::QueueRow& counters) {
    detail::add_queue_counters(total, detail::statistics_of(counters));
    ++out.parts_counted;
  };
  if (queue.counters) count(*queue.counters);
  for (std::size_t part = 0; part < shards.size(); ++part) {
    const storage::InspectedStore* const replica = newest_replica(directory, shards[part]);
    const QueueId id = engine::part_id(queue.config, part);
    if (replica != nullptr && replica->parts.contains(id)) count(replica->parts.at(id));
  }
  if (out.parts_counted != 0) out.statistics = total;
  return out;
}

TopicDescription shown_topic(const engine::QueueConfig& config) {
  TopicDescription out{.name = config.name,
                       .type = config.options.type,
                       .partitions = config.options.partitions,
                       .placement = config.options.placement,
                       .family = config.family.value};
  for (const engine::Subscriber& subscriber : config.topic.subscribers)
    out.subscriptions.push_back({.queue = subscriber.name, .subjects = subscriber.filter.prefixes});
  return out;
}

}  // namespace

Result<Inspection> inspect(const std::string& directory, const InspectOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto directory_path = detail::input::read_path(directory);
  if (!directory_path) return directory_path.error();
  const auto found = storage::inspect_directory(
      *directory_path, {.check = options.check,
                        .damages_max = options.max_damages,
                        .look = detail::progress_hook(options.progress, options.stop)});
  if (!found) return found.error();
  const storage::InspectedStore& root = found->root;
  Inspection out{.format = root.format,
                 .log_bytes = root.log_bytes + root.journal_bytes,
                 .state_bytes = root.state_bytes,
                 .damage_count = found->damages.count()};
  if (const auto backup = storage::BackupManifest::read(*directory_path)) {
    out.is_backup = true;
    out.format = backup->format;
  }
  if (root.identity) {
    out.cluster_id = detail::to_hex(as_text(root.identity->identity.cluster.bytes));
    out.peer_id = root.identity->identity.peer.value;
  }
  for (std::size_t i = 0; i < shard_names.size(); ++i)
    out.shards.push_back(shown_shard(shard_names[i], root.shard[i]));
  for (const auto& [name, store] : found->replicas) {
    out.shards.push_back(
        shown_shard("data-" + std::to_string(name.shard.value), store.shard[data_shard.value]));
    out.log_bytes += store.log_bytes + store.journal_bytes;
    out.state_bytes += store.state_bytes;
  }
  for (const auto& queue : root.queues) {
    if (queue.config.topic.is_topic) {
      out.topics.push_back(shown_topic(queue.config));
    } else {
      out.queues.push_back(shown_queue(queue, *found));
    }
  }
  for (const auto& damage : found->damages.first())
    out.damages.push_back({damage.file, damage.offset, damage.what, damage.message, damage.queue});
  return out;
}

bool has_data_directory(const std::string& path) {
  const os::CancellationDisabled no_cancellation;
  return storage::is_data_directory(detail::input::read_path(path).value_or(path));
}

Result<std::uint64_t> peer_id_of(const std::string& directory) {
  const os::CancellationDisabled no_cancellation;
  const auto directory_path = detail::input::read_path(directory);
  if (!directory_path) return directory_path.error();
  if (!storage::is_data_directory(*directory_path)) {
    const auto drawn = storage::bootstrap_id(*directory_path, *security::make_system_entropy());
    if (!drawn) return drawn.error();
    return drawn->value;
  }
  const auto found = storage::inspect_store(*directory_path, {});
  if (!found) return found.error();
  if (!found->identity && found->damages.has_unreadable()) return found->damages.to_error(*directory_path);
  if (!found->identity || found->identity->identity.peer == PeerId())
    return Error(errc::corrupt, *directory_path + ": the peer id cannot be read; replace this peer");
  return found->identity->identity.peer.value;
}

}  // namespace peerq
