// Opening: apply what the log holds beyond the tables, then finish what the catalog has open.

#include <algorithm>
#include <utility>
#include <variant>

#include "node/core.hpp"
#include "node/homes.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {

namespace {

/// Whether the other peers can give it back. Who votes alone has none that could, and leads at once.
bool can_be_rebuilt(const Shard& shard, const Error& damage) {
  return damage.code == errc::corrupt && shard.group != nullptr && !shard.group->leading();
}

bool changes_access(const engine::Command& command) {
  const auto& body = command.body;
  return std::holds_alternative<engine::PutUser>(body) || std::holds_alternative<engine::RemoveUser>(body) ||
         std::holds_alternative<engine::GrantRights>(body) ||
         std::holds_alternative<engine::RevokeRights>(body) ||
         std::holds_alternative<engine::ChangeMembers>(body);
}

/// Whether the entry changes users, rights or members. One that cannot be decoded might.
bool changes_access(const Shard& shard, const EntryUnderWay& entry) {
  if (shard.id != catalog_shard) return false;
  if (entry.type != port::EntryType::command) return entry.type == port::EntryType::change;
  const auto view = shard.decoder->decode(entry.bytes);
  return !view || std::any_of(view->commands.begin(), view->commands.end(),
                              [](const engine::Command& command) { return changes_access(command); });
}

}  // namespace

Result<void> Core::recover() {
  now_ = parts_.clock->steady();
  for (auto& shard : shards_) {
    if (shard.keep == Keep::memory) continue;
    auto replayed = shard.group != nullptr ? take_up_log(shard) : replay(shard);
    if (!replayed && !can_be_rebuilt(shard, replayed.error())) return replayed;
    if (!replayed) stop_shard(shard, std::move(replayed).error());
  }
  for (auto& shard : shards_) {
    Stamps newest = shard.machine->stamps();
    if (PEERQ_PLANTED(delay_ignored_on_restart)) newest.wall = newest.wall + limits::delay_max;
    shard.stamper.emplace(*parts_.clock, newest);
    shard.stamped_at = now_;
    shard.applied_changes.note_gap(now_);
    shard.committed = shard.machine->applied();
    shard.durable = shard.group == nullptr ? shard.committed : shard.replicator->last();
    shard.serves = shard.group == nullptr;
  }
  if (homes_ != nullptr) find_horizons();
  begin_epochs();
  note_sync_intervals();
  refresh_usage();
  port::Permissions permissions(parts_.store->catalog().users());
  if (homes_ != nullptr) permissions.set_freshness(port::Freshness::unknown);
  if (parts_.store->catalog().damage().code == errc::ok) set_permissions(std::move(permissions));
  // The links to other peers ask for timers as soon as they are told whom to reach: this is to end first.
  work_.fetch_add(1, std::memory_order_acquire);
  for (auto& shard : shards_) {
    if (shard.group != nullptr) begin_group(shard);
  }
  refresh_members();
  if (homes_ != nullptr) {
    refresh_freshness();
    homes_->resume();
  } else {
    resume_duties();
  }
  parts_.observer->event(NodeEvent::recovered, "", 1);
  if (parts_.executor->callers_may_run()) {
    run_held(Runner::caller);
  } else {
    pass_token();
  }
  parts_.observer->event(NodeEvent::opened, "", 1);
  return {};
}

/// After a crash, any entry beyond the checkpoint may have been applied. A clean close records how many were.
void Core::find_horizons() {
  const std::optional<CloseMark>& mark = shard(interval_shard).close_mark;
  shard(catalog_shard).horizon.await_membership();
  for (const ShardId id : {catalog_shard, data_shard}) {
    Shard& shard = this->shard(id);
    LogIndex highest = shard.group->last();
    if (mark) highest = std::min(highest, id == catalog_shard ? mark->catalog : mark->data);
    const bool has_tables = shard.machine->damage().code == errc::ok;
    if (shard.is_stopped() && (!has_tables || highest > shard.machine->applied()))
      shard.horizon.await_snapshot();
    for (const EntryUnderWay& entry : shard.under_way) {
      if (entry.index <= highest) shard.horizon.include(entry.index, changes_access(shard, entry));
    }
  }
}

/// What was begun before this peer led, or before it was opened.
void Core::resume_duties() {
  resume_catalog();
  resume_calendar();
  resume_reply_queues();
}

/// Entries that are not known to be committed: they are applied when that is heard.
Result<void> Core::take_up_log(Shard& shard) {
  for (const Error& damage : {parts_.groups[shard.id.value].damage, shard.machine->damage()}) {
    if (damage.code != errc::ok) return damage;
  }
  auto state = parts_.store->log().state(shard.id);
  if (!state) return state.error();
  const LogIndex first = next(shard.machine->applied());
  if (first > state->last) return {};
  return parts_.store->log().read(shard.id, first, state->last, [&](const port::LogRecord& record) {
    add_under_way(shard, entry_of(record));
    shard.log_bytes += record.body.size();
    return Result<void>();
  });
}

Result<void> Core::replay(Shard& shard) {
  auto state = parts_.store->log().state(shard.id);
  if (!state) return state.error();
  shard.last_record_type = port::EntryType::command;
  const LogIndex first = next(shard.machine->applied());
  if (first > state->last) return {};
  engine::Effects effects;
  return parts_.store->log().read(
      shard.id, first, state->last, [&](const port::LogRecord& record) -> Result<void> {
        if (auto replayed = replay_record(shard, record, effects); !replayed) return replayed;
        shard.reclaims = effects.reclaims;
        shard.log_bytes += record.body.size();
        return shard.machine->checkpoint_due() ? checkpoint_while_replaying(shard) : Result<void>();
      });
}

Result<void> Core::replay_record(Shard& shard, const port::LogRecord& record, engine::Effects& effects) {
  shard.last_record_type = record.type;
  shard.close_mark =
      record.type == port::EntryType::barrier ? CloseMark::decode(record.body.bytes()) : std::nullopt;
  if (record.type != port::EntryType::command) {
    const bool configuration = record.type == port::EntryType::change;
    return shard.machine->pass(record.index, record.term, configuration, record.body.bytes());
  }
  auto view = shard.decoder->decode(record.body);
  if (!view) return view.error();
  effects.clear();
  return shard.machine->apply(record.index, record.term, *view, effects);
}

/// A long log must not outgrow the memory budget; the log keeps its records until the node runs.
Result<void> Core::checkpoint_while_replaying(Shard& shard) {
  if (!shard.machine->freeze(shard.machine->applied())) return {};
  if (auto written = shard.machine->write_checkpoint(); !written) return written;
  auto finished = shard.machine->finish_checkpoint();
  return finished ? Result<void>() : Result<void>(finished.error());
}

/// Shards that may have forgotten what they acknowledged never give a number or an attempt a second time
/// (S58, S82): numbers go on where no former run can have been, and receipts of former runs are stale.
void Core::begin_epochs() {
  std::int64_t now_ms = 0;
  for (const auto& shard : shards_) now_ms = std::max(now_ms, shard.stamper->peek().wall.ms);
  for (const ShardId id : {interval_shard, memory_shard}) {
    Shard& shard = this->shard(id);
    auto request = std::make_shared<EpochRequest>();
    request->shard = id;
    request->starts_anew = id == memory_shard || !closed_cleanly(shard);
    // 65,536 numbers for each millisecond of the calendar: no lane gives them out that fast.
    request->number_floor = static_cast<std::uint64_t>(now_ms) << 16;
    push_pending(shard, std::move(request), 64);
  }
  // The mark of a clean close must not be the last word of a life that acknowledges what it has not written.
  Shard& interval = shard(interval_shard);
  cut(interval);
  interval.opened_at = interval.under_way.back().index;
  writer_.hurry();
}

/// Whether the entry that opened the shard is still to be written.
bool Core::is_opening(const Shard& shard) { return shard.durable < shard.opened_at; }

/// The interval shard's last record says whether its log is complete.
bool Core::closed_cleanly(const Shard& shard) {
  return shard.last_record_type == port::EntryType::barrier || shard.machine->applied() <= LogIndex(1);
}

}  // namespace peerq::node
