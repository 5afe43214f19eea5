#include "adapters/storage/backup/directory_copier.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <utility>

#include "adapters/storage/backup/backup_writer.hpp"
#include "adapters/storage/backup/copy_file.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/inspect/inspected_file.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

/// The log commits often, and a commit that lands in the middle of an attempt forces another one.
constexpr int freeze_tries = 100'000;
/// When copying corrupt files, a log and a state that do not match are accepted after this many attempts.
constexpr int damaged_tries = 10;
/// The old pages that a backup pins may take the available space divided by this.
constexpr std::uint64_t pinned_divisor = 2;
/// They may always take this much, because even an idle node on a full disk writes small checkpoints.
constexpr std::uint64_t pinned_bytes_min = std::uint64_t{1} << 20;

/// To a backup, as to a node, a block that the disk cannot read is corrupt (S55).
Error error_of_source(const ReadResult& read) {
  return {read.is_io_fault() ? errc::corrupt : read.error().code, read.error().detail};
}

/// Pins the file at its last commit with a read transaction.
Result<FrozenFile> freeze(const LmdbEnvironment& environment) {
  auto file = PageFile::open(environment.current_folder() + "/data.mdb");
  if (!file) return std::move(file).error();
  std::vector<std::byte> start(2 * environment.page_size());
  for (int tries = 0; tries < freeze_tries; ++tries) {
    auto reader = environment.begin_read();
    if (!reader) return std::move(reader).error();
    const std::uint64_t commit = mdb_txn_id(reader->get());
    if (auto got = file->read(0, start); !got) return error_of_source(got);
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

/// Creates the file for a copy of the journal. It is in memory if `path` is empty.
Result<PageFile> create_staging_file(const std::string& path) {
  const std::string name = path.empty() ? "the copy of the journal in memory" : path;
  if (!path.empty())
    (void)::unlink(path.c_str());  // truncating an earlier attempt would make ext4 write it out
  os::reserve_standard_descriptors();
  Descriptor file(path.empty() ? ::memfd_create("peerq-journal", MFD_CLOEXEC)
                               : os::open_file(path, O_RDWR | O_CREAT | O_EXCL));
  if (file.number() < 0) return file_error(errno, name, "cannot be created");
  return PageFile(name, std::move(file));
}

struct FrozenStore {
  FrozenFile log;
  FrozenFile state;
  /// None before format 5.
  std::optional<PageFile> journal = {};
  /// From its identity; 0 if that cannot be read.
  PeerId peer = {};
};

class PinnedDirectory final : public port::PinnedStore {
 public:
  /// `available_bytes` is the space that the state has now.
  PinnedDirectory(FrozenStore frozen, std::uint32_t format, std::shared_ptr<LmdbEnvironment> log,
                  std::shared_ptr<LmdbEnvironment> state, std::uint64_t available_bytes)
      : log_(std::move(log)),
        state_(std::move(state)),
        frozen_(std::move(frozen)),
        files_{.format = format,
               .peer = frozen_.peer,
               .bytes = {frozen_.log.meta.bytes(), frozen_.state.meta.bytes(),
                         frozen_.journal ? frozen_.journal->size() : 0}},
        available_bytes_(available_bytes) {}

  const port::PinnedFiles& files() const noexcept override { return files_; }

  Result<SharedBytes> read(port::StoreFile file, std::uint64_t offset) override {
    const bool is_released = file == port::StoreFile::log && frozen_.log.hold == nullptr;
    if (is_released || offset >= files_.size(file) || offset % block_size != 0)
      return Error(errc::invalid_argument, fmt::format("the pinned file has no block at byte {}", offset));
    auto [block, room] =
        SharedBytes::allocate(std::min<std::uint64_t>(block_size, files_.size(file) - offset));
    auto got = file == port::StoreFile::journal ? frozen_.journal->read(offset, room)
               : file == port::StoreFile::log   ? read_pages(frozen_.log, free_in_log_, offset, room)
                                                : read_pages(frozen_.state, free_in_state_, offset, room);
    if (!got) return error_of_source(got);
    return std::move(block);
  }

  void release_log() override { frozen_.log.hold.reset(); }

  Result<void> poll() override {
    // Only the pages that later commits free make the file grow.
    const std::uint64_t pinned = frozen_.state.meta.transaction;
    if (state_->last_commit() == pinned) return {};
    const auto kept = state_->freed_since(pinned + 1);
    if (!kept) return kept.error();
    if (*kept <= std::max(available_bytes_ / pinned_divisor, pinned_bytes_min)) return {};
    return Error(
        errc::storage_full,
        fmt::format(
            "{}: the backup was aborted because it kept {} MiB of old pages from being "
            "reused, with {} MiB free; raise its rate limit, free disk space, or stop the node's clients",
            state_->folder(), *kept >> 20, available_bytes_ >> 20));
  }

 private:
  static ReadResult read_pages(const FrozenFile& frozen, std::vector<bool>& free, std::uint64_t offset,
                               std::span<std::byte> block) {
    if (free.empty()) {
      auto found = free_pages(frozen.file, frozen.meta);
      if (!found) return Error(errc::corrupt, found.error().detail);  // also if a list is unreadable
      free = std::move(*found);
    }
    return read_block(frozen, free, offset, block);
  }

  /// They outlive the read transactions in `frozen_`.
  const std::shared_ptr<LmdbEnvironment> log_;
  const std::shared_ptr<LmdbEnvironment> state_;
  FrozenStore frozen_;
  const port::PinnedFiles files_;
  const std::uint64_t available_bytes_;
  /// Empty until the first read of the file, so that pinning is quick.
  std::vector<bool> free_in_log_;
  std::vector<bool> free_in_state_;
};

class DirectoryCopier final : public port::StoreCopier {
 public:
  DirectoryCopier(std::shared_ptr<LmdbEnvironment> log, std::shared_ptr<LmdbEnvironment> state,
                  std::shared_ptr<DiskSpace> space)
      : log_(std::move(log)), state_(std::move(state)), space_(std::move(space)) {}

  Result<std::uint64_t> copy(const std::string& directory, port::CopyOptions options) override {
    auto target = CopyTarget::make(directory);
    if (!target) return std::move(target).error();
    auto pinned = pin_files(directory, options.as_it_is);
    if (!pinned) return std::move(pinned).error();
    std::vector<PinnedShard> root;
    root.push_back({ShardId(), std::move(*pinned)});
    const auto manifest = write_backup_files(*target, std::move(root), std::move(options));
    if (!manifest) return manifest.error();
    if (auto finished = target->finish_backup(*manifest); !finished) return std::move(finished).error();
    return manifest->bytes();
  }

  Result<std::unique_ptr<port::PinnedStore>> pin(const std::string& scratch_folder) override {
    if (!scratch_folder.empty()) return pin_files(scratch_folder, false);
    // The copy of the journal must not take the last space of the node's own disk.
    const std::string folder = log_->current_folder();
    if (free_bytes_of(log_->descriptor()) > 2 * file_size(journal_path(folder))) {
      auto pinned = pin_files(folder, false);
      if (pinned.error() != errc::storage_full) return pinned;
    }
    return pin_files({}, false);
  }

 private:
  /// Without a `scratch_folder`, the journal is copied to memory.
  Result<std::unique_ptr<port::PinnedStore>> pin_files(const std::string& scratch_folder,
                                                       bool as_it_is) const {
    if (auto present = log_->check_not_removed(); !present) return std::move(present).error();
    const std::string staged_path = scratch_folder.empty() ? "" : scratch_folder + "/journal.staged";
    auto frozen = freeze_all(staged_path, as_it_is);
    if (!staged_path.empty()) (void)::unlink(staged_path.c_str());  // `frozen` keeps it open
    if (!frozen) return std::move(frozen).error();
    // Read after pinning the files: FORMAT is raised before any data that needs the new format is written.
    const auto format = DataDirectory(parent_of(state_->current_folder())).format_of_data();
    if (!format) return format.error();
    const std::uint64_t available_bytes =
        space_ == nullptr ? free_bytes_of(state_->descriptor()) : space_->available_bytes(DataFile::state);
    return std::unique_ptr<port::PinnedStore>(std::make_unique<PinnedDirectory>(
        std::move(*frozen), *format != 0 ? *format : directory_format, log_, state_, available_bytes));
  }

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
      if (auto raw = PageFile::open(journal_path(log_->current_folder()))) store.journal = std::move(*raw);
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
    if (found.damages.count() != 0)
      return Error(errc::corrupt, found.damages.to_error("the source of the backup").detail);
    if (found.identity) store.peer = found.identity->identity.peer;
    if (found.identity && found.identity->journal) {
      if (auto staged = stage_journal(store, staged_path, found); !staged || !*staged) return staged;
    }
    return !find_log_gap(found);
  }

  /// A reader cannot pin the journal, so its frames are copied at full speed into a temporary file, which is
  /// not synced. The copy ends at the first trim beyond the pinned state. Returns false if the mark has then
  /// passed the last frame copied, because the node may have overwritten others. `inspect` does the same.
  Result<bool> stage_journal(FrozenStore& store, const std::string& path, InspectedStore& found) const {
    auto file = create_staging_file(path);
    if (!file) return std::move(file).error();
    Descriptor descriptor(::fcntl(file->descriptor(), F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
    if (descriptor.number() < 0) return file_error(errno, file->path(), "cannot be opened");
    const JournalFile staged(file->path(), std::move(descriptor));
    // A failure of the backup's disk is not one of the node.
    const auto of_target = [](const Result<void>& done) -> Result<void> {
      return done.error() == errc::node_failed ? Error(errc::data_dir_unsupported, done.error().detail)
                                               : done;
    };
    const auto copy = [&](std::uint64_t offset, Bytes blocks) {
      return of_target(staged.write(offset, blocks));
    };
    const JournalScanOptions options{
        .visit = copy,
        .ends_before = trims_newer_state(store.state.file, store.state.meta, found),
        .io_fault = errc::corrupt};
    auto is_stable =
        inspect_journal(journal_path(log_->current_folder()), store.log.file, store.log.meta, options, found);
    if (!is_stable || !*is_stable) return is_stable;
    if (auto resized = of_target(staged.resize(found.journal_bytes)); !resized)
      return std::move(resized).error();
    store.journal = std::move(*file);
    return true;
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
