#include "adapters/storage/backup/restored_directory.hpp"

#include <utility>

#include "adapters/storage/backup/copy_file.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/journal/journal_log.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "adapters/storage/upgrade_file.hpp"
#include "os/checksum/checksum.hpp"

namespace peerq::storage {

namespace {

Result<void> restore_store(const std::string& from, const std::string& to, const CopiedFile& log,
                           const CopiedFile& state, const std::optional<CopiedFile>& journal,
                           RateLimiter& limiter) {
  auto copied = restore_file(from + "/log/data.mdb", to + "/log/data.mdb", log, limiter);
  if (copied) copied = restore_file(from + "/state/data.mdb", to + "/state/data.mdb", state, limiter);
  if (!copied || !journal) return copied;
  return restore_file(journal_path(from + "/log"), journal_path(to + "/log"), *journal, limiter);
}

}  // namespace

Result<std::unique_ptr<RestoredDirectory>> RestoredDirectory::copy(const std::string& from,
                                                                   const std::string& to,
                                                                   port::CopyOptions options,
                                                                   port::FileSystem& file_system) {
  const auto manifest = BackupManifest::read(from);
  if (!manifest) return manifest.error();
  if (auto usable = DataDirectory(to).inspect(file_system); !usable) return std::move(usable).error();
  auto target = CopyTarget::make(to);
  if (!target) return std::move(target).error();
  std::unique_ptr<RestoredDirectory> restored(new RestoredDirectory(std::move(*target), file_system));
  if (auto filled = restored->fill(from, *manifest, std::move(options)); !filled)
    return std::move(filled).error();
  return restored;
}

Result<void> RestoredDirectory::fill(const std::string& from, const BackupManifest& manifest,
                                     port::CopyOptions options) {
  const std::string& to = target_.path();
  manifest_ = manifest;
  const std::uint64_t bytes = manifest.bytes();
  const auto look = [&](std::uint64_t done, std::uint64_t) {
    return options.look ? options.look(done, 2 * bytes) : Result<void>();
  };
  RateLimiter limiter(options.bytes_per_second, look, bytes);
  if (auto copied = restore_store(from, to, manifest.log, manifest.state, manifest.journal, limiter); !copied)
    return copied;
  if (const auto upgrade = read_upgrade_file(from)) {
    if (auto written = write_upgrade_file(to, *upgrade); !written) return written;
  }
  for (const CopiedReplica& one : manifest.replicas) {
    const auto path = make_replica_folders(to, one.name);
    if (!path) return path.error();
    auto copied =
        restore_store(from + '/' + replica_path(one.name), *path, one.log, one.state, one.journal, limiter);
    if (copied) copied = DataDirectory(*path).complete(manifest.format);
    if (!copied) return copied;
  }
  auto store = open_closed_store(
      {.directory = to,
       .name = from,
       .look = [&](std::uint64_t done, std::uint64_t) { return look(bytes + done, bytes); }},
      space_);
  if (!store) return std::move(store).error();
  store_ = std::move(*store);
  return {};
}

Result<void> RestoredDirectory::finish(const port::Identity& identity,
                                       const std::vector<port::LogWrite>& writes) {
  DirectoryIdentity now = *store_.found.identity;
  now.identity = identity;
  // The journal is empty by now. It gets a new id, so that it cannot be confused with the original's.
  auto written =
      now.journal
          ? JournalLog::create(*store_.log, checksum(now.journal->id, identity.cluster.bytes), now, writes)
          : store_.log->commit(writes, now);
  if (!written) return written;
  store_.log.reset();
  if (auto completed = DataDirectory(target_.path()).complete(manifest_.format); !completed) return completed;
  return target_.finish_restore();
}

}  // namespace peerq::storage
