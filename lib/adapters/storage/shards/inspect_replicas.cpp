#include "adapters/storage/shards/inspect_replicas.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "adapters/storage/store_format.hpp"

namespace peerq::storage {

namespace {

/// The size in which `inspect_store` reports its progress.
std::uint64_t bytes_to_inspect(const std::string& store) {
  return file_size(store + "/log/data.mdb") + file_size(store + "/state/data.mdb");
}

class DirectoryInspection {
 public:
  DirectoryInspection(const std::string& directory, InspectStoreOptions options)
      : directory_(directory),
        options_(std::move(options)),
        out_{.root = InspectedStore(), .damages = Damages(options_.damages_max)} {}

  Result<InspectedDirectory> run() {
    // The catalog is read after the listing, so it knows why any replica that is not listed was deleted.
    const auto listing = list_replicas(directory_);
    if (listing) listing_ = *listing;
    if (const auto backup = BackupManifest::read(directory_)) {
      is_backup_ = true;
      listing_.registered = backup->replica_names();
      std::ranges::sort(listing_.registered);
    }
    bytes_after_ = bytes_to_inspect(directory_);
    for (const port::ReplicaName name : listing_.present) bytes_after_ += bytes_to_inspect(path_of(name));

    auto root = inspect_next(directory_);
    if (!root) return std::move(root).error();
    out_.root = std::move(*root);
    out_.damages.add(out_.root.damages);
    if (!listing) out_.damages.add({"shards", 0, listing.error().detail});
    for (const port::ReplicaName name : listing_.present) {
      if (auto added = add_replica(name); !added) return std::move(added).error();
    }
    for (const port::ReplicaName name : listing_.registered) {
      if (!std::ranges::binary_search(listing_.present, name) && (is_backup_ || must_exist(name)))
        report(name, "the replica is missing");
    }
    return std::move(out_);
  }

 private:
  std::string path_of(port::ReplicaName name) const { return directory_ + '/' + replica_path(name); }
  void report(port::ReplicaName name, std::string what) {
    out_.damages.add({replica_path(name), 0, std::move(what)});
  }

  /// Reports its progress as a part of that of the whole directory.
  Result<InspectedStore> inspect_next(const std::string& store) {
    const std::uint64_t bytes = bytes_to_inspect(store);
    bytes_after_ -= std::min(bytes, bytes_after_);
    InspectStoreOptions own{.check = options_.check, .damages_max = options_.damages_max};
    if (options_.look) {
      own.look = [this](std::uint64_t done, std::uint64_t all) {
        return options_.look(bytes_before_ + done, bytes_before_ + all + bytes_after_);
      };
    }
    auto found = inspect_store(store, std::move(own));
    bytes_before_ += bytes;
    if (!found) return found;
    // The identity has a checksum, and FORMAT has none.
    const std::uint32_t format = found->identity ? found->identity->format : found->format;
    if (auto known = check_format(store, format); !known) {
      is_newer_ = true;
      return std::move(known).error();
    }
    return found;
  }

  Result<void> add_replica(port::ReplicaName name) {
    const std::string path = path_of(name);
    const bool is_complete = is_backup_ || is_complete_directory(path);
    if (!is_complete && !std::ranges::binary_search(listing_.registered, name)) return {};  // being created
    auto found = inspect_next(path);
    if (is_newer_ || found.error() == errc::version_mismatch || found.error() == errc::cancelled)
      return std::move(found).error();
    if (!path_exists(path)) return {};  // a running node has deleted it meanwhile
    if (!found) {
      if (found.error() == errc::data_dir_locked || found.error() == errc::limit_exceeded)
        return std::move(found).error();
      report(name, found.error().detail);
      return {};
    }
    if (!is_complete) report(name, "the replica is incomplete");
    if (is_foreign(name, *found)) report(name, "the directory belongs to another replica or another cluster");
    out_.damages.add(found->damages, replica_path(name) + '/');
    out_.replicas.push_back({name, std::move(*found)});
    return {};
  }

  bool is_foreign(port::ReplicaName name, const InspectedStore& store) const {
    if (!store.identity || !out_.root.identity) return false;
    const port::Identity& own = store.identity->identity;
    return port::replica_id(own.peer) != name.replica || own.cluster != out_.root.identity->identity.cluster;
  }

  bool must_exist(port::ReplicaName name) const {
    const InspectedShard& catalog = out_.root.shard[catalog_shard.value];
    const engine::ShardPlace* const shard = out_.root.shard_map.find(name.shard);
    const engine::ReplicaPlace* const replica = shard != nullptr ? shard->find(name.replica) : nullptr;
    return replica != nullptr && replica->stays() && catalog.state.applied == catalog.log.last;
  }

  const std::string& directory_;
  InspectStoreOptions options_;
  /// In a backup, the manifest takes the place of the register.
  ReplicaListing listing_;
  bool is_backup_ = false;
  /// A store has a format that this version does not read, so its findings would mean nothing.
  bool is_newer_ = false;
  InspectedDirectory out_;
  /// The sizes of the stores before and after the one that is being inspected.
  std::uint64_t bytes_before_ = 0;
  std::uint64_t bytes_after_ = 0;
};

}  // namespace

Result<InspectedDirectory> inspect_directory(const std::string& directory, InspectStoreOptions options) {
  return DirectoryInspection(directory, std::move(options)).run();
}

}  // namespace peerq::storage
