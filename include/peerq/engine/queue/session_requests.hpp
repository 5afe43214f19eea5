#pragma once
// Client sessions on a shard of queues (S18, S70).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/commands/reply_layout.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/queue/sessions.hpp"
#include "peerq/engine/queue/settler.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// What the engine does with a command.
enum class Admission : std::uint8_t {
  run,              ///< run it
  run_and_store,    ///< run it, then pass the reply to `SessionRequests::store`
  run_and_replace,  ///< the same for the rest of a settlement that an earlier entry has begun
  answered,         ///< do not run it; the reply is complete
};

/// Makes the commands of a session idempotent, and ends the session's leases when it closes or expires.
template <Tables T>
class SessionRequests {
 public:
  SessionRequests(ShardState<T>& state, Settler<T>& settler) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        messages_(state.messages),
        lifecycle_(state.lifecycle),
        settler_(settler) {}

  /// Decides whether the command runs. A repeated request gets its stored reply instead.
  Admission admit(const Command& command, Reply& reply) {
    const bool opens = std::holds_alternative<OpenSession>(command.body);
    if (command.origin.session.value == 0 || opens) return Admission::run;
    return admit_in_session(command, reply);
  }

  void store(const Command& command, const Reply& reply, Admission admission) {
    if (admission == Admission::run_and_replace)
      return table_.replace(command.origin, to_stored(command, reply));
    if (is_final(command, reply)) table_.end(command.origin, to_stored(command, reply));
  }

  void open(const OpenSession& command, PrincipalId principal, Reply& reply) {
    if (Error error = table_.open(command, principal, entry_.lease_now()); error.code != errc::ok) {
      fail(reply, std::move(error));
    }
  }

  /// Ends the session. If it has too many leases for one entry, it expires now and later sweeps end the rest.
  void close(SessionId session, PrincipalId principal, Reply& reply) {
    if (const auto row = table_.find(session); row && row->principal != principal) {
      return fail(reply, foreign_session());
    }
    entry_.due_budget = limits::due_rows_per_entry;  // requeued FIFO followers also count against it
    if (end_session(session, entry_.due_budget)) return;
    table_.expire(session, entry_.lease_now());
    entry_.more_due = true;
  }

  /// Ends one expired session. Returns false if there is none or the due budget is used up.
  bool sweep_one() {
    const auto session = table_.expired(entry_.lease_now(), entry_.due_budget);
    if (!session) {
      if (entry_.due_budget == 0 && table_.next_timer() <= entry_.lease_now()) entry_.more_due = true;
      return false;
    }
    --entry_.due_budget;
    if (end_session(*session, entry_.due_budget)) return true;
    entry_.more_due = true;
    return false;
  }

  std::optional<SessionRow> find(SessionId session) const { return table_.find(session); }
  std::vector<SessionId> list(SessionId after = {}, std::size_t max = ~std::size_t{0}) const {
    return table_.list(after, max);
  }

  bool has_reply(const Origin& origin) const {
    return tables_.template find<SessionReplyRow>({origin.session, origin.sequence}).has_value();
  }

  /// Whether `admit` answers a send of so many messages without running it. A reply for fewer messages is
  /// that of the share that this part kept when it divided the send (S86).
  bool has_answered(const Origin& origin, std::size_t messages) const {
    if (const auto kept = tables_.template find<SessionReplyRow>({origin.session, origin.sequence})) {
      StoredReply stored;
      return !decode_row(as_bytes(kept->reply), stored) || stored.items.empty() ||
             stored.items.size() >= messages;
    }
    const auto row = table_.find(origin.session);
    return row && origin.sequence <= row->forgotten;
  }

  /// Returns the highest number above `origin`'s whose reply names a new message of the queue or topic, or 0.
  /// Replies are evicted from the lowest number up, so none is missing unless `origin` itself is forgotten.
  std::uint64_t later_send(const Origin& origin, QueueId queue_id) const {
    const QueueContext* const queue = queues_.find(queue_id);
    if (queue == nullptr) return 0;
    const auto is_new = [&](const ItemReply& item) { return names_new_message(queue->config, item); };
    const SessionReplyRow::Key end{origin.session, limits::session_request_max + 1};
    SessionReplyRow::Key at{origin.session, origin.sequence};
    std::uint64_t later = 0;
    while (at.sequence < limits::session_request_max) {
      const auto kept = tables_.template first<SessionReplyRow>({at.session, at.sequence + 1}, end);
      if (!kept) break;
      at = kept->key;
      StoredReply stored;
      if (decode_row(as_bytes(kept->row.reply), stored) && std::ranges::any_of(stored.items, is_new))
        later = at.sequence;
    }
    return later;
  }

  bool may_be_due() const noexcept { return table_.may_be_due(entry_.lease_now()); }
  LeaseTime next_due() const { return table_.next_timer(); }

 private:
  /// The `detail` of a stored reply whose settlement still has `count` more items to do (S44).
  static constexpr std::string_view unfinished = "unfinished";

  /// A stored reply does not name its command, so the message's id must tell. A transaction, or a command
  /// that names a message by its id, therefore counts as a send. A publish has the id of its first copy.
  static bool names_new_message(const QueueConfig& config, const ItemReply& item) {
    const bool is_publish = item.matched_queues() != 0;
    if (item.code != errc::ok || item.deduplicated || is_publish != config.topic.is_topic) return false;
    if (!is_publish) return item.id.incarnation == config.id;
    return std::ranges::count(config.topic.subscribers, item.id.incarnation, &Subscriber::queue) != 0;
  }

  [[gnu::noinline]] Admission admit_in_session(const Command& command, Reply& reply) {
    StoredReply stored;
    const auto verdict = table_.begin(command.origin, entry_.lease_now(), reply, stored);
    if (verdict == Sessions<T>::Verdict::run) return Admission::run_and_store;
    if (verdict == Sessions<T>::Verdict::repeated) {
      if (PEERQ_PLANTED(session_replay_applied_twice)) return Admission::run;
      if (stored.detail == unfinished) return resume(command, stored, reply);
      replay(stored, reply);
    }
    return Admission::answered;
  }

  /// A repeat that lacks the rest of the batch, such as a tick, is told that this is deferred.
  static Admission resume(const Command& command, StoredReply& stored, Reply& reply) {
    reply.items = std::move(stored.items);
    const std::size_t all =
        reply.items.size() + std::min<std::uint64_t>(stored.deferred_items(), limits::batch_max);
    const auto* settle = std::get_if<Settle>(&command.body);
    if (settle != nullptr && settle->items.size() == all) return Admission::run_and_replace;
    reply.items.resize(all, {.deferred = true});
    return Admission::answered;
  }

  /// Returns false for a request that changed nothing and will be retried under the same number: an empty
  /// receive, or a send that is blocked on a full queue.
  bool is_final(const Command& command, const Reply& reply) const {
    const bool receives =
        std::holds_alternative<Receive>(command.body) || std::holds_alternative<ReceiveSeveral>(command.body);
    if (receives) return reply.code != errc::ok || !reply.grants.empty();
    const auto* send = std::get_if<Send>(&command.body);
    if (send == nullptr) return true;
    const auto is_full = [](const ItemReply& item) { return item.code == errc::queue_full; };
    const auto is_sent = [](const ItemReply& item) { return item.code == errc::ok; };
    const bool full =
        reply.code == errc::queue_full || (std::any_of(reply.items.begin(), reply.items.end(), is_full) &&
                                           std::none_of(reply.items.begin(), reply.items.end(), is_sent));
    if (!full) return true;
    const QueueContext* queue = queues_.find(send->queue);
    return queue == nullptr || queue->config.options.overflow != Overflow::block;
  }

  static StoredReply to_stored(const Command& command, const Reply& reply) {
    StoredReply out;
    out.code = reply.code;
    out.detail = reply.detail;
    out.count = reply.count;
    out.items = reply.items;
    if (!out.items.empty() && out.items.back().deferred) {
      out.detail = unfinished;
      out.set_deferred_items(std::erase_if(out.items, [](const ItemReply& item) { return item.deferred; }));
    }
    const auto* receive = std::get_if<Receive>(&command.body);
    out.erased = receive != nullptr && receive->erase && !reply.grants.empty();
    if (!out.erased) {
      for (const Grant& grant : reply.grants) out.leases.push_back({grant.queue, grant.lease});
    }
    return out;
  }

  /// Rebuilds a stored reply. Messages are included only while their leases are live (S21).
  void replay(const StoredReply& stored, Reply& reply) const {
    if (stored.erased)
      return fail(reply, errc::outcome_unknown,
                  "an earlier call with this request number received and "
                  "deleted the messages, so they cannot be returned again");
    reply.code = stored.code;
    reply.detail = stored.detail;
    // The stored format has no field for this cause, but its details never change.
    reply.is_refused_by_subscriber = stored.detail.starts_with(subscriber_error_prefix);
    reply.count = stored.count;
    reply.items = stored.items;
    for (const GivenLease& given : stored.leases) {
      const QueueContext* queue = queues_.find(given.queue);
      const MessageKey key{given.queue, given.lease.sequence};
      if (queue == nullptr || queue->removed || !queue->contains(key.sequence)) continue;
      const auto row = tables_.template find<MessageRow>(key);
      const bool live = row && row->state == MessageState::in_flight && row->attempt == given.lease.attempt &&
                        row->deadline > entry_.lease_now();
      if (live) messages_.fill_grant(reply.grants.emplace_back(), key, *row);
    }
  }

  /// Nacks the session's leases without delay (S70), then erases the session. Returns false if `budget` ran
  /// out first.
  bool end_session(SessionId session, std::size_t& budget) {
    const SessionLeaseRow::Key end{SessionId(session.value + 1), QueueId{0}, Sequence{0}};
    SessionLeaseRow::Key from{session, QueueId{0}, Sequence{0}};
    while (const auto lease = tables_.template first<SessionLeaseRow>(from, end)) {
      from = lease->key;  // this row is about to be erased, like those before it
      if (budget == 0) return false;
      --budget;
      const MessageKey key{lease->key.queue, lease->key.sequence};
      QueueContext& queue = queues_.require(key.queue);
      MessageRow row = require_message(tables_, key);
      if (!queue.contains(key.sequence)) {
        messages_.reclaim(queue, key, row);
        continue;
      }
      if (!lifecycle_.catch_up(queue, key, row) || row.state != MessageState::in_flight) continue;
      settler_.abandon(queue, key, row);
    }
    if (const auto replies = table_.close(session)) {
      entry_.effects->sessions.push_back(session);
      entry_.due_budget -= std::min(entry_.due_budget, *replies);
    }
    return true;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Messages<T>& messages_;
  Lifecycle<T>& lifecycle_;
  Settler<T>& settler_;

  Sessions<T> table_{tables_};
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
