#include "node/loop/shard_loop.hpp"

#include <algorithm>
#include <chrono>
#include <mutex>

#include "call/inline.hpp"
#include "node/shard/configure_shard.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

/// If a search for expired requests examines more than this many requests, the next search waits for
/// `expiry_pause`. Otherwise an overloaded shard would search in every step.
constexpr std::size_t examined_max = 4'096;
constexpr auto expiry_pause = std::chrono::milliseconds(10);
/// A single node waits this long after opening before it reads all its queues, unless a call needs them all
/// sooner. A process that makes a few calls and then exits thus never reads them.
constexpr auto single_node_scan_delay = std::chrono::seconds(1);
/// If a single node is closed before it has been open this long, `close` first sends the scheduled messages
/// that are due. Making up for a schedule's missed run takes several log entries. A short-lived process would
/// otherwise always exit before the last of these entries, and never send the message.
constexpr auto schedule_catch_up_time = std::chrono::seconds(1);
/// A peer that is catching up with a long log applies about this many commands in one step, and continues in
/// the next step.
constexpr std::size_t replayed_commands_max = 1'024;

void publish_freshness(ShardComponents& parts) {
  parts.catalog->publisher.set_freshness(parts.raft->status.freshness());
}

void load_members(ShardComponents& parts) { parts.catalog->publisher.load_members(); }

void connect_members(ShardComponents& parts) {
  if (!parts.context.is_clustered()) return;
  parts.catalog->cluster.connect();
  load_members(parts);
}

void load_catalog_state(ShardComponents& parts, port::Freshness freshness) {
  parts.guard->note_gap();
  parts.catalog->publisher.load(freshness, parts.runner.scans);
  connect_members(parts);
}

void load_queue_state(ShardComponents& parts, port::Freshness /*freshness*/) {
  parts.runner.view.load_queues(parts.runner.scans);
}

void forget_ended_session(ShardComponents& parts, SessionId session) { parts.runner.sessions.erase(session); }

/// Tells the other shards that a session has ended on the data shard, which owns the sessions. The catalog
/// then deletes the session's reply queue, and the memory shard drops the session from its list. The memory
/// shard must not drop it earlier, because a keep-alive for an unlisted session would open that session
/// again.
void announce_ended_session(ShardComponents& parts, SessionId session) {
  ShardRunner& runner = parts.runner;
  if (!parts.context.is_clustered())
    runner.tell(memory_shard, [session](ShardRunner& shard) { shard.sessions.erase(session); });
  if (runner.replica.serves)
    runner.tell(catalog_shard, [session](ShardRunner& shard) { delete_reply_queue(shard, session); });
}

void add_disk_hooks(ShardHooks& hooks) {
  hooks.after_entries.push_back([](ShardComponents& parts) {
    parts.checkpointer.poll();
    parts.end_recorder.poll();
  });
  hooks.deadlines.push_back([](const ShardComponents& parts) {
    return std::min(parts.checkpointer.next_deadline(), parts.end_recorder.next_deadline());
  });
}

void add_store_hooks(ShardHooks& hooks) {
  hooks.after_entries.push_back([](ShardComponents& parts) {
    parts.shrinker->poll();
    parts.backups->poll();
  });
  hooks.deadlines.push_back([](const ShardComponents& parts) {
    return std::min(parts.shrinker->next_deadline(), parts.backups->next_deadline());
  });
  hooks.release_store.push_back([](ShardComponents& parts) { parts.backups->reset(); });
}

void add_trimmer_hooks(ShardHooks& hooks) {
  hooks.after_entries.push_back([](ShardComponents& parts) { parts.trimmer->poll(); });
  hooks.deadlines.push_back([](const ShardComponents& parts) { return parts.trimmer->next_deadline(); });
}

void add_cluster_manager_hooks(ShardHooks& hooks) {
  hooks.before_entries.push_back([](ShardComponents& parts) { parts.catalog->cluster.poll(); });
  hooks.deadlines.push_back(
      [](const ShardComponents& parts) { return parts.catalog->cluster.next_deadline(); });
}

void add_catalog_hooks(ShardHooks& hooks) {
  hooks.start.push_back([](ShardComponents& parts) {
    if (parts.context.is_clustered()) parts.catalog->configurator.drop_deleted();
  });
  hooks.resume.push_back([](ShardComponents& parts) {
    parts.catalog->configurator.resume();
    if (parts.runner.view.serves_both()) parts.catalog->configurator.resume_reply_queues();
  });
  hooks.became_leader.push_back(load_members);
  hooks.snapshot_installed.push_back([](ShardComponents& parts) {
    parts.catalog->configurator.resume();
    parts.catalog->configurator.drop_deleted();
  });
  hooks.members_changed.push_back(connect_members);
  hooks.expire.push_back([](ShardComponents& parts) {
    parts.catalog->configurator.expire();
    return std::size_t{0};
  });
  hooks.before_entries.push_back([](ShardComponents& parts) {
    parts.catalog->configurator.poll();
    parts.catalog->spreader.poll();
    parts.catalog->barrier.poll();
  });
  hooks.after_entries.push_back([](ShardComponents& parts) {
    parts.catalog->collector.poll();
    parts.catalog->requests.release_room();
  });
  hooks.deadlines.push_back([](const ShardComponents& parts) {
    if (!parts.context.life.is_running()) return SteadyTime::never();
    return std::min({parts.catalog->collector.next_deadline(), parts.catalog->configurator.next_deadline(),
                     parts.catalog->spreader.next_deadline()});
  });
  hooks.end_waiting.push_back(
      [](ShardComponents& parts) { parts.catalog->cluster.leadership().end_transfers(); });
  hooks.shut_down.push_back([](ShardComponents& parts) {
    parts.catalog->configurator.end_all(errc::closed);
    parts.catalog->barrier.end_all();
    parts.catalog->cluster.feature_admission().end_all();
  });
  hooks.release_store.push_back([](ShardComponents& parts) { parts.catalog->publisher.release_store(); });
}

void add_replica_manager_hooks(ShardHooks& hooks) {
  hooks.before_entries.push_back([](ShardComponents& parts) { parts.spread->manager->poll(); });
  hooks.deadlines.push_back([](const ShardComponents& parts) {
    if (!parts.context.life.is_running()) return SteadyTime::never();
    return parts.spread->manager->next_deadline();
  });
}

void add_copier_hooks(ShardHooks& hooks) {
  hooks.resume.push_back([](ShardComponents& parts) {
    if (parts.runner.replica.serves) parts.copier->resume();
  });
  hooks.stepped_down.push_back([](ShardComponents& parts) { parts.copier->reset(); });
  hooks.session_ended.push_back(
      [](ShardComponents& parts, SessionId session) { parts.copier->note_ended(session); });
  hooks.expire.push_back([](ShardComponents& parts) { return parts.copier->expire(); });
  hooks.before_entries.push_back([](ShardComponents& parts) { parts.copier->poll(); });
  hooks.deadlines.push_back([](const ShardComponents& parts) {
    if (!parts.context.life.is_running()) return SteadyTime::never();
    return parts.copier->next_deadline();
  });
  hooks.end_waiting.push_back([](ShardComponents& parts) { parts.copier->reset(); });
}

void add_spread_hooks(ShardHooks& hooks) {
  hooks.resume.push_back([](ShardComponents& parts) {
    if (parts.runner.replica.serves) drop_deleted_queues(parts.runner);
  });
  hooks.after_entries.push_back([](ShardComponents& parts) { parts.spread->collector.poll(); });
  hooks.deadlines.push_back([](const ShardComponents& parts) {
    if (!parts.context.life.is_running()) return SteadyTime::never();
    return parts.spread->collector.next_deadline();
  });
}

void add_raft_hooks(ShardHooks& hooks, bool is_catalog) {
  hooks.open.push_back([](ShardComponents& parts) { parts.runner.replica.start_group(); });
  if (is_catalog) {
    hooks.open.push_back(publish_freshness);
    hooks.after_entries.push_back(publish_freshness);
  } else {
    hooks.after_entries.push_back([](ShardComponents& parts) { parts.raft->health.poll(); });
  }
  hooks.deadlines.push_back([](const ShardComponents& parts) { return parts.raft->next_deadline(); });
  hooks.end_waiting.push_back([](ShardComponents& parts) { parts.raft->reads.release(); });
  hooks.release_store.push_back([](ShardComponents& parts) { parts.raft->shut_down(); });
}

}  // namespace

// In every phase, the hooks run in the order in which this constructor adds them.
ShardHooks::ShardHooks(const ShardComponents& parts) {
  const bool is_catalog = parts.catalog != nullptr;
  const bool is_spread = parts.spread != nullptr;
  const bool is_replicated = parts.raft != nullptr;
  const bool is_data = parts.runner.replica.id == data_shard;
  const bool has_copier = parts.copier != nullptr;
  load_state = is_catalog ? load_catalog_state : load_queue_state;
  if (parts.runner.replica.persistence != Persistence::memory) add_disk_hooks(*this);
  if (is_data) add_store_hooks(*this);
  if (parts.trimmer != nullptr) add_trimmer_hooks(*this);
  if (parts.runner.replica.id != memory_shard) session_ended.push_back(forget_ended_session);
  if (is_data && !has_copier) session_ended.push_back(announce_ended_session);
  if (is_catalog && is_replicated) add_cluster_manager_hooks(*this);
  if (is_catalog) add_catalog_hooks(*this);
  if (is_spread && is_replicated) add_replica_manager_hooks(*this);
  expire.push_back([](ShardComponents& own) { return own.sequencer.expire(); });
  if (has_copier) add_copier_hooks(*this);
  if (is_spread) add_spread_hooks(*this);
  if (is_replicated) add_raft_hooks(*this, is_catalog);
}

ShardComponents::ShardComponents(ShardId id, ShardParts&& parts, SharedParts& shared, Stepper& stepper,
                                 const std::vector<ShardRunner*>& runners, PeerOutbox* outbox,
                                 const ReopenShard& reopen)
    : context(shared.resources, shared.life),
      strand(shared.strands, stepper, id),
      guard(id == catalog_shard ? std::make_unique<ChangeGuard>(context) : nullptr),
      runner(id, std::move(parts),
             {context, strand, shared.writer, shared.storage, shared.tables, shared.board}, runners,
             guard.get()),
      raft(runner.replica.group != nullptr
               ? std::make_unique<RaftDriver>(runner, shared.contacts, shared.snapshot_limits, outbox, reopen)
               : nullptr),
      catalog(guard != nullptr ? std::make_unique<CatalogServices>(runner, *guard, shared.contacts)
                               : nullptr),
      spread(context.is_spread() ? std::make_unique<SpreadServices>(runner, raft.get()) : nullptr),
      mover(runner),
      checkpointer(runner, raft != nullptr ? &raft->sender : nullptr),
      end_recorder(runner.services, runner.replica),
      shrinker(id == data_shard ? std::make_unique<Shrinker>(runner.services) : nullptr),
      backups(id == data_shard ? std::make_unique<BackupSource>(runner) : nullptr),
      trimmer(id == memory_shard && context.trim_heap
                  ? std::make_unique<HeapTrimmer>(runner.services, runner.replica)
                  : nullptr),
      sequencer(runner, shared.forwards),
      handover(runner, sequencer),
      sessions(runner),
      copier(copies_sessions(runner) ? std::make_unique<SessionCopier>(runner, sequencer) : nullptr),
      admission(runner, sessions, sequencer, handover),
      dispatcher(runner, {sequencer, sessions, handover, admission, shared.forwards, catalog.get(),
                          raft.get(), spread.get(), backups.get(), copier.get()}) {}

void ShardLoop::open() {
  hooks_.load_state(parts, context_.is_clustered() ? port::Freshness::unknown : port::Freshness::current);
  run_hooks(hooks_.open);
  runner_.stop_if_damaged();
  runner_.view.publish();
}

void ShardLoop::start() {
  runner_.view.refresh();
  if (!context_.is_clustered() && !runner_.view.catalog().shards->is_used())
    runner_.scans.defer_until(context_.clock->steady() + single_node_scan_delay);
  if (!context_.is_clustered() && runner_.view[replica_.id].schedules != 0)
    catches_up_until_ = context_.clock->steady() + schedule_catch_up_time;
  resume();
  run_hooks(hooks_.start);
  parts.dispatcher.drain();
}

/// Continues the unfinished work of an earlier run or an earlier leader, if this peer is now responsible for
/// that work.
void ShardLoop::resume() {
  runner_.resolver.resume();
  parts.mover.resume();
  run_hooks(hooks_.resume);
}

void ShardLoop::step(Round& round) {
  if (parts.catalog == nullptr || parts.catalog->publisher.stored() == nullptr) return run_step(round);
  // Other threads may be looking up queues in the catalog's tables, so lock them out during the step. Copy
  // the pointer that owns the mutex, because the step may drop the publisher's reference to it.
  const std::shared_ptr<StoredPlaces> stored = parts.catalog->publisher.stored();
  const std::lock_guard lock(stored->mutex());
  run_step(round);
}

void ShardLoop::run_step(Round& round) {
  Mailbox::Taken mail = parts.strand.mailbox().take();
  if (context_.store == nullptr) {
    Mailbox::handle(
        std::move(mail),
        [this](const RequestPointer& request) { context_.results.finish(request, errc::closed); },
        [](Task&) {});
    return pass_on_finished(round);
  }
  const SteadyTime previous = std::exchange(context_.now, context_.clock->steady());
  RaftDriver* const raft = parts.raft.get();
  if (raft != nullptr) raft->note_step(previous);
  replayed_commands_ = 0;
  see_others();
  if (runner_.services.writer.has_written(replica_.id)) take_written();
  take_mail(std::move(mail));
  expire();
  if (raft != nullptr && raft->poll()) snapshot_installed();
  if (runner_.scans.next_deadline() <= context_.now) run_scans();
  run_hooks(hooks_.before_entries);
  runner_.clock.poll();
  runner_.ticker.poll();
  make_progress();
  if (runner_.watchers.next_deadline() <= context_.now) runner_.watchers.poll();
  run_hooks(hooks_.after_entries);
  if (context_.life.is_closing()) {
    end_waiting();
    catch_up_at_close();
  }
  if (parts.dispatcher.drain() || (parts.sequencer.holds_any() && parts.sequencer.can_release()))
    parts.strand.run_again();
  if (raft != nullptr) raft->flush();
  runner_.intake.delay.end_step(context_.now);
  arm_timer();
  if (replica_.queues != nullptr) replica_.queues->trim();
  runner_.services.tables.end_step(replica_.id);
  runner_.services.storage.update_claim(replica_.id);
  // Give the forwarder this step's outgoing requests before publishing the status. Another shard may react to
  // the new status by announcing a change of leader, and the forwarder must have the requests by then.
  if (!context_.forwards.empty()) forwards_.publish(context_.forwards);
  runner_.view.publish();
  pass_on_finished(round);
}

/// Runs the next slice of the scans. A closing node cancels its scans, with two exceptions:
/// - The shard is still sending the scheduled messages that are due.
/// - The shard is replicated and is still loading. A leader must apply its log before it closes, and it
///   cannot apply entries until it has finished loading.
void ShardLoop::run_scans() {
  const bool must_load = parts.raft != nullptr && runner_.view.is_loading();
  if (context_.life.is_running() || must_load || catches_up()) {
    runner_.scans.run();
  } else {
    runner_.scans.cancel_all();
  }
}

PEERQ_INLINE void ShardLoop::pass_on_finished(Round& round) {
  round.now = context_.now;
  SendPacer& pacer = runner_.pacer;
  if (pacer.idle() && round.done.empty()) return round.done.swap(context_.results.finished());
  pacer.end_step(context_.now, context_.results.finished(), round.done);
  if (context_.life.is_closing()) pacer.release_all(round.done);
  parts.strand.arm(pacer.next_deadline());
}

/// Reacts to what the other strands have done since the last step.
PEERQ_INLINE void ShardLoop::see_others() {
  if (context_.life.has_failed()) runner_.stop(context_.life.failure);
  parts.checkpointer.refresh_tables();
  if (!runner_.view.refresh()) return;
  parts.sequencer.note_progress();
  const std::uint64_t users_version = runner_.view.catalog().users_version;
  if (std::exchange(users_version_, users_version) != users_version && replica_.queues != nullptr &&
      !PEERQ_PLANTED(removed_right_still_waits))
    runner_.receivers.check_rights(*std::exchange(checked_users_, runner_.view.catalog().permissions));
  if (parts.raft != nullptr) update_role();
}

void ShardLoop::take_written() {
  runner_.services.writer.take_written(replica_.id, [this](const std::vector<port::LogWrite>& writes) {
    for (const port::LogWrite& write : writes) replica_.persisted(write);
    apply();  // apply first, so that `refresh` measures the free space with the size of the new state
    runner_.services.storage.refresh();
  });
}

PEERQ_INLINE void ShardLoop::take_mail(Mailbox::Taken mail) {
  Dispatcher& dispatcher = parts.dispatcher;
  const auto on_request = [&](const RequestPointer& request) {
    dispatcher.dispatch(request);
    dispatcher.drain();
  };
  dispatcher.drain();
  if (parts.sequencer.holds_any()) {
    for (const auto& request : parts.sequencer.take_released()) on_request(request);
  }
  Mailbox::handle(std::move(mail), on_request, [&dispatcher](Task& task) {
    task();
    dispatcher.drain();
  });
}

PEERQ_INLINE void ShardLoop::expire() {
  runner_.expire_waiting();
  if (context_.now >= context_.next_deadline) {
    context_.next_deadline = SteadyTime::never();
    std::size_t examined = runner_.expire_admitted();
    for (const auto expire_in : hooks_.expire) examined += expire_in(parts);
    if (examined > examined_max)
      context_.next_deadline = std::max(context_.next_deadline, context_.now + expiry_pause);
  }
}

void ShardLoop::snapshot_installed() {
  hooks_.load_state(parts, runner_.access.current().freshness());
  run_hooks(hooks_.snapshot_installed);
  context_.observer->event(NodeEvent::state_received, replica_.name, 1);
  runner_.services.storage.refresh();
}

/// Proposes and applies entries until no further progress is possible in this step.
PEERQ_INLINE void ShardLoop::make_progress() {
  for (bool again = true; again;) {
    runner_.resolver.poll();
    parts.mover.poll();
    parts.dispatcher.drain();
    runner_.senders.poll();
    for (again = false; runner_.batcher.may_propose() && runner_.batcher.propose(); again = true) {
      if (replica_.persistence == Persistence::memory) apply();
    }
    if (replica_.can_apply() && apply()) again = true;
    if (parts.raft != nullptr) update_role();
  }
  runner_.stop_if_damaged();
  if (std::exchange(runner_.intake.yields, false)) parts.strand.run_again();
}

/// Applies the entries that are ready. Returns whether it applied any.
bool ShardLoop::apply() {
  if (parts.raft != nullptr && !context_.is_spread() && runner_.view[interval_shard].role.keeps_close_mark)
    return false;
  if (parts.raft != nullptr && runner_.view.is_loading()) return false;
  bool has_applied = false;
  for (; replica_.can_apply(); has_applied = true) {
    if (replayed_commands_ >= replayed_commands_max && !context_.life.is_closing()) {
      parts.strand.run_again();
      break;
    }
    if (replica_.log.must_load()) {
      if (auto loaded = replica_.load_recovered(); !loaded) {
        runner_.stop(std::move(loaded).error());
        break;
      }
    }
    const port::EntryType type = runner_.apply_next();
    if (!replica_.serves) replayed_commands_ += replica_.effects.replies.size();
    if (!replica_.is_stopped()) entry_applied(type);
    parts.dispatcher.drain();
  }
  return has_applied;
}

/// Passes the effects of an applied entry to the components outside the `ShardRunner`.
PEERQ_INLINE void ShardLoop::entry_applied(port::EntryType type) {
  if (type == port::EntryType::change) run_hooks(hooks_.members_changed);
  if (type != port::EntryType::command) return;
  const engine::Effects& effects = replica_.effects;
  if (CatalogServices* const catalog = parts.catalog.get()) {
    catalog->publisher.note_applied(effects);
    if (context_.is_clustered()) catalog->configurator.configure_local(effects);
  }
  parts.sequencer.note_progress();
  if (replica_.serves && !effects.moving.empty()) parts.mover.note(effects.moving);
  for (const SessionId session : effects.sessions) {
    for (const auto note_ended : hooks_.session_ended) note_ended(parts, session);
  }
}

/// Updates this peer's role from the Raft state. The leader of a shard becomes the active leader, and serves
/// requests, as soon as it has applied its whole log.
void ShardLoop::update_role() {
  const port::Consensus& group = *replica_.group;
  const NodeView& view = runner_.view;
  if (group.stopped() != errc::ok) runner_.stop(group.stopped());
  const bool leads = view.can_lead() && group.leading();
  if (replica_.serves && !leads) {
    runner_.stop_serving();
    parts.sequencer.stepped_down();
    run_hooks(hooks_.stepped_down);
    parts.dispatcher.drain();
    parts.mover.reset();
    resumed_in_ = {};
  } else if (!replica_.serves && leads && !view.is_loading() && replica_.log.empty() &&
             replica_.machine->applied() == group.last()) {
    runner_.begin_serving();
    parts.raft->status.compare_clocks();
    parts.strand.run_again();  // the next step proposes the new leader's first entry
  }
  const auto term_of = [&](ShardId id) { return id == replica_.id ? group.term() : view[id].role.term; };
  const std::pair terms(term_of(view.led_together().front()), term_of(data_shard));
  if (view.serves_both() && std::exchange(resumed_in_, terms) != terms) {
    resume();
    run_hooks(hooks_.became_leader);
  }
  parts.dispatcher.drain();
  if (replica_.id == data_shard) parts.sequencer.announce_leader();
}

void ShardLoop::end_waiting() {
  const Lifecycle& life = context_.life;
  if (life.abandoned) {
    runner_.end_all(errc::closed);
  } else {
    runner_.end_waiting(errc::closed);
  }
  run_hooks(hooks_.end_waiting);
}

/// Returns whether a closing shard may still send the scheduled messages that are due. It must not send them
/// on a full disk, where they would be lost.
bool ShardLoop::catches_up() const {
  return context_.now < catches_up_until_ && !context_.life.abandoned && !replica_.is_stopped() &&
         runner_.services.storage.accepts_sends();
}

/// While the shard closes, keeps sending the scheduled messages that are due. Once this function stops
/// sending, it must never start again, because `Shutdown` may begin the last checkpoints as soon as the shard
/// is idle.
void ShardLoop::catch_up_at_close() {
  if (!runner_.idle()) return;
  if (catches_up() && runner_.resolver.catch_up()) {
    parts.strand.run_again();
  } else {
    catches_up_until_ = {};
  }
}

PEERQ_INLINE void ShardLoop::arm_timer() {
  SteadyTime at = std::min(context_.next_deadline, runner_.next_deadline());
  at = std::min(at, runner_.scans.next_deadline());
  at = std::min(at, parts.mover.next_deadline());
  for (const auto deadline_of : hooks_.deadlines) at = std::min(at, deadline_of(parts));
  parts.strand.arm(at);
}

void ShardLoop::shut_down() {
  // Other threads may still look up queues in the catalog's tables, so end their access first. During a step
  // a mutex keeps them out, but this function runs outside a step.
  if (parts.catalog != nullptr) parts.catalog->publisher.release_store();
  runner_.end_all(errc::closed);
  parts.sequencer.end_all(errc::closed);
  parts.handover.end_all();
  run_hooks(hooks_.end_waiting);
  parts.dispatcher.drain();
  run_hooks(hooks_.shut_down);
  forwards_.publish(context_.forwards);
  release_store();
}

void ShardLoop::discard() {
  parts.strand.mailbox().clear();
  release_store();
}

void ShardLoop::release_store() {
  // The following objects can own parts of the store. For example, a delivered message in `effects` keeps a
  // read snapshot of the tables open.
  replica_.effects.clear();
  run_hooks(hooks_.release_store);
  parts.mover.reset();
  parts.strand.drop_unsent();
  context_.store.reset();
}

}  // namespace peerq::node
