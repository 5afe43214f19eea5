#include "node/step_loop.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

/// After a search for late requests that examined more than this many, the next one waits. Otherwise an
/// overloaded node would search in every step.
constexpr std::size_t examined_max = 4'096;
constexpr auto expiry_pause = std::chrono::milliseconds(10);

}  // namespace

Components::Components(Stepper& stepper, NodeResources&& resources, std::vector<ShardParts>&& shard_parts,
                       ReopenShard reopen)
    : context(std::move(resources)),
      writer(context.store->log()),
      strand(stepper, context, writer),
      storage(context, writer),
      services{context, strand, writer, storage},
      access(context),
      guard(context),
      shards(std::move(shard_parts), services, access, guard),
      placement(context, shards),
      mover(services, shards, placement),
      resolver(context, shards),
      configurator(context, shards, placement, resolver),
      catalog(context, shards, access, placement),
      cluster(services, shards, access, std::move(reopen)),
      commit(services, shards),
      checkpointer(services, shards, cluster.snapshot_sender()),
      collector(services, shards),
      sequencer(services, shards),
      sessions(context, shards, access),
      admission(context, shards, access, sessions, sequencer),
      router(services, shards,
             {sequencer, sessions, admission, catalog, configurator, cluster, access, guard, placement}),
      shutdown(services, shards, cluster, commit, checkpointer) {}

void StepLoop::start() {
  node_.guard.note_gap();
  node_.storage.refresh();
  const bool is_clustered = node_.context.is_clustered();
  node_.access.load(is_clustered ? port::Freshness::unknown : port::Freshness::current);
  // The links to other peers ask for timers as soon as they are told whom to reach.
  node_.strand.hold_for_start();
  if (is_clustered) node_.cluster.start();
  is_clustered ? resume_as_home() : resume_as_leader();
  node_.router.drain();
  node_.context.observer->event(NodeEvent::recovered, "", 1);
  node_.strand.start();
}

void StepLoop::step(bool executor_stopped) {
  Context& context = node_.context;
  const SteadyTime previous = std::exchange(context.now, context.clock->steady());
  if (executor_stopped && !is_shut_) shut_down();
  if (is_shut_) {
    return node_.strand.mailbox().drain(
        [&context](const RequestPointer& request) { context.results.finish(request, errc::closed); },
        [](Task&) {});
  }
  node_.cluster.note_step(previous);
  if (node_.commit.take_outcome()) {
    // Applied first, so that the size of the new state is known when the free space is measured.
    for (ShardRunner& shard : node_.shards) apply(shard);
    node_.storage.refresh();
  }
  take_mail();
  expire();
  if (context.is_clustered()) poll_cluster();
  poll_clock();
  make_progress();
  node_.checkpointer.poll();
  node_.collector.poll();
  if (context.is_clustered()) node_.cluster.poll_health();
  // Timers go last: the links to the other peers need theirs for the leadership transfer.
  if (context.is_closing() && node_.shutdown.poll()) timers_.clear();
  if (node_.router.drain() || node_.sequencer.can_release()) node_.strand.run_again();
  if (context.is_clustered()) node_.cluster.flush();
  node_.commit.poll();
  arm_timer();
  node_.shards.trim_caches();
}

void StepLoop::take_mail() {
  Router& router = node_.router;
  const auto on_request = [&](const RequestPointer& request) {
    if (const auto* timer = request->as<TimerRequest>(); timer != nullptr && !timer->cancelled) {
      timers_.emplace(timer->at, request);
      return;
    }
    router.route(request);
    router.drain();
  };
  router.drain();
  for (const auto& request : node_.sequencer.take_released()) on_request(request);
  node_.strand.mailbox().drain(on_request, [&router](Task& task) {
    task();
    router.drain();
  });
}

void StepLoop::expire() {
  Context& context = node_.context;
  for (ShardRunner& shard : node_.shards) shard.expire_waiting();
  if (context.now >= context.next_deadline) {
    context.next_deadline = SteadyTime::never();
    std::size_t examined = 0;
    for (ShardRunner& shard : node_.shards) examined += shard.expire_admitted();
    node_.configurator.expire();
    examined += node_.sequencer.expire();
    if (examined > examined_max)
      context.next_deadline = std::max(context.next_deadline, context.now + expiry_pause);
  }
  while (!timers_.empty() && timers_.begin()->first <= context.now)
    context.results.finish(timers_.extract(timers_.begin()).mapped());
}

void StepLoop::poll_cluster() {
  node_.cluster.poll();
  for (ShardRunner& shard : node_.shards.replicated()) {
    if (!node_.cluster.poll_snapshots(shard)) continue;
    if (shard.replica.id == catalog_shard) {
      node_.guard.note_gap();
      node_.access.load(node_.access.current().freshness());
      node_.cluster.members().connect();
      node_.sequencer.forget_announcement();
      node_.cluster.members().reload();
      resume_as_home();
    }
    node_.context.observer->event(NodeEvent::state_received, shard.replica.name, 1);
    node_.storage.refresh();
  }
}

void StepLoop::confirm_clock() {
  for (ShardRunner& shard : node_.shards) shard.replica.stamper->confirm();
}

void StepLoop::poll_clock() {
  const bool is_suspect = node_.shards.data().stamper->suspect();
  if (std::exchange(node_.context.clock_suspect, is_suspect) != is_suspect) {
    node_.context.observer->event(is_suspect ? NodeEvent::clock_suspect : NodeEvent::clock_confirmed, "", 1);
    for (ShardRunner& shard : node_.shards) {
      shard.ticker.invalidate();
      shard.ticker.wants_tick = true;  // the engine learns of it from the next entry
    }
  }
  for (ShardRunner& shard : node_.shards) shard.ticker.poll();
}

/// Proposes and applies until nothing more is possible in this step.
void StepLoop::make_progress() {
  for (bool again = true; again;) {
    node_.resolver.poll();
    node_.mover.poll();
    node_.router.drain();
    again = false;
    for (ShardRunner& shard : node_.shards) {
      again = pump(shard) || again;
      if (shard.replica.group != nullptr) update_role(shard);
    }
  }
  for (ShardRunner& shard : node_.shards) {
    shard.has_stopped();
    if (std::exchange(shard.intake.yields, false)) node_.strand.run_again();
  }
}

/// Returns whether anything was proposed or applied.
bool StepLoop::pump(ShardRunner& shard) {
  bool has_proposed = false;
  shard.senders.poll();
  while (shard.batcher.may_propose() && shard.batcher.propose()) {
    has_proposed = true;
    if (shard.replica.persistence == Persistence::memory) apply(shard);
  }
  return apply(shard) || has_proposed;
}

bool StepLoop::apply(ShardRunner& shard) {
  // The mark of a clean close says how far this peer has applied, so it must be superseded on disk first.
  const Replica& interval = node_.shards[interval_shard].replica;
  if (shard.replica.group != nullptr && interval.follows_close_mark && interval.is_opening()) return false;
  bool has_applied = false;
  for (; shard.replica.can_apply(); has_applied = true) {
    const port::EntryType type = shard.apply_next();
    if (!shard.replica.is_stopped()) entry_applied(shard.replica, type);
    node_.router.drain();
  }
  return has_applied;
}

/// Carries the effects of an entry to the components outside its shard.
void StepLoop::entry_applied(const Replica& replica, port::EntryType type) {
  const bool is_clustered = node_.context.is_clustered();
  if (type == port::EntryType::change && is_clustered && replica.id == catalog_shard) {
    node_.cluster.members().connect();
    node_.sequencer.forget_announcement();
  }
  if (type != port::EntryType::command) return;
  const engine::Effects& effects = replica.effects;
  if (const auto changed = node_.access.reload(effects.users);
      !changed.empty() && !PEERQ_PLANTED(removed_right_still_waits)) {
    for (ShardRunner& shard : node_.shards) shard.receivers.check_rights_of(changed);
  }
  if (is_clustered) {
    if (effects.members) node_.cluster.members().reload();
    node_.sequencer.note_progress();
    if (replica.id == catalog_shard) node_.configurator.configure_local(effects);
    if (replica.id == data_shard) {
      for (const SessionId session : effects.sessions) node_.sessions.close_at_home(session);
    }
  }
  if (!replica.serves) return;
  node_.resolver.note(replica);
  node_.mover.note(replica.id, effects.moving);
  if (replica.id == data_shard) node_.configurator.delete_reply_queues(effects.sessions);
}

/// The leader of a shard serves it as soon as it has applied the whole log.
void StepLoop::update_role(ShardRunner& shard) {
  const Replica& replica = shard.replica;
  if (replica.group->stopped() != errc::ok) shard.stop(replica.group->stopped());
  const bool leads = node_.shards.can_lead() && replica.group->leading();
  if (replica.serves && !leads) {
    shard.stop_serving();
    if (replica.id == data_shard) node_.sequencer.stepped_down();
    node_.router.drain();
    node_.mover.reset(replica.id);
    node_.resolver.reset(replica.id);
  } else if (!replica.serves && leads && replica.log.empty() &&
             replica.machine->applied() == replica.group->last()) {
    shard.begin_serving();
    node_.cluster.compare_clocks(shard.replica);
    if (node_.shards.serves_both()) {
      resume_as_leader();
      node_.cluster.members().reload();
    }
  }
  node_.router.drain();
  if (replica.id == data_shard) node_.sequencer.announce_leader();
}

void StepLoop::resume_as_leader() {
  node_.configurator.resume();
  node_.resolver.resume();
  node_.mover.resume();
  node_.configurator.resume_reply_queues();
}

/// For the shards that only this peer has, after an open or a new catalog.
void StepLoop::resume_as_home() {
  node_.configurator.resume();
  node_.resolver.resume();
  node_.mover.resume();
  node_.configurator.drop_deleted();
  node_.sequencer.note_progress();
}

void StepLoop::arm_timer() {
  const Context& context = node_.context;
  SteadyTime at =
      std::min({context.next_deadline, node_.storage.tables.retry_at, node_.commit.next_deadline()});
  if (!timers_.empty()) at = std::min(at, timers_.begin()->first);
  if (context.is_clustered()) at = std::min(at, node_.cluster.next_deadline());
  if (context.is_running())
    at = std::min(
        {at, node_.collector.next_deadline(), node_.resolver.next_deadline(), node_.mover.next_deadline()});
  for (ShardRunner& shard : node_.shards) at = std::min(at, shard.next_deadline());
  node_.strand.arm(at);
}

/// Ends every request and releases the store. The executor has stopped, so no task is running.
void StepLoop::shut_down() {
  node_.context.closing.store(true, std::memory_order_relaxed);
  for (ShardRunner& shard : node_.shards) {
    shard.end_all(errc::closed);
    shard.replica.effects.clear();  // a grant keeps a read snapshot of the tables
  }
  node_.sequencer.end_all(errc::closed);
  node_.cluster.shut_down();
  node_.router.drain();
  timers_.clear();
  // Tasks can own parts of the store.
  node_.strand.mailbox().drain(
      [this](const RequestPointer& request) { node_.context.results.finish(request, errc::closed); },
      [](Task&) {});
  is_shut_ = true;
  node_.context.closed.store(true, std::memory_order_release);
  node_.context.store.reset();
}

}  // namespace peerq::node
