#include "storage/backup/restored_directory.hpp"

#include <utility>

#include "checksum/checksum.hpp"
#include "storage/backup/copy_file.hpp"
#include "storage/data_directory.hpp"
#include "storage/journal/journal_log.hpp"

namespace peerq::storage {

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
  format_ = manifest.format;
  const std::uint64_t bytes =
      manifest.log.bytes + manifest.state.bytes + manifest.journal.value_or(CopiedFile()).bytes;
  const auto look = [&](std::uint64_t done, std::uint64_t) {
    return options.look ? options.look(done, 2 * bytes) : Result<void>();
  };
  RateLimiter limiter(options.bytes_per_second, look, bytes);
  if (auto copied = restore_file(from + "/log/data.mdb", to + "/log/data.mdb", manifest.log, limiter);
      !copied)
    return copied;
  if (auto copied = restore_file(from + "/state/data.mdb", to + "/state/data.mdb", manifest.state, limiter);
      !copied)
    return copied;
  if (manifest.journal) {
    auto copied =
        restore_file(journal_path(from + "/log"), journal_path(to + "/log"), *manifest.journal, limiter);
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
  if (auto completed = DataDirectory(target_.path()).complete(format_); !completed) return completed;
  return target_.finish_restore();
}

}  // namespace peerq::storage
