#include "storage/backup/directory_copier.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <utility>

#include "os/descriptors.hpp"
#include "storage/backup/backup_directory.hpp"
#include "storage/backup/copy_file.hpp"
#include "storage/data_directory.hpp"
#include "storage/disk/files.hpp"
#include "storage/inspect/inspected_file.hpp"

namespace peerq::storage {

namespace {

/// The log commits often, and a commit that lands in the middle of an attempt forces another one.
constexpr int freeze_tries = 100'000;
/// When copying corrupt files, a log and a state that do not match are accepted after this many attempts.
constexpr int damaged_tries = 10;
/// The old pages that a backup pins may take the available space divided by this.
constexpr std::uint64_t pinned_divisor = 2;

std::int64_t wall_clock_ms() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

/// Pins the file at its last commit with a read transaction.
Result<FrozenFile> freeze(const LmdbEnvironment& environment) {
  auto file = PageFile::open(environment.folder() + "/data.mdb");
  if (!file) return std::move(file).error();
  std::vector<std::byte> start(2 * environment.page_size());
  for (int tries = 0; tries < freeze_tries; ++tries) {
    auto reader = environment.begin_read();
    if (!reader) return std::move(reader).error();
    const std::uint64_t commit = mdb_txn_id(reader->get());
    if (auto got = file->read(0, start); !got) return std::move(got).error();
    const auto meta = read_newest_meta(file->path(), start);
    // LMDB overwrites this commit's meta page two commits later, so it is intact while this is the last.
    if (!meta || meta->transaction != commit || environment.last_commit() != commit) continue;
    const Bytes page = Bytes(start).subspan((commit % 2) * meta->page_size, meta->page_size);
    return FrozenFile{.file = std::move(*file),
                      .meta = *meta,
                      .meta_pages = write_meta_pages(*meta, page),
                      .hold = std::make_shared<LmdbTransaction>(std::move(*reader))};
  }
  return Error(errc::corrupt, file->path() + ": the meta pages do not match LMDB's last commit");
}

class DirectoryCopier final : public port::StoreCopier {
 public:
  DirectoryCopier(std::shared_ptr<LmdbEnvironment> log, std::shared_ptr<LmdbEnvironment> state,
                  std::shared_ptr<DiskSpace> space)
      : log_(std::move(log)), state_(std::move(state)), space_(std::move(space)) {}

  Result<std::uint64_t> copy(const std::string& directory, port::CopyOptions options) override {
    auto target = CopyTarget::make(directory);
    if (!target) return std::move(target).error();
    BackupManifest manifest{.format = 0, .made_ms = wall_clock_ms(), .log = {}, .state = {}};
    const std::string staged_path = journal_path(directory + "/log") + ".staged";
    auto frozen = freeze_all(staged_path, options.as_it_is);
    if (!frozen) return std::move(frozen).error();
    // Read after pinning the files: FORMAT is raised before any data that needs the new format is written.
    const auto format = DataDirectory(parent_of(state_->folder())).format();
    if (!format) return format.error();
    manifest.format = *format != 0 ? *format : directory_format;
    auto& [log, state, journal] = *frozen;
    (void)::unlink(staged_path.c_str());  // `journal` keeps it open
    const std::uint64_t bytes = log.meta.bytes() + state.meta.bytes() + (journal ? journal->size() : 0);
    RateLimiter limiter(options.bytes_per_second, with_space_check(state.meta.transaction, options.look),
                        options.check ? 2 * bytes : bytes);
    auto copied = copy_log(std::move(log), directory, limiter);
    if (!copied) return std::move(copied).error();
    manifest.log = *copied;
    copied = copy_state(std::move(state), directory, limiter);
    if (!copied) return std::move(copied).error();
    manifest.state = *copied;
    if (journal) {
      copied = copy_whole_file(*journal, journal_path(directory + "/log"), limiter);
      if (!copied) return std::move(copied).error();
      manifest.journal = *copied;
    }
    if (options.check) {
      if (auto checked = check(directory, bytes, options.look); !checked) return std::move(checked).error();
    }
    if (auto finished = target->finish_backup(manifest); !finished) return std::move(finished).error();
    return bytes;
  }

 private:
  struct FrozenStore {
    FrozenFile log;
    FrozenFile state;
    /// None before format 5.
    std::optional<PageFile> journal = {};
  };

  /// Pins the state first, so that the log has every entry that the state has applied. If a checkpoint
  /// finishes in between and the log is trimmed past this state, both are pinned again.
  Result<FrozenStore> freeze_all(const std::string& staged_path, bool as_it_is) const {
    std::pair<std::uint64_t, std::uint64_t> last_commits;
    for (int tries = 0; tries < freeze_tries; ++tries) {
      auto state = freeze(*state_);
      if (!state) return std::move(state).error();
      auto log = freeze(*log_);
      if (!log) return std::move(log).error();
      FrozenStore store{std::move(*log), std::move(*state)};
      auto fits = add_journal(store, staged_path);
      if (!fits && !as_it_is) return std::move(fits).error();
      if (fits && *fits) return store;
      // Only a commit to one of the two files can explain a mismatch, or end it.
      const std::pair commits(store.log.meta.transaction, store.state.meta.transaction);
      if (!as_it_is && std::exchange(last_commits, commits) == commits) break;
      if (!as_it_is || (fits && tries < damaged_tries)) continue;
      if (auto raw = PageFile::open(journal_path(log_->folder()))) store.journal = std::move(*raw);
      return store;
    }
    return Error(errc::corrupt, log_->folder() + ": log and state do not belong together");
  }

  /// Adds the journal to the pinned files. Returns whether the log of every shard continues from its state.
  Result<bool> add_journal(FrozenStore& store, const std::string& staged_path) const {
    InspectedStore found;
    port::Look no_callback;
    InspectionProgress progress(no_callback, 0);
    InspectedFile log_view(store.log.file, store.log.meta, "log/data.mdb", found.damages, progress);
    InspectedFile state_view(store.state.file, store.state.meta, "state/data.mdb", found.damages, progress);
    if (auto read = inspect_log(log_view, false, found); !read) return std::move(read).error();
    if (auto read = inspect_applied(state_view, found); !read) return std::move(read).error();
    if (found.damages.count() != 0) return Error(errc::corrupt, found.damages.first().front().what);
    if (found.identity && found.identity->journal) {
      if (auto staged = stage_journal(store, staged_path, found); !staged || !*staged) return staged;
    }
    return !find_log_gap(found);
  }

  /// A reader cannot pin the journal, so its frames are copied at full speed into a temporary file, which is
  /// not synced. Returns false if the node overwrote them first.
  Result<bool> stage_journal(FrozenStore& store, const std::string& path, InspectedStore& found) const {
    (void)::unlink(path.c_str());  // truncating an earlier attempt would make ext4 write it out
    Descriptor descriptor(os::open_file(path, O_WRONLY | O_CREAT | O_EXCL));
    if (descriptor.number() < 0) return file_error(errno, path, "cannot be created");
    const JournalFile staged(path, std::move(descriptor));
    // A failure of the backup's disk is not one of the node.
    const auto of_target = [](const Result<void>& done) -> Result<void> {
      return done.error() == errc::node_failed ? Error(errc::data_dir_unsupported, done.error().detail)
                                               : done;
    };
    const auto copy = [&](std::uint64_t offset, Bytes blocks) {
      return of_target(staged.write(offset, blocks));
    };
    const JournalScanOptions options{
        .visit = copy, .ends_before = trims_newer_state(store.state.file, store.state.meta, found)};
    auto is_stable =
        inspect_journal(journal_path(log_->folder()), store.log.file, store.log.meta, options, found);
    if (!is_stable || !*is_stable) return is_stable;
    if (auto resized = of_target(staged.resize(found.journal_bytes)); !resized)
      return std::move(resized).error();
    auto file = PageFile::open(path);
    if (!file) return std::move(file).error();
    store.journal = std::move(*file);
    return true;
  }

  /// Copies at full speed and flushes afterwards, because the reader pins about ten more pages with each
  /// commit of the log.
  static Result<CopiedFile> copy_log(FrozenFile log, const std::string& directory, RateLimiter& limiter) {
    auto writer = BlockWriter::create(directory + "/log/data.mdb");
    if (!writer) return std::move(writer).error();
    auto read = read_blocks(log, [&](auto block) { return writer->put(block); });
    if (!read) return std::move(read).error();
    log.hold.reset();
    if (auto out = writer->flush(limiter); !out) return std::move(out).error();
    return writer->finish(limiter);
  }

  static Result<CopiedFile> copy_state(FrozenFile state, const std::string& directory, RateLimiter& limiter) {
    auto writer = BlockWriter::create(directory + "/state/data.mdb");
    if (!writer) return std::move(writer).error();
    auto read = read_blocks(state, [&](auto block) {
      auto put = writer->put(block);
      return put ? writer->flush(limiter) : put;
    });
    if (!read) return std::move(read).error();
    return writer->finish(limiter);
  }

  /// Wraps the caller's progress callback with a check that aborts the backup when pinning the state at
  /// `commit` takes too much of the available space.
  port::Look with_space_check(std::uint64_t commit, port::Look& look) {
    const std::uint64_t available_bytes =
        space_ == nullptr ? free_bytes_of(state_->descriptor()) : space_->available_bytes(DataFile::state);
    return [this, commit, available_bytes, &look](std::uint64_t done, std::uint64_t all) -> Result<void> {
      if (auto proceed = look ? look(done, all) : Result<void>(); !proceed) return proceed;
      const auto kept = state_->freed_since(commit);
      if (!kept) return kept.error();
      if (*kept <= available_bytes / pinned_divisor) return {};
      return Error(errc::storage_full,
                   fmt::format("{}: the backup was aborted because it kept {} MiB of old pages from being "
                               "reused, with {} MiB free; raise its rate limit or free disk space",
                               state_->folder(), *kept >> 20, available_bytes >> 20));
    };
  }

  /// Reads the copy back and verifies every checksum in it.
  static Result<void> check(const std::string& directory, std::uint64_t copied, port::Look& look) {
    auto found = inspect_store(directory, {.check = true, .damages_max = 1, .look = [&](auto done, auto) {
                                             return look ? look(copied + done, 2 * copied) : Result<void>();
                                           }});
    if (!found) return std::move(found).error();
    if (found->damages.count() == 0) return {};
    const Damage& first = found->damages.first().front();
    return Error(errc::corrupt,
                 fmt::format("the copy of {}, at byte {}: {}", first.file, first.offset, first.what));
  }

  std::shared_ptr<LmdbEnvironment> log_;
  std::shared_ptr<LmdbEnvironment> state_;
  std::shared_ptr<DiskSpace> space_;
};

}  // namespace

std::shared_ptr<port::StoreCopier> make_directory_copier(std::shared_ptr<LmdbEnvironment> log,
                                                         std::shared_ptr<LmdbEnvironment> state,
                                                         std::shared_ptr<DiskSpace> space) {
  return std::make_shared<DirectoryCopier>(std::move(log), std::move(state), std::move(space));
}

}  // namespace peerq::storage
