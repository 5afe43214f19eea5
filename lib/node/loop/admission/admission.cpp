#include "node/loop/admission/admission.hpp"

#include <fmt/format.h>
#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "call/content_ids.hpp"
#include "call/inline.hpp"
#include "call/replies.hpp"
#include "node/loop/admission/table_queries.hpp"
#include "node/shard/peer_versions.hpp"
#include "node/shard/placement.hpp"
#include "node/shard/publishes.hpp"
#include "node/shard/shard_runner.hpp"
#include "node/shard/time/schedule_resolver.hpp"
#include "peerq/engine/commands/partition.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/rows/deduplication_rows.hpp"
#include "peerq/engine/rows/message_past.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

// The following functions check a send whose messages have a *past* (`send_with_pasts`): the history that a
// message had before it was exported.

bool is_within_limits(const engine::MessagePast& past) {
  const auto is_valid = [](const engine::PastFailure& failure) {
    return failure.cause <= engine::Cause::overflow && failure.queue.size() <= limits::queue_name_size_max &&
           failure.error.size() <= limits::kept_reason_size_max;
  };
  const engine::NoteRow& note = past.note;
  return note.cause <= engine::Cause::overflow && note.last_error.size() <= limits::reason_size_max &&
         std::max(note.source_name.size(), note.origin_name.size()) <= limits::queue_name_size_max &&
         std::ranges::all_of(note.history, is_valid) && past.receive_count <= limits::max_receives_max;
}

/// Returns the part of the spread queue `source` to which a redrive must return a dead letter. A message with
/// a group id must return to the part that this id selects. Other messages are distributed over the parts by
/// their `position` in the batch.
QueueId part_for_return(const engine::QueueConfig& source, Bytes group, std::size_t position) {
  const std::uint64_t hash = group.empty() ? engine::mix(position) : engine::partition_hash(group);
  const engine::Spreading& spreading = source.spreading;
  return engine::part_id(source, spreading.is_used()
                                     ? spreading.layouts[spreading.generation()].owner_of(hash)
                                     : hash % source.options.partitions % source.shards.size());
}

/// Checks the user's rights and the messages' pasts. For each dead letter, also records the part of its
/// source queue to which a redrive must return it. It is safe to call this again for the same send.
/// **Thread** the shard's strand.
/// **Errors** permission_denied; invalid_argument.
Error admit_pasts(ShardRunner& shard, SendRequest& send) {
  const port::Permissions& users = shard.access.current();
  const PrincipalId user = send.origin.principal;
  const CatalogView& catalog = shard.view.catalog();
  const std::string& name = shard.replica.queues->config(send.queue)->name;
  if (Error error = users.check(user, Right::manage, name); error != errc::ok) return error;
  for (std::size_t i = 0; i < send.items.size(); ++i) {
    engine::SendItem& item = send.items[i];
    if (item.past.empty()) continue;
    engine::MessagePast past;
    if (!engine::decode_row(item.past, past) || !is_within_limits(past))
      return {errc::invalid_argument, "the past of message " + std::to_string(i) + " is invalid"};
    engine::NoteRow& note = past.note;
    // A redrive will send the message to its source queue without checking any right. Keep the source only if
    // this user may send to it. Otherwise mark the source as deleted.
    const QueuePlace* const source = catalog.find_part(note.source);
    if (note.source_name.empty()) {
      note.source = {};
    } else if (source == nullptr || source->is_topic || source->name != note.source_name ||
               source->name == name || !users.allowed(user, Right::send, source->name)) {
      note.source = engine::missing_source;
    } else {
      note.source = source->spread != nullptr ? part_for_return(*source->spread, item.group_id, i)
                                              : catalog.queue_of(note.source);
    }
    note.origin = note.origin_name.empty() ? QueueId() : engine::missing_source;
    std::string bytes;
    engine::encode_row(past, bytes);
    item.past = send.names.keep(bytes);
  }
  return {};
}

/// Refuses oversized messages before any I/O, as the engine would later. If `all` is true, one oversized
/// message fails the batch. Otherwise the batch fails only if all its messages are oversized.
Error check_sizes(const engine::QueueConfig& queue, std::span<const engine::SendItem> items, bool all) {
  const auto limit = queue.options.max_message_size;
  const auto oversized = [limit](const engine::SendItem& item) { return item.counted_bytes > limit; };
  const auto first = std::ranges::find_if(items, oversized);
  if (first == items.end() || (!all && !std::all_of(items.begin(), items.end(), oversized))) return {};
  return {errc::message_too_large, "the message has " + engine::size_text(first->counted_bytes) +
                                       ", more than the queue's `max_message_size` of " +
                                       engine::size_text(limit)};
}

/// Refuses a request that would expire before its message is due (S77). Only the queue's leader can check
/// that, because the delay may be the queue's own.
[[gnu::noinline]] Error check_due_in_time(const Context& context, const QueueOptions& queue,
                                          const engine::SendItem& request) {
  const Milliseconds timeout(-request.outcome_until.ms);
  Milliseconds delay = queue.delay;
  if (request.due.ms < 0) delay = Milliseconds(-request.due.ms);
  if (request.due.ms > 0) delay = Milliseconds(request.due.ms - context.clock->wall().ms);
  if (delay < timeout) return {};
  return {errc::invalid_argument,
          fmt::format("the request would expire after its timeout of {}, but is due only in {}{}; give a "
                      "longer timeout",
                      engine::duration_text(timeout), engine::duration_text(delay),
                      request.due.ms == 0 ? ", which is the queue's delay" : "")};
}

/// Checks that the messages of an atomic operation all belong to one partition (S80).
Error check_partitions(const engine::QueueConfig& queue, std::span<const engine::SendItem> items) {
  if (queue.options.partitions == 1) return {};
  std::optional<std::uint32_t> first;
  std::size_t first_index = 0;
  for (std::size_t i = 0; i < items.size(); ++i) {
    const auto partition = engine::partition_of(queue, items[i]);
    if (!partition || partition == first) continue;
    if (first) {
      return {errc::cross_shard, fmt::format("messages {} and {} to queue \"{}\" belong to partitions {} and "
                                             "{}, but an atomic operation must stay in one partition",
                                             first_index, i, queue.name, *first, *partition)};
    }
    first = partition;
    first_index = i;
  }
  return {};
}

/// Invalidates the items whose receipts are outdated. Each receipt carries an *epoch*, and is outdated if
/// that differs from the queue's current epoch. The queue's epoch is raised after a restore, for example.
/// An invalidated item gets the attempt number 0, which the engine treats as older than every lease (S58).
void mark_outdated(const Replica& replica, QueueId queue, const std::vector<std::uint32_t>& epochs,
                   std::vector<engine::SettleItem>& items) {
  const std::uint32_t epoch = replica.queues->receipt_epoch(queue);
  for (std::size_t i = 0; i < epochs.size(); ++i) {
    if (epochs[i] == epoch) continue;
    const bool precedes_copy = epochs[i] + 1 == epoch && replica.floor_of_copy != 0 &&
                               replica.floor_of_copy == replica.queues->number_floor();
    if (!precedes_copy) items[i].lease.attempt = 0;
  }
}

std::size_t size_of_results(const std::vector<SharedBytes>& results) {
  std::size_t bytes = 0;
  for (const SharedBytes& result : results) bytes += result.size();
  return bytes;
}

/// The approximate size of a note (the row that records a message's failures) without its reason text. It
/// also serves as the estimate for the rows of a paused or parked group, or of a redrive.
constexpr std::size_t note_bytes = 256;

/// Returns the size of the notes that the request adds: one for each reject, and one for each nack with a
/// reason. A message's other rows are budgeted when the message is sent.
std::size_t size_of_notes(const SettleRequest& settle) {
  if (settle.verb != engine::Verb::nack && settle.verb != engine::Verb::reject) return 0;
  std::size_t bytes = 0;
  for (const engine::SettleItem& item : settle.items) {
    if (settle.verb == engine::Verb::reject || !item.reason.empty())
      bytes += note_bytes + std::min(item.reason.size(), limits::reason_size_max);
  }
  return bytes;
}

/// Returns whether the request extends several leases of a busy FIFO queue, all by the same time, so that
/// pacing would multiply its work (S44). Extending one lease extends all leases of its group. Within one
/// entry, the receipts of a group all yield the same deadline, so the group is extended only once. Each
/// further entry would extend it again, so a large group would need one entry for each receipt.
bool must_not_be_paced(const Replica& replica, const SettleRequest& settle) {
  if (settle.verb != engine::Verb::extend || settle.items.size() < 2) return false;
  const std::int64_t duration = settle.items.front().value_ms;
  const auto is_same = [duration](const engine::SettleItem& item) {
    return item.value_ms == duration && !item.sqs_rules;
  };
  if (duration <= 0 || !std::ranges::all_of(settle.items, is_same)) return false;
  const engine::QueueConfig* const queue = replica.queues->config(settle.queue);
  if (queue == nullptr || queue->options.type != QueueType::fifo) return false;
  const auto facts = replica.queues->facts(settle.queue, replica.stamper->peek());
  if (!facts || facts->counters.in_flight <= limits::followers_per_paced_entry) return false;
  // Without pacing, the engine puts no limit on the work of a session's request.
  return settle.origin.session == SessionId() || facts->counters.in_flight <= limits::followers_per_entry;
}

bool adds_note(const CommandRequest& command) {
  const auto* change = std::get_if<engine::ChangeGroup>(&command.body);
  if (change == nullptr) return std::holds_alternative<engine::StartRedrive>(command.body);
  return change->holds();
}

/// Refuses a command that names a topic. The API gives out no `Queue` for a topic, but a call could still
/// name the topic's id (S102).
Error check_names_no_topic(const CatalogView& catalog, const CommandRequest& command) {
  for (const QueueId id : {command.queue, redrive_target(command)}) {
    const QueuePlace* const place = catalog.find_part(id);
    if (place != nullptr && place->is_topic)
      return engine::wrong_kind(errc::invalid_argument, place->name, true);
  }
  return {};
}

/// Checks in advance that dead letters can move to the target queue. A bulk action on dead letters reports
/// each message as retried as soon as its transfer starts. If the target refused the message afterwards, the
/// caller would never learn of it (S108).
Error check_reaches_target(const Context& context, const ShardRunner& shard, const CommandRequest& command) {
  const QueuePlace* const target = shard.view.catalog().find_part(redrive_target(command));
  if (target == nullptr || Placement(context, shard.view).reaches(shard.replica, *target)) return {};
  return {errc::invalid_argument,
          fmt::format("dead letters cannot move to queue \"{}\"; in a cluster, both queues must be "
                      "replicated, or have the same home",
                      target->name)};
}

/// Checks that the disk budget allows more leases. To save work, the existing leases are counted only while
/// the budget sets a limit on leases.
Error check_leases(ShardRunner& shard, const ReceiveRequest& receive) {
  if (receive.erase || !shard.services.storage.limits_leases()) return {};
  std::uint64_t most = 0;
  receive.visit_queues([&](QueueId queue) {
    const auto facts = shard.replica.queues->facts(queue, shard.replica.stamper->peek());
    if (facts) most = std::max(most, facts->counters.in_flight);
  });
  return shard.replica.check_budget(Growth::leases, most);
}

/// Returns whether the query must wait for a log entry before it is answered. This applies only to a
/// confirmed read, which must reflect every acknowledged change (see `ReadStats`). In a replicated shard
/// the read always waits, because committing the entry proves that this peer is still the leader. In any
/// other shard, it waits only if earlier requests have not been applied yet.
bool awaits_confirmation(const ShardRunner& shard, const QueryRequest& query) {
  const auto* stats = query.as<QueryOf<ReadStats>>();
  if (stats == nullptr || !stats->query.is_confirmed || query.stale_ok || query.stage == Stage::proposed)
    return false;
  return shard.replica.group != nullptr || !shard.intake.pending.empty() || !shard.replica.log.empty();
}

}  // namespace

void Admission::admit(const RequestPointer& request) {
  shard_.intake.delay.note_arrival(context_.now, request->kind == Kind::send);
  if (shard_.stop_if_damaged()) return context_.results.finish(request, shard_.replica.stopped);
  if (auto result = dispatch(request)) shard_.finish_read(request, std::move(*result));
}

PEERQ_INLINE std::optional<Error> Admission::dispatch(const RequestPointer& request) {
  port::QueueMachine* const machine = shard_.replica.queues;
  if (machine == nullptr)
    return Error(errc::invalid_argument, "the request names a shard that holds no queues");
  if (request->kind == Kind::session) {
    sessions_.admit(pointer_as<SessionRequest>(request));
    return std::nullopt;
  }
  if (auto* backup = request->as<BackupRequest>()) {
    backup->copier = context_.store->copier();
    shard_.intake.push(request);
    return std::nullopt;
  }
  if (holds<engine::Configure>(*request)) {
    handover_.configure(request);
    return std::nullopt;
  }
  // The caller got the queue's id from the catalog, so the queue once existed. If the shard does not know it
  // now, the queue has been deleted. A transaction is checked later, because it must report which of its
  // queues was deleted.
  const engine::QueueConfig* const queue = machine->config(request->queue);
  if (request->kind != Kind::transact && queue == nullptr) return Error(errc::queue_deleted);
  const bool is_outdated = handover_.concerns(queue, *request);
  if (Error error = shard_.access.check(*machine, *request); error != errc::ok) return error;
  if (is_outdated && handover_.admit(request)) return std::nullopt;
  // Mark the outdated receipts even if this request is a retry with a stored reply. The first attempt may
  // have left some items unsettled, and the retry then settles them.
  if (auto* settle = request->as<SettleRequest>())
    mark_outdated(shard_.replica, settle->queue, settle->epochs, settle->items);
  if (request->origin.session.value != 0) {
    sessions_.touch(*request);
    // If the session has a stored reply, skip the remaining checks. The retry gets that reply even if the
    // disk or the queue has since become full or empty. An overtaken send stores nothing either.
    request->answered =
        machine->remembers(request->origin) || shard_.batcher.fence.arrives_overtaken(*request, *machine);
    if (shard_.stop_if_damaged()) return shard_.replica.stopped;  // a stopped shard has freed `*queue`
    if (request->answered) {
      shard_.intake.push(request);
      return std::nullopt;
    }
  }
  if (shard_.services.storage.awaits_purge() && request->kind != Kind::query &&
      !holds<engine::Purge>(*request)) {
    if (Error error = shard_.replica.check_budget(Growth::entry); error != errc::ok) return error;
  }
  switch (request->kind) {
    case Kind::send: return admit_send(request, *queue);
    case Kind::receive: return admit_receive(request);
    case Kind::settle: return admit_settle(request);
    case Kind::transact: return admit_transact(request);
    case Kind::command: return admit_command(request);
    default: return admit_query(request);
  }
}

PEERQ_INLINE std::optional<Error> Admission::admit_send(const RequestPointer& request,
                                                        const engine::QueueConfig& queue) {
  auto& send = request->get<SendRequest>();
  if (queue.topic.is_topic) return admit_publish(request, queue);
  if (Error error = check_sizes(queue, send.items, send.atomic); error != errc::ok) {
    if (send.atomic || send.items.size() == 1) return error;
    send.reply.items.assign(send.items.size(), {.code = errc::message_too_large});
    return Error();
  }
  if (send.items.size() == 1 && send.items.front().outcome_until.ms < 0) {
    if (Error error = check_due_in_time(context_, queue.options, send.items.front()); error != errc::ok)
      return error;
  }
  if (engine::have_pasts(send.items)) {
    if (Error error = admit_pasts(shard_, send); error != errc::ok) return error;
  }
  if (Error error = shard_.replica.check_room(send.stored_size()); error != errc::ok) return error;
  if (Error error = sequencer_.check_waiting(send); error != errc::ok) return error;
  identify_by_content(context_, queue.options, send);
  if (send.atomic) {
    if (Error error = check_partitions(queue, send.items); error != errc::ok) return error;
  }
  shard_.senders.admit(request, queue.options);
  return std::nullopt;
}

/// Admits a send to a topic. The engine checks the limits of the subscribers, and a full subscriber never
/// makes the sender wait.
[[gnu::noinline]] std::optional<Error> Admission::admit_publish(const RequestPointer& request,
                                                                const engine::QueueConfig& topic) {
  auto& send = request->get<SendRequest>();
  if (send.atomic) {
    if (Error error = check_partitions(topic, send.items); error != errc::ok) return error;
  }
  PublishPlan plan(shard_, warned_topics_);
  if (Error error = plan.add(topic, send); error != errc::ok) return error;
  send.copy_bytes = plan.copy_bytes();
  const std::size_t bytes = send.stored_size() + send.copy_bytes;
  if (Error error = shard_.replica.check_room(bytes); error != errc::ok) return error;
  if (Error error = sequencer_.check_waiting(send); error != errc::ok) return error;
  shard_.intake.push(request, bytes);
  return std::nullopt;
}

PEERQ_INLINE std::optional<Error> Admission::admit_receive(const RequestPointer& request) {
  auto& receive = request->get<ReceiveRequest>();
  if (Error error = check_leases(shard_, receive); error != errc::ok) return error;
  shard_.pacer.note_receive(request->queue);
  return shard_.receivers.admit(request);
}

/// A consumer may attach a result to a delete. That result is stored (S77), and needs space like a message. A
/// delete without a result needs no space (S54).
PEERQ_INLINE std::optional<Error> Admission::admit_settle(const RequestPointer& request) {
  auto& settle = request->get<SettleRequest>();
  const std::size_t results = size_of_results(settle.results);
  if (results > 0) {
    if (Error error = shard_.replica.check_room(results); error != errc::ok) return error;
  }
  const std::size_t notes = size_of_notes(settle);
  if (notes > 0) {
    if (Error error = shard_.replica.check_budget(Growth::notes, notes); error != errc::ok) return error;
  }
  settle.is_unpaced = must_not_be_paced(shard_.replica, settle);
  shard_.intake.push(request, command_bytes + 24 * settle.items.size() + results + notes);
  return std::nullopt;
}

/// Each check covers all queues of the transaction before the next check begins. The order is: existence,
/// message size, disk space, and the queues' capacity.
std::optional<Error> Admission::admit_transact(const RequestPointer& request) {
  auto& transact = request->get<TransactRequest>();
  port::QueueMachine& machine = *shard_.replica.queues;
  for (std::size_t i = 0; i < transact.parts.size(); ++i) {
    auto& part = transact.parts[i];
    const auto* config = machine.config(part.queue);
    if (config == nullptr) {
      transact.deleted_part = i;
      return Error(errc::queue_deleted);
    }
    part.name = config->name;  // a remote client sends only the queue's id
  }
  std::size_t stored = 0;
  std::size_t charged = 0;
  std::size_t overhead = command_bytes;
  PublishPlan publishes(shard_, warned_topics_);
  for (auto& part : transact.parts) {
    const engine::QueueConfig& queue = *machine.config(part.queue);
    if (Error error = check_sizes(queue, part.sends.items, true); error != errc::ok) return error;
    if (queue.topic.is_topic) {
      if (Error error = publishes.add(queue, part.sends); error != errc::ok) return error;
    }
    stored += part.sends.payload_bytes + size_of_results(part.results);
    charged += part.sends.stored_size() + size_of_results(part.results);
    overhead += 32 * part.sends.items.size() + 24 * part.erases.size();
  }
  transact.copy_bytes = publishes.copy_bytes();
  if (stored > 0) {
    if (Error error = shard_.replica.check_room(charged + transact.copy_bytes); error != errc::ok)
      return error;
    if (Error error = sequencer_.check_waiting(transact); error != errc::ok) return error;
  }
  for (auto& part : transact.parts) {
    const engine::QueueConfig& queue = *machine.config(part.queue);
    identify_by_content(context_, queue.options, part.sends);
    if (Error error = check_partitions(queue, part.sends.items); error != errc::ok) return error;
    mark_outdated(shard_.replica, part.queue, part.epochs, part.erases);
  }
  transact.wait.entry_bytes = stored + overhead + transact.copy_bytes;
  transact.wait.disk_bytes = charged + transact.copy_bytes;
  // The check of the queues' capacity comes last because it reads rows. If it finds corruption, the shard
  // stops and drops the queue configurations that the other checks use.
  return shard_.senders.admit_transaction(request);
}

std::optional<Error> Admission::admit_command(const RequestPointer& request) {
  auto& command = request->get<CommandRequest>();
  if (Error error = check_peers_read(shard_, command); error != errc::ok) return error;
  if (Error error = check_names_no_topic(shard_.view.catalog(), command); error != errc::ok) return error;
  std::size_t bytes = command_bytes + command.variable_bytes;
  if (auto* schedule = std::get_if<engine::PutSchedule>(&command.body)) {
    if (Error error = complete_schedule(command, *schedule); error != errc::ok) return error;
    bytes = schedule->item.payload.size() + 1024;
  } else if (holds<engine::Arrive>(command)) {
    if (Error error = shard_.replica.check_room(bytes); error != errc::ok) return error;
  } else if (holds<engine::ResolveDeadLetters>(command)) {
    if (Error error = check_reaches_target(context_, shard_, command); error != errc::ok) return error;
  } else if (adds_note(command)) {
    bytes += note_bytes;
    if (Error error = shard_.replica.check_budget(Growth::notes, bytes); error != errc::ok) return error;
  }
  shard_.intake.push(request, bytes);
  return std::nullopt;
}

/// Checks a schedule's message as if it were being sent, and fills in the command's fields that the leader
/// must compute, such as the times of the first runs.
Error Admission::complete_schedule(CommandRequest& request, engine::PutSchedule& schedule) const {
  const Replica& replica = shard_.replica;
  Error error = check_sizes(*replica.queues->config(schedule.queue), std::span(&schedule.item, 1), true);
  if (error == errc::ok) error = replica.check_room(schedule.item.payload.size());
  if (error != errc::ok) return error;
  schedule.anchor = replica.stamper->peek().wall;  // not the system clock, which may have jumped (S64)
  const auto runs = shard_.resolver.runs(schedule.specification, schedule.zone, schedule.anchor,
                                         schedule.anchor, limits::schedule_runs);
  if (!runs) return runs.error();
  schedule.runs_ms = request.keep(milliseconds_of(*runs));
  schedule.elsewhere = 0;  // counts the schedules of other shards, except the few in unapplied entries
  for (ShardId other(0); other.value < shard_.view.shards(); ++other.value) {
    if (other != replica.id) schedule.elsewhere += static_cast<std::uint32_t>(shard_.view[other].schedules);
  }
  return {};
}

std::optional<Error> Admission::admit_query(const RequestPointer& request) {
  auto& query = request->get<QueryRequest>();
  if (asks<AwaitOutcome>(query)) {
    shard_.outcomes.admit(pointer_as<QueryOf<AwaitOutcome>>(request));
    return std::nullopt;
  }
  if (!shard_.replica.may_read_for(query) || awaits_confirmation(shard_, query)) {
    shard_.intake.push(request);
    return std::nullopt;
  }
  if (asks<CountAvailable>(query)) return shard_.watchers.admit(pointer_as<QueryOf<CountAvailable>>(request));
  if (Error error = answer_from_tables(shard_, query); error != errc::ok) return error;
  shard_.finish_with_payloads(request);
  return std::nullopt;
}

}  // namespace peerq::node
