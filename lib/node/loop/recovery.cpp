#include "node/loop/recovery.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

/// The last record that was replayed.
struct LastRecord {
  port::EntryType type = port::EntryType::command;
  std::optional<CloseMark> close_mark;
};

/// Returns whether this entry of the catalog changes users, rights or members. An entry that cannot be
/// decoded is assumed to change them.
bool changes_access(Replica& replica, const port::LogRecord& entry) {
  if (entry.type != port::EntryType::command) return entry.type == port::EntryType::change;
  const auto view = replica.decode(entry.body);
  return !view ||
         std::any_of(view->commands.begin(), view->commands.end(), [](const engine::Command& command) {
           const Scope scope = engine::traits_of(command.body).scope;
           return scope == Scope::users || scope == Scope::members;
         });
}

Result<void> replay_record(Replica& replica, const port::LogRecord& record) {
  const InFlightEntry entry{
      .index = record.index, .term = record.term, .type = record.type, .bytes = record.body};
  replica.unsaved.log_bytes += record.body.size();
  if (record.type != port::EntryType::command) return replica.apply(entry, nullptr);
  const auto view = replica.decode(record.body);
  return view ? replica.apply(entry, &*view) : view.error();
}

/// Writes a checkpoint during the replay if one is due, so that a long log does not exceed the memory budget.
/// The log is not trimmed until the node runs. If the disk is full, the replay continues in memory, because
/// the node must open before anyone can delete messages to free space.
Result<void> save_while_replaying(port::Store& store, Replica& replica, Runners shards) {
  port::StateMachine& machine = *replica.machine;
  if (replica.unsaved.is_pressed || !machine.checkpoint_due() || !machine.freeze(machine.applied()))
    return {};
  auto written = machine.write_checkpoint();
  if (written.error() == errc::storage_full && !PEERQ_PLANTED(growth_not_budgeted)) {
    machine.thaw();
    replica.unsaved.is_pressed = true;
    return {};
  }
  if (!written) return written;
  if (auto finished = machine.finish_checkpoint(); !finished) return std::move(finished).error();
  for (const ShardRunner* shard : shards) {
    if (shard->replica.persistence == Persistence::memory) continue;
    if (auto refreshed = store.refresh(shard->replica.id); !refreshed) return refreshed;
  }
  return {};
}

Result<void> replay(port::Store& store, Replica& replica, Runners shards, LastRecord& last) {
  port::Log& log = store.log();
  const auto state = log.state(replica.id);
  if (!state) return state.error();
  const LogIndex first = next(replica.machine->applied());
  if (first > state->last) return {};
  return log.read(replica.id, first, state->last, [&](const port::LogRecord& record) -> Result<void> {
    const bool is_barrier = record.type == port::EntryType::barrier;
    last = {record.type, is_barrier ? CloseMark::decode(record.body.bytes()) : std::nullopt};
    if (auto replayed = replay_record(replica, record); !replayed) return replayed;
    return save_while_replaying(store, replica, shards);
  });
}

/// Sets the replica's `RestartHorizon`, the last entry that an earlier run may have applied. After a crash,
/// any entry in the log may have been applied. After a clean close, `mark` gives the bound.
void find_horizon(port::Log& log, Replica& replica, const std::optional<CloseMark>& mark) {
  RestartHorizon& horizon = replica.raft.horizon;
  if (replica.id == catalog_shard) horizon.await_membership();
  LogIndex highest = replica.group->last();
  if (mark) highest = std::min(highest, replica.id == catalog_shard ? mark->catalog : mark->data);
  const bool has_tables = replica.machine->damage() == errc::ok;
  if (replica.is_stopped() && (!has_tables || highest > replica.machine->applied())) horizon.await_snapshot();
  if (!replica.log.has_recovered()) return;
  highest = std::min(highest, replica.log.last_recovered());
  if (highest < replica.log.first()) return;
  if (replica.id != catalog_shard) return horizon.include(highest, false);
  const auto read = log.read(replica.id, replica.log.first(), highest, [&](const port::LogRecord& record) {
    horizon.include(record.index, changes_access(replica, record));
    return Result<void>();
  });
  if (!read) horizon.include(highest, true);  // an unreadable entry might change access rights
}

/// Initializes the clocks of the shards. If a shard has no timestamps yet, it copies the clock of the
/// interval shard, which is therefore initialized first. The interval shard serves as the model because it
/// writes a timestamped entry in every run of the node.
void open_clocks(Runners shards) {
  const Stamper* model = nullptr;
  const auto is_interval = [](const ShardRunner* shard) { return shard->replica.id == interval_shard; };
  if (const auto interval = std::ranges::find_if(shards, is_interval); interval != shards.end()) {
    (*interval)->clock.open(nullptr);
    model = &*(*interval)->replica.stamper;
  }
  for (ShardRunner* shard : shards) {
    if (!is_interval(shard)) shard->clock.open(model);
  }
}

/// How a copy of a directory keeps its message ids apart from those of other copies (S58).
struct CopyNumbering {
  /// Whether the data shard begins an epoch now, so that the interval shard must too.
  bool begins = false;
  /// What the interval and memory shards add to their floors. It is less than half of what a millisecond
  /// adds.
  std::uint64_t offset = 0;
};

/// Queues a new epoch for the data shard if the directory is a copy that has not begun one yet.
CopyNumbering number_copy(Runners shards) {
  const Context& context = shards.front()->services.context;
  if (!context.floor_of_copy || context.is_spread()) return {};
  ShardRunner& durable = *shards[data_shard.value];
  const std::uint64_t current = durable.replica.queues->number_floor();
  const std::uint64_t floor = context.floor_of_copy(current);
  durable.replica.floor_of_copy = floor;
  const bool begins = floor > current;
  if (begins) durable.intake.push(make_command(engine::NewEpoch{floor}), 64);
  return {.begins = begins, .offset = floor % (std::uint64_t{1} << 15)};
}

/// Queues the first entry that an interval or memory shard writes after the node opens. Such a shard may have
/// lost changes that it acknowledged, but must never issue a message's sequence number or attempt number
/// twice (S58, S82). The shard therefore begins a new *epoch*: its sequence numbers continue above any that
/// an earlier run can have reached, and the receipts of earlier runs become stale. No new epoch is needed if
/// a clean close has marked the shard's log as complete.
void begin_epoch(ShardRunner& shard, const LastRecord& last, std::int64_t now_ms, CopyNumbering copy) {
  Replica& replica = shard.replica;
  const bool is_interval = replica.persistence == Persistence::interval;
  const bool is_complete =
      is_interval && (last.type == port::EntryType::barrier || replica.machine->applied() <= LogIndex(1));
  // The new epoch's sequence numbers start at the current time in milliseconds, times 65,536. No queue issues
  // that many numbers per millisecond, so no earlier run can have reached this value.
  const engine::NewEpoch epoch{(static_cast<std::uint64_t>(now_ms) << 16) + copy.offset};
  if (is_complete && copy.begins) replica.floor_of_copy = epoch.number_floor;
  shard.intake.push(is_complete && !copy.begins ? make_command(engine::Tick{}) : make_command(epoch), 64);
  if (!is_interval) return;
  // Write this entry at once, so that the log no longer ends with the mark of the last clean close. The
  // interval shard acknowledges changes before it writes them. If it lost such changes in a crash while the
  // mark was still the last record, the log would look complete, and ids and receipts would be issued twice.
  shard.batcher.propose();
  replica.opening = {replica.log.entries().back().index, last.close_mark.has_value()};
  shard.services.writer.hurry();
}

}  // namespace

Result<void> recover_shards(Runners shards) {
  std::vector<LastRecord> last(shard_count);
  for (ShardRunner* shard : shards) {
    Replica& replica = shard->replica;
    Context& context = shard->services.context;
    context.now = context.clock->steady();
    if (replica.persistence == Persistence::memory) continue;
    auto loaded = replica.group != nullptr ? replica.recover_log()
                                           : replay(*context.store, replica, shards, last[replica.id.value]);
    replica.effects.clear();  // a delivered message keeps a read snapshot of the tables open
    if (loaded) continue;
    // If a replicated shard is corrupt, only that shard stops, and another peer rebuilds it. If this peer is
    // the only voter, no peer can rebuild the shard, so the recovery fails instead. `leading` detects that
    // case, because only a sole voter is the leader before any election.
    if (loaded.error() != errc::corrupt || replica.group == nullptr || replica.group->leading())
      return loaded;
    shard->stop(std::move(loaded).error());
  }
  open_clocks(shards);
  std::int64_t now_ms = 0;
  for (ShardRunner* shard : shards) {
    Replica& replica = shard->replica;
    if (replica.queues != nullptr)  // skip the catalog, whose timestamps can go backwards
      now_ms = std::max(now_ms, replica.stamper->peek().wall.ms + replica.stamper->lag().confirmed_ms);
    replica.committed = replica.machine->applied();
    replica.durable = replica.group == nullptr ? replica.committed : replica.replicator->last();
    replica.serves = replica.group == nullptr;
    if (replica.group != nullptr)
      find_horizon(shard->services.context.store->log(), replica, last[interval_shard.value].close_mark);
  }
  const CopyNumbering copy = number_copy(shards);
  for (ShardRunner* shard : shards) {
    if (shard->replica.persistence != Persistence::durable)
      begin_epoch(*shard, last[shard->replica.id.value], now_ms, copy);
  }
  return {};
}

}  // namespace peerq::node
