// Inspects a data directory and converts the findings to the API's types.

#include <array>

#include "api/admin/cluster_text.hpp"
#include "api/admin/progress.hpp"
#include "api/node_state.hpp"
#include "peerq/backup.hpp"
#include "peerq/cluster.hpp"
#include "security/system_entropy.hpp"
#include "storage/backup/backup_directory.hpp"
#include "storage/bootstrap_id.hpp"
#include "storage/inspect/inspected_store.hpp"

namespace peerq {

namespace {

constexpr std::array shard_names{"catalog", "data", "interval"};

ShardInspection shown(const char* name, const storage::InspectedShard& shard) {
  return {.name = name,
          .first_index = shard.log.first.value,
          .last_index = shard.log.last.value,
          .last_term = shard.log.last_term.value,
          .term = shard.log.hard.term.value,
          .applied_index = shard.state.applied.value,
          .log_bytes = shard.log_bytes,
          .state_bytes = shard.state_bytes};
}

QueueInspection shown(const storage::InspectedQueue& queue) {
  QueueInspection out{.name = queue.config.name,
                      .options = queue.config.options,
                      .paused = queue.config.paused,
                      .statistics = {}};
  if (queue.counters) out.statistics = detail::statistics_of(*queue.counters);
  return out;
}

}  // namespace

Result<Inspection> inspect(const std::string& directory, const InspectOptions& options) {
  const auto found =
      storage::inspect_store(directory, {.check = options.check,
                                         .damages_max = options.max_damages,
                                         .look = detail::progress_hook(options.progress, options.stop)});
  if (!found) return found.error();
  Inspection out{.format = found->format,
                 .log_bytes = found->log_bytes + found->journal_bytes,
                 .state_bytes = found->state_bytes,
                 .damage_count = found->damages.count()};
  if (const auto backup = storage::BackupManifest::read(directory)) {
    out.is_backup = true;
    out.format = backup->format;
  }
  if (found->identity) {
    out.cluster_id = detail::text_of(found->identity->identity.cluster);
    out.peer_id = found->identity->identity.peer.value;
  }
  for (std::size_t i = 0; i < shard_names.size(); ++i)
    out.shards.push_back(shown(shard_names[i], found->shard[i]));
  for (const auto& queue : found->queues) out.queues.push_back(shown(queue));
  for (const auto& damage : found->damages.first())
    out.damages.push_back({damage.file, damage.offset, damage.what});
  return out;
}

Result<std::uint64_t> peer_id_of(const std::string& directory) {
  if (!storage::is_data_directory(directory)) {
    const auto drawn = storage::bootstrap_id(directory, *security::make_system_entropy());
    if (!drawn) return drawn.error();
    return drawn->value;
  }
  const auto found = inspect(directory);
  if (!found) return found.error();
  if (found->peer_id == 0)
    return Error(errc::corrupt, directory + ": the peer id cannot be read; replace this peer");
  return found->peer_id;
}

}  // namespace peerq
