// Restores a backup into a data directory with a new cluster identity (S58).

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/backup/restored_directory.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/salvage/salvage_directory.hpp"
#include "adapters/wire/codec.hpp"
#include "api/open/peer.hpp"
#include "os/cancellation.hpp"
#include "peerq/backup.hpp"
#include "peerq/base/encoding.hpp"
#include "peerq/base/input.hpp"
#include "repair/new_epoch.hpp"
#include "repair/progress.hpp"
#include "repair/stored_shards.hpp"

namespace peerq {

namespace {

/// The peer's cluster may still exist, and a restore must not create a second one. So the restored peer has
/// no vote until an administrator declares the others lost.
std::optional<port::Server> restored_member(const detail::LogMembers& members, PeerId self) {
  if (members.peers.empty() || members.is_standalone() || members.is_joining()) return std::nullopt;
  port::Server out{self, "unknown", port::ServerRole::spare};
  for (const port::Server& member : members.peers) {
    if (member.id == self) out.address = member.address;
  }
  return out;
}

/// Gives the restored replicas their new epoch. A backup has all shards, but a quarantined copy does not.
Result<std::optional<engine::ChangeShards>> gather_restored(const std::string& to,
                                                            const storage::BackupManifest& manifest,
                                                            ClusterId cluster,
                                                            const RestoreOptions& options) {
  auto shards = detail::StoredShards::read(to);
  if (!shards) return std::move(shards).error();
  if (const auto missing = shards->missing_from(manifest.replica_names()); !missing.empty())
    return Error(errc::data_dir_unsupported,
                 "the backup is incomplete: it lacks " + detail::text_of(missing));
  const std::uint64_t all = 2 * manifest.bytes();
  auto report = detail::progress_hook(options.progress, options.stop);
  auto gather = shards->gather(cluster, [&](std::uint64_t done, std::uint64_t) {
    return report(std::min(manifest.bytes() + manifest.root_bytes() + done, all), all);
  });
  if (!gather) return gather;
  if (auto registered = shards->register_gathered(); !registered) return std::move(registered).error();
  return gather;
}

/// Finishes the restore and returns the new cluster id.
Result<ClusterId> start_new_cluster(storage::RestoredDirectory& directory, const std::string& to,
                                    const RestoreOptions& options) {
  const auto entropy = security::make_system_entropy();
  port::Identity identity = directory.found().identity->identity;
  entropy->fill(identity.cluster.bytes);
  const auto members = detail::members_of(directory.log());
  if (!members) return members.error();
  const auto gather = gather_restored(to, directory.manifest(), identity.cluster, options);
  if (!gather) return gather.error();
  const auto writes = detail::new_epoch_writes(directory.found(), directory.log(), *entropy,
                                               restored_member(*members, identity.peer), *gather);
  if (!writes) return writes.error();
  if (auto finished = directory.finish(identity, *writes); !finished) return std::move(finished).error();
  return identity.cluster;
}

/// Counts the messages whose retention or time-to-live has ended.
class ExpiredMessageCounter final : public storage::SalvageSink {
 public:
  explicit ExpiredMessageCounter(WallTime now) : now_(now) {}

  /// By the name of the queue.
  const std::map<std::string, std::uint64_t>& counts() const noexcept { return counts_; }

  bool needs_contents() const noexcept override { return false; }
  WallTime now() const override { return now_; }
  void add_queue(const engine::QueueConfig& config) override { queues_[config.id] = config; }
  Result<void> add_message(storage::SalvagedMessage message) override {
    const auto queue = queues_.find(message.queue);
    if (queue == queues_.end() || queue->second.name.starts_with("_sys.")) return {};
    const auto& retention = queue->second.options.retention;
    const bool is_past_retention = retention && message.retention_base + *retention <= now_;
    const bool is_past_time_to_live = message.expires != WallTime() && message.expires <= now_;
    if (is_past_retention || is_past_time_to_live) ++counts_[queue->second.name];
    return {};
  }
  void add_user(engine::UserInfo) override {}
  void add_held_group(QueueId, engine::GroupRow) override {}
  void add_schedule(engine::ScheduleKey, engine::ScheduleRow, engine::ScheduleBodyRow) override {}
  void add_loss(QueueId, std::optional<MessageId>, std::string) override {}

 private:
  const WallTime now_;
  std::map<QueueId, engine::QueueConfig> queues_;
  std::map<std::string, std::uint64_t> counts_;
};

void warn_of_expired_messages(const std::string& from, const std::string& to, const RestoreOptions& options) {
  ExpiredMessageCounter counter(runtime::make_system_clock()->wall());
  const auto read = storage::salvage_directory(from, *wire::make_codec()->make_decoder(), counter, {});
  if (!read)
    options.on_warning("the backup could not be checked for expired messages: " + read.error().text());
  for (const auto& [queue, count] : counter.counts()) {
    options.on_warning(fmt::format(
        "queue {}: {} of its messages will expire when {} is opened, because the retention or "
        "time-to-live has ended; to keep them, create the directory with peerq salvage --keep-expired {} "
        "NEW_DIRECTORY instead",
        queue, count, to, from));
  }
}

}  // namespace

Result<RestoreSummary> restore(const std::string& from, const std::string& to,
                               const RestoreOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto from_path = detail::input::read_path(from);
  if (!from_path) return from_path.error();
  const auto to_path = detail::input::read_path(to);
  if (!to_path) return to_path.error();
  storage::SystemFileSystem file_system;
  auto directory =
      storage::RestoredDirectory::copy(*from_path, *to_path,
                                       {.bytes_per_second = options.bytes_per_second,
                                        .look = detail::progress_hook(options.progress, options.stop)},
                                       file_system);
  if (!directory) return std::move(directory).error();
  const std::uint64_t bytes = (*directory)->manifest().bytes();
  const auto cluster = start_new_cluster(**directory, *to_path, options);
  if (!cluster) return cluster.error();
  if (options.on_warning) warn_of_expired_messages(*from_path, *to_path, options);
  return RestoreSummary{.bytes = bytes, .cluster_id = detail::to_hex(as_text(cluster->bytes))};
}

}  // namespace peerq
