#include "node/shard/shard_runner.hpp"

#include <algorithm>
#include <string>
#include <string_view>

#include "call/inline.hpp"
#include "call/later_number.hpp"
#include "call/meters.hpp"
#include "call/replies.hpp"
#include "call/tasks.hpp"
#include "node/shard/cold_payloads.hpp"
#include "node/shard/full_queues.hpp"
#include "node/shard/publishes.hpp"

namespace peerq::node {
namespace {

void report_events(const Replica& replica, Observer& observer) {
  for (const auto& event : replica.effects.events) {
    const engine::QueueConfig* config =
        replica.queues != nullptr ? replica.queues->config(event.queue) : nullptr;
    const auto report = [&](NodeEvent kind) {
      observer.event(kind, config != nullptr ? std::string_view(config->name) : std::string_view(),
                     event.count);
    };
    switch (event.kind) {
      case engine::EventKind::expired: report(NodeEvent::message_expired); break;
      case engine::EventKind::dead_lettered: report(NodeEvent::message_dead_lettered); break;
      case engine::EventKind::parked: report(NodeEvent::message_parked); break;
      case engine::EventKind::lease_lapsed: report(NodeEvent::lease_lapsed); break;
      case engine::EventKind::dropped: break;
    }
  }
}

/// Calls `use` with the list of the messages that the request returns: the page that a query has read, or the
/// messages that a receive was granted.
template <class Use>
auto with_payload_rows(Request& request, Use use) {
  engine::MessagePage* const page = page_in(request);
  return page != nullptr ? use(page->messages) : use(request.reply.grants);
}

/// Returns a `FetchedMessage` for each message in the request's answer.
std::vector<FetchedMessage> fetched_messages(Request& request, const CorruptPayloads& corrupt,
                                             const std::map<QueueId, std::string>& names) {
  const auto* receive = request.as<ReceiveRequest>();
  std::vector<FetchedMessage> out;
  for (std::size_t i = 0; i < with_payload_rows(request, [](auto& rows) { return rows.size(); }); ++i) {
    FetchedMessage message{.queue = receive != nullptr ? request.reply.grants[i].queue : request.queue};
    const auto cause = corrupt.find(i);
    if (cause != corrupt.end()) {
      const auto name = names.find(message.queue);
      const MessageId id = with_payload_rows(request, [i](auto& rows) { return rows[i].id; });
      message.error = corrupt_message_error(name != names.end() ? name->second : "", id, cause->second);
      if (receive != nullptr && receive->erase) message.error.detail += "; it was deleted and is lost";
    }
    // The receive is going to fail, so its leases must end. `set_corrupt_messages_aside` ends each lease that
    // is recorded here. There is one exception: if the receive is a retry of a call that was already
    // answered, its intact messages stay leased, because the first answer may have delivered them.
    if (receive != nullptr && !receive->erase && (cause != corrupt.end() || !receive->answered)) {
      message.lease = request.reply.grants[i].lease;
      message.group_id = request.reply.grants[i].group_id;
    }
    out.push_back(std::move(message));
  }
  return out;
}

bool may_remove_parked(const engine::Command& command) {
  return std::holds_alternative<engine::Cancel>(command.body) ||
         std::holds_alternative<engine::CancelRunning>(command.body) ||
         std::holds_alternative<engine::ResolveDeadLetters>(command.body) ||
         std::holds_alternative<engine::Purge>(command.body) ||
         std::holds_alternative<engine::Configure>(command.body);
}

/// Returns whether the entry has erased a slice of a deleted queue's schedules.
bool has_deletion_slice(const engine::EntryView& entry, const engine::Effects& effects) {
  if (!entry.header.rules().slices_deletions()) return false;
  for (std::size_t i = 0; i < entry.commands.size(); ++i) {
    if (std::holds_alternative<engine::Configure>(entry.commands[i].body) && effects.replies[i].must_repeat())
      return true;
  }
  return false;
}

PEERQ_INLINE void finish_by_reply(Results& results, const RequestPointer& request) {
  if (is_plain_success(*request)) return results.finish(request);
  results.finish(request, result_of_reply(*request));
}

}  // namespace

ShardRunner::ShardRunner(ShardId id, ShardParts&& parts, const ShardServices& shard_services,
                         const std::vector<ShardRunner*>& runners, ChangeGuard* guard)
    : services(shard_services),
      replica(id, std::move(parts), services),
      view(services.context, services.board, replica),
      access(view),
      intake(replica, services),
      ticker(services.context, replica),
      receivers(services.context, access, replica, intake, ticker),
      senders(services.context, replica, intake),
      outcomes(services.context, access, replica),
      watchers(services.context, replica, receivers),
      batcher(services, replica, view, intake, ticker, receivers, guard),
      resolver(services.context, replica, intake, scans),
      clock(services.context, replica, ticker, resolver),
      context_(services.context),
      runners_(runners),
      guard_(guard) {
  if (replica.persistence != Persistence::memory) {
    services.storage.unwritten_bytes.watch(intake.pending.bytes());
    services.storage.unwritten_bytes.watch(batcher.building_bytes);
  }
  if (replica.persistence == Persistence::durable && replica.queues != nullptr)
    services.storage.unwritten_bytes.watch(replica.log.copy_bytes());
  services.storage.waiting_bytes.watch(replica.id, intake.pending.bytes());
  services.storage.waiting_bytes.watch(replica.id, senders.bytes());
}

void ShardRunner::call(const RequestPointer& request, UniqueFunction<void(const Request&)> then) {
  Strand& strand = services.strand;
  PEERQ_ASSERT(strand.is_current());
  request->inline_done = request->is_background = true;
  // The request owns this callback, so the callback holds only a weak pointer to the request. A strong
  // pointer would form a cycle, and leak a request that never ends, as can happen after a failure. The
  // component that completes the request keeps it alive during the callback.
  request->on_done = [&strand, weak = std::weak_ptr(strand.keep_alive()), ended = std::weak_ptr(request),
                      then = std::move(then)](Request&) mutable {
    if (const auto alive = weak.lock())
      strand.post(Task([request = ended.lock(), then = std::move(then)]() mutable { then(*request); }));
  };
  context_.forwards.emplace_back(OutboundCall{request});
}

port::EntryType ShardRunner::apply_next() {
  InFlightEntry& entry = applying_;
  replica.log.pop(entry);
  ticker.invalidate();
  if (replica.log.has_truncated()) {
    // This entry is committed, so the truncated entries of earlier terms can never be committed. Forward
    // their requests to the leader.
    replica.log.drop_truncated(
        [&entry](const InFlightEntry& truncated) { return truncated.term < entry.term; },
        [this](const RequestPointer& request) {
          context_.results.hand_back(Results::Next::forward, request);
        });
  }
  if (const auto applied = apply(entry); !applied) {
    fail_entry(entry, applied.error());
  } else if (entry.type == port::EntryType::command) {
    answer_requests(entry);
  }
  entry.vacate();
  return entry.type;
}

/// Stops the shard because an entry could not be applied. The entry stays in the stored log, and is applied
/// when the node is next opened with repaired tables.
void ShardRunner::fail_entry(const InFlightEntry& entry, const Error& error) {
  const Error unknown(errc::outcome_unknown,
                      "the operation was logged, but could not be applied: " + error.text());
  for (const auto& request : entry.requests) context_.results.finish(request, unknown);
  stop(error);
}

PEERQ_INLINE void ShardRunner::answer_requests(const InFlightEntry& entry) {
  if (replica.persistence == Persistence::durable && !entry.requests.empty() && context_.meters != nullptr)
    context_.meters->commit_latency.observe(context_.now - entry.stamped_at);

  engine::Effects& effects = replica.effects;
  PEERQ_ASSERT(entry.requests.empty() || effects.replies.size() == entry.requests.size());
  if (replica.serves) ticker.has_more_due = effects.more_due;
  std::size_t answered = 0;
  for (std::size_t i = 0; i < entry.requests.size(); ++i) {
    const RequestPointer& request = entry.requests[i];
    if (request == nullptr) continue;
    // A settlement that spans several entries keeps the timestamps of its first entry. The caller computes
    // the end of an extended lease from these timestamps, and later ones would make the lease seem too long.
    const auto* settle = request->as<SettleRequest>();
    if (request->stage != Stage::finished && (settle == nullptr || !settle->is_continued)) {
      request->stamped_at = entry.stamped_at;
      request->stamped_lease = entry.header.stamps.lease;
    }
    deliver(request, effects.replies[i]);
    if (request->stage == Stage::finished || request->stage == Stage::fetching) ++answered;
  }
  if (replica.persistence == Persistence::durable && !entry.requests.empty())
    intake.note_applied(context_.now - entry.stamped_at, answered);
  if (replica.serves) wake_after_entry();
}

PEERQ_INLINE Result<void> ShardRunner::apply(const InFlightEntry& entry) {
  if (entry.type != port::EntryType::command) return replica.apply(entry, nullptr);
  if (replica.persistence == Persistence::memory)
    return apply_commands(entry, {.header = entry.header, .commands = batcher.commands(), .bytes = {}});
  const Result<engine::EntryView> decoded = replica.decode(entry.bytes);
  if (!decoded) return decoded.error();
  return apply_commands(entry, *decoded);
}

PEERQ_INLINE Result<void> ShardRunner::apply_commands(const InFlightEntry& entry,
                                                      const engine::EntryView& decoded) {
  auto applied = replica.apply(entry, &decoded);
  // Backups fail while a corrupt payload is in the tables. This entry may have removed the corrupt message,
  // so request a checkpoint, which erases the payload from the tables.
  if (has_corrupt_message && std::ranges::any_of(decoded.commands, may_remove_parked))
    replica.unsaved.is_pressed = true;
  if (applied) {
    // An entry that deletes a queue may have erased the timers of many schedules. Until the next checkpoint,
    // each search for the next due timer must step over all the erased ones, so request a checkpoint now.
    if (has_deletion_slice(decoded, replica.effects)) replica.unsaved.is_pressed = true;
    if (guard_ != nullptr) {
      guard_->note_applied(decoded.commands);
    } else {
      view.note_applied(decoded.commands);
    }
  }
  return applied;
}

/// Wakes the waiting requests that the applied entry affects. This must run after the replies are delivered,
/// because a receive that found nothing starts to wait only then. That receive must be woken too if a later
/// command in the same entry has made a message ready.
PEERQ_INLINE void ShardRunner::wake_after_entry() {
  const engine::Effects& effects = replica.effects;
  for (const QueueId queue : effects.ready) {
    receivers.wake(queue);
    watchers.wake(queue);
  }
  for (const QueueId queue : effects.room) senders.wake(queue);
  for (const MessageId message : effects.outcomes) outcomes.wake(message);
  for (const QueueId queue : effects.deleted) {
    receivers.queue_deleted(queue);
    senders.queue_deleted(queue);
    watchers.queue_deleted(queue);
  }
  if (!effects.calendars.empty() || !effects.schedules.empty()) resolver.note_applied();
  report_events(replica, *context_.observer);
  if (!effects.parked_groups.empty()) parked_group_log_.report(replica, context_.now, *context_.observer);
}

PEERQ_INLINE void ShardRunner::deliver(const RequestPointer& request, engine::Reply& reply) {
  operations.add(context_.now, reply.items.size() + reply.grants.size());
  senders.release(*request);
  // A request that is already finished has timed out. Another thread may be reading it, so leave it
  // unchanged. A receive is the exception: it needs the reply, so that `deliver_receive` can release the
  // granted messages. Writing the reply is safe, because no other thread reads the reply of a failed receive.
  if (request->stage == Stage::finished && request->kind != Kind::receive) return;
  // Copy a reply of the catalog instead of moving it, because it is read from the effects again later.
  if (replica.queues == nullptr) {
    request->reply = reply;
  } else {
    request->reply.take(reply);
    if (request->reply.code == errc::outcome_unknown && request->kind != Kind::receive)
      LaterNumber{LaterNumber::beyond_window, true}.store(request->reply);
  }
  switch (request->kind) {
    case Kind::send: return deliver_send(request);
    case Kind::receive: return deliver_receive(request);
    case Kind::settle: return deliver_settle(request);
    case Kind::transact:
      if (request->reply.code == errc::queue_full) return senders.transaction_refused(request);
      break;
    case Kind::command:
      if (!holds<engine::Configure>(*request) || !request->reply.must_repeat()) break;
      // The deleted queue still has schedules, so propose the command again to erase the next slice (S118).
      intake.yields = true;
      return intake.push(request, request->pending_bytes);
    case Kind::session:
    case Kind::query: return context_.results.hand_back(Results::Next::applied, request);
    default: break;
  }
  // A shard of queues finishes the request here instead of handing it back, so that its requests complete in
  // log order.
  if (replica.queues != nullptr) return finish_by_reply(context_.results, request);
  context_.results.hand_back(Results::Next::applied, request);
}

PEERQ_INLINE void ShardRunner::deliver_send(const RequestPointer& request) {
  const engine::Reply& reply = request->reply;
  const bool is_full = reply.code == errc::queue_full || std::ranges::any_of(reply.items, found_queue_full);
  if (is_full && senders.blocks(request->queue)) {
    batcher.fence.withdraw(*request);
    if (senders.wait_again(pointer_as<SendRequest>(request))) return;
  }
  if (request->answered && reply.code == errc::ok && reply.items.empty())
    LaterNumber{batcher.fence.newest(*request)}.store(request->reply);
  if (!reply.detail.empty()) name_refusing_subscribers(*replica.queues, *request);
  finish_by_reply(context_.results, request);
  if (is_full) mention_parked(*replica.queues, *request);
}

/// One entry may do only a limited amount of work, so the engine may defer some items of a settlement (S44).
/// This function then proposes the settlement again:
/// - Without a session, only the deferred items are proposed.
/// - In a session, all items are proposed, so that any later leader can continue the same request. No item is
///   applied twice, because the session stores the replies of the items that are already done.
PEERQ_INLINE void ShardRunner::deliver_settle(const RequestPointer& request) {
  auto& settle = request->get<SettleRequest>();
  const auto is_deferred = [](const engine::ItemReply& item) { return item.deferred; };
  const auto& items = settle.reply.items;
  if (items.size() != settle.items.size() || std::ranges::none_of(items, is_deferred))
    return finish_by_reply(context_.results, request);
  const bool has_begun = !std::ranges::all_of(items, is_deferred);
  if (settle.origin.session != SessionId()) {
    settle.answered = false;
    settle.may_have_happened = true;
    settle.is_unpaced = false;
  } else if (has_begun) {
    settle.parts.keep(settle.items, items, is_deferred);
  }
  settle.is_continued = true;
  intake.push(request, settle.pending_bytes);
  intake.yields = true;
}

PEERQ_INLINE void ShardRunner::deliver_receive(const RequestPointer& request) {
  auto& receive = request->get<ReceiveRequest>();
  // Watchers were not told of the messages that were reserved for this receive. Wake the watchers, because
  // the receive may have left some of these messages.
  if (receive.promised.messages != 0) watchers.wake(receive.promised_on);
  receivers.release_promise(receive);
  const auto& grants = receive.reply.grants;
  // Another try of the same receive may use the leases if an earlier try was already answered, or if the
  // caller may still retry.
  const bool is_shared = receive.answered || receive.keeps_leases;
  // Such leases cannot be given back, and neither can the messages that a receive with `erase` has deleted
  // (S69). The caller therefore gets them even if it has cancelled the receive meanwhile.
  const bool is_kept = !grants.empty() && (is_shared || receive.erase);
  if (receive.stage == Stage::finished || (receive.cancelled && !is_kept)) {
    if (!grants.empty() && !is_kept) return receivers.give_back(pointer_as<ReceiveRequest>(request));
    if (!grants.empty() && is_shared) receivers.propose_copies(receive);
    return context_.results.finish(request, errc::cancelled);
  }
  if (!is_plain_success(receive) && context_.results.refuse(request, result_of_reply(receive))) return;
  if (grants.empty()) return receivers.found_nothing(pointer_as<ReceiveRequest>(request));
  if (!receive.attempt_id.empty()) receivers.propose_copies(receive);
  show_by_clock(receive.reply.grants, replica.stamper->stamped_offset().lasting());
  receive.epoch = replica.queues->receipt_epoch(receive.queue);
  if (receive.several.empty()) {
    pacer.note_delivery(receive.queue, context_.now, grants.size(),
                        replica.queues->deliverable(receive.queue), receive.call_number != 0);
  } else {
    for (const auto& grant : grants) receive.epochs.push_back(replica.queues->receipt_epoch(grant.queue));
  }
  finish_with_payloads(request);
}

/// Payloads on disk are read on the helper lane, which also completes the request. The strand does not touch
/// the request meanwhile.
void ShardRunner::finish_with_payloads(const RequestPointer& request) {
  if (!with_payload_rows(*request, [](const auto& rows) { return has_cold_payload(rows); }))
    return context_.results.finish(request);
  request->move_to(Stage::fetching);
  std::map<QueueId, std::string> names;  // for error texts; the helper lane cannot look up queue names
  const auto add_name = [&](QueueId queue) {
    if (const auto* config = replica.queues->config(queue)) names.emplace(queue, config->name);
  };
  const auto* receive = request->as<ReceiveRequest>();
  if (receive != nullptr) {
    receive->visit_queues(add_name);
  } else {
    add_name(request->queue);
  }
  auto task = [this, alive = services.strand.keep_alive(), request = request,
               names = std::move(names)](bool is_stopped) {
    std::vector<FetchedMessage> messages;
    Error error = is_stopped ? errc::closed : fetch(*request, names, messages);
    const auto* received = request->as<ReceiveRequest>();
    if (error != errc::ok && received != nullptr && received->erase)
      error = {errc::outcome_unknown,
               "the messages were deleted, but could not be returned: " + error.text()};
    if (error == errc::corrupt && !messages.empty()) request->cause = port::ErrorCause::corrupt_message;
    request->error = std::move(error);
    const auto finish = [executor = context_.executor, request](bool /*is_stopped*/) {
      Done done{request};
      complete(*executor, done);
    };
    if (messages.empty()) return finish(false);
    // A payload is corrupt. Complete the request only after the intact messages are released, so that the
    // caller's next receive finds them ready.
    services.strand.post(Task([this, messages = std::move(messages), deadline = request->deadline,
                               then = Task(CertainTask(finish))]() mutable {
      set_corrupt_messages_aside(*this, messages, deadline, std::move(then));
    }));
  };
  context_.lanes().post(port::Lane::helper, CertainTask(std::move(task)));
}

/// Reads the request's payloads from disk, on the helper lane. Fills `messages` only if a payload is corrupt.
Error ShardRunner::fetch(Request& request, const std::map<QueueId, std::string>& names,
                         std::vector<FetchedMessage>& messages) {
  const auto corrupt = with_payload_rows(request, [](auto& rows) { return fetch_payloads(rows); });
  if (!corrupt) {
    services.strand.post(Task([this, error = corrupt.error()] { stop(error); }));
    return corrupt.error();
  }
  if (corrupt->empty()) return {};
  messages = fetched_messages(request, *corrupt, names);
  Error error = messages[corrupt->begin()->first].error;
  const auto* receive = request.as<ReceiveRequest>();
  if (receive != nullptr && receive->erase) {
    // This receive has already deleted all its messages, so failing it would lose the intact ones. Leave out
    // the corrupt messages and return the rest.
    auto& grants = request.reply.grants;
    for (auto one = corrupt->rbegin(); one != corrupt->rend(); ++one)
      grants.erase(grants.begin() + static_cast<std::ptrdiff_t>(one->first));
    return grants.empty() ? error : Error();
  }
  if (context_.is_clustered()) return error;
  error.detail += receive != nullptr ? "; it was set aside, and the next receive continues without it"
                                     : "; cancel it to continue without it";
  return error;
}

void ShardRunner::cancel(const RequestPointer& request) {
  if (request->stage == Stage::pending) return remove_pending(request, errc::cancelled);
  if (const auto* receive = request->as<ReceiveRequest>()) return receivers.cancel(*receive);
  if (may_wait_for_room(*request)) return senders.end(*request, errc::cancelled);
  if (const auto* wait = request->as<QueryOf<AwaitOutcome>>()) return outcomes.end(*wait, errc::cancelled);
  watchers.cancel(request->get<QueryRequest>());
}

void ShardRunner::remove_pending(const RequestPointer& request, errc code) {
  intake.pending.remove(*request);
  senders.release(*request);
  context_.results.finish(request, code);
}

/// An expired pending request was never proposed, so it gets `timeout`. An expired proposed request may still
/// take effect, so it gets `outcome_unknown` unless it only reads.
std::size_t ShardRunner::expire_admitted() {
  std::size_t examined = 0;
  const auto is_late = [&](const Request& request) {
    ++examined;
    if (request.deadline > context_.now) context_.note_deadline(request.deadline);
    return request.deadline <= context_.now;
  };
  std::vector<RequestPointer> late;
  for (const auto& request : intake.pending) {
    if (request != nullptr && is_late(*request)) late.push_back(request);
  }
  for (const auto& request : late) remove_pending(request, errc::timeout);
  replica.log.visit_open([&](const RequestPointer& request) {
    if (!is_late(*request)) return;
    if (!request->cancelled) request->keeps_leases = is_repeatable(*request);
    context_.results.finish(request, is_answered_by_state(*request) ? errc::timeout : errc::outcome_unknown);
  });
  return examined;
}

[[gnu::flatten]] SteadyTime ShardRunner::next_deadline() {
  if (replica.is_stopped() || !replica.serves) return SteadyTime::never();
  SteadyTime at = ticker.next_deadline();
  at = std::min(at, receivers.next_deadline());
  at = std::min(at, senders.next_deadline());
  at = std::min(at, outcomes.next_deadline());
  at = std::min(at, watchers.next_deadline());
  at = std::min(at, resolver.next_deadline());
  return std::min(at, intake.delay.next_deadline(context_.now));
}

void ShardRunner::begin_serving() {
  replica.serves = true;
  clock.begin_serving();
  // Commit an entry in the new term, so that the previous leader learns which of its last entries were
  // committed (R29).
  ticker.wants_tick = true;
  context_.observer->event(NodeEvent::leading, replica.name, 1);
}

void ShardRunner::stop_serving() {
  replica.serves = false;
  context_.observer->event(NodeEvent::following, replica.name, 1);
  for (const auto& request : intake.pending) context_.results.hand_back(Results::Next::forward, request);
  intake.pending.clear();
  for (const auto& request : take_waiting()) context_.results.hand_back(Results::Next::forward, request);
  receivers.reset();
  senders.reset();
  batcher.fence.clear();
  resolver.reset();
  ticker.wants_tick = false;
}

void ShardRunner::stop_for_damage() { stop(replica.machine->damage()); }

void ShardRunner::stop(Error error) {
  if (replica.is_stopped()) return;
  replica.stopped = std::move(error);
  replica.machine->stop();
  std::string why = replica.raft.repair.lost_through ? replica.stopped.detail : replica.stopped.text();
  if (replica.stopped == errc::corrupt && replica.group == nullptr &&
      replica.persistence != Persistence::memory)
    why +=
        "; nothing was deleted. Keep the directory and check the disk; then restore a backup, or "
        "save what is intact with peerq salvage";
  context_.observer->log(LogLevel::error, replica.name + " shard stopped: " + why);
  context_.observer->event(NodeEvent::shard_stopped, replica.name, 1);
  end_all(replica.stopped);
}

void ShardRunner::finish_read(const RequestPointer& request, Error result) {
  context_.results.finish(request, stop_if_damaged() ? replica.stopped : std::move(result));
}

std::vector<RequestPointer> ShardRunner::take_waiting() {
  std::vector<RequestPointer> all;
  for (auto& receive : receivers.take_all()) all.push_back(std::move(receive));
  for (auto& query : outcomes.take_all()) all.push_back(std::move(query));
  for (auto& query : watchers.take_all()) all.push_back(std::move(query));
  for (auto& send : senders.take_all()) all.push_back(std::move(send));
  return all;
}

void ShardRunner::end_waiting(const Error& error) {
  for (const auto& request : take_waiting()) context_.results.finish(request, error);
}

void ShardRunner::end_all(const Error& error) {
  Results& results = context_.results;
  const Error unknown =
      context_.life.has_failed()
          ? Error(errc::node_failed, error.detail)
          : Error(errc::outcome_unknown,
                  "the operation was interrupted and may have taken effect: " + error.text());
  replica.log.visit_open([&](const RequestPointer& request) { results.finish(request, unknown); });
  replica.log.clear();
  for (const auto& request : intake.pending) {
    if (request != nullptr) results.finish(request, request->may_have_happened ? unknown : error);
  }
  intake.pending.clear();
  end_waiting(error);
  receivers.reset();
  senders.reset();
}

}  // namespace peerq::node
