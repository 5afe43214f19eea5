#pragma once
// The reference model: a naive implementation of docs/rules/README.md with maps and linear scans. This file
// covers entries, timers, sessions and explanations. Must not share any logic with the engine.

#include <functional>

#include "harness/model/model_tasks.hpp"

namespace peerq::model {

struct ReferenceModel : ModelTasks {
  using ModelTasks::run;

  /// Fires the timers that are due at the entry's stamps, in order, then runs the commands (S3).
  Effects apply(const EntryView& entry) {
    effects = {};
    now = entry.header.stamps;
    version = entry.header.version;
    halted = entry.header.expiry_halted;
    for (std::function<void()> next = [] {}; next;) {
      next();
      next = {};
      Timer first;
      timers([&](const Timer& timer, auto happens) {
        const auto& [stage, time, queue, place] = timer;
        const bool due = time <= (by_calendar(stage) ? now.wall.ms : now.lease.us);
        if (due && (!next || timer < first)) std::tie(first, next) = std::tuple(timer, happens);
      });
    }
    for (auto& [id, queue] : queues) queue.forget_delays(now.wall);
    for (const auto& command : entry.commands) effects.replies.push_back(answer(command));
    for (auto& [id, queue] : queues) forget_groups(queue);
    return effects;
  }

  /// In the order in which an entry handles them.
  enum Stage : std::uint8_t { lease, token, session_end, calendar, window, run_due, outcome_end, redriving };
  static bool by_calendar(Stage stage) { return stage >= calendar && stage <= outcome_end; }
  /// Ties are broken by the message's position or the group's age.
  using Timer = std::tuple<Stage, std::int64_t, QueueId, std::uint64_t>;

  /// Visits every pending timer.
  void timers(auto visit) {
    for (auto& [id, queue] : queues) {
      for (auto& [position, m] : queue.messages) {
        const std::uint64_t place = position.value;
        if (m.state == MessageState::in_flight) visit({lease, m.deadline.us, id, place}, [&] { lapse(m); });
        if (m.state == MessageState::delayed)
          visit({calendar, m.due.ms, id, place}, [&] { change(m, MessageState::ready); });
        for (const Cause cause : {Cause::time_to_live, Cause::retention}) {
          if (m.state != MessageState::in_flight && !halted)
            visit({calendar, end(m, cause).ms, id, place}, [&, cause] { dead_letter(m, cause); });
        }
      }
      for (auto& [name, group] : queue.groups) {
        const WallTime held = queue.group(name).held_until;
        if (held.ms != 0) visit({calendar, held.ms, id, group.age}, [&] { end_delays(queue, name); });
        if (!group.place) visit({token, queue.opens(name).us, id, group.age}, [&] { look(queue, name); });
      }
      const LeaseTime own = queue.bucket.ready(queue.options.rate);
      if (own > now.lease && queue.could_give() > 0) visit({token, own.us, id, 0}, [] {});
      if (!queue.turns.empty()) visit({window, queue.turns[0].ms, id, 0}, [&] { queue.turn_window(); });
      for (auto& [name, schedule] : queue.schedules) {
        if (!schedule.runs.empty())
          visit({run_due, schedule.runs[0].ms, id, 0}, [&] { take_runs(queue, schedule); });
      }
      if (queue.redrive && !queue.redrive->finished)
        visit({redriving, queue.redrive->next.us, id, 0}, [&] { go_on(queue, *queue.redrive); });
    }
    for (auto& [id, outcome] : outcomes)
      visit({outcome_end, outcome.until.ms, id.incarnation, id.sequence.value}, [&] { forget(id); });
    for (auto& [id, known] : sessions)
      visit({session_end, known.ends.us, {}, id.value}, [&] { end_session(id); });
  }

  NextDue next_due() {
    std::int64_t next[] = {LeaseTime::never().us, WallTime::never().ms};
    timers([&](const Timer& timer, auto) {
      auto& least = next[by_calendar(std::get<Stage>(timer)) ? 1 : 0];
      least = std::min(least, std::get<std::int64_t>(timer));
    });
    return {{next[0]}, {next[1]}};
  }

  // Sessions (S18, S70).

  Reply run_alone(const CommandBody& body) {
    reply = {};
    return guarded<Reply>([&] {
      std::visit([&](const auto& command) { run(command); }, body);
      return reply;
    });
  }

  Reply answer(const Command& command) {
    const auto& [asks, request, principal] = command.origin;
    if (asks.value == 0) return run_alone(command.body);
    return guarded<Reply>([&] { return run_in_session(command.body, asks, request); });
  }

  Reply run_in_session(const CommandBody& body, SessionId asks, std::uint64_t request) {
    require(sessions.contains(asks), errc::session_expired);
    auto& [ends, replies, forgotten, idle] = sessions.at(asks);
    ends = now.lease + idle;
    if (replies.contains(request)) {
      Reply again = replies.at(request);
      for (const auto& grant : again.grants) require(grant.deadline.us != 0, errc::outcome_unknown);
      again.grants = still_leased(again.grants);
      return again;
    }
    require(request > forgotten, errc::outcome_unknown);
    session = asks;
    Reply first = run_alone(body);
    session = {};
    if (!waits(body, first)) replies[request] = first;
    if (replies.size() > limits::session_window) forgotten = replies.extract(replies.begin()).key();
    return first;
  }

  /// Whether the request had no effect, so that a caller waiting for messages or capacity repeats it.
  bool waits(const CommandBody& body, const Reply& first) const {
    std::set<errc> codes;
    if (first.code != errc::ok) codes.insert(first.code);
    for (const auto& i : first.items) codes.insert(i.code);
    const bool full = codes.contains(errc::queue_full) && !codes.contains(errc::ok);
    const auto* send = std::get_if<Send>(&body);
    if (send != nullptr) return full && queues.at(send->queue).options.overflow == Overflow::block;
    const bool takes = std::holds_alternative<Receive>(body) || std::holds_alternative<ReceiveSeveral>(body);
    return takes && first.code == errc::ok && first.grants.empty();
  }

  void run(const auto& /*command of the catalog*/) { throw errc::invalid_argument; }

  void run(const OpenSession& opened) {
    require(opened.session.value != 0 && within(opened.idle_ms, 10'000, 86'400'000));
    require(sessions.contains(opened.session) || sessions.size() < limits::sessions_max,
            errc::limit_exceeded);
    const auto [at, is_new] = sessions.try_emplace(opened.session);
    if (is_new) at->second.idle = Milliseconds(opened.idle_ms);
    at->second.ends = now.lease + at->second.idle;
  }
  void run(const CloseSession& closed) { end_session(closed.session); }

  void end_session(SessionId ended) {
    sessions.erase(ended);
    for (auto& [id, queue] : queues) {
      while (auto* m = queue.first([&](const auto& one) { return ended.value != 0 && one.bound == ended; })) {
        m->note.last_error = "session ended";
        end_lease(*m, true);
      }
    }
  }

  // Queries: the same ones that the engine answers.

  /// What one receive without bounds of its own would get; exact without rates and caps of groups.
  std::uint64_t deliverable(QueueId id) const {
    const auto& queue = queues.at(id);
    return queue.bucket.ready(queue.options.rate) <= now.lease ? queue.could_give() : 0;
  }

  /// S24.
  engine::Explanation explain(const ModelMessage& m) {
    using enum engine::HoldKind;
    auto& queue = queues.at(m.queue);
    engine::Explanation out{m.state, m.group_id, {}};
    const auto hold = [&](bool holds, engine::HoldKind kind, WallTime until = {}, LeaseTime ends = {},
                          LeaseRef by = {}) {
      const std::int64_t left_ms = ends.us == 0 ? 0 : (ends - now.lease).count() / 1000;
      if (holds) out.holds.push_back({kind, until, left_ms, by});
    };
    const auto wait = [&](engine::HoldKind kind, const ModelBucket& bucket, const RateLimit& limit) {
      const LeaseTime ready = bucket.ready(limit);
      hold(ready > now.lease, kind, {}, ready + Microseconds(999));  // rounded up
    };
    const bool flies = m.state == MessageState::in_flight;
    hold(queue.paused, paused);
    hold(queue.closed(), window_closed, queue.turns.empty() ? WallTime{} : queue.turns[0]);
    hold(queue.at_cap(), in_flight_cap);
    wait(rate, queue.bucket, queue.options.rate);
    hold(m.state == MessageState::delayed, delayed, m.due);
    hold(flies, in_flight, {}, m.deadline, {m.sequence, m.attempt});
    hold(m.state == MessageState::parked, parked);
    hold(expiry(m).has_value(), expired);
    if (m.group_id.empty()) return out;
    const auto group = queue.group(m.group_id);
    hold(!queue.fifo() && queue.full(group), group_cap);
    wait(group_rate, queue.groups.at(m.group_id).bucket, queue.options.group_rate);
    hold(group.paused, group_paused);
    if (!queue.fifo() || flies) return out;
    hold(group.parked, group_parked);
    hold(group.held_until.ms != 0, group_delayed, group.held_until);
    const auto first = [&](MessageState state) {
      return queue.first([&](const auto& o) { return o.group_id == m.group_id && o.state == state; });
    };
    if (const auto* other = first(MessageState::in_flight)) {
      hold(queue.shares_leases(m.group_id) || other->sequence < m.sequence, group_leased, {}, other->deadline,
           {other->sequence, other->attempt});
    }
    if (const auto* other = first(MessageState::ready))
      hold(other->sequence < m.sequence, group_order, {}, {}, {other->sequence, 0});
    return out;
  }
};

}  // namespace peerq::model
