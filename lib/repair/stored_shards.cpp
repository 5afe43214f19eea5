#include "repair/stored_shards.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "adapters/replication/configuration.hpp"
#include "adapters/runtime/system_clock.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/open_store.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "adapters/storage/shards/stored_catalog.hpp"
#include "adapters/wire/codec.hpp"
#include "node/cluster/replica_manager.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"
#include "repair/new_epoch.hpp"

namespace peerq::detail {

namespace {

Result<void> create_empty_replica(const std::string& path, const port::Identity& identity,
                                  const port::Server& self) {
  storage::SystemFileSystem file_system;
  Observer silent;
  const auto store = storage::open_store({.directory = path,
                                          .memory_budget = limits::memory_budget_min,
                                          .initial_configuration = replication::encode_configuration({self}),
                                          .identity = identity,
                                          .has_only_data = true},
                                         file_system, *security::make_system_entropy(), silent);
  return store ? Result<void>() : store.error();
}

/// A recovery never skips a replica by itself: it may be the newest, and only lack permissions.
Result<storage::InspectedStore> inspect_replica(const std::string& path, bool is_recovery) {
  auto found = storage::inspect_store(path, {.check = is_recovery, .damages_max = 1});
  if (found && found->damages.count() == 0) return found;
  Error error = found ? found->damages.to_error(path) : found.error();
  if (is_recovery && error == errc::corrupt)
    error.detail += ". To recover without this replica, move " + path + " out of the data directory";
  if (is_recovery && found && found->damages.has_unreadable())
    error.detail +=
        ". Check its permissions and the disk. If it stays unreadable, recover without this replica's folder";
  return error;
}

}  // namespace

Result<StoredShards> StoredShards::read_catalog(const std::string& directory) {
  auto catalog = storage::read_stored_catalog(directory, *wire::make_codec()->make_decoder());
  if (!catalog) return std::move(catalog).error();
  StoredShards out;
  out.directory_ = directory;
  out.identity_ = catalog->identity;
  out.map_ = std::move(catalog->map);
  out.last_replica_ = out.map_.last_replica;
  if (const auto members = replication::decode_configuration(as_bytes(catalog->configuration))) {
    for (const auto& [queue, home] : catalog->interval_homes) {
      if (home != out.peer() && std::ranges::contains(*members, home, &port::Server::id))
        out.elsewhere_.push_back(queue + " (peer " + std::to_string(home.value) + ")");
    }
  }
  for (const engine::ShardPlace& place : out.map_.shards)
    out.shards_.push_back({place.id, std::move(catalog->queues[place.id])});
  return out;
}

Result<StoredShards> StoredShards::read(const std::string& directory, bool is_recovery) {
  auto out = read_catalog(directory);
  if (!out) return out;
  const auto listing = storage::list_replicas(directory);
  if (!listing) return listing.error();
  for (const auto* names : {&listing->present, &listing->registered}) {
    for (const port::ReplicaName name : *names)
      out->last_replica_ = std::max(out->last_replica_, name.replica);
  }
  for (Shard& shard : out->shards_) {
    if (auto chosen = out->choose_replica(shard, listing->present, is_recovery); !chosen)
      return std::move(chosen).error();
  }
  return out;
}

std::string StoredShards::path_of(port::ReplicaName name) const {
  return directory_ + '/' + storage::replica_path(name);
}

/// The first queue id identifies the data, because a restore or a recovery changes the cluster id.
Result<void> StoredShards::choose_replica(Shard& shard, const std::vector<port::ReplicaName>& present,
                                          bool is_recovery) const {
  std::tuple<bool, Term, LogIndex> best;
  for (const port::ReplicaName name : present) {
    if (name.shard != shard.id || !storage::is_complete_directory(path_of(name))) continue;
    const auto found = inspect_replica(path_of(name), is_recovery);
    if (!found) return found.error();
    if (!found->identity || found->identity->identity.first_queue != identity_.first_queue)
      return Error(errc::corrupt, path_of(name) + " belongs to another cluster");
    const port::ShardLogState& log = found->shard[data_shard.value].log;
    const engine::ReplicaPlace* const place = map_.find(shard.id)->find(name.replica);
    const bool is_member =
        place != nullptr ? place->stage != engine::ReplicaStage::joining : name.replica > map_.last_replica;
    const std::tuple rank(is_member && log.last > LogIndex(1), log.last_term, log.last);
    if (shard.replica && rank < best) continue;
    best = rank;
    shard.replica = name.replica;
    shard.is_complete = std::get<0>(rank);
    if (is_recovery) shard.verified = *found;
  }
  return {};
}

bool StoredShards::may_lag_unevenly() const {
  return std::ranges::any_of(map_.shards,
                             [](const engine::ShardPlace& shard) { return shard.replicas.size() > 1; });
}

std::vector<MissingShard> StoredShards::missing() const {
  std::vector<MissingShard> out;
  for (const Shard& shard : shards_) {
    if (!shard.is_complete) out.push_back({shard.id.value, shard.queues});
  }
  return out;
}

std::vector<MissingShard> StoredShards::missing_from(const std::vector<port::ReplicaName>& names) const {
  std::vector<MissingShard> out;
  for (const Shard& shard : shards_) {
    if (!std::ranges::contains(names, shard.id, &port::ReplicaName::shard))
      out.push_back({shard.id.value, shard.queues});
  }
  return out;
}

Result<std::optional<engine::ChangeShards>> StoredShards::gather(ClusterId cluster, port::Look look) {
  if (shards_.empty()) return std::optional<engine::ChangeShards>();
  const engine::ChangeShards change{.verb = engine::ShardVerb::gather,
                                    .replica = ReplicaId(last_replica_.value + 1),
                                    .peer = identity_.peer};
  if (Error error = engine::apply_change(change, map_); error != errc::ok) return error;
  std::uint64_t verified = 0;
  const auto report = [&](std::uint64_t done, std::uint64_t) {
    return look ? look(verified + done, 0) : Result<void>();
  };
  for (Shard& shard : shards_) {
    const auto& replicas = map_.find(shard.id)->replicas;
    const port::ReplicaName name{shard.id, replicas.front().id};
    const port::ReplicaName former{shard.id, shard.replica.value_or(name.replica)};
    const port::Server self = node::servers_of(replicas).front();
    port::Identity identity = identity_;
    identity.cluster = cluster;
    identity.peer = self.id;
    if (auto made = shard.replica ? Result<void>() : create_empty_replica(path_of(name), identity, self);
        !made)
      return std::move(made).error();
    const auto bytes =
        storage::renew_replica({.directory = path_of(former),
                                .name = storage::replica_path(former),
                                .look = report,
                                .verified = std::exchange(shard.verified, std::nullopt)},
                               identity, replica_epoch(self, runtime::make_system_clock()->wall()));
    if (!bytes) return bytes.error();
    verified += *bytes;
    if (auto renamed = storage::rename_replica(directory_, former, name); !renamed)
      return std::move(renamed).error();
    shard.replica = name.replica;
  }
  return std::optional(change);
}

Result<void> StoredShards::register_gathered() const {
  std::vector<port::ReplicaName> names;
  for (const Shard& shard : shards_) names.push_back({shard.id, *shard.replica});
  return names.empty() ? Result<void>() : storage::register_replicas(directory_, names);
}

std::string text_of(const std::vector<MissingShard>& shards) {
  std::vector<std::string> parts;
  for (const MissingShard& shard : shards) {
    const char* const noun = shard.queues.empty()       ? "no queues"
                             : shard.queues.size() == 1 ? "queue "
                                                        : "queues ";
    parts.push_back(fmt::format("shard {} ({}{})", shard.id, noun, fmt::join(shard.queues, ", ")));
  }
  return fmt::format("{}", fmt::join(parts, " and "));
}

}  // namespace peerq::detail
