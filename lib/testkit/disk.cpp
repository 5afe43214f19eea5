// The simulated directory: SimLog and SimState under one store, and what happens to them from outside.
#include "peerq/testkit/disk.hpp"

#include <optional>
#include <string>
#include <utility>

#include "adapters/storage/machines/store_machines.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/testkit/executor.hpp"
#include "testkit/sim_log.hpp"
#include "testkit/sim_state.hpp"

namespace peerq::testkit {

namespace {

Error dead() { return {errc::node_failed, "the simulated disk is gone"}; }

}  // namespace

/// What outlives the processes.
struct SimDisk::State {
  State(SimScheduler& s, const SimDiskOptions& o) : scheduler(s), options(o) {}

  SimScheduler& scheduler;
  SimDiskOptions options;
  SimDiskStats facts;
  SimJournal journal;
  SimTables tables;
  std::optional<port::Identity> identity;
  /// Rises when the power goes or the process dies: stores of an older life are done for.
  std::uint64_t life = 1;
  bool open = false;
  bool full = false;
  std::optional<std::uint64_t> room;
  bool failing = false;
  errc failing_checkpoint = errc::ok;
  /// For those who come without a process.
  std::unique_ptr<port::Log> bare_log;
  std::uint64_t bare_life = 0;
  SimRowReads reads;
  /// When the last row was read, and how many were read at that instant.
  SteadyTime read_at;
  std::uint64_t reads_at_once = 0;

  void count_read() {
    if (std::exchange(read_at, scheduler.now()) != scheduler.now()) reads_at_once = 0;
    ++reads_at_once;
    ++reads.total;
    reads.peak = std::max(reads.peak, reads_at_once);
  }
  void pause(port::Lane lane, Duration duration) { scheduler.pause(lane, scheduler.draw(duration)); }
  void end_life(const SimLogLosses& losses) {
    ++life;
    open = false;
    facts.commits_kept += losses.kept;
    facts.commits_lost += losses.lost;
    facts.commits_torn += losses.torn;
  }
};

namespace {

/// The log as one process sees it.
class SimLog final : public port::Log {
 public:
  explicit SimLog(SimDisk::State& disk) : disk_(disk), life_(disk.life) {}

  Result<port::ShardLogState> state(ShardId shard) override {
    if (gone()) return dead();
    port::ShardLogState out;
    const auto found = logs().find(shard);
    if (found == logs().end()) return out;
    const auto& log = found->second;
    out.hard = log.hard;
    out.snapshot = log.snapshot;
    out.first = next(log.snapshot.index);
    out.last = log.last();
    out.last_term = log.records.empty() ? log.snapshot.term : log.records.rbegin()->second.term;
    return out;
  }

  Result<void> commit(const std::vector<port::LogWrite>& writes) override {
    if (gone()) return dead();
    if (disk_.full) return Error(errc::storage_full, "the simulated disk is full");
    PEERQ_ASSERT(!committing_);
    committing_ = true;
    ++disk_.facts.commits;
    disk_.journal.write(writes);
    disk_.pause(port::Lane::writer, disk_.options.log_sync);
    committing_ = false;
    if (gone()) return dead();
    if (std::exchange(disk_.failing, false)) {
      // Its outcome is unknown until the next process recovers.
      disk_.journal.keep_first(disk_.scheduler.below(disk_.journal.unsynced() + 1));
      failed_ = true;
      return dead();
    }
    if (!disk_.options.lie_about_sync) disk_.journal.sync();
    return {};
  }

  Result<void> read(ShardId shard, LogIndex first, LogIndex last, Visitor visit) override {
    if (gone()) return dead();
    const auto found = logs().find(shard);
    for (LogIndex index = first; index <= last; index = next(index)) {
      if (found == logs().end() || disk_.journal.is_damaged(shard, index)) return damaged(shard, index);
      const auto record = found->second.records.find(index);
      if (record == found->second.records.end()) return damaged(shard, index);
      if (auto visited = visit(record->second); !visited) return visited;
    }
    return {};
  }

  port::LogUsage usage() const override {
    const auto bytes = disk_.journal.live_bytes();
    return {bytes, bytes};
  }

 private:
  bool gone() const noexcept { return failed_ || disk_.life != life_; }
  const SimShardLogs& logs() const noexcept { return disk_.journal.current(); }
  static Error damaged(ShardId shard, LogIndex index) {
    return {errc::corrupt, "shard " + std::to_string(shard.value) + ", record " +
                               std::to_string(index.value) + " is damaged"};
  }

  SimDisk::State& disk_;
  std::uint64_t life_;
  bool failed_ = false;
  bool committing_ = false;
};

class SimStore final : public port::Store {
 public:
  SimStore(std::shared_ptr<SimDisk::State> disk, std::size_t memory_budget)
      : disk_(std::move(disk)),
        life_(disk_->life),
        log_(*disk_),
        budget_(storage::DeltaLimits::of(memory_budget, 0), [] { return std::uint64_t{1} << 40; }),
        tables_(
            disk_->tables, [this] { return sync_checkpoint(); }, sets_in_use(*disk_),
            [state = disk_] { state->count_read(); }) {}
  ~SimStore() override {
    if (disk_->life == life_) disk_->open = false;
  }

  Result<void> make_machines(const port::StoreOptions& options) {
    auto machines = storage::StoreMachines::open({.log = &log_,
                                                  .state = &tables_,
                                                  .budget = &budget_,
                                                  .first_queue = identity().first_queue,
                                                  .opens_damaged = options.opens_damaged,
                                                  .has_only_data = options.has_only_data,
                                                  .place = "the simulated disk"});
    if (!machines) return std::move(machines).error();
    machines_ = std::move(*machines);
    return {};
  }

  const port::Identity& identity() const noexcept override { return *disk_->identity; }
  port::Log& log() noexcept override { return log_; }
  port::CatalogMachine& catalog() noexcept override { return machines_->catalog(); }
  port::QueueMachine& queues(ShardId shard) noexcept override { return machines_->queues(shard); }
  Result<void> refresh(ShardId shard) override { return machines_->refresh(shard); }
  port::StoreUsage usage() override {
    port::StoreUsage out{disk_->journal.live_bytes(), SimState::bytes(disk_->tables), !disk_->full};
    if (disk_->room) out.send_room = *disk_->room;
    return out;
  }
  Result<std::unique_ptr<port::StateReceiver>> receive(ShardId shard) override {
    return machines_->receive(shard);
  }
  Result<void> take_over(ShardId shard, const port::SnapshotMeta& state) override {
    return machines_->take_over(shard, state);
  }
  Result<std::optional<ShardId>> leftover() override { return machines_->leftover(); }
  Result<void> strip(ShardId shard) override { return machines_->strip(shard); }

 private:
  static storage::SetsInUse sets_in_use(const SimDisk::State& disk) {
    storage::SetsInUse sets{};
    for (const auto& [shard, log] : disk.journal.current()) {
      if (shard.value < sets.size()) sets[shard.value] = storage::set_of(log.snapshot.generation);
    }
    return sets;
  }

  /// The middle of a checkpoint.
  Result<void> sync_checkpoint() {
    if (disk_->life != life_) return dead();
    if (disk_->full) return Error(errc::storage_full, "the simulated disk is full");
    disk_->pause(port::Lane::checkpoint, disk_->options.checkpoint);
    if (disk_->life != life_) return dead();
    if (const errc why = std::exchange(disk_->failing_checkpoint, errc::ok); why != errc::ok) {
      return Error(why, "the simulated checkpoint failed");
    }
    ++disk_->facts.checkpoints;
    return {};
  }

  std::shared_ptr<SimDisk::State> disk_;
  std::uint64_t life_;
  SimLog log_;
  storage::DeltaBudget budget_;
  SimState tables_;
  std::unique_ptr<storage::StoreMachines> machines_;
};

void create(SimDisk::State& disk, const port::StoreOptions& options, port::Entropy& entropy) {
  const port::Identity identity = options.identity ? *options.identity : port::new_identity(entropy);
  std::vector<port::LogWrite> writes;
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    if (options.initial_configuration.empty()) break;  // a joining peer: the leader fills its log
    auto& write = writes.emplace_back();
    write.shard = shard;
    write.records.push_back({LogIndex(1), Term(1), port::EntryType::change, options.initial_configuration});
    write.hard = port::HardState{Term(1), identity.peer};
  }
  disk.journal.write(writes);
  disk.journal.sync();
  disk.identity = identity;
}

}  // namespace

SimDisk::SimDisk(SimScheduler& scheduler, const SimDiskOptions& options)
    : state_(std::make_shared<State>(scheduler, options)) {}
SimDisk::~SimDisk() = default;

Result<std::unique_ptr<port::Store>> SimDisk::open(const port::StoreOptions& options,
                                                   port::Entropy& entropy) {
  if (state_->open) return Error(errc::data_dir_locked, "the simulated disk is already open");
  if (!state_->identity) create(*state_, options, entropy);
  auto store = std::make_unique<SimStore>(state_, options.memory_budget);
  if (auto made = store->make_machines(options); !made) return std::move(made).error();
  state_->open = true;
  return std::unique_ptr<port::Store>(std::move(store));
}

void SimDisk::set_identity(const port::Identity& identity) {
  PEERQ_ASSERT(state_->identity && !state_->open);
  state_->identity = identity;
}

void SimDisk::cut_power() {
  auto& scheduler = state_->scheduler;
  ++state_->facts.power_cuts;
  // Nothing, everything, or a part of any size of the sectors reached the disk.
  const std::uint64_t share = scheduler.below(5) * 25;
  state_->end_life(state_->journal.tear([&](std::uint64_t) { return scheduler.below(100) < share; }));
}

void SimDisk::kill() {
  const auto unsynced = state_->journal.unsynced();
  const auto under_way = state_->options.lie_about_sync ? unsynced : state_->scheduler.below(unsynced + 1);
  state_->end_life(state_->journal.keep_first(under_way));
}

void SimDisk::set_log_sync(Duration time) noexcept { state_->options.log_sync = time; }
void SimDisk::set_full(bool full) noexcept { state_->full = full; }
void SimDisk::set_room(std::optional<std::uint64_t> bytes) noexcept { state_->room = bytes; }
void SimDisk::fail_next_sync() noexcept { state_->failing = true; }
void SimDisk::fail_next_checkpoint(errc why) noexcept { state_->failing_checkpoint = why; }

Result<void> SimDisk::damage_record(ShardId shard, LogIndex index) {
  const auto& logs = state_->journal.current();
  const auto log = logs.find(shard);
  if (log == logs.end() || !log->second.records.contains(index)) return errc::invalid_argument;
  state_->journal.damage(shard, index);
  return {};
}

Result<void> SimDisk::damage_tables(ShardId shard) {
  const auto& logs = state_->journal.current();
  const auto log = logs.find(shard);
  if (log == logs.end()) return errc::invalid_argument;
  const storage::TableSet set = storage::set_of(log->second.snapshot.generation);
  const auto rows = state_->tables.find({shard, set, engine::TableId::shard});
  if (rows == state_->tables.end() || rows->second->empty()) return errc::invalid_argument;
  auto damaged = std::make_shared<SimTable>(*rows->second);
  const auto* first = damaged->next({}, false);
  std::string value = first->second;
  value.front() ^= 1;
  damaged->put(first->first, value);
  rows->second = std::move(damaged);
  return {};
}

port::Log& SimDisk::log() {
  if (state_->bare_life != state_->life) {
    state_->bare_log = std::make_unique<SimLog>(*state_);
    state_->bare_life = state_->life;
  }
  return *state_->bare_log;
}

LogIndex SimDisk::synced(ShardId shard) const { return state_->journal.durable(shard).last(); }

std::optional<Term> SimDisk::synced_term(ShardId shard, LogIndex index) const {
  const auto& records = state_->journal.durable(shard).records;
  const auto found = records.find(index);
  return found == records.end() ? std::nullopt : std::optional(found->second.term);
}

port::HardState SimDisk::synced_hard_state(ShardId shard) const {
  return state_->journal.durable(shard).hard;
}

const SimDiskStats& SimDisk::facts() const noexcept { return state_->facts; }

SimRowReads SimDisk::take_row_reads() noexcept {
  state_->reads_at_once = 0;
  return std::exchange(state_->reads, {});
}

}  // namespace peerq::testkit
