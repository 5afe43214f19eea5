#include "catalog/queue_configurator.hpp"

#include <algorithm>
#include <chrono>
#include <string>

#include "call/reply_queues.hpp"

namespace peerq::node {
namespace {

/// The rest of a forced delete gets at least this long, even if its caller does not wait for it.
constexpr auto continued_deletion_timeout = std::chrono::seconds(30);

/// Whether it is a forced delete whose entry has updated only some of the queue's sources.
bool is_unfinished_deletion(const Request& request) {
  return holds<engine::DeleteQueue>(request) && request.reply.count != 0;
}

Error interrupted_deletion() {
  return {errc::outcome_unknown,
          "some sources have lost this dead-letter queue, but it may still exist; delete it again"};
}

void note_configured(ShardRunner& catalog, QueueId queue, std::uint64_t version) {
  if (!catalog.replica.is_stopped())
    catalog.intake.push(make_command(engine::Configured{queue, version}), 64);
}

/// Runs on the strand of the queue's shard. `done` runs on the catalog's, and is empty if nobody waits.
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
    std::erase_if(targets, is_it);  // the queue existed, and its caller only needs a handle
  } else if (!holds<engine::DeleteQueue>(*request) && std::ranges::none_of(targets, is_it) &&
             (is_pending || !is_usable(queue))) {
    targets.push_back({queue, false});  // an equal change may still be at this point
  }
  if (targets.empty()) return context_.results.finish(request);
  const QueueId opens = holds<engine::CreateQueue>(*request) ? queue.id : QueueId();
  changes_[++last_change_] = {request, targets.size(), opens};
  if (is_unfinished_deletion(*request)) continue_deletion(last_change_);
  for (const auto& target : targets) configure(target, last_change_);
}

/// The rest is a call of its own, so it follows a change of leader, and does not wait for a source whose
/// shard is down. The change waits for it as for one more shard.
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
  if (needs_handle && withdrawing_.contains(queue)) return;  // `withdraw` ends it
  if (error == errc::ok) return confirm(change);
  if (error == errc::storage_full && parts_.is_being_created(queue)) {
    // The queue cannot be opened until all parts have its newest configuration.
    if (!needs_handle) return confirm(change);
    if (found->second.request->kind == Kind::command) return refuse_creation(change, queue, error);
  }
  fail(change, error, parts_.has_down_shard(queue));
}

/// A store that has opened on a single node stays open. So a queue that is unchanged since this node created
/// it, and lacks a store, has never had all its parts, and nobody has a handle.
void QueueConfigurator::refuse_creation(std::uint64_t change, QueueId queue, const Error& no_room) {
  if (context_.is_clustered() || !first_new_queue_) return fail(change, no_room);
  // The queue existed before, so this call has changed nothing.
  if (engine::is_assigned(queue, *first_new_queue_))
    return context_.results.finish(changes_.extract(change).mapped().request, no_room);
  const auto config = context_.catalog().find(queue);
  if (!config || config->version != 1 || catalog_.replica.is_stopped()) return fail(change, no_room);
  withdraw(*config, no_room);
}

/// A dead-letter queue that was created with the queue stays, because it may be in use already.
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

/// A remote home learns of the change from its own catalog, even if it is down now.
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

/// The catalog's entry stands, and the next open or leader continues.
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

/// The leader does this too, because the caller of the change may have given up. The recovery of a shard is
/// about no single queue, so `changed` does not pass its queues on.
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

/// A follower's catalog may be old, and must not bring back a queue that the data shard has deleted.
bool QueueConfigurator::needs_configuration(const engine::QueueConfig& queue) const {
  if (resumed_.contains(queue.id) || (shard_of(queue) == data_shard && !catalog_.replica.serves))
    return false;
  return !placement_.is_configured(queue) || context_.catalog().is_unconfirmed(queue.name);
}

/// A queue is configured after its dead-letter queue, or its dead letters would find no queue. A topic
/// follows its subscribers for the same reason.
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
