#include "adapters/storage/backup/backup_directory.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <locale>
#include <sstream>

#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "adapters/storage/store_format.hpp"
#include "adapters/storage/upgrade_file.hpp"
#include "os/checksum/checksum.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

constexpr std::string_view backup_heading = "peerq backup ";
/// Version 2 adds the line for the journal, and 3 those for replicas. A backup has the lowest that it needs.
constexpr std::uint32_t backup_version = 3;
constexpr std::uint64_t backup_seed = 0x706565727162616b;
constexpr std::size_t text_size_max = 32 * 1024;

Error not_a_backup(const std::string& directory, std::string_view why) {
  return {errc::data_dir_unsupported, fmt::format("{}: {}", directory, why)};
}

std::string file_text(const CopiedFile& file) { return fmt::format("{} {:016x}", file.bytes, file.checksum); }

std::istream& operator>>(std::istream& in, CopiedFile& file) {
  return in >> file.bytes >> std::hex >> file.checksum >> std::dec;
}

/// The root of a new ext4 volume has this folder, which belongs to fsck.
bool is_lost_and_found(const std::filesystem::directory_entry& entry) {
  return entry.path().filename() == "lost+found";
}

bool is_unused_directory(const std::string& path) {
  std::error_code failed;
  std::filesystem::directory_iterator entries(path, failed);
  if (entries != end(entries) && is_lost_and_found(*entries)) entries.increment(failed);
  return !failed && entries == end(entries);
}

}  // namespace

std::vector<port::ReplicaName> BackupManifest::replica_names() const {
  std::vector<port::ReplicaName> names;
  for (const CopiedReplica& replica : replicas) names.push_back(replica.name);
  return names;
}

std::uint64_t BackupManifest::bytes() const noexcept {
  std::uint64_t sum = root_bytes();
  for (const CopiedReplica& one : replicas) sum += one.log.bytes + one.state.bytes + one.journal.bytes;
  return sum;
}

std::string BackupManifest::text() const {
  const std::uint32_t version = !replicas.empty() ? 3 : journal ? 2 : 1;
  std::string out = fmt::format("{}{}\nformat {}\nmade_ms {}\nlog {}\nstate {}\n", backup_heading, version,
                                format, made_ms, file_text(log), file_text(state));
  if (journal) out += fmt::format("journal {}\n", file_text(*journal));
  for (const CopiedReplica& one : replicas) {
    out += fmt::format("replica {} {} {} {} {}\n", one.name.shard.value, one.name.replica.value,
                       file_text(one.log), file_text(one.state), file_text(one.journal));
  }
  return out + fmt::format("sum {:016x}\n", checksum(backup_seed, as_bytes(out)));
}

Result<BackupManifest> BackupManifest::read(const std::string& directory) {
  if (path_exists(directory + "/" + copying_file)) {
    return not_a_backup(directory, "the backup was interrupted and is incomplete; use another one");
  }
  const std::string path = directory + "/" + backup_file;
  const auto contents = read_short_file(path, text_size_max);
  if (!contents) return contents.error();
  const std::string& text = *contents;
  if (!text.starts_with(backup_heading)) {
    if (path_exists(path)) return Error(errc::corrupt, path + ": not a valid backup manifest");
    return wrong_directory_error(directory, "not a backup: it has no BACKUP file");
  }
  std::istringstream in(text.substr(backup_heading.size()));
  in.imbue(std::locale::classic());  // the application's locale may take a space for a thousands separator
  std::uint32_t version = 0;
  in >> version;
  if (version > backup_version) {
    return not_a_backup(directory,
                        fmt::format("the backup has version {}, but this peerq reads up to {}; upgrade peerq",
                                    version, backup_version));
  }
  BackupManifest manifest;
  std::string word;
  in >> word >> manifest.format;
  in >> word >> manifest.made_ms;
  in >> word >> manifest.log;
  in >> word >> manifest.state;
  if (version >= 2) in >> word >> manifest.journal.emplace();
  while (in >> word && word == "replica") {
    CopiedReplica& one = manifest.replicas.emplace_back();
    in >> one.name.shard.value >> one.name.replica.value >> one.log >> one.state >> one.journal;
  }
  // Comparing the regenerated text validates the syntax and the checksum in one step.
  if (!in || manifest.text() != text) return Error(errc::corrupt, path + ": does not match its checksum");
  if (auto known = check_format(directory, manifest.format); !known) return std::move(known).error();
  return manifest;
}

Result<std::string> make_replica_folders(const std::string& directory, port::ReplicaName name) {
  const DataDirectory replica(directory + '/' + replica_path(name));
  auto made = replica.make();
  if (made) made = replica.make_folders();
  if (made) made = sync_path(replica.path());
  if (made) made = sync_name(replica.path());
  if (!made) return std::move(made).error();
  return replica.path();
}

Result<CopyTarget> CopyTarget::make(const std::string& path) {
  const bool exists = path_exists(path);
  if (exists && !is_unused_directory(path)) {
    return Error(errc::invalid_argument,
                 path + ": already exists and is not an empty directory; choose a new or empty one");
  }
  const DataDirectory directory(path);
  if (auto made = directory.make(); !made) return std::move(made).error();
  const std::string marker = path + "/" + copying_file;
  // The exclusive creation of the marker decides which of several concurrent copies owns the directory.
  const Descriptor file(os::open_file(marker, O_WRONLY | O_CREAT | O_EXCL));
  if (file.number() < 0) return file_error(errno, marker, "cannot be created");
  CopyTarget target(path, !exists);
  if (auto made = directory.make_folders(); !made) return std::move(made).error();
  if (auto synced = sync_path(path); !synced) return std::move(synced).error();
  if (auto synced = sync_name(path); !synced) return std::move(synced).error();
  return target;
}

CopyTarget::CopyTarget(CopyTarget&& other) noexcept
    : path_(std::exchange(other.path_, std::string())), made_(other.made_) {}

CopyTarget::~CopyTarget() {
  if (!path_.empty()) remove();
}

/// Removes the marker last, so that what a crash leaves behind is never mistaken for a usable directory.
void CopyTarget::remove() const noexcept try {
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(path_, ignored)) {
    if (entry.path().filename() != copying_file && !is_lost_and_found(entry))
      std::filesystem::remove_all(entry.path(), ignored);
  }
  std::filesystem::remove(path_ + "/" + copying_file, ignored);
  if (made_) std::filesystem::remove(path_, ignored);
} catch (const std::exception&) {
  // What is left still has the marker.
}

Result<void> CopyTarget::finish_backup(const BackupManifest& manifest) {
  const std::string marker = path_ + "/" + copying_file;
  const std::string name = path_ + "/" + backup_file;
  std::vector<std::string> stores{path_};
  for (const CopiedReplica& replica : manifest.replicas)
    stores.push_back(path_ + '/' + replica_path(replica.name));
  for (const std::string& store : stores) {
    for (const char* folder : {"/log", "/state"}) {
      if (auto synced = sync_path(store + folder); !synced) return synced;
    }
  }
  if (auto written = write_upgrade_file(path_); !written) return written;
  if (auto written = write_short_file(marker, manifest.text()); !written) return written;
  if (std::rename(marker.c_str(), name.c_str()) != 0) return file_error(errno, name, "cannot be created");
  auto synced = sync_path(path_);  // durable: the backup is complete
  if (synced) path_.clear();
  return synced;
}

Result<void> CopyTarget::finish_restore() {
  const std::string marker = path_ + "/" + copying_file;
  if (unlink(marker.c_str()) != 0) return file_error(errno, marker, "cannot be removed");
  auto synced = sync_path(path_);  // durable: the restore is complete
  if (synced) path_.clear();
  return synced;
}

}  // namespace peerq::storage
