#include "loop/recovery.hpp"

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

/// Whether the catalog's entry changes users, rights or members. One that cannot be decoded might.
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

/// A long log should not outgrow the memory budget. The log keeps its records until the node runs. If the
/// disk is full, the rest stays in memory: only a node that opens can delete messages.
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

/// After a crash, any entry beyond the checkpoint may have been applied. A clean close records how many were.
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
  if (!read) horizon.include(highest, true);  // what cannot be read might change access
}

/// The interval shard is stamped in every run, so it is the model for shards that have no times of their own.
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

/// A shard that may have forgotten what it acknowledged must never issue a number or an attempt twice (S58,
/// S82). Its numbers continue where no earlier run can have been, and the receipts of earlier runs become
/// stale.
void begin_epoch(ShardRunner& shard, const LastRecord& last, std::int64_t now_ms) {
  Replica& replica = shard.replica;
  const bool is_interval = replica.persistence == Persistence::interval;
  const bool is_complete =
      is_interval && (last.type == port::EntryType::barrier || replica.machine->applied() <= LogIndex(1));
  // 65,536 numbers for each millisecond: no queue issues them that fast.
  const engine::NewEpoch epoch{static_cast<std::uint64_t>(now_ms) << 16};
  shard.intake.push(is_complete ? make_command(engine::Tick{}) : make_command(epoch), 64);
  if (!is_interval) return;
  // The mark of a clean close must not stay the last record of a run that acknowledges before it writes.
  // After a later crash, ids and receipts would be issued twice.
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
    replica.effects.clear();  // a grant keeps a read snapshot of the tables
    if (loaded) continue;
    // A sole voter leads at once, and has no peer that could rebuild the shard.
    if (loaded.error() != errc::corrupt || replica.group == nullptr || replica.group->leading())
      return loaded;
    shard->stop(std::move(loaded).error());
  }
  open_clocks(shards);
  std::int64_t now_ms = 0;
  for (ShardRunner* shard : shards) {
    Replica& replica = shard->replica;
    if (replica.queues != nullptr)  // the catalog's stamps can go back
      now_ms = std::max(now_ms, replica.stamper->peek().wall.ms + replica.stamper->lag().confirmed_ms);
    replica.committed = replica.machine->applied();
    replica.durable = replica.group == nullptr ? replica.committed : replica.replicator->last();
    replica.serves = replica.group == nullptr;
    if (replica.group != nullptr)
      find_horizon(shard->services.context.store->log(), replica, last[interval_shard.value].close_mark);
  }
  for (ShardRunner* shard : shards) {
    if (shard->replica.persistence != Persistence::durable)
      begin_epoch(*shard, last[shard->replica.id.value], now_ms);
  }
  return {};
}

}  // namespace peerq::node
