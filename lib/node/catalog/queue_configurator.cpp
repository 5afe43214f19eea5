#include "node/catalog/queue_configurator.hpp"

#include <algorithm>
#include <chrono>
#include <string>

#include "call/reply_queues.hpp"

namespace peerq::node {
namespace {

/// The minimum timeout for the remaining steps of a forced delete, even if its caller stops waiting earlier.
constexpr auto continued_deletion_timeout = std::chrono::seconds(30);

/// Returns whether the request is an unfinished forced delete of a dead-letter queue. Such a delete must
/// update every source queue that uses the dead-letter queue. It can take several log entries, because one
/// entry updates only a limited number of source queues.
bool is_unfinished_deletion(const Request& request) {
  return holds<engine::DeleteQueue>(request) && request.reply.must_repeat();
}

Error interrupted_deletion() {
  return {errc::outcome_unknown,
          "some sources have lost this dead-letter queue, but it may still exist; delete it again"};
}

void note_configured(ShardRunner& catalog, QueueId queue, std::uint64_t version) {
  if (!catalog.replica.is_stopped())
    catalog.intake.push(make_command(engine::Configured{queue, version}), 64);
}

/// Configures a queue on its shard, and reports the result to the catalog. This function runs on the strand
/// of the queue's shard. `done` runs on the catalog's strand, and is empty if no request is waiting.
void configure_for_catalog(ShardRunner& shard, const engine::Configure& command, bool is_confirmed,
                           const OnConfigured& done) {
  const auto applied = [&shard, id = command.config.id, version = command.config.version] {
    shard.tell(catalog_shard, [id, version](ShardRunner& catalog) { note_configured(catalog, id, version); });
  };
  const auto answer = [&shard, done](const Error& error) {
    shard.tell(catalog_shard, [done, error](ShardRunner&) { done(error); });
  };
  const OnConfigured then = done ? answer : OnConfigured();
  if (is_confirmed && load_if_configured(shard, command.config, then)) return;
  configure_shard(shard, command, applied, then);
}

}  // namespace

void QueueConfigurator::changed(const RequestPointer& request) {
  PEERQ_ASSERT(request->reply.config.has_value());
  const engine::QueueConfig& queue = *request->reply.config;
  std::vector<engine::Configure> targets = std::move(request->reply.to_configure);
  const auto is_it = [&queue](const engine::Configure& target) { return target.config.id == queue.id; };
  const bool is_pending = parts_.is_pending(queue.id);
  if (holds<engine::CreateQueue>(*request) && is_pending && is_usable(queue)) {
    std::erase_if(targets, is_it);  // the queue already existed, and the caller only needs a handle
  } else if (!holds<engine::DeleteQueue>(*request) && std::ranges::none_of(targets, is_it) &&
             (is_pending || !is_usable(queue))) {
    // This request changed nothing, but an identical earlier one may not have reached the shard yet.
    targets.push_back({queue, false});
  }
  if (targets.empty()) return context_.results.finish(request);
  const QueueId opens = holds<engine::CreateQueue>(*request) ? queue.id : QueueId();
  changes_[++last_change_] = {request, targets.size(), opens};
  if (is_unfinished_deletion(*request)) continue_deletion(last_change_);
  for (const auto& target : targets) configure(target, last_change_);
}

/// Submits the rest of a forced delete as a separate call. The delete can then continue after a change of
/// leader, and is not held up by a source queue whose shard is down. The original request must wait for this
/// call too, so the call is counted in `Change::unconfirmed`.
void QueueConfigurator::continue_deletion(std::uint64_t change) {
  Change& own = changes_.at(change);
  ++own.unconfirmed;
  const engine::QueueConfig& queue = *own.request->reply.config;
  const auto rest = make_command(engine::DeleteQueue{queue.name, queue.id, true});
  rest->deadline = std::max(own.request->deadline, context_.now + continued_deletion_timeout);
  catalog_.call(rest, [this, change](const Request& ended) {
    if (ended.error == errc::ok || ended.error == errc::queue_deleted) return confirm(change);
    fail(change, ended.error, ended.is_shard_down);
  });
}

void QueueConfigurator::finish_when_usable(const RequestPointer& lookup, const engine::QueueConfig& queue) {
  changes_[++last_change_] = {lookup, 1, queue.id};
  if (parts_.is_being_created(queue.id))
    return parts_.await_creation(queue.id, callback_for(last_change_, queue.id));
  configure({queue, false}, last_change_);
}

OnConfigured QueueConfigurator::callback_for(std::uint64_t change, QueueId queue) {
  return [this, change, queue](const Error& error) { configured(change, queue, error); };
}

void QueueConfigurator::configured(std::uint64_t change, QueueId queue, const Error& error) {
  const auto found = changes_.find(change);
  if (found == changes_.end()) return;
  const bool needs_handle = found->second.opens == queue;
  if (needs_handle && withdrawing_.contains(queue)) return;  // `withdraw` will end the request
  if (error == errc::ok) return confirm(change);
  if (error == errc::storage_full && parts_.is_being_created(queue)) {
    // A part of the new queue has no disk space. A request that returns no handle, such as an update of the
    // queue, is confirmed anyway, although the change has not reached that part. No caller can notice this,
    // because the queue cannot be opened until all its parts have the newest configuration.
    if (!needs_handle) return confirm(change);
    if (found->second.request->kind == Kind::command) return refuse_creation(change, queue, error);
  }
  fail(change, error, parts_.has_down_shard(queue));
}

/// Fails the creation of a queue because there is no disk space for the store of one of its shards. Also
/// deletes the queue (`withdraw`), but only if no caller can have a handle of it. No caller can have one if
/// the queue has never been usable, which is certain if both of these conditions hold:
/// - This is a single node. A single node keeps its stores open, so a store that is missing now has not been
///   open since the node started.
/// - The queue was created after the node started, and has not changed since. It has therefore needed the
///   missing store all along.
void QueueConfigurator::refuse_creation(std::uint64_t change, QueueId queue, const Error& no_room) {
  if (context_.is_clustered() || !first_new_queue_) return fail(change, no_room);
  // If the queue's id is below `first_new_queue_`, the queue existed before this call. The call has then
  // changed nothing, and simply fails.
  if (engine::is_assigned(queue, *first_new_queue_))
    return context_.results.finish(changes_.extract(change).mapped().request, no_room);
  const auto config = context_.catalog().find(queue);
  if (!config || config->version != 1 || catalog_.replica.is_stopped()) return fail(change, no_room);
  withdraw(*config, no_room);
}

/// Deletes a new queue that does not fit on the disk, and ends the requests that wait for its handle. A
/// dead-letter queue that was created together with the queue is kept, because it may already be in use.
void QueueConfigurator::withdraw(const engine::QueueConfig& queue, const Error& no_room) {
  withdrawing_.insert(queue.id);
  const auto request = make_command(engine::DeleteQueue{queue.name, queue.id, false});
  request->on_outcome = [this, id = queue.id, no_room](const CommandRequest& ended) {
    withdrawing_.erase(id);
    const bool is_gone = ended.error == errc::ok || ended.error == errc::queue_deleted;
    for (auto next = changes_.begin(); next != changes_.end();) {
      const auto change = next++;
      if (change->second.opens != id) continue;
      if (is_gone) {
        context_.results.finish(changes_.extract(change).mapped().request, no_room);
      } else {
        fail(change->first, no_room);
      }
    }
  };
  catalog_.intake.push(request, 1024);
}

/// If the queue is stored only on another peer (the queue's home), it counts as configured at once. That peer
/// learns of the change from its own copy of the catalog, even if it is down now.
void QueueConfigurator::configure(const engine::Configure& command, std::uint64_t change) {
  if (is_resuming() && !command.removed) configure_targets(command.config);
  if (placement_.is_remote(home_of(command.config))) {
    note_configured(catalog_, command.config.id, command.config.version);
    return confirm(change);
  }
  OnConfigured done = change != 0 ? callback_for(change, command.config.id) : OnConfigured();
  if (!command.config.shards.empty()) {
    if (catalog_.replica.serves || done) parts_.configure(command, std::move(done));
    return;
  }
  const bool is_confirmed = !command.removed && !context_.catalog().is_unconfirmed(command.config.name);
  catalog_.tell(shard_of(command.config), [command, is_confirmed, done](ShardRunner& shard) {
    configure_for_catalog(shard, command, is_confirmed, done);
  });
}

void QueueConfigurator::confirm(std::uint64_t change) {
  const auto found = changes_.find(change);
  if (found == changes_.end() || --found->second.unconfirmed > 0) return;
  context_.results.finish(changes_.extract(found).mapped().request);
}

/// Ends the request of a change with an error. The change stays committed in the catalog, and is carried to
/// the shards when the node next opens or the next leader takes over.
void QueueConfigurator::fail(std::uint64_t change, const Error& error, bool is_shard_down) {
  const auto found = changes_.extract(change);
  if (found.empty()) return;
  found.mapped().request->is_shard_down = is_shard_down;
  if (const RequestPointer& request = found.mapped().request; request->kind == Kind::query)
    return context_.results.finish(request, error.happened() == Happened::unknown ? errc::no_quorum : error);
  if (is_unfinished_deletion(*found.mapped().request))
    return context_.results.finish(found.mapped().request, interrupted_deletion());
  const Error unknown(errc::outcome_unknown,
                      "the change is stored, but has not reached the queue yet: " + error.text());
  context_.results.finish(found.mapped().request, error.happened() == Happened::unknown ? error : unknown);
}

void QueueConfigurator::expire() {
  std::erase_if(changes_, [this](const auto& change) {
    const RequestPointer& request = change.second.request;
    const bool is_late = request->deadline <= context_.now;
    if (!is_late) {
      context_.note_deadline(request->deadline);
    } else if (request->kind == Kind::query) {
      context_.results.finish(request, errc::timeout);
    } else if (is_unfinished_deletion(*request)) {
      context_.results.finish(request, interrupted_deletion());
    } else {
      context_.results.finish(request,
                              {errc::outcome_unknown, parts_.describe_pending(request->reply.config->id)});
    }
    return is_late;
  });
}

void QueueConfigurator::end_all(const Error& error) {
  while (!changes_.empty()) fail(changes_.begin()->first, error);
}

/// On the leader, `changed` usually configures the same queues. The leader must still call this method,
/// because `changed` is not called in two cases:
/// - The caller has given up on the change.
/// - A spread shard was recovered, so all its queues must be configured again.
void QueueConfigurator::configure_local(const engine::Effects& effects) {
  for (const engine::Reply& reply : effects.replies) {
    for (const engine::Configure& target : reply.to_configure) {
      const bool is_recovered = !reply.config && !target.config.shards.empty();
      if (is_recovered || home_of(target.config) == context_.self) configure(target, 0);
    }
  }
}

void QueueConfigurator::resume() {
  first_new_queue_ = context_.catalog().next_queue();
  resumed_.clear();
  catalog_.scans.start(Scan::configurations,
                       [this, after = Position()]() mutable { return resume_slice(after); });
  if (!is_resuming()) return;
  for (const ShardId shard : {interval_shard, memory_shard})
    catalog_.tell(shard, [](ShardRunner& runner) { runner.may_await_queues = true; });
}

bool QueueConfigurator::knows_stored_queues() const {
  const NodeView& view = catalog_.view;
  return !view.is_loading() && view[data_shard].has_all_queues && view[interval_shard].has_all_queues;
}

ScanProgress QueueConfigurator::resume_slice(Position& after) {
  const auto deletions = context_.catalog().deletions_after(after.deleted, scan_slice);
  for (const engine::Configure& deletion : deletions) {
    after.deleted = deletion.config.id;
    configure(deletion, 0);
  }
  if (deletions.size() == scan_slice || !knows_stored_queues()) return ScanProgress::unfinished;
  resumed_.clear();
  auto page = context_.catalog().list("", after.name, scan_slice);
  if (!page.empty()) after.name = page.back().name;
  for (engine::QueueConfig& queue : page) {
    if (needs_configuration(queue)) configure({std::move(queue), false}, 0);
  }
  return progress_after(page.size());
}

/// Returns whether the scan of `resume` must pass the queue to its shard. A follower never configures the
/// data shard, because the follower's catalog may be out of date, and could bring back a queue that the data
/// shard has deleted.
bool QueueConfigurator::needs_configuration(const engine::QueueConfig& queue) const {
  if (resumed_.contains(queue.id) || (shard_of(queue) == data_shard && !catalog_.replica.serves))
    return false;
  return !placement_.is_configured(queue) || context_.catalog().is_unconfirmed(queue.name);
}

/// Configures the queue's dead-letter queue and subscribers if they need it. A queue must be configured after
/// its dead-letter queue, or its dead letters would have nowhere to go. A topic must be configured after its
/// subscribers for the same reason.
void QueueConfigurator::configure_targets(const engine::QueueConfig& queue) {
  resumed_.insert(queue.id);
  const auto configure_target = [this](QueueId id) {
    auto target = context_.catalog().find(id);
    if (target && needs_configuration(*target)) configure({std::move(*target), false}, 0);
  };
  if (queue.dead_letter != QueueId()) configure_target(queue.dead_letter);
  for (const engine::Subscriber& subscriber : queue.topic.subscribers) configure_target(subscriber.queue);
}

void QueueConfigurator::resume_queue(const engine::QueueConfig& queue) {
  if (!is_resuming() || !catalog_.view.serves_both() || parts_.is_pending(queue.id)) return;
  if (context_.catalog().is_unconfirmed(queue.name)) configure({queue, false}, 0);
}

void QueueConfigurator::drop_deleted() {
  for (ShardId shard(0); shard.value < catalog_.view.shards(); ++shard.value) {
    if (catalog_.view[shard].raft == nullptr) catalog_.tell(shard, drop_deleted_queues);
  }
}

void delete_reply_queue(ShardRunner& catalog, SessionId session) {
  const auto queue = catalog.services.context.catalog().find(reply_queue_name(session));
  if (queue && !catalog.stop_if_damaged())
    catalog.intake.push(make_command(engine::DeleteQueue{queue->name, queue->id, true}), 1024);
}

void QueueConfigurator::resume_reply_queues() {
  catalog_.scans.start(Scan::reply_queues,
                       [this, after = std::string()]() mutable { return resume_reply_slice(after); });
}

ScanProgress QueueConfigurator::resume_reply_slice(std::string& after) {
  const ShardStatus& data = catalog_.view[data_shard];
  if (data.role.is_stopped() || !catalog_.view.serves_both()) return ScanProgress::finished;
  if (data.is_loading) return ScanProgress::unfinished;
  const auto page = context_.catalog().list(reply_queue_prefix, after, scan_slice);
  for (const auto& queue : page) {
    after = queue.name;
    const auto session = session_of_reply_queue(queue.name);
    if (session && !data.sessions.contains(*session)) delete_reply_queue(catalog_, *session);
  }
  return progress_after(page.size());
}

}  // namespace peerq::node
