#include "node/loop/store_runner.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

#include "call/guard/exception_guard.hpp"
#include "node/loop/recovery.hpp"
#include "node/loop/shutdown.hpp"

namespace peerq::node {

struct StoreRunner::Parts {
  Parts(Scheduler& scheduler, NodeResources resources, std::vector<ShardParts>&& shards,
        const ReopenShard& reopen)
      : first(resources.spread != nullptr ? data_shard : catalog_shard),
        shared(scheduler, std::move(resources), first.value + shards.size()),
        outbox(is_root() && shared.resources.network != nullptr
                   ? std::make_unique<PeerOutbox>(shared.strands, *shared.resources.network)
                   : nullptr),
        loops(make_loops(std::move(shards), reopen)),
        shutdown(shared, loops) {}

  std::vector<std::unique_ptr<ShardLoop>> make_loops(std::vector<ShardParts>&& shards,
                                                     const ReopenShard& reopen) {
    std::vector<std::unique_ptr<ShardLoop>> made;
    runners.resize(first.value);
    for (ShardParts& shard : shards) {
      const ShardId id(static_cast<std::uint32_t>(runners.size()));
      made.push_back(
          std::make_unique<ShardLoop>(id, std::move(shard), shared, runners, outbox.get(), reopen));
      runners.push_back(&made.back()->parts.runner);
    }
    return made;
  }
  bool is_root() const noexcept { return first == catalog_shard; }
  ShardComponents& shard(ShardId id) const { return loops[id.value - first.value]->parts; }
  /// Wakes the strands for work that arrived from the network. A single thread serves all connections, and
  /// would hold them up if it ran the steps of busy spread shards itself. It therefore runs such steps only
  /// while they take little of its time.
  void poke_from_network(std::span<Strand* const> strands) {
    if (is_root()) return shared.strands.scheduler.poke(strands);
    for (Strand* strand : strands) shared.strands.scheduler.poke_if_light(*strand);
  }
  Runners own_runners() const { return Runners(runners).subspan(first.value); }

  /// The lowest shard id.
  const ShardId first;
  SharedParts shared;
  const PeerId self = shared.resources.store->identity().peer;
  /// The earliest time at which `check_health` may look for disk space again.
  std::atomic<SteadyTime> next_space_check{SteadyTime()};
  const std::unique_ptr<PeerOutbox> outbox;
  /// The shards' runners, indexed by shard id. The elements below `first` are null.
  std::vector<ShardRunner*> runners;
  const std::vector<std::unique_ptr<ShardLoop>> loops;
  Shutdown shutdown;
};

StoreRunner::StoreRunner(std::shared_ptr<Scheduler> scheduler, NodeResources resources,
                         std::vector<ShardParts> shards, const ReopenShard& reopen)
    : scheduler_(std::move(scheduler)),
      parts_(std::make_unique<Parts>(*scheduler_, std::move(resources), std::move(shards), reopen)) {}

StoreRunner::~StoreRunner() = default;

void StoreRunner::set_forwarder(std::weak_ptr<Forwarder> forwarder) {
  parts_->shared.forwards.connect(std::move(forwarder));
}

void StoreRunner::set_front(std::weak_ptr<Service> front) {
  parts_->shared.forwards.connect_front(std::move(front));
}

std::shared_ptr<StatusBoard> StoreRunner::board() { return {shared_from_this(), &parts_->shared.board}; }

const Environment& StoreRunner::environment() const noexcept { return parts_->shared.resources; }

const StrandGroup& StoreRunner::strands() const noexcept { return parts_->shared.strands; }

Result<void> StoreRunner::recover() {
  StrandGroup& strands = parts_->shared.strands;
  strands.set_owner(weak_from_this());
  if (auto recovered = recover_shards(parts_->own_runners()); !recovered) return recovered;
  parts_->shared.storage.refresh();
  // Other threads may post to a shard as soon as it has published its status. Keep the strands from running
  // until `join`.
  strands.hold_all();
  for (const auto& loop : parts_->loops) loop->open();
  for (const auto& loop : parts_->loops) loop->start();
  Observer& observer = *environment().observer;
  if (parts_->is_root()) observer.event(NodeEvent::recovered, "", 1);
  scheduler_->join(strands);
  if (parts_->is_root()) observer.event(NodeEvent::opened, "", 1);
  return {};
}

Strand& StoreRunner::strand_of(const Request& request) const noexcept {
  if (!parts_->is_root() || request.scope == Scope::node) return parts_->shard(data_shard).strand;
  const ShardId shard = request.scope == Scope::queue ? request.shard.load() : catalog_shard;
  PEERQ_ASSERT(!engine::is_spread(shard));
  return parts_->shard(shard).strand;
}

void StoreRunner::submit_all(std::span<RequestPointer> requests) {
  std::vector<Strand*> strands;
  for (RequestPointer& request : requests) {
    Strand* const strand = &strand_of(*request);
    strand->mailbox().push(std::move(request));
    if (!std::ranges::contains(strands, strand)) strands.push_back(strand);
  }
  parts_->poke_from_network(strands);
}

void StoreRunner::flush(Task then) {
  ShardComponents& data = parts_->shard(data_shard);
  data.strand.post(Task(
      [&data, then = std::move(then)]() mutable { data.context.forwards.emplace_back(std::move(then)); }));
}

void StoreRunner::find_held_calls(const std::shared_ptr<std::atomic<bool>>& found) {
  for (const auto& loop : parts_->loops) {
    ShardComponents& shard = loop->parts;
    shard.strand.post(Task([&shard, found] {
      if (shard.sequencer.holds_owed_call() || (shard.copier != nullptr && shard.copier->holds_owed_call()))
        found->store(true);
      shard.context.forwards.emplace_back(Task([found] {}));
    }));
  }
}

void StoreRunner::cancel(Cancellation cancellation) {
  Request& target = *cancellation.target;
  // Read the target's shard only once, because the router may be redirecting the target to a spread shard
  // right now.
  const ShardId shard = target.shard;
  const bool is_for_root_queue = parts_->is_root() && target.scope == Scope::queue;
  if (is_for_root_queue && engine::is_spread(shard)) {
    target.cancelled = true;
    return;
  }
  Strand& strand = is_for_root_queue ? parts_->shard(shard).strand : strand_of(target);
  const auto has_strand = [&strand](const auto& loop) { return &loop->parts.strand == &strand; };
  Dispatcher& dispatcher = (*std::ranges::find_if(parts_->loops, has_strand))->parts.dispatcher;
  strand.post(Task([&dispatcher, cancellation = std::move(cancellation)]() mutable {
    dispatcher.cancel(std::move(cancellation));
  }));
}

void StoreRunner::begin_close() { scheduler_->begin_closing(parts_->shared.strands); }

Result<void> StoreRunner::close(SteadyTime deadline) {
  begin_close();
  return quiet(deadline) ? parts_->shutdown.result() : errc::timeout;
}

void StoreRunner::abandon() {
  parts_->shutdown.request_abandon();
  begin_close();
}

bool StoreRunner::quiet(SteadyTime deadline) {
  return scheduler_->await_closed(parts_->shared.strands, deadline);
}

/// The executor has stopped, so only the threads of callers can still hold a strand. They release the strand
/// soon, so this function waits for them by yielding in a loop.
void StoreRunner::shut() {
  const auto step = [this] { scheduler_->run_stopped(parts_->shared.strands); };
  while (guarded(environment().guard.get(), step) && !parts_->shutdown.has_released_store())
    std::this_thread::yield();
  scheduler_->leave(parts_->shared.strands);
}

void StoreRunner::discard() {
  for (const auto& loop : parts_->loops) loop->discard();
  parts_->shared.resources.store.reset();
}

void StoreRunner::confirm_clock() {
  std::vector<Strand*> strands;
  for (ShardRunner* runner : parts_->own_runners()) {
    strands.push_back(&runner->services.strand);
    strands.back()->mailbox().push(Task([runner] { runner->clock.confirm(); }));
  }
  scheduler_->poke(strands);
}

void StoreRunner::stop_shard(ShardId shard, Error damage) {
  ShardRunner& runner = parts_->shard(shard).runner;
  runner.services.strand.post(Task([&runner, damage = std::move(damage)] { runner.stop(damage); }));
}

/// Messages for shards that are not replicated here are dropped.
void StoreRunner::on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) {
  parts_->shared.contacts.note_heard(from, environment().clock->steady());
  // A leader sends a status report with each heartbeat. If a peer keeps sending reports for one of the main
  // store's two replicated shards, but no heartbeat for the other, it no longer leads that other shard. So
  // that `LeaderContact` can detect this, a follower tells each shard how many reports have arrived for the
  // other shard. A leader does not need these counts, and passing them on would double its steps.
  const bool follows = !serves_queues();
  std::vector<Strand*> strands;
  for (const auto& loop : parts_->loops) {
    RaftDriver* const raft = loop->parts.raft.get();
    if (raft == nullptr) continue;
    PeerFrame frame{.from = from, .is_partial = messages.empty()};
    for (port::PeerEnvelope& message : messages) {
      if (message.shard == loop->parts.runner.replica.id) {
        frame.messages.push_back({message.shard, std::move(message.what)});
      } else if (follows && std::holds_alternative<port::StatusReport>(message.what)) {
        ++frame.other_reports;
      }
    }
    if (frame.messages.empty() && frame.other_reports == 0 && !frame.is_partial) continue;
    strands.push_back(&loop->parts.strand);
    strands.back()->mailbox().push(
        Task([raft, frame = std::move(frame)]() mutable { raft->receive(frame); }));
  }
  parts_->poke_from_network(strands);
}

void StoreRunner::visit(ShardId shard, UniqueFunction<void(ShardRunner&)> visitor) {
  ShardRunner& runner = parts_->shard(shard).runner;
  Task task = [&runner, visitor = std::move(visitor)]() mutable { visitor(runner); };
  guarded(environment().guard.get(), [&] { runner.services.strand.post(std::move(task)); });
}

/// The health check must itself notice when disk space has become free. Normally the next send triggers a new
/// measurement, but a node that reports a full disk fails its readiness check, and so gets no sends.
Health StoreRunner::check_health() {
  constexpr auto space_check_pause = std::chrono::milliseconds(250);
  const Health health = health_of(parts_->shared, parts_->self);
  if (health != Health::disk_full) return health;
  const SteadyTime now = environment().clock->steady();
  if (now < parts_->next_space_check.load()) return health;
  parts_->next_space_check.store(now + space_check_pause);
  Strand* const strand = &parts_->shard(data_shard).strand;
  strand->mailbox().push(
      Task([&storage = parts_->shared.storage] { (void)storage.find_room(healthy_room_min); }));
  guarded(environment().guard.get(), [&] { scheduler_->poke_on_lane(*strand); });
  return health;
}

bool StoreRunner::has_spare_capacity() const noexcept {
  constexpr std::uint64_t state_bytes_max = std::uint64_t{32} << 20;
  const StorageMonitor& storage = parts_->shared.storage;
  const std::uint64_t unapplied = parts_->shard(data_shard).runner.replica.log.bytes().value();
  return storage.accepts_sends() && storage.unwritten_bytes.value() + unapplied < limits::entry_size_aim &&
         storage.state_bytes() < std::min(state_bytes_max, storage.send_room() / 16);
}

bool StoreRunner::is_closing() const noexcept { return parts_->shared.life.is_closing(); }

bool StoreRunner::serves_queues() const noexcept {
  return parts_->shard(data_shard).sequencer.is_active_leader();
}

port::Store& StoreRunner::store() const noexcept { return *parts_->shared.resources.store; }

}  // namespace peerq::node
