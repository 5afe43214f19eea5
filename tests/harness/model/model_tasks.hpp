#pragma once
// The reference model's background tasks: redrives, moves between shards, and schedules.

#include "harness/model/catalog_model.hpp"
#include "harness/model/model_commands.hpp"

namespace peerq::model {

struct ModelTasks : ModelCommands {
  using ModelCommands::run;

  /// In place of the id of a redrive.
  static constexpr std::uint64_t by_bulk_action = ~std::uint64_t{0};

  // Between shards (S41), and back (S39, S72-S74).

  void run(const Moved& moved) {
    auto node = moving.extract({moved.queue, moved.target, moved.transfer});
    if (node.empty() || !queues.contains(moved.queue)) return;
    auto& [after, redrive, m] = node.mapped();
    auto& queue = queues.at(moved.queue);
    --queue.totals.moving;
    queue.totals.moving_bytes -= m.counted_bytes;
    if (moved.refused == errc::ok) {
      ++(redrive > 0 ? queue.totals.redriven : queue.totals.dead_lettered);
      return;
    }
    reset_attempts(m, redrive > 0);
    if (redrive == 0) m.state = MessageState::parked;
    if (redrive > 0 && redrive != by_bulk_action && queue.redrive->id == redrive) {
      --queue.redrive->moved;
      ++queue.redrive->failed;
      queue.redrive->last_error = moved.refused;
      if (version >= 4 && !queue.redrive->finished) refund(*queue.redrive);
    }
    put(queue, m);
  }

  void refund(ModelRedrive& redrive) const {
    ++redrive.left;
    redrive.tokens.units += ModelBucket::token;
    redrive.next = now.lease;
  }

  void run(const Arrive& a) {
    auto& queue = need(a.queue);
    auto& last = queue.came[a.from];
    if (a.transfer <= last) return;
    require(last == 0 || a.after == 0 || a.after == last);
    ModelMessage m = message_of(a);
    require(decode_row(a.note, m.note));
    require(a.priority <= limits::priority_max && (!queue.fifo() || !a.group_id.empty()),
            errc::not_supported);
    require(!a.redriven || fits(queue, {1, a.counted_bytes}), errc::queue_full);
    std::tie(m.id, m.attempt, m.first_sent, m.time_to_live_ms) =
        std::tie(a.id, a.attempt, a.first_sent, a.time_to_live_ms);
    arrive(queue, std::move(m), a.redriven);
    last = a.transfer;
  }

  void run(const StartRedrive& start) {
    auto& queue = need(start.queue);
    require(start.target != start.queue);
    require(!queue.redrive || queue.redrive->finished, errc::in_use);
    const std::uint64_t before = queue.redrive ? queue.redrive->id : 0;
    auto& r = queue.redrive.emplace();
    std::tie(r.target, r.source, r.causes, r.rate) =
        std::tie(start.target, start.source, start.causes, start.rate);
    r.id = before + 1;
    r.left = start.max_messages > 0 ? start.max_messages : ~std::uint64_t{0};
    std::tie(r.started, r.next) = std::tie(now.wall, now.lease);
    for (const auto* m : queue.from_the_front()) r.waiting.push_back(m->sequence);
  }

  void run(const StopRedrive& stop) {
    if (auto& redrive = need(stop.queue).redrive) redrive->finished = true;
  }

  void run(const ResolveDeadLetters& batch) {  // S108
    require(batch.ids.size() == batch.sequences.size());
    auto& queue = need_batch(batch.queue, batch.ids.size(), limits::batch_max);
    require(batch.target != batch.queue);
    each(batch.sequences, [&](Sequence sequence) {
      require(reply.items.empty() || reply.items.back().code != errc::queue_full, errc::queue_full);
      auto* m = judge(find(queue.id, sequence));
      require(m != nullptr && m->id == batch.ids[reply.items.size()], errc::message_not_found);
      require(m->dead_lettered && m->note.source.value != 0, errc::message_not_found);
      require(m->state != MessageState::in_flight, errc::lease_held);
      const QueueId to = batch.target.value != 0 ? batch.target : m->note.source;
      if (batch.deletes) {
        cancel_one(queue, m->id, false);
      } else {
        require(!queues.contains(to) || !queues.at(to).fifo() || !m->group_id.empty(), errc::not_supported);
        require(!queues.contains(to) || fits(queues.at(to), {1, m->counted_bytes}), errc::queue_full);
        move(*m, to, by_bulk_action);
      }
      reply.add_affected();
      return ItemReply{};
    });
    for (std::size_t i = 0; i < batch.ids.size(); ++i) reply.items[i].id = batch.ids[i];
  }

  /// Advances the redrive as far as its rate and its target's depth allow.
  void go_on(ModelQueue& queue, ModelRedrive& redrive) {
    const RateLimit rate{.per_second_thousandths = std::uint64_t{redrive.rate} * 1000,
                         .burst = std::max<std::uint32_t>(1, redrive.rate / 10)};
    for (auto& waiting = redrive.waiting; redrive.tokens.ready(rate) <= now.lease;
         waiting.erase(waiting.begin())) {
      redrive.next = now.lease + Microseconds(limits::redrive_pause);
      redrive.finished = (redrive.left == 0 || waiting.empty()) && queue.totals.moving == 0;
      if (redrive.left == 0 || waiting.empty()) return;
      auto* m = judge(find(queue.id, waiting[0]));
      if (m == nullptr || m->state != MessageState::ready) continue;
      const bool wanted =
          m->dead_lettered && m->note.source.value != 0 &&
          (redrive.source.empty() || redrive.source == m->note.source_name) &&
          (redrive.causes == 0 || (redrive.causes >> static_cast<int>(m->note.cause)) % 2 == 1);
      const QueueId to = redrive.target.value != 0 ? redrive.target : m->note.source;
      const bool refused = queues.contains(to) && queues.at(to).fifo() && m->group_id.empty();
      const bool full = queues.contains(to) && !fits(queues.at(to), {1, m->counted_bytes});
      if (wanted && !refused && full) return;
      if (wanted && refused) redrive.last_error = errc::not_supported;
      ++(!wanted ? redrive.skipped : refused ? redrive.failed : redrive.moved);
      if (!wanted || refused) continue;
      --redrive.left;
      redrive.tokens.take(rate, now.lease);
      move(*m, to, redrive.id);
    }
    redrive.next = redrive.tokens.ready(rate);
  }

  // Schedules (S79).

  void run(const PutSchedule& put) {
    auto& queue = need(put.queue);
    require(valid_name(put.name), errc::invalid_name);
    require(within(put.specification.size(), 1U, limits::schedule_text_size_max) &&
            put.zone.size() <= limits::schedule_text_size_max);
    require(put.item.deduplication_id.empty() || queue.unique(), errc::not_supported);
    check(queue, put.item);
    ScheduleRow row;
    const auto& i = put.item;
    std::tie(row.specification, row.zone, row.missed) = std::tie(put.specification, put.zone, put.missed);
    std::tie(row.counted_bytes, row.priority, row.time_to_live_ms, row.group) =
        std::tuple(i.counted_bytes, i.priority, i.time_to_live_ms, as_text(i.group_id));
    std::size_t all = put.elsewhere;
    for (const auto& [id, any] : queues) all += any.schedules.size();
    require(queue.schedules.contains(std::string(put.name)) || all < limits::schedules_max,
            errc::limit_exceeded);
    auto& is = queue.schedules[std::string(put.name)];
    if (is.as_set == row && is.body == as_text(i.payload) && is.deduplication_id == id_in(queue, i)) return;
    static_cast<ScheduleRow&>(is) = is.as_set = row;
    is.body = as_text(i.payload);
    is.deduplication_id = id_in(queue, i);
    std::tie(is.anchor, is.version, is.last) = std::tuple(put.anchor, ++schedule_versions, now.wall);
    add_runs(is, put.runs_ms);
  }

  void run(const ExtendSchedule& extend) {
    auto& schedules = need(extend.queue).schedules;
    const auto known = schedules.find(std::string(extend.name));
    const bool same = known != schedules.end() && known->second.version == extend.version;
    if (!same || (extend.missed > 0 && !only_counts(known->second, extend))) return;
    known->second.missed_runs += extend.missed;
    add_runs(known->second, extend.runs_ms);
  }
  /// Nothing would be sent for the runs between the last one known and the first of these, which is late
  /// itself.
  bool only_counts(const ScheduleRow& row, const ExtendSchedule& extend) const {
    const auto last = (row.runs.empty() ? row.last : row.runs.back()).ms;
    const bool late = !extend.runs_ms.empty() && extend.runs_ms[0] > last &&
                      WallTime{extend.runs_ms[0]} + limits::schedule_grace < now.wall;
    const bool sends = (row.missed == MissedRuns::one && !row.owes_one) ||
                       (row.missed == MissedRuns::all && row.caught_up < limits::missed_runs_max);
    return late && !sends && extend.after_ms == last;
  }
  void run(const RemoveSchedule& removed) {
    reply.add_affected(need(removed.queue).schedules.erase(std::string(removed.name)));
  }

  /// Adds the runs after the last known one, up to the capacity.
  static void add_runs(ScheduleRow& row, std::span<const std::int64_t> runs_ms) {
    for (const std::int64_t ms : runs_ms) {
      const WallTime last = row.runs.empty() ? row.last : row.runs.back();
      if (WallTime{ms} > last && row.runs.size() < limits::schedule_runs) row.runs.push_back({ms});
    }
  }

  /// Executes all due runs.
  void take_runs(ModelQueue& queue, ModelSchedule& row) {
    const auto catch_up = [&] {  // one for all that were missed
      row.caught_up = 0;
      if (std::exchange(row.owes_one, false)) send_run(queue, row);
    };
    for (; !row.runs.empty() && row.runs[0] <= now.wall; row.runs.erase(row.runs.begin())) {
      row.last = row.runs[0];
      const bool late = row.last + limits::schedule_grace < now.wall;
      if (!late) catch_up();
      if (!late || (row.missed == MissedRuns::all && row.caught_up < limits::missed_runs_max)) {
        row.caught_up += late ? 1 : 0;
        send_run(queue, row);
      } else if (row.missed != MissedRuns::one || std::exchange(row.owes_one, true)) {
        ++row.missed_runs;
      }
    }
    if (!row.runs.empty()) catch_up();  // else more that were missed may follow
  }

  void send_run(ModelQueue& queue, ModelSchedule& row) {
    SendItem i;
    std::tie(i.payload, i.counted_bytes, i.priority, i.time_to_live_ms, i.group_id) = std::tuple(
        as_bytes(row.body), row.counted_bytes, row.priority, row.time_to_live_ms, as_bytes(row.group));
    i.deduplication_id = as_bytes(row.deduplication_id);
    if (holder_of(queue, i) != nullptr) {
      ++row.missed_runs;
      return;
    }
    const auto sent = guarded<ItemReply>([&] { return add(queue, i, true); });
    ++(sent.code == errc::ok ? row.sent : row.lost);
  }
};

}  // namespace peerq::model
