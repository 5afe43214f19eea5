#include "adapters/storage/open_store.hpp"

#include <fmt/format.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <mutex>
#include <new>
#include <optional>

#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/backup/directory_copier.hpp"
#include "adapters/storage/clock_file.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/map_plan.hpp"
#include "adapters/storage/journal/journal_log.hpp"
#include "adapters/storage/lmdb/lmdb_version.hpp"
#include "adapters/storage/log/lmdb_log.hpp"
#include "adapters/storage/machines/store_machines.hpp"
#include "adapters/storage/shrink/store_shrinker.hpp"
#include "adapters/storage/space_plan.hpp"
#include "adapters/storage/state/lmdb_state.hpp"
#include "adapters/storage/tables/delta_budget.hpp"

namespace peerq::storage {

namespace {

/// The most quarantined copies in a directory. This many suggest that the disk is faulty.
constexpr int damaged_copies_max = 3;
/// Enough for an empty journal and a new FORMAT.
constexpr std::size_t upgrade_bytes = std::size_t{128} << 10;

std::uint64_t bytes_without_holes(const std::string& path) {
  struct stat facts{};
  if (stat(path.c_str(), &facts) != 0) return 0;
  return static_cast<std::uint64_t>(std::min<std::int64_t>(facts.st_size, facts.st_blocks * 512));
}

/// The first commit of an upgrade locks older versions out, so the space for the later steps is taken before
/// it. The journal's file holds that space until the journal is created.
Result<void> reserve_upgrade_space(const DataDirectory& directory) {
  const std::string path = journal_path(directory.log_folder());
  if (file_size(path) != 0) return {};  // an interrupted upgrade
  auto written = write_short_file(path, std::string(upgrade_bytes, '\0'));
  if (!written) (void)::unlink(path.c_str());
  return written;
}

/// Creates what LMDB needs before it opens the files. The caller holds the directory's lock.
Result<void> prepare_files(const DataDirectory& directory, const DirectoryStatus& facts) {
  if (!facts.complete()) {
    const std::string log = directory.log_folder() + "/data.mdb";
    if (directory.has_journal_frames() && !path_exists(log))
      return Error(errc::corrupt, log + ": is missing, but the journal beside it has been used");
    if (auto made = directory.make_folders(); !made) return made;
  }
  if (auto allocated = directory.allocate_lock_files(); !allocated) return allocated;
  if (facts.complete() && facts.format < directory_format) return reserve_upgrade_space(directory);
  return {};
}

void warn_if_unmarked(const DirectoryLock& lock, const port::StoreOptions& options, Observer& observer) {
  if (lock.mark_error() == 0 || options.has_only_data) return;
  const Error cause =
      file_error(lock.mark_error(), options.directory, "the directory itself cannot be locked");
  observer.log(LogLevel::warning,
               cause.detail +
                   "; only its files LOCK and log/lock.mdb keep a second writer out, so do not remove them");
}

/// The port::Store over an open data directory.
class DirectoryStore final : public port::Store {
 public:
  DirectoryStore(const port::StoreOptions& options, port::FileSystem& file_system, MapPlan maps,
                 OpenNodeCount count, std::unique_ptr<DiskShare::Member> share,
                 std::shared_ptr<DeltaShare> memory, ShrinkOptions shrink, std::function<void()> on_exception,
                 std::shared_ptr<FormatShare> formats)
      : directory_(options.directory),
        maps_(std::move(maps)),
        count_(std::move(count)),
        shrink_(shrink),
        formats_(std::move(formats)),
        is_replica_(options.has_only_data),
        on_exception_(std::move(on_exception)),
        memory_(std::move(memory)),
        space_(std::make_shared<DiskSpace>(DiskSpace::Options(), file_system)) {
    space_->set_share(std::move(share));
  }
  DirectoryStore(const DirectoryStore&) = delete;
  DirectoryStore& operator=(const DirectoryStore&) = delete;
  ~DirectoryStore() override {
    if (!is_replica_) formats_->set_root(nullptr);
    // Only a clean close, whose checkpoints leave the deltas empty, ends with writes: a node that is
    // destroyed without it must release the directory at once. The next open recovers what stays in the
    // journal.
    try {
      if (machines_ != nullptr && budget_->total() == 0) (void)journal_->close(JournalLog::Closing::quickly);
    } catch (const std::bad_alloc&) {
      // The next open also recovers from a move that was cut short.
    }
    space_->set_share(nullptr);
  }

  Result<void> open(const port::StoreOptions& options, const DirectoryStatus& facts, port::Entropy& entropy,
                    Observer& observer, Sharing sharing, const std::stop_token& stop);

  const port::Identity& identity() const noexcept override { return identity_; }
  port::Log& log() noexcept override { return *journal_; }
  port::CatalogMachine& catalog() noexcept override { return machines_->catalog(); }
  port::QueueMachine& queues(ShardId shard) noexcept override { return machines_->queues(shard); }
  Result<void> refresh(ShardId shard) override { return machines_->refresh(shard); }
  port::StoreUsage usage() override { return space_->measure_room(budget_->total()); }
  std::string capacity_limit() override;
  std::shared_ptr<port::StoreCopier> copier() override {
    return make_directory_copier(log_->environment(), state_->environment(), space_);
  }

  Result<std::unique_ptr<port::StateReceiver>> receive(ShardId shard) override {
    return machines_->receive(shard);
  }
  Result<void> take_over(ShardId shard, const port::SnapshotMeta& state) override {
    return machines_->take_over(shard, state);
  }
  Result<std::optional<ShardId>> leftover() override { return machines_->leftover(); }
  Result<void> strip(ShardId shard) override { return machines_->strip(shard); }
  Result<std::string> set_aside(port::Look look) override;

  port::StoreSurplus surplus() override { return shrinker_->surplus(); }
  void begin_shrink() override { shrinker_->begin(); }
  Result<port::ShrinkProgress> shrink() override {
    const std::unique_lock lock(quarantining_, std::try_to_lock);
    return lock ? shrinker_->step() : port::ShrinkProgress::blocked;
  }
  bool claim_room(std::uint64_t bytes) override { return space_->claim_sends(bytes); }
  void set_sessions(std::uint64_t count) noexcept override { space_->set_sessions(count); }
  bool reserve_replicas(std::uint32_t count) override {
    space_->measure_room(budget_->total());
    return space_->reserve_replicas(count);
  }
  void release_replicas() override { space_->release_replicas(); }

 private:
  SpacePlan allocate_space(const port::StoreOptions& options, std::uint64_t disk_bytes, Observer& observer);
  Result<void> open_environments(std::uint32_t format, std::shared_ptr<void> lock);
  Result<void> find_identity(const port::StoreOptions& options, std::uint32_t format, port::Entropy& entropy);
  Result<void> create(const port::StoreOptions& options, port::Entropy& entropy);
  Result<void> open_journal(std::uint64_t size_limit, Observer& observer);
  Result<void> open_format();
  Result<void> raise_format_file(std::uint32_t format) const;
  void watch_data_files();
  Result<SetsInUse> sets_in_use();

  DataDirectory directory_;
  /// Set with the lock: the store's own directory, and the node's. They differ for a spread shard.
  std::optional<HeldDirectory> held_;
  std::optional<HeldDirectory> root_;
  MapPlan maps_;
  OpenNodeCount count_;
  const ShrinkOptions shrink_;
  const std::shared_ptr<FormatShare> formats_;
  const bool is_replica_;
  const std::function<void()> on_exception_;
  const std::shared_ptr<DeltaShare> memory_;
  /// Shared with copiers, which may outlive the store.
  std::shared_ptr<DiskSpace> space_;
  /// Created once the page size is known.
  std::unique_ptr<DeltaBudget> budget_;
  std::unique_ptr<LmdbLog> log_;
  std::unique_ptr<LmdbState> state_;
  /// The log that the node uses. It is the only writer of `log_`.
  std::unique_ptr<JournalLog> journal_;
  port::Identity identity_;
  std::unique_ptr<StoreMachines> machines_;
  std::unique_ptr<StoreShrinker> shrinker_;
  /// Held while corrupt files are copied as they are, which a truncation would break.
  std::mutex quarantining_;
  /// Null for a replica, which is below the locked folder `shards`.
  std::unique_ptr<LockableFile> log_folder_lock_;
  std::unique_ptr<LockableFile> state_folder_lock_;
};

std::string DirectoryStore::capacity_limit() {
  if (!space_->is_bound_by_file_limit()) return {};
  return fmt::format(
      "{}; the state can grow to {} MiB and the log to {} MiB",
      maps_.is_limited() ? maps_.limit : "the memory maps were sized for the disk at the last open",
      (maps_.state.max_bytes != 0 ? maps_.state.max_bytes : maps_.state.map_size) >> 20,
      (maps_.log.max_bytes != 0 ? maps_.log.max_bytes : maps_.log.map_size) >> 20);
}

Result<void> DirectoryStore::open_environments(std::uint32_t format, std::shared_ptr<void> lock) {
  auto log = LmdbLog::open({.folder = directory_.log_folder(),
                            .map_size = maps_.log.map_size,
                            .tables_max = 16,
                            .check_all = true,
                            .keep_alive = lock},
                           *space_);
  if (!log) return std::move(log).error();
  log_ = std::move(*log);
  auto sets = sets_in_use();
  if (!sets) return std::move(sets).error();
  const auto check_root = [root = *root_] { return root.check_not_replaced(); };
  auto state = LmdbState::open({.folder = directory_.state_folder(),
                                .map_size = maps_.state.map_size,
                                .tables_max = StateTables::tables_max,
                                .keep_alive = std::move(lock),
                                .guard_map_size = maps_.is_limited() ? maps_.state.map_size : 0,
                                .check_directory = check_root},
                               format, *space_, *sets);
  if (!state) return std::move(state).error();
  state_ = std::move(*state);
  log_->environment()->depend_on(state_->environment());
  return {};
}

/// Allocates the reserves and sizes the checkpoints. A file keeps the page size of the machine that created
/// it.
SpacePlan DirectoryStore::allocate_space(const port::StoreOptions& options, std::uint64_t disk_bytes,
                                         Observer& observer) {
  const PageSizes pages{log_->environment()->page_size(), state_->environment()->page_size()};
  const SpacePlan plan = plan_space(options, disk_bytes, maps_, pages);
  if (plan.space.max_bytes != options.max_disk_bytes) {
    observer.log(LogLevel::warning,
                 fmt::format("{}: `max_disk_bytes` raised from {} to {}, the minimum with pages of {} KiB",
                             directory_.path(), options.max_disk_bytes, plan.space.max_bytes,
                             std::max(pages.log, pages.state) >> 10));
  }
  space_->allocate_reserve(plan.space, directory_.path() + "/RESERVE");
  budget_ = std::make_unique<DeltaBudget>(
      plan.deltas, [this] { return space_->available_bytes(DataFile::state); }, memory_);
  return plan;
}

Result<void> DirectoryStore::open_journal(std::uint64_t size_limit, Observer& observer) {
  auto journal = JournalLog::open(*log_, *space_, size_limit);
  if (!journal) return std::move(journal).error();
  journal_ = std::move(*journal);
  journal_->report_exceptions_to(on_exception_);
  if (journal_->is_torn()) {
    observer.log(LogLevel::warning, journal_path(directory_.log_folder()) +
                                        ": discarded an incomplete last commit; this is expected after a "
                                        "power failure or a full disk");
  }
  return {};
}

/// The format is kept twice. FORMAT stops an older release before it touches a file. The identity outlasts
/// the loss of FORMAT, and an older `salvage` reads only that.
Result<void> DirectoryStore::open_format() {
  const auto identity = log_->identity();
  if (!identity) return identity.error();
  const std::uint32_t format = (*identity)->format;
  state_->format().open(format, formats_->newest(), [this](std::uint32_t raised) -> Result<void> {
    if (is_replica_) {
      if (auto root = formats_->raise_root(raised); !root) return root;
    }
    auto written = raise_format_file(raised);
    if (written) return journal_->raise_identity_format(raised);
    if (written.error() == errc::storage_full) return written;
    return Error(errc::node_failed, written.error().detail);
  });
  journal_->raise_on_commit(state_->format());
  if (!is_replica_) formats_->set_root(&state_->format());
  const auto stated = directory_.format();
  if (!stated) return stated.error();
  return format > *stated ? raise_format_file(format) : Result<void>();
}

Result<void> DirectoryStore::raise_format_file(std::uint32_t format) const {
  const auto path = held_->locate();
  if (!path) return path.error();
  return DataDirectory(*path).raise_format(format);
}

void DirectoryStore::watch_data_files() {
  const std::string log = directory_.log_folder();
  const std::string state = directory_.state_folder();
  journal_->watch_paths_with(root_->watch({journal_path(log), log + "/data.mdb", state + "/data.mdb"}));
}

/// The generation in the log's snapshot metadata determines which table set each shard uses. A change
/// of generation bypasses the journal.
Result<SetsInUse> DirectoryStore::sets_in_use() {
  SetsInUse sets{};
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    auto found = log_->state(ShardId(shard));
    if (!found) return std::move(found).error();
    sets[shard] = set_of(found->snapshot.generation);
  }
  return sets;
}

Result<void> DirectoryStore::open(const port::StoreOptions& options, const DirectoryStatus& facts,
                                  port::Entropy& entropy, Observer& observer, Sharing sharing,
                                  const std::stop_token& stop) {
  const std::uint64_t disk_bytes = facts.free_bytes +
                                   bytes_without_holes(journal_path(directory_.log_folder())) +
                                   bytes_without_holes(directory_.log_folder() + "/data.mdb") +
                                   bytes_without_holes(directory_.state_folder() + "/data.mdb");
  auto lock = DirectoryLock::take(directory_.path(), sharing, stop);
  if (!lock) return std::move(lock).error();
  root_ = held_.emplace(directory_.path());
  if (options.has_only_data) root_.emplace(parent_of(parent_of(directory_.path())));
  warn_if_unmarked(**lock, options, observer);
  // The facts were read without the lock. Files that another process has completed must not count as partial.
  const auto format = directory_.format();
  if (!format) return format.error();
  if (*format != facts.format)
    return Error(errc::data_dir_locked,
                 directory_.path() + " was being created or upgraded by another process; try again");
  if (auto prepared = prepare_files(directory_, facts); !prepared) return prepared;
  auto opened = open_environments(facts.format, *lock);
  const bool may_be_unfinished = !opened && !facts.complete() && !directory_.holds_data();
  if (may_be_unfinished && opened.error() != errc::limit_exceeded && !is_data_directory(directory_.path())) {
    log_.reset();
    if (auto removed = directory_.remove_partial_files(); !removed) return removed;
    if (auto allocated = directory_.allocate_lock_files(); !allocated) return allocated;
    opened = open_environments(facts.format, *lock);
  }
  if (!opened) return opened;
  const SpacePlan plan = allocate_space(options, disk_bytes, observer);
  // Where blocks cannot be allocated ahead, only the reserve guarantees space for the journal's records.
  const std::uint64_t journal_limit = space_->is_in_place(DataFile::log)
                                          ? plan.journal_limit
                                          : std::min(plan.journal_limit, plan.space.log_reserve / 4);
  if (auto found = find_identity(options, facts.format, entropy); !found) return found;
  if (auto recovered = open_journal(journal_limit, observer); !recovered) return recovered;
  if (auto known = open_format(); !known) return known;
  // Nothing reports a change behind a FUSE driver, such as one by the host of a virtual machine.
  if (!facts.is_on_fuse) watch_data_files();
  auto machines = StoreMachines::open({.log = journal_.get(),
                                       .state = state_.get(),
                                       .budget = budget_.get(),
                                       .first_queue = identity_.first_queue,
                                       .opens_damaged = options.opens_damaged,
                                       .has_only_data = options.has_only_data,
                                       .place = directory_.path()});
  if (!machines) return std::move(machines).error();
  if (auto started = journal_->start(); !started) return started;
  machines_ = std::move(*machines);
  shrinker_ =
      std::make_unique<StoreShrinker>(StoreShrinker::Dependencies{.state = state_->environment().get(),
                                                                  .log = log_->environment().get(),
                                                                  .journal = journal_.get(),
                                                                  .space = space_.get(),
                                                                  .budget = budget_.get(),
                                                                  .surplus_min = plan.surplus_min,
                                                                  .options = shrink_});
  // These come last, so that a shortage of descriptors costs only the locks.
  if (!options.has_only_data) {
    log_folder_lock_ = protect_from_cleaners(directory_.log_folder());
    state_folder_lock_ = protect_from_cleaners(directory_.state_folder());
  }
  space_->end_reservation();
  return {};
}

Result<void> DirectoryStore::find_identity(const port::StoreOptions& options, std::uint32_t format,
                                           port::Entropy& entropy) {
  auto found = log_->identity();
  if (!found) return std::move(found).error();
  if (!*found && (format != 0 || directory_.has_journal_frames()))
    return Error(errc::corrupt, "log: the directory's identity is missing");
  if (!*found) return create(options, entropy);
  if (auto known = check_format(directory_.path(), (*found)->format, formats_->newest()); !known)
    return known;
  identity_ = (*found)->identity;
  if (format >= directory_format) return {};
  // An upgrade. The journal stays empty until FORMAT keeps older versions out.
  if (!(*found)->journal) {
    if (auto created = JournalLog::create(*log_, entropy.number(), **found, {}); !created) return created;
  }
  return directory_.complete();
}

Result<void> DirectoryStore::create(const port::StoreOptions& options, port::Entropy& entropy) {
  // Another program may have filled the disk since it was inspected. A replica without its reserve could not
  // be sure to write its log or its checkpoints.
  if (options.has_only_data && !space_->complete_reserve()) {
    if (!directory_.holds_data()) (void)directory_.remove_partial_files();
    return Error(errc::storage_full,
                 directory_.path() + ": there is no room for the reserve of a new shard; free disk space");
  }
  DirectoryIdentity made;
  made.format = std::min(new_directory_format, formats_->newest());
  made.identity = options.identity ? *options.identity : port::new_identity(entropy);
  std::vector<port::LogWrite> writes;
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    port::LogWrite write;
    write.shard = shard;
    write.records.push_back({LogIndex(1), Term(1), port::EntryType::change, options.initial_configuration});
    write.hard = port::HardState{Term(1), made.identity.peer};
    writes.push_back(std::move(write));
  }
  if (auto created = JournalLog::create(*log_, entropy.number(), made, writes); !created) return created;
  identity_ = made.identity;
  // A failure is reported when the first record is written.
  if (!options.has_only_data) (void)create_clock_file(options.directory);
  return directory_.complete(made.format);
}

/// Quarantines a copy of the corrupt files. Needs twice their size: once for the copy, and once for the state
/// that replaces them.
Result<std::string> DirectoryStore::set_aside(port::Look look) {
  const std::lock_guard lock(quarantining_);
  const auto directory = held_->locate();
  if (!directory) return directory.error();
  std::string place;
  for (int number = 1; number <= damaged_copies_max && place.empty(); ++number) {
    const std::string name = fmt::format("{}/damaged-{}", *directory, number);
    std::error_code ignored;
    if (path_exists(name + "/" + copying_file)) std::filesystem::remove_all(name, ignored);  // incomplete
    if (!path_exists(name)) place = name;
  }
  if (place.empty())
    return Error(errc::limit_exceeded,
                 fmt::format("{} already holds {} copies of damaged files (damaged-N), which is "
                             "the limit; check the disk, then move them elsewhere",
                             *directory, damaged_copies_max));
  const std::uint64_t needed = 2 * DataDirectory(*directory).data_bytes();
  if (free_bytes_of(state_->environment()->descriptor()) < needed)
    return Error(
        errc::storage_full,
        fmt::format("{}: a copy of the damaged files needs {} MiB; free disk space", place, needed >> 20));
  const auto copied = copier()->copy(place, {.bytes_per_second = limits::state_bytes_per_second,
                                             .check = false,
                                             .as_it_is = true,
                                             .look = std::move(look)});
  if (!copied) return copied.error();
  return place;
}

/// Claims the store's reserves in the share, before anything is written. Null without a share.
Result<std::unique_ptr<DiskShare::Member>> join_share(std::shared_ptr<DiskShare> share,
                                                      const port::StoreOptions& options,
                                                      const DirectoryStatus& facts, const MapPlan& maps) {
  if (share == nullptr) return std::unique_ptr<DiskShare::Member>();
  const auto page = static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  const std::uint64_t disk_bytes = facts.free_bytes + DataDirectory(options.directory).data_bytes();
  const DiskSpace::Options space = plan_space(options, disk_bytes, maps, {page, page}).space;
  const std::uint64_t reserves = 2 * space.log_reserve + space.state_reserve;
  auto member = DiskShare::Member::join(std::move(share), {.reserves = reserves,
                                                           .limit = space.max_bytes,
                                                           .disk_free = facts.free_bytes,
                                                           .is_new = !facts.complete()});
  if (member != nullptr) return member;
  return Error(
      errc::storage_full,
      fmt::format("{}: a new data directory needs {} KiB, which the node's other directories do not "
                  "leave; free disk space or delete messages, or raise `max_disk_bytes` if it is set",
                  options.directory, reserves / 1024));
}

/// A forked child gets a new mutex, because the thread that may hold this one does not exist there.
std::mutex& limited_open_mutex() {
  static std::mutex mutex;
  [[maybe_unused]] static const int registered =
      ::pthread_atfork(nullptr, nullptr, [] { new (&mutex) std::mutex; });
  return mutex;
}

/// Only a node's own store warns of an untested LMDB, and not each of its replicas.
ShrinkOptions supported_shrink(ShrinkOptions shrink, const port::StoreOptions& options, Observer& observer) {
  const auto tested = check_lmdb_compaction();
  if (tested || !shrink.compact_files) return shrink;
  if (!options.has_only_data)
    observer.log(LogLevel::warning, options.directory + ": " + tested.error().detail);
  shrink.compact_files = false;
  return shrink;
}

}  // namespace

Result<std::unique_ptr<port::Store>> open_store(const port::StoreOptions& options,
                                                port::FileSystem& file_system, port::Entropy& entropy,
                                                Observer& observer, std::shared_ptr<DiskShare> share,
                                                std::shared_ptr<DeltaShare> memory, ShrinkOptions shrink,
                                                std::function<void()> on_exception, Sharing sharing,
                                                const std::stop_token& stop,
                                                std::shared_ptr<FormatShare> formats) {
  if (auto supported = check_lmdb_version(); !supported) return std::move(supported).error();
  const DataDirectory directory(options.directory);
  if (formats == nullptr) formats = std::make_shared<FormatShare>();
  auto facts = directory.inspect(file_system, formats->newest());
  if (!facts) return std::move(facts).error();
  // The log must be able to take over the records in the journal, which can need twice their size there.
  const DataFileSizes sizes{
      file_size(directory.log_folder() + "/data.mdb") + 2 * file_size(journal_path(directory.log_folder())),
      file_size(directory.state_folder() + "/data.mdb")};
  OpenNodeCount count(options.has_only_data);
  const MapBounds bounds{.max_disk_bytes = options.max_disk_bytes,
                         .disk_size = facts->disk_size,
                         .is_one_of_many = options.has_only_data,
                         .other_nodes = count.others()};
  auto maps = plan_maps(sizes, bounds);
  // When address space is scarce, stores open one at a time, so that each sees what the others have mapped.
  std::unique_lock open_lock(limited_open_mutex(), std::defer_lock);
  if (maps && maps->is_limited()) {
    open_lock.lock();
    maps = plan_maps(sizes, bounds);
  }
  if (!maps) return std::move(maps).error();
  auto member = join_share(std::move(share), options, *facts, *maps);
  if (!member) return std::move(member).error();
  // The reserves are sized for the space that this store may use.
  if (*member != nullptr && facts->free_bytes > (*member)->withheld_bytes())
    facts->free_bytes -= (*member)->withheld_bytes();
  if (!facts->complete()) {
    if (auto made = directory.make(); !made) return std::move(made).error();
  }
  const bool is_limited = maps->is_limited();
  auto store = std::make_unique<DirectoryStore>(
      options, file_system, std::move(*maps), std::move(count), std::move(*member), std::move(memory),
      supported_shrink(shrink, options, observer), std::move(on_exception), std::move(formats));
  if (auto opened = store->open(options, *facts, entropy, observer, sharing, stop); !opened)
    return std::move(opened).error();
  if (open_lock) open_lock.unlock();
  if (facts->is_on_fuse) {
    // Not refused: some FUSE file systems are local and safe, and the type does not tell which.
    observer.log(LogLevel::warning, options.directory +
                                        ": is on a FUSE file system; messages can be lost unless it honours "
                                        "fsync and file locks and keeps memory maps coherent");
  }
  if (const std::string limit = store->capacity_limit(); is_limited && !limit.empty()) {
    observer.log(LogLevel::warning, fmt::format("{}: {}", options.directory, limit));
  }
  observer.log(LogLevel::info,
               fmt::format("{}: {}", options.directory, facts->complete() ? "opened" : "created"));
  return std::unique_ptr<port::Store>(std::move(store));
}

}  // namespace peerq::storage
