#pragma once
// The reference model: message state transitions, independent of the command that causes them.

#include <algorithm>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "harness/model/model_queue.hpp"

namespace peerq::model {

/// All queues of one shard.
struct ModelShard {
  std::map<QueueId, ModelQueue> queues;
  std::map<MovingRow::Key, ModelMoving> moving;
  std::map<std::pair<QueueId, QueueId>, std::uint64_t> went;  // the last number from a queue to another's
  std::map<MessageId, OutcomeRow> outcomes;
  std::map<SessionId, ModelSession> sessions;
  std::uint64_t schedule_versions = 0;
  std::uint64_t receives = 0;
  Stamps now;
  std::uint16_t version = 0;         // of the entry that is being applied
  bool halted = false;               // S64
  std::uint64_t number_floor = 1;    // S58
  const Settle* settling = nullptr;  // the command that is being applied, if it is one
  Effects effects;                   // of the last entry

  bool as_sqs(const auto& item) const { return item.sqs_rules && version >= 7; }  // S87

  /// When a time-to-live or a retention ends (S16, S38).
  WallTime end(const ModelMessage& m, Cause cause) const {
    const auto& retention = queues.at(m.queue).options.retention;
    if (cause == Cause::time_to_live) return m.expires.ms == 0 ? WallTime::never() : m.expires;
    return retention ? std::max(m.arrived, m.due) + *retention : WallTime::never();
  }
  /// Why the message has expired, if it has. An in-flight message does not: the lease wins (S40, S63).
  std::optional<Cause> expiry(const ModelMessage& m) const {
    if (halted || m.state == MessageState::in_flight) return std::nullopt;
    if (end(m, Cause::time_to_live) <= now.wall) return Cause::time_to_live;
    return end(m, Cause::retention) <= now.wall ? std::optional(Cause::retention) : std::nullopt;
  }

  // Adding, changing and removing messages; opening and closing groups (Additions: groups, levels, rates).

  static void require(bool holds, errc code = errc::invalid_argument) {
    if (!holds) throw code;
  }
  static bool within(auto value, auto least, auto most) { return value >= least && value <= most; }

  const ModelQueue* config(QueueId id) const { return queues.contains(id) ? &queues.at(id) : nullptr; }
  ModelQueue& need(QueueId id) {
    require(queues.contains(id), errc::queue_deleted);
    return queues.at(id);
  }
  ModelMessage* find(QueueId id, Sequence at) {
    const bool known = queues.contains(id) && queues.at(id).messages.contains(at);
    return known ? &queues.at(id).messages.at(at) : nullptr;
  }
  void event(EventKind kind, const ModelMessage& m) { effects.events.push_back({kind, m.queue, 1}); }

  /// Updates the group's position in the ring after a change.
  void look(ModelQueue& queue, const std::string& name) const {
    if (!queue.groups.contains(name)) return queue.drop_turns_of_leavers();  // the message has no group
    auto& group = queue.groups.at(name);
    group.separate = group.separate && queue.group(name).in_flight > 0;
    if (group.failed == Sequence{0}) {
      const auto* next =
          queue.first([&](auto& m) { return m.group_id == name && m.state == MessageState::ready; });
      if (next != nullptr) group.failed = next->sequence;
    }
    auto& place = group.place;
    const bool open = queue.opens(name) <= now.lease;
    if (!open) place.reset();
    if (open && !place) place = ++queue.turn;
    const auto has_left = [&](const auto& level) { return !open || !queue.waits_at(name, level.first); };
    std::erase_if(group.kept, has_left);
    std::erase_if(group.returned, has_left);
  }

  /// S110.
  struct SpentTurn {
    std::string group_id;
    int priority = 0;
    std::uint64_t turn = 0;
  };
  /// Of the command that is running, by level and group: its spent turns, and the groups that it has
  /// reopened.
  std::map<std::pair<int, std::string>, std::vector<std::uint64_t>> spent_turns;
  std::set<std::pair<int, std::string>> reopened;

  void note_spent_turn(ModelQueue& queue, const SpentTurn& spent, bool was_waiting) {
    if (queue.fifo()) return return_turn(queue, spent);
    spent_turns[{spent.priority, spent.group_id}].push_back(spent.turn);
    if (!was_waiting) reopened.emplace(spent.priority, spent.group_id);
  }

  std::size_t complete_rounds(int level) const {
    std::multiset<std::size_t> all;
    std::multiset<std::size_t> stayed;
    for (const auto& [key, turns] : spent_turns) {
      if (key.first == level) all.insert(turns.size());
      if (key.first == level && !reopened.contains(key)) stayed.insert(turns.size());
    }
    const std::size_t most = *all.rbegin();
    if (all.size() == 1) return most - 1;
    if (most <= 2) return 0;
    stayed.insert(most - 1);
    return *stayed.lower_bound(most - 2);
  }

  void return_spent_turns(QueueId id) {
    for (const auto& [key, turns] : spent_turns) {
      const std::size_t rounds = complete_rounds(key.first);
      for (std::size_t i = 0; i < turns.size(); ++i) {
        if (rounds > 0 && reopened.contains(key) ? i == 0 : i >= rounds)
          return_turn(queues.at(id), {key.second, key.first, turns[i]});
      }
    }
    spent_turns.clear();
    reopened.clear();
  }

  static void return_turn(ModelQueue& queue, const SpentTurn& m) {
    if (m.group_id.empty()) {
      auto& ungrouped = queue.ungrouped[m.priority];
      if (ungrouped.returned.size() < limits::returned_turns_max) ungrouped.returned.insert(m.turn);
      ungrouped.unseen = queue.unseen_without_group(m.priority);
      return;
    }
    if (!queue.groups.contains(m.group_id)) return;
    auto& group = queue.groups.at(m.group_id);
    if (!group.place || !queue.waits_at(m.group_id, m.priority)) return;
    group.kept.try_emplace(m.priority, *group.place);
    auto& returned = group.returned[m.priority];
    if (returned.size() < limits::returned_turns_max) returned.insert(m.turn);
  }

  void forget_groups(ModelQueue& queue) const {
    std::erase_if(queue.groups, [&](const auto& entry) {
      const auto& [name, group] = entry;
      const ModelBucket full = ModelBucket().filled(queue.options.group_rate, now.lease);
      const bool fills = group.bucket.filled(queue.options.group_rate, now.lease).units < full.units;
      return !fills && !group.paused && !group.parked && queue.group(name).live == 0;
    });
  }

  void end_delays(ModelQueue& queue, const std::string& name) const {
    for (auto& [position, m] : queue.messages) m.holds = m.holds && m.group_id != name;
    look(queue, name);
  }

  void change(ModelMessage& m, MessageState state) {
    m.state = state;
    look(queues.at(m.queue), m.group_id);
  }

  void remove(const ModelMessage& m, std::uint64_t QueueRow::* total) {
    auto& queue = queues.at(m.queue);
    ++(queue.totals.*total);
    const std::string name = m.group_id;
    queue.messages.erase(m.sequence);
    look(queue, name);
  }

  /// A lane for each priority, one for all messages that have a group.
  Sequence next_position(const ModelQueue& queue, std::uint8_t lane) const {
    return Sequence::make(lane, std::max(queue.last[lane] + 1, number_floor));
  }

  ModelMessage& put(ModelQueue& queue, ModelMessage m) const {
    m.queue = queue.id;
    m.sequence = next_position(queue, m.group_id.empty() ? m.priority : limits::group_lane);
    queue.last[m.sequence.lane()] = m.sequence.number();
    if (m.id == MessageId{}) m.id = {m.queue, m.sequence};
    auto& placed = queue.messages[m.sequence] = std::move(m);
    if (placed.group_id.empty()) return placed;
    auto& group = queue.groups[placed.group_id];
    if (group.age == 0) group.age = ++queue.turn;
    const bool was_open = group.place.has_value();
    look(queue, placed.group_id);
    placed.opened = was_open ? std::nullopt : group.place;
    return placed;
  }

  static void give_back(ModelMessage& m) {
    m.state = MessageState::ready;
    m.deadline = m.latest = {};
    m.bound = {};
    m.holds = false;
    m.leased_id.clear();
    m.spent.reset();
  }

  /// S71.
  void count_expired_lease(ModelMessage& m) const {
    if (m.expired_leases > 0) {
      m.expired_leases = static_cast<std::uint8_t>(std::min(m.expired_leases + 1, UINT8_MAX));
      return;
    }
    const std::int64_t length_ms =
        queues.at(m.queue).options.max_lease_time.count() - (m.latest - m.deadline).count() / 1000;
    const WallTime due = m.due.ms == 0 && m.inherited ? std::min(*m.inherited, m.first_sent) : m.due;
    if (version >= 11 && m.receive_count > 1 && now.wall.ms - due.ms >= 2 * length_ms) m.expired_leases = 2;
  }

  void lapse(ModelMessage& m) {
    event(EventKind::lease_lapsed, m);
    count_expired_lease(m);
    end_lease(m, true);
  }

  /// Nacked, released (does not count, S20) or lapsed: a FIFO group's later ones return with it (S44).
  void end_lease(ModelMessage& m, bool counts, Milliseconds delay = {}, bool unseen = false) {
    const auto later = followers_of(m);
    if (counts) {
      end_attempt(m, true, delay);
    } else {
      release(m, unseen, delay);
    }
    for (auto* other : later) release(*other, follows_unseen(*other));
  }

  /// S45. A group that is parked already keeps its cause.
  void park_for(ModelGroup& group, Sequence failed) const {
    if (!group.parked && version >= 12) group.failed = failed;
    group.parked = true;
  }

  /// Returns whether the reject has parked the group (S45).
  bool reject(ModelMessage& m, bool may_park) {
    auto& queue = queues.at(m.queue);
    const bool parks =
        queue.options.poison == Poison::park_group && queue.options.tags.contains("peerq:poison");
    if (!may_park || version < 11 || !queue.fifo() || !parks) {
      dead_letter(m, Cause::rejected);
      return false;
    }
    const auto later = followers_of(m);
    give_back(m);
    park_for(queue.groups.at(m.group_id), m.sequence);
    blame(m, Cause::rejected, EventKind::parked);
    look(queue, m.group_id);
    for (auto* other : later) release(*other, follows_unseen(*other));
    return true;
  }

  std::vector<ModelMessage*> followers_of(const ModelMessage& m) {
    std::vector<ModelMessage*> later;
    for (auto& [position, other] : queues.at(m.queue).messages) {
      const bool leased = other.state == MessageState::in_flight && other.group_id == m.group_id;
      if (leased && queues.at(m.queue).shares_leases(m.group_id) && position > m.sequence)
        later.push_back(&other);
    }
    return later;
  }

  bool follows_unseen(const ModelMessage& m) const {
    return settling != nullptr && std::ranges::none_of(settling->items, [&](const SettleItem& i) {
             const bool unseen = settling->verb == Verb::release && i.value_ms == released_unseen;
             return !unseen && i.lease == LeaseRef{m.sequence, m.attempt};
           });
  }

  /// S20, S110.
  void release(ModelMessage& m, bool unseen, Milliseconds delay = {}) {
    auto& queue = queues.at(m.queue);
    const Sequence at = m.sequence;
    m.unseen = unseen && version >= 9;
    const std::string id = m.unseen ? m.leased_id : "";
    const auto turn = m.unseen ? m.spent : std::nullopt;
    const bool was_waiting = m.group_id.empty() || (!queue.fifo() && queue.groups.at(m.group_id).place &&
                                                    queue.waits_at(m.group_id, m.priority));
    end_attempt(m, false, version >= 9 ? std::min<Milliseconds>(delay, limits::delay_max) : Milliseconds());
    if (!queue.messages.contains(at)) return;
    if (turn) note_spent_turn(queue, {m.group_id, m.priority, *turn}, was_waiting);
    if (id.empty()) return;
    const bool by_group = queue.options.deduplication_scope == DeduplicationScope::group;
    ModelMessage* loser = queue.first([&](const ModelMessage& other) {
      return other.held_id == id && (!by_group || other.group_id == m.group_id) && !expiry(other);
    });
    if (loser != nullptr && loser->state == MessageState::parked) return;
    m.held_id = id;
    if (loser == nullptr) return;
    ModelMessage* survivor = &m;
    if ((loser->send_number > m.send_number) == queue.replaces()) std::swap(survivor, loser);
    if (end(*loser, Cause::time_to_live) > end(*survivor, Cause::time_to_live))
      survivor->expires = loser->expires;
    const WallTime since = std::min(loser->waits_since(), now.wall);
    if (queue.options.retention && !queue.replaces() && since > survivor->waits_since())
      survivor->due = since;
    if (survivor->due <= loser->latest_due || survivor->due <= now.wall)
      survivor->latest_due = std::min(survivor->latest_due, loser->latest_due);
    tell(*loser, Fate::cancelled);
    remove(*loser, &QueueRow::cancelled);
  }

  void end_attempt(ModelMessage& m, bool counts, Milliseconds delay) {
    auto& queue = queues.at(m.queue);
    give_back(m);
    m.receive_count -= counts || m.receive_count == 0 ? 0 : 1;
    const std::uint32_t most = queue.options.max_receives;
    if (counts && most > 0 && m.receive_count >= most) {  // S37, S40
      if (!queue.fifo() || queue.options.poison == Poison::skip) return dead_letter(m, Cause::attempts);
      park_for(queue.groups.at(m.group_id), m.sequence);
      blame(m, Cause::attempts, EventKind::parked);
    } else if (const auto cause = expiry(m)) {
      return dead_letter(m, *cause);  // S40
    } else if (delay.count() > 0) {
      m.due = now.wall + delay;
      m.holds = queue.fifo();
      if (!queue.fifo()) m.state = MessageState::delayed;
    }
    look(queue, m.group_id);
  }

  void blame(ModelMessage& m, Cause cause, EventKind kind) {
    m.note.cause = cause;
    m.note.attempts = m.receive_count;
    auto& history = m.note.history;  // S38
    history.push_back({queues.at(m.queue).name, cause,
                       m.note.last_error.substr(0, limits::kept_reason_size_max), m.receive_count, now.wall});
    if (history.size() > limits::failures_kept) history.erase(history.begin());
    tell(m, Fate::failed, cause);
    event(kind, m);
  }

  /// To the dead-letter queue; without one: parked (S37), or removed when it expired (S63) or was dropped.
  void dead_letter(ModelMessage& m, Cause cause) {
    auto& from = queues.at(m.queue);
    const bool by_time = cause == Cause::time_to_live || cause == Cause::retention;
    if (by_time && !m.group_id.empty() && from.groups.at(m.group_id).failed == m.sequence) {  // S63
      from.groups.at(m.group_id).parked = false;
      from.groups.at(m.group_id).failed.reset();
    }
    const bool goes = from.dead_letter.value != 0 && (!by_time || from.options.dead_letter_expired);
    if (cause == Cause::overflow) event(EventKind::dropped, m);
    if (!goes && by_time) event(EventKind::expired, m);
    if (!goes && (by_time || cause == Cause::overflow)) {
      tell(m, by_time ? Fate::expired : Fate::cancelled, cause);
      return remove(m, by_time ? &QueueRow::expired : &QueueRow::dropped);
    }
    give_back(m);
    blame(m, cause, goes ? EventKind::dead_lettered : EventKind::parked);
    if (!goes) return change(m, MessageState::parked);
    auto& note = m.note;  // S72
    std::tie(note.source, note.source_name, note.dead_lettered_at) = std::tie(from.id, from.name, now.wall);
    if (note.origin.value == 0) std::tie(note.origin, note.origin_name) = std::tie(from.id, from.name);
    move(m, from.dead_letter, 0);
  }

  /// Into a dead-letter queue, or by a redrive out of one: here, or to another shard (S41).
  void move(ModelMessage& m, QueueId to, std::uint64_t redrive) {
    if (queues.contains(to)) {
      arrive(queues.at(to), m, redrive > 0);
      return remove(m, redrive > 0 ? &QueueRow::redriven : &QueueRow::dead_lettered);
    }
    auto& last = went[{m.queue, to}];
    const std::uint64_t after = last < number_floor ? 0 : last;  // numbers were lost (S58)
    last = std::max(last, number_floor) + 1;
    m.arrived = std::max(m.arrived, m.due);  // S16, should it come back
    moving[{m.queue, to, last}] = {after, redrive, m};
    queues.at(m.queue).totals.moving_bytes += m.counted_bytes;
    effects.moving.push_back(m.queue);
    remove(m, &QueueRow::moving);
  }

  /// S38, S39. The limits of a dead-letter queue do not count.
  void arrive(ModelQueue& target, ModelMessage m, bool redriven) const {
    reset_attempts(m, !redriven);
    m.arrived = now.wall;
    m.receive_count = 0;
    const Milliseconds life = m.time_to_live_ms > 0 ? Milliseconds(m.time_to_live_ms)
                                                    : target.options.time_to_live.value_or(Milliseconds(0));
    if (redriven && life.count() > 0) m.expires = now.wall + life;
    ++target.totals.arrived;
    put(target, std::move(m));
  }
  static void reset_attempts(ModelMessage& m, bool dead_lettered) {
    give_back(m);
    m.due = m.expires = {};
    m.held_id.clear();
    m.unseen = false;
    m.expired_leases = 0;
    m.inherited.reset();
    m.leased = 0;
    m.dead_lettered = dead_lettered;
  }

  /// Records the message's outcome; the first one counts (S77). Returns false if no caller awaits it.
  bool tell(const ModelMessage& m, Fate fate, Cause cause = Cause::none, Bytes result = {}) {
    if (!outcomes.contains(m.id) || outcomes.at(m.id).fate != Fate::open) return false;
    const std::string error = fate == Fate::failed ? m.note.last_error : "";
    outcomes[m.id] = {fate, cause, outcomes[m.id].until, error, std::string(as_text(result))};
    effects.outcomes.push_back(m.id);
    return true;
  }
  void forget(MessageId id) {
    effects.outcomes.push_back(id);
    outcomes.erase(id);
  }
};

}  // namespace peerq::model
