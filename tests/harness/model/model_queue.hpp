#pragma once
// The reference model: one queue. Must not share any logic with the engine.

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"

namespace peerq::model {

using namespace engine;

/// MessageInfo plus internal state. `due` 0 = never delayed, `expires` 0 = no time-to-live.
struct ModelMessage : MessageInfo {
  QueueId queue;
  LeaseTime deadline;
  LeaseTime latest;                     // how far the lease can be extended (S9, S35)
  SessionId bound;                      // the session that its lease ends with (S70)
  bool holds = false;                   // FIFO: its retry delay holds its group (S46)
  std::uint64_t leased = 0;             // the last receive that delivered it
  std::int64_t time_to_live_ms = 0;     // as sent, 0 = none; a redrive restarts it (S39)
  WallTime due_least;                   // its delay has jitter: it may fall due from then on (S36)
  WallTime latest_due;                  // of a replacement, while it has a `held_id` (S97)
  std::optional<std::uint64_t> opened;  // its group's ring position when it arrived
  std::optional<WallTime> inherited;    // since when the place that it took over has waited (S97)
  std::string leased_id;                // the id that it held until its current lease (S110)
  std::uint64_t send_number = 0;        // rises with each send to its queue
  bool unseen = false;                  // nobody saw its last lease (S110)
  std::uint8_t expired_leases = 0;      // in a row; 0 also after the first (S71)
  std::optional<std::uint64_t> spent;   // the turn that its lease for a window has cost (S110)

  WallTime waits_since() const { return inherited && !held_id.empty() ? *inherited : std::max(arrived, due); }
};

/// S30: in units of 1 / 1,000,000,000 token, as it was at a stamp; full at first.
struct ModelBucket {
  static constexpr std::int64_t token = 1'000'000'000;
  std::int64_t units = limits::burst_max * token;
  LeaseTime at;

  ModelBucket filled(const RateLimit& rate, LeaseTime now) const {
    const auto gain = static_cast<std::int64_t>(rate.per_second_thousandths);  // in a microsecond
    if (gain == 0) return {};
    const std::int64_t most = token * (rate.burst > 0 ? rate.burst : std::max<std::int64_t>(1, gain / 1000));
    return {std::min(most, units + std::min(now.us - at.us, most / gain + 1) * gain), now};
  }
  /// When it holds a whole token; 0 = it does.
  LeaseTime ready(const RateLimit& rate) const {
    const auto gain = static_cast<std::int64_t>(rate.per_second_thousandths);
    return gain == 0 || units >= token ? LeaseTime{} : LeaseTime{at.us + (token - units + gain - 1) / gain};
  }
  void take(const RateLimit& rate, LeaseTime now) {
    *this = filled(rate, now);
    units -= token;
  }
};

struct ModelGroup {
  std::uint64_t age = 0;
  std::optional<std::uint64_t> place;  // in the rings of its levels while it is open
  bool paused = false;
  bool parked = false;
  std::optional<Sequence> failed;  // the message whose failure has parked it; 0: the next to be ready (S63)
  ModelBucket bucket;
  std::uint64_t leased = 0;  // the last receive that delivered from it (S32)
  bool separate = false;     // FIFO: its leases end one by one (S87)
  WallTime last_due;         // FIFO: of its last message that was sent under S87
  /// Of the levels where it was not served since `place` changed: its position there (S29).
  std::map<int, std::uint64_t> kept;
  std::map<int, std::multiset<std::uint64_t>> returned;  // by level: the turns that it got back (S110)

  std::uint64_t place_at(int level) const {
    if (returned.contains(level) && !returned.at(level).empty()) return *returned.at(level).begin();
    return kept.contains(level) ? kept.at(level) : *place;
  }
};

/// The messages of one level that have no group. Initially they precede all groups.
struct ModelUngrouped {
  std::uint64_t place = 0;
  std::multiset<std::uint64_t> returned;  // the turns that they got back (S110)
  std::size_t unseen = 0;                 // with `returned`: how many were ready and unseen at the last look

  std::uint64_t next_place() const { return returned.empty() ? place : *returned.begin(); }
};

/// S18.
struct ModelSession {
  LeaseTime ends;
  std::map<std::uint64_t, Reply> replies;
  std::uint64_t forgotten = 0;  // the last request whose reply is not kept
  Milliseconds idle{};
};

/// S39: the request, its progress, and which of the initial messages remain.
struct ModelRedrive : RedriveRow {
  std::vector<Sequence> waiting;
  ModelBucket tokens;
  LeaseTime next;
};

/// S41: in transit to another shard.
struct ModelMoving {
  std::uint64_t after = 0;    // the number before it in its chain; 0 = the first
  std::uint64_t redrive = 0;  // which one; 0 = it was dead-lettered
  ModelMessage message;
};

struct ModelSchedule : ScheduleRow {
  ScheduleRow as_set;
  std::string body;
  std::string deduplication_id;
};

struct ModelQueue : QueueConfig {
  std::map<Sequence, ModelMessage> messages;
  QueueRow totals;  // what counts since creation; the numbers by state are counted when asked for
  std::array<std::uint64_t, limits::lane_count> last{};  // number given in each lane
  std::array<std::uint64_t, limits::lane_count> last_purged{};
  std::map<std::string, ModelGroup> groups;
  std::map<std::string, std::pair<MessageId, WallTime>> firsts;  // S17: of a deduplication id, and until when
  std::map<std::string, std::vector<Grant>> attempts;            // S21: what each attempt id got
  std::uint64_t turn = 0;                                        // last ring position or group age assigned
  std::array<ModelUngrouped, limits::priority_count> ungrouped{};
  std::array<int, limits::priority_count> credits{};
  ModelBucket bucket;
  bool open = false;  // its delivery windows (S78), and when that changes
  std::vector<WallTime> turns;
  std::optional<ModelRedrive> redrive;
  std::map<std::string, ModelSchedule> schedules;
  std::map<QueueId, std::uint64_t> came;  // the last number that came from a queue of another shard

  bool fifo() const { return options.type == QueueType::fifo; }
  bool unique() const { return options.deduplication_mode != DeduplicationMode::window; }
  bool replaces() const { return options.deduplication_mode == DeduplicationMode::keep_last; }
  bool shares_leases(const std::string& group_id) const { return fifo() && !groups.at(group_id).separate; }
  bool closed() const { return !options.windows.empty() && !open; }

  QueueRow counters() const {
    auto all = totals;
    std::uint64_t* const by_state[] = {&all.ready, &all.delayed, &all.ready, &all.in_flight, &all.parked};
    for (const auto& [position, m] : messages) {
      ++*by_state[static_cast<int>(m.state)];
      all.bytes += m.counted_bytes;
      const bool waits = m.state == MessageState::ready && !m.group_id.empty();
      all.held += waits && !groups.at(m.group_id).place ? 1 : 0;
    }
    for (const auto& [key, group] : groups) {
      all.parked_groups += group.parked ? 1 : 0;
      all.paused_groups += group.paused ? 1 : 0;
    }
    return all;
  }

  void turn_window() {
    open = !open;
    turns.erase(turns.begin());
  }

  /// A retry delay that ended behind a longer one of its group holds nothing when that one is gone (S46).
  void forget_delays(WallTime now) {
    for (auto& [position, m] : messages) m.holds = m.holds && m.due > now;
  }

  /// How many it has in flight, and how many more it may have (S10, S24, S78).
  bool at_cap() const { return options.max_in_flight > 0 && counters().in_flight >= options.max_in_flight; }
  std::uint64_t room() const {
    if (paused || closed() || at_cap()) return 0;
    return options.max_in_flight > 0 ? options.max_in_flight - counters().in_flight : ~std::uint64_t{0};
  }
  std::uint64_t could_give() const { return std::min(room(), counters().ready - counters().held); }

  GroupInfo group(const std::string& group_id) const {
    const auto& its = groups.at(group_id);
    GroupInfo info{group_id, 0, 0, 0, its.place.has_value(), its.paused, its.parked};
    for (const auto& [position, m] : messages) {
      if (m.group_id != group_id) continue;
      ++info.live;
      info.ready += m.state == MessageState::ready ? 1 : 0;
      info.in_flight += m.state == MessageState::in_flight ? 1 : 0;
      if (m.holds) info.held_until = std::max(info.held_until, m.due);
    }
    info.parked_by_failure = its.failed.has_value();
    if (!info.parked && info.held_until.ms == 0) return info;
    for (const auto& [position, m] : messages) {
      if (m.group_id != group_id || m.state != MessageState::ready) continue;
      info.blocked_by = m.id;
      info.last_error = m.note.last_error;
      break;
    }
    return info;
  }
  bool full(const GroupInfo& group) const {
    return options.max_in_flight_per_group > 0 && group.in_flight >= options.max_in_flight_per_group;
  }

  /// Whether a lease keeps the first ready message of a FIFO group from being delivered (S43, S87).
  bool is_behind_lease(const std::string& group_id) const {
    for (const auto& [position, m] : messages) {
      if (m.group_id != group_id) continue;
      if (m.state == MessageState::in_flight) return true;
      if (m.state == MessageState::ready && !shares_leases(group_id)) return false;
    }
    return false;
  }

  /// When a group has a token, if nothing else keeps it closed (Additions: groups, levels, rates).
  LeaseTime opens(const std::string& group_id) const {
    const auto its = group(group_id);
    const bool leased = full(its) || (fifo() && is_behind_lease(group_id));
    const bool closed = leased || its.ready == 0 || its.paused || its.parked || its.held_until.ms != 0;
    return closed ? LeaseTime::never() : groups.at(group_id).bucket.ready(options.group_rate);
  }

  /// Whether an open group is in the ring of this level (S29, S47).
  bool waits_at(const std::string& group_id, int level) const {
    for (const auto& [position, m] : messages) {
      if (m.group_id != group_id || m.state != MessageState::ready) continue;
      if (m.priority == level || fifo()) return m.priority == level;
    }
    return false;
  }

  std::size_t unseen_without_group(int level) const {
    return static_cast<std::size_t>(std::ranges::count_if(messages, [level](const auto& entry) {
      const ModelMessage& m = entry.second;
      return m.group_id.empty() && m.priority == level && m.state == MessageState::ready && m.unseen;
    }));
  }

  /// An unseen message without a group that leaves undelivered takes its level's last returned turn along.
  void drop_turns_of_leavers() {
    for (int level = 0; level < limits::priority_count; ++level) {
      auto& [place, returned, unseen] = ungrouped[level];
      if (returned.empty()) continue;
      const std::size_t left = unseen_without_group(level);
      for (; unseen > left && !returned.empty(); --unseen) returned.erase(std::prev(returned.end()));
      unseen = left;
    }
  }

  /// The first message that matches, or null.
  ModelMessage* first(auto is) {
    for (auto& [position, m] : messages) {
      if (is(m)) return &m;
    }
    return nullptr;
  }
  /// Of the lane of groups, then of the priorities from the highest.
  std::vector<ModelMessage*> from_the_front() {
    std::vector<ModelMessage*> all;
    for (int lane = limits::lane_count; lane-- > 0;) {
      for (auto& [position, m] : messages)
        if (position.lane() == lane) all.push_back(&m);
    }
    return all;
  }
};

}  // namespace peerq::model
