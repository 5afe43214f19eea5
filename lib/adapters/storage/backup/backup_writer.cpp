#include "adapters/storage/backup/backup_writer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "adapters/storage/backup/copy_file.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/shards/replica_directories.hpp"

namespace peerq::storage {

namespace {

using port::StoreFile;

std::int64_t wall_clock_ms() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

/// One store on its way into the backup.
struct CopyInProgress {
  port::ReplicaName name;
  port::PinnedFiles files;
  /// Null once it is copied.
  std::unique_ptr<port::PinnedStore> source;
  /// Set while the log is written but not synced.
  std::optional<BlockWriter> log = {};

  bool is_root() const noexcept { return name.shard == ShardId(); }
  /// Its folder in the backup, with a slash; empty for the root.
  std::string folder() const { return is_root() ? "" : replica_path(name) + '/'; }
  std::uint64_t bytes() const noexcept { return files.bytes[0] + files.bytes[1] + files.bytes[2]; }
};

class BackupWriter {
 public:
  BackupWriter(std::string directory, std::vector<PinnedShard> stores, port::CopyOptions options)
      : directory_(std::move(directory)), options_(std::move(options)) {
    for (PinnedShard& pinned : stores) {
      const port::PinnedFiles files = pinned.store->files();
      copies_.push_back({{pinned.shard, ReplicaId(files.peer.value)}, files, std::move(pinned.store)});
      bytes_ += copies_.back().bytes();
    }
  }

  /// The logs go first and at full speed, because a pinned log keeps about ten more pages with each commit.
  Result<BackupManifest> run() {
    RateLimiter limiter(
        options_.bytes_per_second, [this](std::uint64_t done, std::uint64_t) { return look(done); }, bytes_);
    for (CopyInProgress& copy : copies_) {
      if (auto copied = copy_log(copy, limiter); !copied) return std::move(copied).error();
    }
    for (CopyInProgress& copy : copies_) {
      if (auto copied = copy_rest(copy, limiter); !copied) return std::move(copied).error();
    }
    if (auto checked = options_.check ? check() : Result<void>(); !checked) return std::move(checked).error();
    return std::move(manifest_);
  }

 private:
  Result<void> look(std::uint64_t done) {
    if (options_.look) {
      if (auto proceed = options_.look(done, options_.check ? 2 * bytes_ : bytes_); !proceed) return proceed;
    }
    for (const CopyInProgress& copy : copies_) {
      if (auto proceed = copy.source != nullptr ? copy.source->poll() : Result<void>(); !proceed)
        return proceed;
    }
    return {};
  }

  /// Returns the writer, which has yet to finish. Only the log is written without the rate limit.
  Result<BlockWriter> copy_file(CopyInProgress& copy, StoreFile file, const char* path,
                                RateLimiter& limiter) const {
    auto writer = BlockWriter::create(directory_ + '/' + copy.folder() + path);
    if (!writer) return writer;
    for (std::uint64_t offset = 0; offset < copy.files.size(file); offset += copy_block_size) {
      const auto block = copy.source->read(file, offset);
      if (!block) return block.error();
      auto done = writer->put(block->bytes());
      if (done && file != StoreFile::log) done = writer->flush(limiter);
      if (done) done = limiter.report_progress();
      if (!done) return std::move(done).error();
    }
    return writer;
  }

  Result<void> copy_log(CopyInProgress& copy, RateLimiter& limiter) const {
    if (!copy.is_root()) {
      if (auto made = make_replica_folders(directory_, copy.name); !made) return std::move(made).error();
    }
    auto writer = copy_file(copy, StoreFile::log, "log/data.mdb", limiter);
    if (!writer) return std::move(writer).error();
    copy.source->release_log();
    copy.log.emplace(std::move(*writer));
    return {};
  }

  static Result<void> finish(Result<BlockWriter> writer, RateLimiter& limiter, CopiedFile& copied) {
    if (!writer) return std::move(writer).error();
    if (auto flushed = writer->flush(limiter); !flushed) return flushed;
    const auto finished = writer->finish(limiter);
    if (!finished) return finished.error();
    copied = *finished;
    return {};
  }

  Result<void> copy_rest(CopyInProgress& copy, RateLimiter& limiter) {
    const bool has_journal = copy.files.size(StoreFile::journal) != 0;
    CopiedReplica out{copy.name};
    auto done = finish(*std::exchange(copy.log, std::nullopt), limiter, out.log);
    if (done) done = finish(copy_file(copy, StoreFile::state, "state/data.mdb", limiter), limiter, out.state);
    if (done && has_journal)
      done = finish(copy_file(copy, StoreFile::journal, "log/journal", limiter), limiter, out.journal);
    if (!done) return done;
    copy.source.reset();
    // A replica can take a newer format after the root was pinned.
    manifest_.format = std::max(manifest_.format, copy.files.format);
    if (!copy.is_root()) {
      manifest_.replicas.push_back(out);
      return done;
    }
    manifest_.log = out.log;
    manifest_.state = out.state;
    if (has_journal) manifest_.journal = out.journal;
    return {};
  }

  /// Reads the copy back and verifies every checksum in it.
  Result<void> check() {
    std::uint64_t before = bytes_;
    for (const CopyInProgress& copy : copies_) {
      const std::string path = copy.is_root() ? directory_ : directory_ + '/' + replica_path(copy.name);
      const auto found = inspect_store(path, {.check = true, .damages_max = 1, .look = [&](auto done, auto) {
                                                return look(before + done);
                                              }});
      if (!found) return found.error();
      before += copy.bytes();
      if (found->damages.count() == 0) continue;
      if (found->damages.has_unreadable()) return found->damages.to_error("verifying the copy in " + path);
      const Damage& first = found->damages.first().front();
      const char* const advice =
          first.message ? "; without other peers to repair it from, cancel the message and restart the node"
                        : "";
      return Error(errc::corrupt, fmt::format("the copy of {}{}, at byte {}: {}{}", copy.folder(), first.file,
                                              first.offset, first.what, advice));
    }
    return {};
  }

  const std::string directory_;
  port::CopyOptions options_;
  std::vector<CopyInProgress> copies_;
  /// The size of all files.
  std::uint64_t bytes_ = 0;
  BackupManifest manifest_{.format = 0, .made_ms = wall_clock_ms(), .log = {}, .state = {}};
};

}  // namespace

Result<BackupManifest> write_backup_files(const CopyTarget& target, std::vector<PinnedShard> stores,
                                          port::CopyOptions options) {
  return BackupWriter(target.path(), std::move(stores), std::move(options)).run();
}

}  // namespace peerq::storage
