#pragma once
// The reference model: a shard's commands on queues and messages.

#include <cmath>
#include <set>
#include <span>

#include "harness/model/model_messages.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::model {

struct ModelCommands : ModelShard {
  Reply reply;        // to the current command
  SessionId session;  // of the current command

  /// Runs a command or one of its items, and turns a thrown error into the reply's code.
  template <class Answer>
  static Answer guarded(auto run) {
    Answer answer;
    try {
      answer = run();
    } catch (const errc refused) {
      answer.code = refused;
    }
    return answer;
  }
  void each(const auto& items, auto run) {
    for (const auto& i : items) reply.items.push_back(guarded<ItemReply>([&] { return run(i); }));
  }

  /// The current state of those grants that are still leased.
  std::vector<Grant> still_leased(const std::vector<Grant>& given) {
    std::vector<Grant> grants;
    for (const auto& grant : given) {
      const auto* m = find(grant.queue, grant.lease.sequence);
      const bool leased = m != nullptr && m->state == MessageState::in_flight;
      if (leased && m->attempt == grant.lease.attempt) grants.push_back(grant_of(*m));
    }
    return grants;
  }
  static Grant grant_of(const ModelMessage& m) {
    std::string note;
    if (m.note != NoteRow{}) encode_row(m.note, note);
    const LeaseRef lease{m.sequence, m.attempt};
    Grant grant(m.queue, lease, m.id, m.receive_count, m.deadline, m.first_sent, m.payload, note, m.priority,
                m.note.source, m.group_id);
    grant.expired_leases = m.expired_leases;
    grant.keeps_turn = m.spent.has_value();
    return grant;
  }

  // Send (S12-S17).

  ModelQueue& need_batch(QueueId queue, std::size_t size, std::size_t most) {
    require(size > 0);
    require(size <= most, errc::batch_too_large);
    return need(queue);
  }

  void run(const Send& send) {
    auto& queue = need_batch(send.queue, send.items.size(), limits::send_entries_max);
    if (send.atomic) drop(in_the_way(queue, send.items));
    std::map<std::string, errc> failed;  // S14
    bool waits = false;                  // S15: no item overtakes a blocked one
    for (const auto& i : send.items) {
      const std::string group(as_text(i.group_id));
      each(std::span(&i, 1), [&](const SendItem&) {
        if (queue.fifo() && failed.contains(group)) throw failed.at(group);
        check(queue, i);
        require(!waits || first_of(queue, i) != nullptr, errc::queue_full);
        return add(queue, i, !send.atomic);
      });
      const errc code = reply.items.back().code;
      if (code != errc::ok) failed.emplace(group, code);
      waits = waits || (code == errc::queue_full && queue.options.overflow == Overflow::block);
    }
  }

  /// S109.
  static std::string_view id_in(const ModelQueue& queue, const SendItem& i) {
    return as_text(queue.unique() && !i.unique_key.empty() ? i.unique_key : i.deduplication_id);
  }

  void check(const ModelQueue& queue, const SendItem& i) const {
    require(within(i.group_id.size(), queue.fifo() ? 1U : 0U, limits::group_id_size_max) &&  // S62
            std::max(i.deduplication_id.size(), i.unique_key.size()) <= limits::deduplication_id_size_max);
    require(!as_sqs(i) || !queue.unique() || id_in(queue, i).empty(), errc::not_supported);  // S96
    require(i.priority <= limits::priority_max && within(i.time_to_live_ms, -1, limits::expiry_max.count()) &&
            within(i.due.ms, -limits::delay_max.count(), (now.wall + limits::delay_max).ms));
    require(i.counted_bytes <= queue.options.max_message_size, errc::message_too_large);
  }

  /// Its deduplication id, inside its scope; empty also where it does not count.
  static std::string once(const ModelQueue& queue, const SendItem& i) {
    if (id_in(queue, i).empty() || (queue.options.deduplication_window.count() == 0 && !queue.unique()))
      return {};
    std::string id(id_in(queue, i));
    if (queue.options.deduplication_scope == DeduplicationScope::queue) return id;
    return std::to_string(i.group_id.size()) + ":" + std::string(as_text(i.group_id)) + id;
  }
  /// S96.
  const ModelMessage* holder_of(const ModelQueue& queue, const SendItem& i) const {
    if (id_in(queue, i).empty()) return nullptr;
    const bool by_group = queue.options.deduplication_scope == DeduplicationScope::group;
    for (const auto& [position, m] : queue.messages) {
      const bool in_scope = !by_group || m.group_id == as_text(i.group_id);
      if (in_scope && m.held_id == id_in(queue, i) && !expiry(m)) return &m;
    }
    return nullptr;
  }
  /// S17: the message of which this is a duplicate.
  const MessageId* first_of(const ModelQueue& queue, const SendItem& i) const {
    if (const auto* holder = holder_of(queue, i)) return queue.replaces() ? nullptr : &holder->id;
    const auto known = queue.firsts.find(once(queue, i));
    if (known == queue.firsts.end() || known->second.second <= now.wall) return nullptr;
    const Sequence at = known->second.first.sequence;
    return as_sqs(i) && at.number() <= queue.last_purged[at.lane()] ? nullptr : &known->second.first;
  }

  /// Whether `more` fits in the queue (S15). Only bytes count unless it `adds` a message (S97).
  static bool fits(const ModelQueue& queue, Depth more, bool adds = true) {
    more.messages += queue.messages.size() + queue.totals.moving;
    more.bytes += queue.counters().bytes + queue.totals.moving_bytes;
    return (!adds || more.messages <= queue.options.max_messages.value_or(more.messages)) &&
           more.bytes <= queue.options.max_bytes.value_or(more.bytes);
  }

  /// The messages to drop so that all non-duplicate items fit (S14, S15). `freed` is removed in any case.
  std::vector<ModelMessage*> in_the_way(ModelQueue& queue, std::span<const SendItem> items,
                                        Depth freed = {}) const {
    Depth more{0 - freed.messages, 0 - freed.bytes};  // wraps if more is freed than added
    std::uint8_t highest = limits::priority_max;
    std::map<std::string, std::uint64_t> sizes;  // of the message that has each id so far
    std::set<const ModelMessage*> spared;
    bool adds = false;
    for (const auto& i : items) {
      check(queue, i);
      const std::string id = once(queue, i);
      if (const auto* holder = holder_of(queue, i)) {
        spared.insert(holder);
        sizes.emplace(id, holder->counted_bytes);
      }
      const bool taken = first_of(queue, i) != nullptr || sizes.contains(id);
      if (taken && !queue.replaces()) continue;
      if (taken) more = {more.messages - 1, more.bytes - sizes.at(id)};
      if (!id.empty()) sizes[id] = i.counted_bytes;
      more = {more.messages + 1, more.bytes + i.counted_bytes};
      highest = std::min(highest, i.priority);
      adds = adds || !taken;
    }
    const bool sends = adds || static_cast<std::int64_t>(more.bytes) > 0;
    std::map<std::tuple<int, WallTime, Sequence>, ModelMessage*> oldest;  // of the lowest priority first
    std::map<std::pair<int, int>, WallTime> latest;  // a returned message ages by position
    for (auto& [position, m] : queue.messages) {
      const bool parked = !m.group_id.empty() && queue.groups.at(m.group_id).parked;
      if (m.state != MessageState::ready || m.priority > highest || parked) continue;
      auto& arrived = latest[{m.priority, position.lane()}];
      arrived = std::max(arrived, m.arrived);
      if (queue.options.overflow == Overflow::drop_oldest) oldest[{m.priority, arrived, position}] = &m;
    }
    std::vector<ModelMessage*> dropped;
    for (const auto& [rank, m] : oldest) {
      if (!sends || fits(queue, more, adds)) break;
      if (spared.contains(m)) continue;
      more = {more.messages - 1, more.bytes - m->counted_bytes};
      dropped.push_back(m);
    }
    require(!sends || (fits(queue, more, adds) && dropped.size() <= limits::drop_max), errc::queue_full);
    return dropped;
  }
  void drop(const std::vector<ModelMessage*>& dropped) {
    for (auto* m : dropped) dead_letter(*m, Cause::overflow);
  }

  /// Of a send, or of an arrival from another shard.
  static ModelMessage message_of(const auto& i) {
    ModelMessage m;
    m.state = MessageState::ready;
    m.priority = i.priority;
    m.group_id = as_text(i.group_id);
    m.counted_bytes = i.counted_bytes;
    m.payload.bytes = SharedBytes::copy(i.payload);
    return m;
  }
  /// Negative: from now.
  WallTime when(WallTime time) const { return time.ms < 0 ? now.wall + Milliseconds(-time.ms) : time; }

  ItemReply add(ModelQueue& queue, const SendItem& i, bool makes_room) {
    if (const auto* first = first_of(queue, i)) {
      if (version >= 9) ++queue.totals.duplicates;
      return {.id = *first, .deduplicated = true};
    }
    if (makes_room) drop(in_the_way(queue, {&i, 1}));
    ModelMessage m = message_of(i);
    m.arrived = m.first_sent = now.wall;
    WallTime due = when(i.due.ms == 0 ? WallTime{-queue.options.delay.count()} : i.due);
    const bool in_order = queue.fifo() && as_sqs(i);
    if (in_order && queue.groups.contains(m.group_id) && queue.group(m.group_id).live > 0)
      due = std::max(due, queue.groups.at(m.group_id).last_due);
    const ModelMessage* holder = holder_of(queue, i);
    if (queue.unique()) m.held_id = id_in(queue, i);
    m.latest_due =
        holder != nullptr ? holder->latest_due : std::max(due, now.wall) + queue.options.deduplication_window;
    if (version >= 9 && i.due > now.wall) m.latest_due = due + queue.options.deduplication_window;  // S97
    due = std::min(due, m.latest_due);
    if (due > now.wall) std::tie(m.state, m.due) = std::tuple(MessageState::delayed, due);
    m.time_to_live_ms = std::max<std::int64_t>(0, i.time_to_live_ms);
    if (i.time_to_live_ms == 0)
      m.time_to_live_ms = queue.options.time_to_live.value_or(Milliseconds(0)).count();
    if (m.time_to_live_ms > 0) m.expires = std::max(now.wall, due) + Milliseconds(m.time_to_live_ms);
    const WallTime until = when(i.outcome_until);
    if (until > now.wall && m.expires > until) m.expires = until;  // S77: useless after the wait
    m.send_number = ++queue.totals.sent;
    const MessageId id =
        holder != nullptr ? replace(queue, *holder, std::move(m)) : put(queue, std::move(m)).id;
    if (in_order) queue.groups.at(std::string(as_text(i.group_id))).last_due = due;
    if (until > now.wall) outcomes[id].until = until;
    const std::string name = once(queue, i);
    if (!name.empty() && !queue.unique())
      queue.firsts[name] = {id, now.wall + queue.options.deduplication_window};
    return {.id = id};
  }

  /// S97.
  MessageId replace(ModelQueue& queue, const ModelMessage& holder, ModelMessage m) {
    tell(holder, Fate::cancelled);
    const bool alike = holder.group_id == m.group_id && holder.priority == m.priority;
    const bool is_plain = holder.state == MessageState::ready && holder.note == NoteRow{};
    if (queue.fifo() || !alike || !is_plain || m.latest_due > now.wall) {
      const MessageId id = put(queue, std::move(m)).id;
      remove(holder, &QueueRow::cancelled);
      return id;
    }
    const Sequence place = holder.sequence;
    const MessageId id{queue.id, next_position(queue, place.lane())};
    queue.last[place.lane()] = id.sequence.number();
    std::tie(m.id, m.queue, m.sequence) = std::tie(id, queue.id, place);
    m.unseen = holder.unseen;
    if (m.unseen) m.attempt = holder.attempt + 1;
    m.inherited = holder.waits_since();
    queue.messages.at(place) = std::move(m);
    ++queue.totals.cancelled;
    return id;
  }

  /// S76: all is checked before anything changes.
  void run(const Transact& transact) {
    std::set<std::pair<QueueId, Sequence>> erased;
    std::size_t size = 0;
    for (const auto& part : transact.parts) {
      size += part.erases.size() + part.sends.size();
      for (const auto& i : part.erases) require(erased.emplace(part.queue, i.lease.sequence).second);
    }
    require(size > 0);
    require(size <= limits::send_entries_max, errc::batch_too_large);
    for (const auto& part : transact.parts) need(part.queue);
    std::map<QueueId, std::pair<std::vector<SendItem>, Depth>> changes;  // added and removed
    for (const auto& [queue, erases, sends] : transact.parts) {
      auto& [items, freed] = changes[queue];
      for (const auto& i : erases) {
        settle(queue, Verb::erase, i, true);
        freed = {freed.messages + 1, freed.bytes + find(queue, i.lease.sequence)->counted_bytes};
      }
      for (const auto& i : sends) check(queues.at(queue), i);
      items.insert(items.end(), sends.begin(), sends.end());
    }
    std::map<QueueId, std::vector<ModelMessage*>> dropped;
    for (const auto& [queue, change] : changes)
      dropped[queue] = in_the_way(queues.at(queue), change.first, change.second);
    for (const auto& part : transact.parts)
      each(part.erases, [&](const auto& i) { return settle(part.queue, Verb::erase, i); });
    for (const auto& part : transact.parts) {
      drop(std::exchange(dropped[part.queue], {}));
      each(part.sends, [&](const auto& i) { return add(queues.at(part.queue), i, false); });
    }
  }

  // Receive (S19-S30, S69).

  /// One queue's part.
  struct Share {
    ModelQueue* queue;
    std::uint64_t weight = 1;
    std::uint64_t room = queue->room();
    std::uint64_t taken = 0;
    bool ended = false;
    std::string group = {};  // FIFO: the group being delivered
  };

  void run(const Receive& receive) {
    check(receive);
    auto& queue = need(receive.queue);
    const std::string id(as_text(receive.erase ? Bytes{} : receive.attempt_id));
    if (!id.empty()) reply.grants = still_leased(queue.attempts[id]);  // S21
    if (!reply.grants.empty()) return;
    hand_out({{&queue}}, receive);
    if (!id.empty()) queue.attempts[id] = reply.grants;
  }

  void run(const ReceiveSeveral& r) {
    const Receive receive{{}, r.max_messages, r.max_bytes, r.visibility_ms, false, {}, r.bind_to_session};
    check(receive);
    require(within(r.queues.size(), 1U, limits::receive_queues_max));
    std::set<QueueId> ids;
    for (const auto& [queue, weight] : r.queues)
      require(weight <= limits::receive_weight_max && ids.insert(queue).second);
    std::vector<Share> shares;
    for (const auto& [queue, weight] : r.queues) shares.push_back({&need(queue), weight});
    hand_out(std::move(shares), receive);
  }

  static void check(const Receive& receive) {
    require(within(receive.max_messages, 1U, limits::receive_messages_max) &&
            within(receive.max_bytes, 1U, limits::receive_bytes_max) &&
            within(receive.visibility_ms, 0, limits::visibility_timeout_max.count()) &&
            receive.attempt_id.size() <= limits::owned_attempt_id_size_max);
  }

  /// The queue that has delivered the least relative to its weight delivers next (S27).
  void hand_out(std::vector<Share> shares, const Receive& receive) {
    std::uint64_t bytes = 0;
    ++receives;
    while (reply.grants.size() < receive.max_messages) {
      const auto best = std::min_element(shares.begin(), shares.end(), [](const auto& a, const auto& b) {
        return std::tuple(a.ended, a.taken * b.weight) < std::tuple(b.ended, b.taken * a.weight);
      });
      if (best->ended) return;
      auto* m = best->taken < best->room ? choose(*best->queue, best->group) : nullptr;
      best->ended = m == nullptr || (!reply.grants.empty() && bytes + m->counted_bytes > receive.max_bytes);
      if (best->ended || judge(m) == nullptr) continue;
      bytes += m->counted_bytes;
      ++best->taken;
      if (best->queue->fifo() && !is_for_window(*best->queue, receive)) best->group = m->group_id;
      give_in_turn(*best->queue, *m, receive);
    }
  }

  bool is_for_window(const ModelQueue& queue, const Receive& receive) const {
    return receive.is_for_window && version >= 12 && !receive.erase && queue.last[limits::group_lane] > 0;
  }

  /// S29, S110.
  void give_in_turn(ModelQueue& queue, ModelMessage& m, const Receive& receive) {
    const int level = m.priority;
    if (m.group_id.empty()) {
      auto& ungrouped = queue.ungrouped[level];
      if (is_for_window(queue, receive)) m.spent = ungrouped.next_place();
      if (!ungrouped.returned.empty()) {
        ungrouped.returned.erase(ungrouped.returned.begin());
        ungrouped.unseen -= m.unseen ? 1 : 0;
      } else if (queue.last[limits::group_lane] > 0) {
        ungrouped.place = ++queue.turn;
      }
      return give(queue, m, receive);
    }
    const std::string name = m.group_id;
    auto& group = queue.groups.at(name);
    if (is_for_window(queue, receive)) m.spent = group.place_at(level);
    if (queue.fifo()) return give(queue, m, receive);
    const bool is_returned = !group.returned[level].empty();
    if (is_returned) group.returned[level].erase(group.returned[level].begin());
    give(queue, m, receive);
    if (is_returned || !group.place) return;
    if (version >= 12 || !group.kept.empty()) {
      for (int other = 0; other < limits::priority_count; ++other) {
        if (other != level && queue.waits_at(name, other)) group.kept.try_emplace(other, *group.place);
      }
    }
    group.kept.erase(level);
    group.place = ++queue.turn;
  }

  void give(ModelQueue& queue, ModelMessage& m, const Receive& receive) {
    ++queue.totals.received;
    queue.totals.redelivered += m.attempt > 0 && !m.unseen ? 1 : 0;
    m.unseen = false;
    ++m.attempt;
    ++m.receive_count;
    if (version >= 9) m.leased_id = m.held_id;
    m.held_id.clear();
    m.leased = receives;
    const int debt_max = limits::receive_messages_max;
    auto& credits = queue.credits[m.priority];
    if (queue.options.priority_mode == PriorityMode::weighted) credits = std::max(credits - 1, -debt_max);
    queue.bucket.take(queue.options.rate, now.lease);
    if (!m.group_id.empty()) {
      auto& group = queue.groups.at(m.group_id);
      group.bucket.take(queue.options.group_rate, now.lease);
      group.leased = receives;
    }
    if (!receive.erase) {
      Milliseconds visible(receive.visibility_ms);
      if (visible.count() == 0) visible = queue.options.visibility_timeout;
      m.latest = now.lease + queue.options.max_lease_time;
      m.deadline = std::min(m.latest, now.lease + visible);
      if (receive.bind_to_session) m.bound = session;
      change(m, MessageState::in_flight);
    }
    reply.grants.push_back(grant_of(m));
    if (receive.erase) remove(m, &QueueRow::deleted);
  }

  /// The queue's next message to deliver, or null (S25, S26, S29, S43, S47).
  ModelMessage* choose(ModelQueue& queue, const std::string& goes_on) const {
    const auto& options = queue.options;
    if (queue.bucket.ready(options.rate) > now.lease) return nullptr;
    std::set<std::string> seen;
    std::set<std::string> held;  // groups with a message that an earlier receive still holds (S87)
    std::map<int, std::pair<std::uint64_t, ModelMessage*>> levels;  // of each the front of its ring
    for (auto& [position, m] : queue.messages) {
      if (m.state == MessageState::in_flight && m.leased != receives) held.insert(m.group_id);
      if (m.state != MessageState::ready || (!seen.insert(m.group_id).second && queue.fifo())) continue;
      std::optional<std::uint64_t> place = queue.ungrouped[m.priority].next_place();
      if (!m.group_id.empty()) {
        const auto& group = queue.groups.at(m.group_id);
        const bool filled = group.bucket.ready(options.group_rate) <= now.lease;
        if (m.group_id == goes_on && filled && !held.contains(goes_on) && !queue.full(queue.group(goes_on)))
          return &m;
        place = group.place ? std::optional(group.place_at(m.priority)) : std::nullopt;
      }
      if (!place) continue;
      auto& front = levels.try_emplace(m.priority, *place, &m).first->second;
      if (*place < front.first) front = {*place, &m};
    }
    if (levels.empty()) return nullptr;
    const bool weighted = options.priority_mode == PriorityMode::weighted;
    const auto has_credits = [&](const auto& level) { return queue.credits[level.first] > 0; };
    while (weighted && std::none_of(levels.begin(), levels.end(), has_credits)) {
      for (std::size_t level = 0; level < options.weights.size(); ++level) {
        const int weight = options.weights[level];
        queue.credits[level] = std::min(queue.credits[level] + weight, weight);
      }
    }
    std::map<std::tuple<double, std::int64_t, int>, ModelMessage*> ranks;
    for (const auto& [level, front] : levels) {
      const auto& m = *front.second;
      const std::int64_t interval = options.priority_aging.count();
      const std::int64_t waited = interval == 0 ? 0 : (now.wall - m.waits_since()).count();
      double rank = level + (interval == 0 ? 0 : waited / interval);
      if (weighted) rank = 1.0 * queue.credits[level] / options.weights[level];
      ranks[{rank, weighted ? 0 : waited, level}] = front.second;
    }
    return ranks.rbegin()->second;
  }

  // Delete, extend, nack, release, reject (S31-S37).

  void run(const Settle& all) {
    need_batch(all.queue, all.items.size(), limits::batch_max);
    settling = &all;
    each(all.items, [&](const SettleItem& i) { return settle(all.queue, all.verb, i); });
    settling = nullptr;
    return_spent_turns(all.queue);
  }

  /// Applies the deadlines of a message that a command names, whatever its origin. Returns null if it is
  /// gone.
  ModelMessage* judge(ModelMessage* m) {
    const auto cause = m == nullptr ? std::nullopt : expiry(*m);
    if (cause) dead_letter(*m, *cause);
    return cause ? nullptr : m;
  }

  /// Checks in the order of S60. A transaction's check requires a live lease and changes nothing (S76).
  ItemReply settle(QueueId id, Verb verb, const SettleItem& i, bool only_check = false) {
    require(verb != Verb::nack || within(i.value_ms, -1, limits::delay_max.count()));
    require(verb != Verb::extend || i.value_ms >= 0);
    auto& queue = queues.at(id);
    const Sequence at = i.lease.sequence;
    require(at.lane() < limits::lane_count && at.number() > 0 && at < next_position(queue, at.lane()),
            errc::invalid_receipt);  // S59: no such message ever existed
    auto* m = judge(find(id, at));
    const bool removes = verb == Verb::erase || verb == Verb::reject;
    require(m != nullptr || (removes && !only_check), errc::message_not_found);
    if (m == nullptr) return {.already_gone = true};  // S34
    require(i.lease.attempt <= m->attempt, errc::invalid_receipt);
    const bool goes_on = verb == Verb::extend && i.value_ms > 0;
    const bool unseen = verb == Verb::release && i.value_ms == released_unseen;
    if (!only_check && i.lease.attempt != 0 && !goes_on && !unseen) m->expired_leases = 0;  // S71
    if (as_sqs(i) && (verb == Verb::erase || verb == Verb::extend)) return settle_as_sqs(queue, *m, verb, i);
    // S33; 0 stands for a receipt of an older epoch (S58).
    require(i.lease.attempt == m->attempt && i.lease.attempt != 0, errc::stale_receipt);
    const bool ended = m->state != MessageState::in_flight;
    const bool last = !queue.fifo() || queue.groups.at(m->group_id).leased == m->leased;  // of its group
    require(!ended || !removes || last, errc::stale_receipt);                             // S32
    require(!ended || (verb != Verb::extend && !only_check), errc::lease_expired);
    if (only_check) return {};
    if (ended && !removes) return {.already_returned = true};  // S36
    return settle_latest(queue, *m, verb, i);
  }

  /// S87.
  ItemReply settle_as_sqs(ModelQueue& queue, ModelMessage& m, Verb verb, const SettleItem& i) {
    const bool flies = m.state == MessageState::in_flight;
    require(i.lease.attempt != 0 && (!queue.fifo() || i.lease.attempt == m.attempt), errc::stale_receipt);
    require(flies || !queue.fifo(), errc::lease_expired);
    if (verb == Verb::extend && queue.fifo()) {
      queue.groups.at(m.group_id).separate = true;
      look(queue, m.group_id);
    }
    if (verb == Verb::erase || flies) return settle_latest(queue, m, verb, i);
    require(m.state == MessageState::ready, errc::lease_expired);
    if (i.value_ms == 0) return {};
    require(!queue.at_cap() && (m.group_id.empty() || !queue.full(queue.group(m.group_id))) &&
                m.attempt < UINT32_MAX,
            errc::lease_expired);
    ++m.attempt;
    m.unseen = false;
    m.held_id.clear();
    m.latest = now.lease + queue.options.max_lease_time;
    change(m, MessageState::in_flight);
    return extend(queue, m, i.value_ms);
  }

  /// Settles the latest attempt: its lease is live, or has ended and the verb allows that (S32).
  ItemReply settle_latest(ModelQueue& queue, ModelMessage& m, Verb verb, const SettleItem& i) {
    if (verb == Verb::erase) {
      const bool told = tell(m, Fate::done, Cause::none, i.result);
      remove(m, &QueueRow::deleted);
      return {.requester_gone = !told && !i.result.empty()};
    }
    if (verb == Verb::extend && i.value_ms > 0) return extend(queue, m, i.value_ms);  // by 0 is a nack
    if (verb != Verb::release && !i.reason.empty())
      m.note.last_error = as_text(i.reason.first(std::min(i.reason.size(), limits::reason_size_max)));
    if (verb == Verb::reject) return {.already_returned = reject(m, i.value_ms == engine::reject_may_park)};
    if (verb == Verb::nack && i.value_ms < 0)
      retry(queue.options.retry, m);
    else if (verb == Verb::release)
      end_lease(m, false, Milliseconds(i.value_ms), i.value_ms == released_unseen);
    else
      end_lease(m, true, Milliseconds(i.value_ms));
    return {};
  }

  ItemReply extend(ModelQueue& queue, ModelMessage& message, std::int64_t duration_ms) const {
    const std::int64_t longest_us = (message.latest - now.lease).count();
    const std::int64_t granted_us = duration_ms > longest_us / 1000 ? longest_us : duration_ms * 1000;
    for (auto& [position, m] : queue.messages) {  // S44
      const bool same = queue.shares_leases(message.group_id) && m.state == MessageState::in_flight &&
                        m.group_id == message.group_id;
      if (same || &m == &message) m.deadline = now.lease + Microseconds(granted_us);
    }
    return {.granted_ms = granted_us / 1000};
  }

  /// min(cap, base*factor^(count-1))*(1-jitter*h) (S36); jitter and rounding are left open.
  void retry(const RetryPolicy& policy, ModelMessage& m) {
    const double count = std::max<double>(m.receive_count, 1);
    const double growth = std::pow(policy.factor_thousandths / 1000.0, count - 1);
    const double most = std::min<double>(policy.cap.count(), policy.base.count() * growth);
    const double least = most * (1000 - policy.jitter_thousandths) / 1000;
    if (least != std::floor(most))
      m.due_least = now.wall + Milliseconds(static_cast<std::int64_t>(least) - 1);
    end_lease(m, true, Milliseconds(static_cast<std::int64_t>(most)));
  }

  // Operator commands: kick (S67), cancel (S66), groups, windows (S78), purge (S8), parameters.

  ModelMessage* named(ModelQueue& queue, MessageId id) {
    return judge(queue.first([&](const auto& m) { return m.id == id; }));
  }

  void run(const Kick& kick) {
    auto& queue = need(kick.queue);
    std::vector<MessageId> ids(kick.ids.begin(), kick.ids.end());
    for (const auto* m : queue.from_the_front()) {
      const bool more = kick.ids.empty() && ids.size() < kick.max_messages;
      if (more && m->state == MessageState::parked) ids.push_back(m->id);
    }
    for (const MessageId id : ids) {
      auto* m = named(queue, id);
      if (m == nullptr || m->state != MessageState::parked) continue;
      m->receive_count = 0;
      m->expired_leases = 0;
      m->due = std::min(m->due, now.wall);
      change(*m, MessageState::ready);
      reply.add_affected();
    }
  }

  /// S124.
  void run(const RetryNow& retry) {
    auto& queue = need(retry.queue);
    for (const MessageId id : retry.ids) {
      auto* m = named(queue, id);
      reply.items.push_back({.code = m == nullptr ? errc::message_not_found : errc::ok, .id = id});
      if (m == nullptr || m->attempt == 0 || m->due <= now.wall) continue;
      // A late reject that parks the group ends the hold of a delay, but not the delay itself.
      if (m->state != MessageState::delayed && m->state != MessageState::ready) continue;
      m->due = now.wall;
      m->due_least = {};
      m->holds = false;
      change(*m, MessageState::ready);
      reply.add_affected();
    }
  }

  void run(const Cancel& cancel) { cancel_all(cancel, false); }
  void run(const CancelRunning& cancel) { cancel_all({cancel.queue, cancel.ids}, true); }  // S98

  /// S109.
  void run(const CancelByKey& cancel) {
    require(within(cancel.unique_key.size(), 1U, limits::deduplication_id_size_max) &&
            cancel.group_id.size() <= limits::group_id_size_max);
    auto& queue = need(cancel.queue);
    require(queue.unique());
    const auto* holder =
        holder_of(queue, {.payload = {}, .group_id = cancel.group_id, .unique_key = cancel.unique_key});
    if (holder == nullptr) return;
    cancel_one(queue, holder->id, false);
    reply.add_affected();
  }

  void cancel_all(const Cancel& cancel, bool running) {
    auto& queue = need_batch(cancel.queue, cancel.ids.size(), limits::batch_max);
    each(cancel.ids, [&](MessageId id) { return cancel_one(queue, id, running); });
    for (std::size_t i = 0; i < cancel.ids.size(); ++i) reply.items[i].id = cancel.ids[i];
  }

  ItemReply cancel_one(ModelQueue& queue, MessageId id, bool running) {
    const auto* m = named(queue, id);
    if (m == nullptr) return {.already_gone = true};
    require(running || m->state != MessageState::in_flight, errc::lease_held);
    tell(*m, Fate::cancelled);
    const bool never_left = id == MessageId{queue.id, m->sequence};  // S17
    std::erase_if(queue.firsts, [&](const auto& first) { return never_left && first.second.first == id; });
    remove(*m, &QueueRow::cancelled);
    return {};
  }

  void run(const ChangeGroup& word) {
    using enum GroupVerb;
    const std::string name(as_text(word.group_id));
    require(within(name.size(), 1U, limits::group_id_size_max));
    auto& queue = need(word.queue);
    require((word.verb != park && word.verb != park_failed) || queue.fifo(), errc::not_supported);
    auto& group = queue.groups[name];
    if (group.age == 0) group.age = ++queue.turn;
    auto* head = queue.first([&](auto& m) { return m.group_id == name && m.state == MessageState::ready; });
    const bool unparks = word.verb == unpark || (word.verb == unpark_failed && group.failed);
    if (unparks && word.verb == unpark_failed) reply.add_affected();
    if (unparks && group.parked && head != nullptr) {
      head->receive_count = 0;
      head->expired_leases = 0;
    }
    if (word.verb == pause || word.verb == resume) group.paused = word.verb == pause;
    if (word.verb == park || unparks) {
      group.parked = !unparks;
      group.failed.reset();
    }
    if (word.verb == park_failed) {
      const auto* first = queue.first([&](auto& m) {
        return m.group_id == name && (m.state == MessageState::ready || m.state == MessageState::in_flight);
      });
      park_for(group, first != nullptr ? first->sequence : Sequence{0});
    }
    look(queue, name);
  }

  void run(const SetWindow& set) {
    auto& queue = need(set.queue);
    if (queue.options.windows.empty() || set.version != queue.version) return;
    std::tie(queue.open, queue.turns) = std::tuple(set.open, std::vector<WallTime>());
    for (const std::int64_t ms : set.turns_ms) queue.turns.push_back({ms});
    while (!queue.turns.empty() && queue.turns[0] <= now.wall) queue.turn_window();
  }

  void run(const Purge& purge) {
    auto& queue = need(purge.queue);
    queue.totals.purged += queue.messages.size();
    reply.add_affected(queue.messages.size());
    clear(queue);
    queue.last_purged = queue.last;
    for (auto& level : queue.ungrouped) level.returned.clear();
    for (auto& [name, group] : queue.groups) {
      group.parked = false;
      group.failed.reset();
      group.last_due = {};
      look(queue, name);
    }
    forget_groups(queue);  // later sends start new groups
  }

  /// Waiting callers are notified when the space is freed.
  void clear(ModelQueue& queue) {
    const auto told = effects.outcomes;
    for (const auto& [position, m] : queue.messages) tell(m, Fate::cancelled);
    effects.outcomes = told;
    queue.messages.clear();
  }

  /// Idempotent: the catalog repeats it.
  void run(const Configure& configure) {
    const auto& to = configure.config;
    if (configure.removed && queues.contains(to.id)) {
      effects.deleted.push_back(to.id);
      clear(queues.at(to.id));
      queues.erase(to.id);
    }
    if (configure.removed || (queues.contains(to.id) && queues.at(to.id).version >= to.version)) return;
    auto& queue = queues[to.id];
    if (to.options.windows.empty())
      std::tie(queue.open, queue.turns) = std::tuple(false, std::vector<WallTime>());
    queue.bucket = queue.bucket.filled(queue.options.rate, now.lease);  // by the rate so far
    std::map<std::uint64_t, std::string> by_age;
    for (auto& [name, group] : queue.groups) {
      group.bucket = group.bucket.filled(queue.options.group_rate, now.lease);
      by_age[group.age] = name;
    }
    static_cast<QueueConfig&>(queue) = to;
    for (std::size_t level = 0; level < to.options.weights.size(); ++level)
      queue.credits[level] = std::min<int>(queue.credits[level], to.options.weights[level]);
    for (const auto& [age, name] : by_age) look(queue, name);  // S9: at once
  }

  void run(const NewEpoch& epoch) { number_floor = std::max(number_floor, epoch.number_floor); }
  void run(const Tick&) {}
};

}  // namespace peerq::model
