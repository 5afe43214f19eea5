#include "adapters/storage/shards/replica_directories.hpp"

#include <dirent.h>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <mutex>
#include <optional>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "os/descriptors.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

constexpr std::string_view removed_suffix = ".removed";

std::string folder_name(port::ReplicaName name) {
  return fmt::format("{}-{}", name.shard.value, name.replica.value);
}

std::optional<port::ReplicaName> parse_folder_name(const std::string& text) {
  port::ReplicaName name;
  const char* const end = text.data() + text.size();
  const char* const dash = std::from_chars(text.data(), end, name.shard.value).ptr;
  if (dash != end) std::from_chars(dash + 1, end, name.replica.value);
  return folder_name(name) == text ? std::optional(name) : std::nullopt;
}

/// The names in the folder; none if it does not exist.
Result<std::vector<std::string>> entries_of(const std::string& folder) {
  std::vector<std::string> names;
  os::reserve_standard_descriptors();
  // Not std::filesystem::directory_iterator, which ends the process if an allocation fails.
  const auto close = [](DIR* open) { ::closedir(open); };
  const std::unique_ptr<DIR, decltype(close)> directory(::opendir(folder.c_str()), close);
  while (directory != nullptr) {
    errno = 0;
    const dirent* const entry = ::readdir(directory.get());  // NOLINT(concurrency-mt-unsafe): own stream
    if (entry == nullptr) break;
    if (const std::string_view name = entry->d_name; name != "." && name != "..") names.emplace_back(name);
  }
  const std::error_code failed(errno, std::generic_category());
  if (failed && failed.value() != ENOENT && failed.value() != ENOTDIR)
    return file_error(failed.value(), folder, "cannot be listed");
  return names;
}

Result<void> rename_durably(const std::string& from, const std::string& to) {
  if (std::rename(from.c_str(), to.c_str()) != 0) return file_error(errno, from, "cannot be renamed");
  return sync_name(to);
}

Result<void> remove_folder(const std::string& path) {
  std::error_code failed;
  std::filesystem::remove_all(path, failed);
  return failed ? file_error(failed.value(), path, "cannot be deleted") : Result<void>();
}

class ReplicaDirectories final : public port::ReplicaStores {
 public:
  ReplicaDirectories(std::string directory, OpenStore open)
      : directory_(std::move(directory)), open_(std::move(open)) {}

  /// A replica is registered after its directory is complete, and takes part only after that.
  Result<std::unique_ptr<port::Store>> open(port::ReplicaName name, port::StoreOptions options) override {
    auto root = directory_.locate();
    if (!root) return root.error();
    options.directory = path_of(*root, name);
    const auto listing = list_replicas(*root);
    if (!listing) return listing.error();
    const auto later = std::ranges::upper_bound(listing->registered, name);
    if (later != listing->registered.end() && later->shard == name.shard)
      return Error(errc::cancelled, options.directory + " was replaced by a newer replica");
    const bool is_registered = std::ranges::binary_search(listing->registered, name);
    if (auto kept =
            check_not_lost(is_registered, is_complete_directory(options.directory), options.directory);
        !kept)
      return std::move(kept).error();
    auto store = open_(options);
    if (!store) return store;
    protect_folder(*root);
    if (is_registered) return store;
    root = directory_.locate();  // creating a store takes several syncs
    if (!root) return root.error();
    if (auto registered = register_replicas(*root, {name}); !registered) return std::move(registered).error();
    return store;
  }

  /// A repetition only begins one more epoch.
  Result<void> inherit(port::ReplicaName name, ReplicaId origin, port::StoreOptions options,
                       const port::EpochWrites& begin) override {
    const auto root = directory_.locate();
    if (!root) return root.error();
    const auto listing = list_replicas(*root);
    if (!listing) return listing.error();
    const auto known = std::ranges::lower_bound(listing->registered, name);
    if (known != listing->registered.end() && known->shard == name.shard) return {};
    const bool is_in_place = origin == ReplicaId() || path_exists(path_of(*root, name));
    const port::ReplicaName former = is_in_place ? name : port::ReplicaName{name.shard, origin};
    options.directory = path_of(*root, former);
    if (origin == ReplicaId()) {
      if (auto created = open_(options); !created) return std::move(created).error();
    }
    if (auto kept = check_not_lost(true, is_complete_directory(options.directory), options.directory); !kept)
      return kept;
    const auto renewed = renew_replica({.directory = options.directory, .name = replica_path(former)},
                                       *options.identity, begin);
    if (!renewed) return renewed.error();
    return rename_replica(*root, former, name);
  }

  /// The rename keeps a half-deleted directory from being opened.
  Result<void> remove(port::ReplicaName name) override {
    const auto root = directory_.locate();
    if (!root) return root.error();
    const std::string removed = path_of(*root, name).append(removed_suffix);
    if (path_exists(path_of(*root, name))) {
      if (auto renamed = rename_durably(path_of(*root, name), removed); !renamed) return renamed;
    }
    return remove_folder(removed);
  }

  /// Also completes the deletions that a crash has interrupted.
  Result<std::vector<port::ReplicaName>> list() override {
    const auto root = directory_.locate();
    if (!root) return root.error();
    const auto entries = entries_of(*root + "/shards");
    if (!entries) return entries.error();
    std::vector<port::ReplicaName> names;
    for (const std::string& entry : *entries) {
      if (const auto name = parse_folder_name(entry)) names.push_back(*name);
      if (entry.ends_with(removed_suffix)) (void)remove_folder(*root + "/shards/" + entry);
    }
    return names;
  }

 private:
  static std::string path_of(const std::string& root, port::ReplicaName name) {
    return root + '/' + replica_path(name);
  }

  /// One lock covers all replicas, which saves two descriptors for each.
  void protect_folder(const std::string& root) {
    const std::lock_guard lock(mutex_);
    if (folder_lock_ == nullptr) folder_lock_ = protect_from_cleaners(root + "/shards");
  }

  const HeldDirectory directory_;
  const OpenStore open_;
  /// Guards `folder_lock_`.
  std::mutex mutex_;
  std::unique_ptr<LockableFile> folder_lock_;
};

}  // namespace

std::unique_ptr<port::ReplicaStores> make_replica_directories(std::string directory, OpenStore open) {
  return std::make_unique<ReplicaDirectories>(std::move(directory), std::move(open));
}

Result<void> check_not_lost(bool was_created, bool is_present, const std::string& place) {
  if (!was_created || is_present || PEERQ_PLANTED(lost_replica_recreated)) return {};
  return Error(errc::corrupt, place + " is missing or incomplete");
}

std::string replica_path(port::ReplicaName name) { return "shards/" + folder_name(name); }

Result<ReplicaListing> list_replicas(const std::string& directory) {
  // The register is read first, because a replica has its folder before it is registered.
  const std::string register_path = directory + "/REPLICAS";
  const auto created = read_short_file(register_path, file_size(register_path));
  if (!created) return created.error();
  const auto entries = entries_of(directory + "/shards");
  if (!entries) return entries.error();
  ReplicaListing out;
  std::istringstream lines(*created);
  for (std::string line; std::getline(lines, line);) {
    if (const auto name = parse_folder_name(line)) out.registered.push_back(*name);
  }
  for (const std::string& entry : *entries) {
    if (const auto name = parse_folder_name(entry)) out.present.push_back(*name);
  }
  std::ranges::sort(out.registered);
  std::ranges::sort(out.present);
  return out;
}

Result<void> register_replicas(const std::string& directory, const std::vector<port::ReplicaName>& names) {
  const std::string path = directory + "/REPLICAS";
  auto text = read_short_file(path, file_size(path));
  if (!text) return text.error();
  for (const port::ReplicaName name : names) *text += folder_name(name) + '\n';
  if (auto written = write_short_file(path + ".new", *text); !written) return written;
  return rename_durably(path + ".new", path);  // durable:
}

Result<std::uint64_t> renew_replica(ClosedStoreOptions options, const port::Identity& identity,
                                    const port::EpochWrites& begin) {
  SystemFileSystem file_system;
  DiskSpace space{{}, file_system};
  auto lock = DirectoryLock::take(options.directory);
  if (!lock) return std::move(lock).error();
  if (auto allocated = DataDirectory(options.directory).allocate_lock_files(); !allocated)
    return std::move(allocated).error();
  options.keep_alive = std::move(*lock);
  const auto store = open_closed_store(std::move(options), space);
  if (!store) return store.error();
  const InspectedShard& data = store->found.shard[data_shard.value];
  const auto writes =
      begin({data.log, data.state.applied, data.state.stamps, data.greatest_number}, *store->log);
  if (!writes) return writes.error();
  DirectoryIdentity now = *store->found.identity;
  now.identity = identity;
  if (auto written = store->log->commit(*writes, now); !written) return std::move(written).error();
  return store->found.bytes();
}

Result<void> rename_replica(const std::string& directory, port::ReplicaName from, port::ReplicaName to) {
  return rename_durably(directory + '/' + replica_path(from), directory + '/' + replica_path(to));
}

}  // namespace peerq::storage
