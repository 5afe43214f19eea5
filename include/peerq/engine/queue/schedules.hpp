#pragma once
// Recurring schedules (S79).
//
// A schedule's message has its own row, because it may have 16 MiB and the schedule's row is written at every
// run. It is not a payload: a run copies it, and applying an entry never reads payloads.
//
// The proposer counts missed runs instead of logging each, or `every 1s` and a week's outage would take 9,450
// entries. The engine accepts the count only if it would have reached the same one.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/queue/sender.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"
#include "peerq/engine/rows/lower_bound.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// A run is missed if it is more than `limits::schedule_grace` late.
inline bool was_missed(WallTime run, WallTime now) noexcept { return run + limits::schedule_grace < now; }

/// Returns whether the runs that the proposer skipped would also only be counted here. The proposer may have
/// seen an older row, or a clock that was set back since. If the first run that it kept is missed, so are all
/// before it.
inline bool may_skip_runs(const ScheduleRow& row, const ExtendSchedule& command, WallTime now) noexcept {
  if (command.runs_ms.empty() || WallTime{command.after_ms} != row.last_known()) return false;
  const WallTime next{command.runs_ms.front()};
  return row.only_counts_missed() && next > row.last_known() && was_missed(next, now);
}

/// How many messages the due run at `index` sends. Under `MissedRuns::one`, the catch-up message goes with
/// the last missed run, unless the next run is also due or not yet known.
inline std::size_t messages_of_run(const ScheduleRow& row, std::size_t index, WallTime now) noexcept {
  if (!was_missed(row.runs[index], now)) return row.owes_one ? 2 : 1;
  if (row.missed != MissedRuns::one) return row.only_counts_missed() ? 0 : 1;
  return index + 1 < row.runs.size() && row.runs[index + 1] > now ? 1 : 0;
}

/// Stores schedules and sends their runs. The proposer resolves the run times; the engine only compares wall
/// times.
template <Tables T>
class Schedules {
 public:
  Schedules(ShardState<T>& state, Sender<T>& sender) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        holders_(state.holders),
        sender_(sender) {}

  /// Creates or replaces a schedule. Putting an identical schedule changes nothing.
  void put(const PutSchedule& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (Error error = check_schedule(*queue, command); error.code != errc::ok) {
      return fail(reply, std::move(error));
    }
    const ScheduleKey key{queue->id, std::string(command.name)};
    auto before = tables_.template find<ScheduleRow>(key);
    ScheduleRow row = make_row(command);
    const ScheduleBodyRow body{std::string(as_text(command.item.payload)),
                               std::string(as_text(compared_id(queue->config.options, command.item)))};
    if (before && before->asks_the_same(row) && require_body(key) == body) return;
    ScheduleCountRow count =
        tables_.template find<ScheduleCountRow>(SingleKey{}).value_or(ScheduleCountRow{});
    const bool first = count.version == 0;
    if (!before && count.count + command.elsewhere >= limits::schedules_max) {
      return fail(reply, errc::limit_exceeded,
                  "at most " + std::to_string(limits::schedules_max) + " schedules");
    }
    row.version = ++count.version;
    row.last = entry_.wall();
    if (before) {
      disarm(key, *before);
    } else {
      ++count.count;
      erased_through_.erase(queue->id);
    }
    write_row<ScheduleCountRow>(tables_, !first, SingleKey{}, count);
    add_runs(row, command.runs_ms);
    write_row<ScheduleRow>(tables_, before.has_value(), key, row);
    write_row<ScheduleBodyRow>(tables_, before.has_value(), key, body);
    arm(key, row);
  }

  /// Adds resolved runs. Runs for another version of the schedule are ignored.
  void extend(const ExtendSchedule& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    const ScheduleKey key{queue->id, std::string(command.name)};
    auto row = tables_.template find<ScheduleRow>(key);
    if (!row || row->version != command.version) return;
    disarm(key, *row);
    if (command.replaces) std::erase_if(row->runs, [this](WallTime run) { return run > entry_.wall(); });
    if (command.missed == 0 || may_skip_runs(*row, command, entry_.wall())) {
      row->missed_runs += command.missed;
      add_runs(*row, command.runs_ms);
    }
    arm(key, *row);  // asks the proposer again if too few runs are known
    tables_.template update<ScheduleRow>(key, *row);
  }

  void remove(const RemoveSchedule& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    const ScheduleKey key{queue->id, std::string(command.name)};
    const auto row = tables_.template find<ScheduleRow>(key);
    if (!row) return;
    erase(key, *row);
    reply.add_affected();
  }

  /// For a live queue that is being deleted: if it has more than one slice of schedules, erases the first
  /// slice and returns true.
  bool erase_slice(const QueueContext& queue) {
    auto page = list_before({queue.id, last_erased(queue.id)}, QueueId{queue.id.value + 1},
                            limits::deletion_slice + 1);
    if (page.size() <= limits::deletion_slice) return false;
    page.pop_back();
    for (const auto& [key, row] : page) erase(key, row);
    erased_through_[queue.id] = page.back().first.name;
    return true;
  }

  /// Erases the schedules of a deleted queue.
  void erase_all(const QueueContext& queue) {
    const ScheduleKey end{QueueId{queue.id.value + 1}, {}};
    ScheduleKey from{queue.id, last_erased(queue.id)};
    erased_through_.erase(queue.id);
    while (const auto found = tables_.template first<ScheduleRow>(from, end)) {
      from = found->key;
      erase(from, found->row);
    }
  }

  /// Moves each schedule back by `age_of(its last run)`, and drops its planned runs. The proposer then finds
  /// the runs that a confirmed step of the clock has skipped (S91).
  void rewind_all(const auto& age_of) {
    auto count = tables_.template find<ScheduleCountRow>(SingleKey{});
    if (!count) return;
    const ScheduleKey end{QueueId{~std::uint64_t{0}}, {}};
    ScheduleKey from;
    while (auto found = tables_.template first<ScheduleRow>(from, end)) {
      from = found->key;
      from.name.push_back('\0');
      ScheduleRow& row = found->row;
      const Milliseconds age = age_of(row.last);
      if (age.count() == 0) continue;
      disarm(found->key, row);
      row.version = ++count->version;
      row.anchor = std::max(row.anchor + -age, WallTime{1});
      row.last = std::max(row.last + -age, WallTime{1});
      row.runs.clear();
      arm(found->key, row);
      tables_.template update<ScheduleRow>(found->key, row);
    }
    tables_.template update<ScheduleCountRow>(SingleKey{}, *count);
  }

  /// Sends the runs that are due, within the entry's budgets.
  void sweep() {
    run_bytes_left_ = limits::entry_size_max;
    while (sweep_one()) {
    }
  }

  bool may_be_due() const noexcept { return due_.may_be_due(entry_.wall()); }
  WallTime next_due() const { return due_.next_due(tables_); }

  /// Returns up to `max` of the queue's schedules whose names follow `after`.
  Result<std::vector<ScheduleInfo>> list(QueueId id, std::string_view after, std::size_t max) const {
    if (Error error = check_live(queues_.inspect(id)); error.code != errc::ok) return error;
    std::vector<ScheduleInfo> out;
    ScheduleKey from{id, std::string(after)};
    const ScheduleKey end{QueueId{id.value + 1}, {}};
    if (!after.empty()) from.name.push_back('\0');
    while (out.size() < max) {
      const auto found = tables_.template first<ScheduleRow>(from, end);
      if (!found) break;
      out.push_back({found->key.name, found->row});
      from.name = found->key.name;
      from.name.push_back('\0');
    }
    return out;
  }

  /// Returns up to `max` schedules of any queue whose keys follow `after`.
  std::vector<std::pair<ScheduleKey, ScheduleRow>> list_after(ScheduleKey after, std::size_t max) const {
    return list_before(std::move(after), QueueId{~std::uint64_t{0}}, max);
  }

  Result<std::optional<ScheduleInfo>> read_with_message(const ScheduleKey& key) const {
    if (Error error = check_live(queues_.inspect(key.queue)); error.code != errc::ok) return error;
    std::optional<ScheduleInfo> out;
    if (auto row = find(key)) {
      ScheduleBodyRow body = require_body(key);
      out =
          ScheduleInfo{key.name, std::move(*row), std::move(body.payload), std::move(body.deduplication_id)};
    }
    return out;
  }

  std::optional<ScheduleRow> find(const ScheduleKey& key) const {
    return tables_.template find<ScheduleRow>(key);
  }

  /// The number of schedules in the shard.
  std::uint64_t total() const {
    return tables_.template find<ScheduleCountRow>(SingleKey{}).value_or(ScheduleCountRow{}).count;
  }

 private:
  /// A `ScheduleBodyRow` whose payload the runs of one entry share.
  struct RunBody {
    SharedBytes payload;
    std::string deduplication_id;
  };

  /// As `list_after`, for the queues whose ids precede `end_queue`.
  std::vector<std::pair<ScheduleKey, ScheduleRow>> list_before(ScheduleKey after, QueueId end_queue,
                                                               std::size_t max) const {
    std::vector<std::pair<ScheduleKey, ScheduleRow>> out;
    const ScheduleKey end{end_queue, {}};
    while (out.size() < max) {
      after.name.push_back('\0');
      auto found = tables_.template first<ScheduleRow>(after, end);
      if (!found) break;
      after = found->key;
      out.emplace_back(std::move(found->key), std::move(found->row));
    }
    return out;
  }

  std::string last_erased(QueueId queue) const {
    const auto found = erased_through_.find(queue);
    return found != erased_through_.end() ? found->second : std::string();
  }

  ScheduleBodyRow require_body(const ScheduleKey& key) const {
    auto body = tables_.template find<ScheduleBodyRow>(key);
    if (!body) throw_corrupt("a schedule has no message", {key.queue, {}});
    return std::move(*body);
  }

  /// A row with the command's settings and no runs.
  static ScheduleRow make_row(const PutSchedule& command) {
    ScheduleRow row;
    row.specification = command.specification;
    row.zone = command.zone;
    row.missed = command.missed;
    row.anchor = command.anchor;
    row.counted_bytes = command.item.counted_bytes;
    row.priority = command.item.priority;
    row.time_to_live_ms = command.item.time_to_live_ms;
    row.group = as_text(command.item.group_id);
    return row;
  }

  Error check_schedule(const QueueContext& queue, const PutSchedule& command) const {
    // Sessions store these details, so they keep their bytes.
    if (command.name.starts_with("_sys.")) return {errc::invalid_name, "\"_sys.\" is reserved"};
    if (validate_any_name(command.name).code != errc::ok)
      return {errc::invalid_name, in_quotes(command.name, limits::queue_name_size_max)};
    const std::size_t longest = std::max(command.specification.size(), command.zone.size());
    if (command.specification.empty() || longest > limits::schedule_text_size_max) {
      return {errc::invalid_argument,
              "schedule is 1 to " + std::to_string(limits::schedule_text_size_max) + " characters"};
    }
    const bool has_window_id = !command.item.deduplication_id.empty() && !holds_ids(queue.config.options);
    if (command.item.due.ms != 0 || has_window_id) {
      return {errc::not_supported, "a schedule's messages have no delay and no deduplication_id"};
    }
    return sender_.check_item(queue, command.item);
  }

  void erase(const ScheduleKey& key, const ScheduleRow& row) {
    disarm(key, row);
    tables_.template erase<ScheduleRow>(key);
    tables_.template erase<ScheduleBodyRow>(key);
    auto count = tables_.template find<ScheduleCountRow>(SingleKey{});
    if (!count || count->count == 0) throw_corrupt("schedules are not counted", {key.queue, {}});
    --count->count;
    tables_.template update<ScheduleCountRow>(SingleKey{}, *count);
  }

  /// Appends the runs that follow the last known one, up to `limits::schedule_runs`.
  static void add_runs(ScheduleRow& row, std::span<const std::int64_t> runs_ms) {
    for (const std::int64_t run : runs_ms) {
      if (row.runs.size() >= limits::schedule_runs) break;
      if (WallTime{run} > row.last_known()) row.runs.push_back(WallTime{run});
    }
  }

  /// Sets the timer for the next run, and asks the proposer for more runs if few are left.
  void arm(const ScheduleKey& key, const ScheduleRow& row) {
    if (row.runs.size() < limits::schedule_runs_low) entry_.effects->schedules.push_back(key);
    if (row.runs.empty()) return;
    const ScheduleDueRow::Key due{row.runs.front(), key.queue, key.name};
    tables_.template insert<ScheduleDueRow>(due, ScheduleDueRow{});
    due_.note(due);
  }

  void disarm(const ScheduleKey& key, const ScheduleRow& row) {
    if (!row.runs.empty()) {
      tables_.template erase<ScheduleDueRow>({row.runs.front(), key.queue, key.name});
    }
  }

  /// Handles one due schedule. Returns false if there is none or a budget is used up.
  bool sweep_one() {
    const auto due = due_.first_due(tables_, entry_.wall());
    if (!due) return false;
    if (entry_.due_budget == 0) {
      entry_.more_due = true;
      return false;
    }
    const ScheduleKey key{due->queue, due->name};
    QueueContext& queue = queues_.require(key.queue);
    auto row = tables_.template find<ScheduleRow>(key);
    if (!row || row->runs.empty() || row->runs.front() != due->at) {
      throw_corrupt("a run does not match its schedule", {key.queue, {}});
    }
    if (!take_run_budget(*row, 0)) {
      entry_.more_due = true;
      return false;
    }
    disarm(key, *row);
    ScheduleBodyRow body = require_body(key);
    send_due_runs(queue, *row, {SharedBytes::copy(as_bytes(body.payload)), std::move(body.deduplication_id)});
    arm(key, *row);
    tables_.template update<ScheduleRow>(key, *row);
    return true;
  }

  /// Handles the schedule's due runs while the budgets last. The caller has charged the first one.
  void send_due_runs(QueueContext& queue, ScheduleRow& row, const RunBody& body) {
    std::size_t used = 0;
    bool more = false;
    while (used < row.runs.size() && row.runs[used] <= entry_.wall()) {
      more = used > 0 && !take_run_budget(row, used);
      if (more) break;
      row.last = row.runs[used++];
      if (was_missed(row.last, entry_.wall())) {
        handle_missed_run(queue, row, body);
        continue;
      }
      send_catch_up(queue, row, body);
      send_run(queue, row, body);
      if (PEERQ_PLANTED(schedule_run_twice)) send_run(queue, row, body);
    }
    row.runs.erase(row.runs.begin(), row.runs.begin() + static_cast<std::ptrdiff_t>(used));
    // If no further run is known, more missed runs may follow, and one catch-up message covers them all.
    if (!row.runs.empty() && !more) send_catch_up(queue, row, body);
  }

  /// Charges the run at `index` to the entry's budgets. Returns false if it must wait for the next entry. The
  /// last run may exceed the byte budget, because two messages of maximum size would never fit.
  bool take_run_budget(const ScheduleRow& row, std::size_t index) {
    const std::size_t messages = messages_of_run(row, index, entry_.wall());
    if (messages > 0 && run_bytes_left_ < row.counted_bytes) entry_.due_budget = 0;
    if (entry_.due_budget == 0) return false;
    --entry_.due_budget;
    run_bytes_left_ -= std::min(run_bytes_left_, messages * row.counted_bytes);
    return true;
  }

  void handle_missed_run(QueueContext& queue, ScheduleRow& row, const RunBody& body) {
    if (row.only_counts_missed()) {
      ++row.missed_runs;
    } else if (row.missed == MissedRuns::one) {
      row.owes_one = true;
    } else {
      ++row.caught_up;
      send_run(queue, row, body);
    }
  }

  /// Ends a series of missed runs, sending the one message that `MissedRuns::one` owes for them.
  void send_catch_up(QueueContext& queue, ScheduleRow& row, const RunBody& body) {
    row.caught_up = 0;
    if (!row.owes_one) return;
    row.owes_one = false;
    send_run(queue, row, body);
  }

  /// A run is lost if the disk is full or the queue refuses it. It is skipped while its id is held (S96).
  void send_run(QueueContext& queue, ScheduleRow& row, const RunBody& body) {
    SendItem item;
    item.payload = body.payload.bytes();
    item.own = &body.payload;
    item.counted_bytes = row.counted_bytes;
    item.priority = row.priority;
    item.time_to_live_ms = row.time_to_live_ms;
    item.group_id = as_bytes(row.group);
    item.deduplication_id = as_bytes(body.deduplication_id);
    if (holders_.find(queue, item, entry_.wall())) {
      ++row.missed_runs;
      return;
    }
    ItemReply reply;
    const bool sent =
        !entry_.header.storage_full && sender_.send_one(queue, item, reply, false).code == errc::ok;
    ++(sent ? row.sent : row.lost);
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Holders<T>& holders_;
  Sender<T>& sender_;

  mutable TimerBound<ScheduleDueRow, &ScheduleDueRow::Key::at> due_;
  /// A cache for the queues that are being deleted: they have no schedule up to this name. A search from the
  /// start would pass over every row that was erased since the last checkpoint.
  std::map<QueueId, std::string> erased_through_;
  /// Payload bytes that runs may still send in the current entry.
  std::size_t run_bytes_left_ = 0;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
