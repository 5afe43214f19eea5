// Recovery from a lost majority: a surviving peer becomes the only member of a new cluster.

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/closed_store.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/origin_file.hpp"
#include "api/open/peer.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/encoding.hpp"
#include "peerq/base/input.hpp"
#include "peerq/cluster.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "repair/new_epoch.hpp"
#include "repair/stored_shards.hpp"

namespace peerq {

namespace {

/// Locks and opens the directory. Fails if it is in use or corrupt.
Result<storage::ClosedStore> open_survivor(storage::DataDirectory& directory,
                                           storage::SystemFileSystem& file_system,
                                           storage::DiskSpace& space) {
  const std::string& path = directory.path();
  const auto facts = directory.inspect(file_system);
  if (!facts) return facts.error();
  if (!storage::is_data_directory(path))
    return Error(errc::data_dir_unsupported, path + " is not a peerq data directory");
  auto lock = storage::DirectoryLock::take(path);
  if (!lock) return std::move(lock).error();
  if (auto allocated = directory.allocate_lock_files(); !allocated) return allocated.error();
  return storage::open_closed_store({.directory = path, .name = path, .keep_alive = std::move(*lock)}, space);
}

std::string loss_warning(const port::ShardLogState& data, bool is_restored) {
  // A restore has added entries and a term of its own.
  const std::string end =
      is_restored ? "its backup" : fmt::format("entry {} of term {}", data.last.value, data.last_term.value);
  return fmt::format(
      "This peer's data log ends with {}. Changes that only the lost peers "
      "had are gone: acknowledged messages may be missing, and deleted "
      "messages may be delivered again. Messages whose send was never "
      "acknowledged may be present. Never start a lost peer's directory again.",
      end);
}

Error lacks_shards(const std::string& directory, const std::vector<MissingShard>& missing) {
  return {
      errc::not_supported,
      fmt::format("{0} has no complete replica of {1}. Copy their folders from other stopped peers into "
                  "{0}/shards, or give up their messages with --allow-missing-shards (allow_missing_shards)",
                  directory, detail::text_of(missing))};
}

/// The root changes last and in one commit. After a crash before it, the recovery can be repeated.
Result<ClusterId> start_new_cluster(storage::ClosedStore& store, detail::StoredShards& shards,
                                    const port::Server& self) {
  const auto entropy = security::make_system_entropy();
  storage::DirectoryIdentity now = *store.found.identity;
  entropy->fill(now.identity.cluster.bytes);
  const auto gather = shards.gather(now.identity.cluster);
  if (!gather) return gather.error();
  const auto writes = detail::new_epoch_writes(store.found, *store.log, *entropy, self, *gather);
  if (!writes) return writes.error();
  if (auto written = store.log->commit(*writes, now); !written) return written.error();
  if (auto registered = shards.register_gathered(); !registered) return registered.error();
  return now.identity.cluster;
}

}  // namespace

Result<RecoverySummary> recover_from_lost_majority(const std::string& directory,
                                                   const RecoveryOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto directory_path = detail::input::read_path(directory);
  if (!directory_path) return directory_path.error();
  storage::SystemFileSystem file_system;
  storage::DataDirectory data_directory(*directory_path);
  storage::DiskSpace space{{}, file_system};
  auto store = open_survivor(data_directory, file_system, space);
  if (!store) return std::move(store).error();
  const auto members = detail::members_of(*store->log);
  if (!members) return members.error();
  const PeerId self = store->found.identity->identity.peer;
  std::string address = options.address;
  RecoverySummary out;
  for (const auto& member : members->peers) {
    if (member.id != self) out.lost_peers.push_back(member.address);
    if (member.id != self) continue;
    const bool uses_tls = member.address.starts_with("tls://");
    address = address.empty() ? member.address : detail::input::standard_address(address, uses_tls);
  }
  if (members->is_empty || members->is_standalone() || members->is_joining())
    return Error(errc::invalid_argument,
                 data_directory.path() + " is not the data directory of a cluster peer");
  if (Error error = engine::validate_peer_address(address); error.code != errc::ok)
    return Error(error.code, "the recovered peer needs an address: " + error.detail);
  out.warning = loss_warning(store->found.shard[data_shard.value].log, members->is_restored());
  auto shards = detail::StoredShards::read(*directory_path, /*is_recovery=*/true);
  if (!shards) return std::move(shards).error();
  out.missing_shards = shards->missing();
  if (!out.missing_shards.empty()) {
    if (!options.allow_missing_shards) return lacks_shards(*directory_path, out.missing_shards);
    out.warning += " Messages are lost with " + detail::text_of(out.missing_shards) + ".";
  }
  // At a new address, this may be a copy of a cluster that still runs. It must not call that one's founders.
  if (!std::ranges::contains(members->peers, address, &port::Server::address)) {
    if (auto cleared = storage::write_origin_file(*directory_path, {}); !cleared) return cleared.error();
  }
  const auto cluster = start_new_cluster(*store, *shards, {self, address});
  if (!cluster) return cluster.error();
  out.cluster_id = detail::to_hex(as_text(cluster->bytes));
  return out;
}

}  // namespace peerq
