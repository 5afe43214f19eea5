// Backups. Each kind pins the root and the spread shards in its own way; the rest is common.

#include "peerq/backup.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/backup/directory_copier.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/input.hpp"
#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "repair/leader_stores.hpp"
#include "repair/progress.hpp"
#include "repair/stored_shards.hpp"

namespace peerq {

namespace {

using PinnedShards = std::vector<storage::PinnedShard>;

/// A backup from the leaders starts again if one of them changes, or a shard is created or retired meanwhile.
constexpr int backup_attempts_max = 5;

/// The `interval` queues that a member other than `peer` stores, each as in `cache (peer 7)`.
Result<std::vector<std::string>> interval_queues_elsewhere(detail::NodeState& service, PeerId peer) {
  auto queues = detail::list_home_queues(service, service.call_timeout());
  if (!queues) return queues.error();
  std::erase_if(*queues,
                [peer](const engine::QueueConfig& queue) { return queue.options.home == peer.value; });
  std::vector<std::string> out;
  if (queues->empty()) return out;
  // A single node stores every queue, whatever its `home` is.
  const auto status = detail::query(service, node::ReadCluster{}, service.call_timeout());
  if (!status) return status.error();
  for (const engine::QueueConfig& queue : *queues) {
    const auto is_home = [&queue](const port::PeerView& one) {
      return one.server.id.value == queue.options.home;
    };
    if (std::ranges::any_of(status->cluster.peers, is_home))
      out.push_back(fmt::format("{} (peer {})", queue.name, queue.options.home));
  }
  return out;
}

/// A backup has the interval shard of `peer` alone.
std::string text_of_omissions(const Result<std::vector<std::string>>& omitted, PeerId peer) {
  if (omitted && omitted->empty()) return {};
  return omitted ? fmt::format(
                       "the backup lacks the messages of interval queues whose home is not peer {}: {}; "
                       "save them with peerq export",
                       peer.value, fmt::join(*omitted, ", "))
                 : fmt::format(
                       "the backup lacks the messages of any interval queues whose home is not peer {}; "
                       "checking for such queues failed: {}",
                       peer.value, omitted.error().text());
}

/// Writes a backup of the stores that `pin` returns, and ends it if `service` closes.
/// **Errors** cross_shard: the copied catalog has shards that are not among the stores.
template <class Pin>
Result<BackupSummary> write_backup(const std::string& to, const BackupOptions& options,
                                   detail::NodeState* service, Pin pin) {
  auto target = storage::CopyTarget::make(to);
  if (!target) return std::move(target).error();
  Result<PinnedShards> stores = pin();
  if (!stores) return std::move(stores).error();
  port::Look look = [service, report = detail::progress_hook(options.progress, options.stop)](
                        std::uint64_t done, std::uint64_t all) mutable {
    return service != nullptr && service->ended() ? Result<void>(errc::closed) : report(done, all);
  };
  const auto manifest = storage::write_backup_files(
      *target, std::move(*stores),
      {.bytes_per_second = options.bytes_per_second, .check = options.check, .look = std::move(look)});
  if (!manifest) return manifest.error();
  const auto catalog = detail::StoredShards::read_catalog(to);
  if (!catalog) return catalog.error();
  if (const auto missing = catalog->missing_from(manifest->replica_names()); !missing.empty())
    return Error(errc::cross_shard, "the backup would lack " + detail::text_of(missing));
  if (auto finished = target->finish_backup(*manifest); !finished) return std::move(finished).error();
  BackupSummary summary{.bytes = manifest->bytes()};
  if (service != nullptr) {
    summary.omissions =
        text_of_omissions(interval_queues_elsewhere(*service, catalog->peer()), catalog->peer());
    service->warn(summary.omissions);
  } else {
    summary.omissions = text_of_omissions(catalog->interval_queues_elsewhere(), catalog->peer());
    if (catalog->may_lag_unevenly()) {
      if (!summary.omissions.empty()) summary.omissions += "; ";
      summary.omissions +=
          "the backup may lack a message that was moving between shards, because a peer's replicas "
          "can lag by different amounts; back up the running cluster with peerq backup --output "
          "(Client::backup)";
    }
  }
  return summary;
}

Result<void> add_pinned(PinnedShards& stores, ShardId shard, port::StoreCopier& copier,
                        const std::string& to) {
  auto pinned = copier.pin(to);
  if (!pinned) return std::move(pinned).error();
  stores.push_back({shard, std::move(*pinned)});
  return {};
}

Result<PinnedShards> pin_root(port::StoreCopier& copier, const std::string& to) {
  PinnedShards stores;
  if (auto added = add_pinned(stores, ShardId(), copier, to); !added) return std::move(added).error();
  return stores;
}

Result<PinnedShards> pin_closed(const std::string& from, port::StoreCopier& root, const std::string& to) {
  const auto shards = detail::StoredShards::read(from);
  if (!shards) return shards.error();
  if (const auto missing = shards->missing(); !missing.empty()) {
    return Error(errc::not_supported,
                 fmt::format("{} has no complete replica of {}; back up the running cluster instead, with "
                             "peerq backup --output (Client::backup)",
                             from, detail::text_of(missing)));
  }
  auto stores = pin_root(root, to);
  if (!stores) return stores;
  for (const detail::StoredShards::Shard& shard : shards->shards()) {
    const auto replica =
        storage::make_external_copier(from + '/' + storage::replica_path({shard.id, *shard.replica}));
    if (!replica) return replica.error();
    if (auto added = add_pinned(*stores, shard.id, *replica->copier, to); !added)
      return std::move(added).error();
  }
  return stores;
}

Result<BackupSummary> backup_from_leaders(detail::NodeState& service, const std::string& to,
                                          const BackupOptions& options) {
  for (int attempt = 1;; ++attempt) {
    auto made = write_backup(to, options, &service, [&] { return detail::pin_at_leaders(service); });
    if (made.error() != errc::in_use && made.error() != errc::cross_shard) return made;
    if (attempt < backup_attempts_max) continue;
    return Error(errc::no_quorum, fmt::format("the backup was interrupted {} times; the last time: {}",
                                              attempt, made.error().detail));
  }
}

}  // namespace

/// Another process cannot keep a running node from moving messages between its shards.
Result<BackupSummary> backup(const std::string& from, const std::string& to, const BackupOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto from_path = detail::input::read_path(from);
  if (!from_path) return from_path.error();
  const auto to_path = detail::input::read_path(to);
  if (!to_path) return to_path.error();
  const auto root = storage::make_external_copier(*from_path);
  if (!root) return root.error();
  if (!root->is_in_use)
    return write_backup(*to_path, options, nullptr,
                        [&] { return pin_closed(*from_path, *root->copier, *to_path); });
  Error in_use(errc::data_dir_locked, *from_path +
                                          " has spread shards and is in use; back it up through its "
                                          "server, with peerq backup --output (Client::backup)");
  if (const auto replicas = storage::list_replicas(*from_path); replicas && !replicas->present.empty())
    return in_use;
  auto made = write_backup(*to_path, options, nullptr, [&] { return pin_root(*root->copier, *to_path); });
  if (made.error() == errc::cross_shard) return in_use;
  return made;
}

/// Without spread shards, the calling thread reads the files itself.
Result<BackupSummary> Node::backup(const std::string& directory, const BackupOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto directory_path = detail::input::read_path(directory);
  if (!directory_path) return directory_path.error();
  const auto state = state_;
  const detail::NodeState::FileUse file_use(*state);
  auto request = std::make_shared<node::BackupRequest>();
  state->call(request, state->call_timeout());
  if (request->error == errc::cross_shard) return backup_from_leaders(*state, *directory_path, options);
  if (request->error == errc::outcome_unknown)
    return Error(errc::timeout, "the backup did not start: pending writes did not reach the disk in time");
  if (request->error.code != errc::ok) return request->error;
  if (request->copier == nullptr)
    return Error(errc::not_supported, "this kind of storage does not support backups");
  const auto copier = std::exchange(request->copier, nullptr);
  auto made =
      write_backup(*directory_path, options, state.get(), [&] { return pin_root(*copier, *directory_path); });
  if (made.error() == errc::cross_shard) return backup_from_leaders(*state, *directory_path, options);
  return made;
}

Result<BackupSummary> Client::backup(const std::string& directory, const BackupOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto directory_path = detail::input::read_path(directory);
  if (!directory_path) return directory_path.error();
  const auto state = state_;
  return backup_from_leaders(*state, *directory_path, options);
}

}  // namespace peerq
