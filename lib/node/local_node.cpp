#include "node/local_node.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <thread>

#include "call/guard/exception_guard.hpp"
#include "node/recovery.hpp"
#include "node/shutdown.hpp"

namespace peerq::node {

struct LocalNode::Parts {
  Parts(NodeResources resources, std::vector<ShardParts>&& shards, const ReopenShard& reopen)
      : first(resources.spread != nullptr ? data_shard : catalog_shard),
        shared(std::move(resources), first.value + shards.size()),
        outbox(shared.scheduler, shared.resources.network.get()),
        loops(make_loops(std::move(shards), reopen)),
        shutdown(shared, loops) {}

  std::vector<std::unique_ptr<ShardLoop>> make_loops(std::vector<ShardParts>&& shards,
                                                     const ReopenShard& reopen) {
    std::vector<std::unique_ptr<ShardLoop>> made;
    runners.resize(first.value);
    for (ShardParts& shard : shards) {
      const ShardId id(static_cast<std::uint32_t>(runners.size()));
      made.push_back(std::make_unique<ShardLoop>(id, std::move(shard), shared, runners, outbox, reopen));
      runners.push_back(&made.back()->parts.runner);
    }
    return made;
  }
  ShardComponents& shard(ShardId id) const { return loops[id.value - first.value]->parts; }
  /// One thread serves all connections, so it must not do the work of every spread shard.
  void poke_from_network(std::span<Strand* const> strands) {
    first == catalog_shard ? shared.scheduler.poke(strands) : shared.scheduler.poke_on_lane(strands);
  }
  Runners own_runners() const { return Runners(runners).subspan(first.value); }

  /// The lowest shard id.
  const ShardId first;
  SharedParts shared;
  const PeerId self = shared.resources.store->identity().peer;
  /// When `check_health` may next look for disk space.
  std::atomic<SteadyTime> next_space_check{SteadyTime()};
  PeerOutbox outbox;
  /// By shard id; null below `first`.
  std::vector<ShardRunner*> runners;
  const std::vector<std::unique_ptr<ShardLoop>> loops;
  Shutdown shutdown;
};

LocalNode::LocalNode(NodeResources resources, std::vector<ShardParts> shards, const ReopenShard& reopen)
    : Service(resources), parts_(std::make_unique<Parts>(std::move(resources), std::move(shards), reopen)) {}

LocalNode::~LocalNode() = default;

void LocalNode::set_forwarder(std::weak_ptr<Forwarder> forwarder) {
  parts_->shared.forwards.connect(std::move(forwarder));
}

void LocalNode::set_front(std::weak_ptr<Service> front) {
  parts_->shared.forwards.connect_front(std::move(front));
}

std::shared_ptr<StatusBoard> LocalNode::board() { return {shared_from_this(), &parts_->shared.board}; }

Result<void> LocalNode::recover() {
  Scheduler& scheduler = parts_->shared.scheduler;
  scheduler.set_owner(weak_from_this());
  if (auto recovered = recover_shards(parts_->own_runners()); !recovered) return recovered;
  parts_->shared.storage.refresh();
  // The links to other peers request timers as soon as they have the members' addresses.
  scheduler.hold_all();
  for (const auto& loop : parts_->loops) loop->open();
  for (const auto& loop : parts_->loops) loop->start();
  const bool is_root = parts_->first == catalog_shard;
  if (is_root) observer().event(NodeEvent::recovered, "", 1);
  scheduler.start();
  if (is_root) observer().event(NodeEvent::opened, "", 1);
  return {};
}

void LocalNode::submit(RequestPointer request) {
  Strand& strand = parts_->shard(strand_of(*request)).strand;
  parts_->shared.scheduler.submit(strand, std::move(request));
}

void LocalNode::submit_all(std::span<RequestPointer> requests) {
  std::vector<Strand*> strands;
  for (RequestPointer& request : requests) {
    Strand* const strand = &parts_->shard(strand_of(*request)).strand;
    strand->mailbox().push(std::move(request));
    if (std::ranges::find(strands, strand) == strands.end()) strands.push_back(strand);
  }
  parts_->poke_from_network(strands);
}

void LocalNode::begin_call(const RequestPointer& request) {
  parts_->shared.scheduler.begin_call(parts_->shard(strand_of(*request)).strand, request);
}

void LocalNode::flush(Task then) {
  ShardComponents& data = parts_->shard(data_shard);
  data.strand.post(Task([&data, then = std::move(then)]() mutable {
    if (then) data.context.forwards.emplace_back(std::move(then));
  }));
}

void LocalNode::call(const RequestPointer& request) {
  parts_->shared.scheduler.call(parts_->shard(strand_of(*request)).strand, request);
}

void LocalNode::await_word(std::atomic<std::uint32_t>& word) { parts_->shared.scheduler.await_word(word); }

void LocalNode::cancel(Cancellation cancellation) {
  ShardComponents& shard = parts_->shard(strand_of(*cancellation.target));
  shard.strand.post(Task([&shard, cancellation = std::move(cancellation)]() mutable {
    shard.router.cancel(std::move(cancellation));
  }));
}

void LocalNode::begin_close() { parts_->shared.scheduler.begin_closing(); }

Result<void> LocalNode::close(SteadyTime deadline) {
  begin_close();
  return quiet(deadline) ? parts_->shutdown.result() : errc::timeout;
}

void LocalNode::abandon() {
  parts_->shutdown.request_abandon();
  parts_->shared.scheduler.begin_closing();
}

bool LocalNode::quiet(SteadyTime deadline) { return parts_->shared.scheduler.await_closed(deadline); }

/// Only callers' threads are left, and they release their strands soon.
void LocalNode::shut() {
  const auto step = [this] { parts_->shared.scheduler.run_stopped(); };
  while (guarded(environment().guard.get(), step) && !parts_->shutdown.has_released_store())
    std::this_thread::yield();
}

void LocalNode::discard() {
  for (const auto& loop : parts_->loops) loop->discard();
  parts_->shared.resources.store.reset();
}

std::shared_ptr<const port::Permissions> LocalNode::permissions() const {
  return parts_->shared.board.get(catalog_shard)->catalog->permissions;
}

void LocalNode::confirm_clock() {
  std::vector<Strand*> strands;
  for (ShardRunner* runner : parts_->own_runners()) {
    strands.push_back(&runner->services.strand);
    strands.back()->mailbox().push(Task([runner] { runner->clock.confirm(); }));
  }
  parts_->shared.scheduler.poke(strands);
}

void LocalNode::report_damage(ShardId shard, Error damage) {
  ShardRunner& runner = parts_->shard(shard).runner;
  runner.services.strand.post(Task([&runner, damage = std::move(damage)] { runner.stop(damage); }));
}

/// Messages for shards that are not replicated here are dropped.
void LocalNode::on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) {
  parts_->shared.contacts.note_heard(from, clock().steady());
  // Only a follower needs to hear of the other shard's reports, which would double the steps of a leader.
  const bool follows = !serves_queues();
  std::vector<Strand*> strands;
  for (const auto& loop : parts_->loops) {
    RaftHost* const raft = loop->parts.raft.get();
    if (raft == nullptr) continue;
    PeerFrame frame{.from = from, .is_partial = messages.empty()};
    for (port::PeerEnvelope& word : messages) {
      if (word.shard == loop->parts.runner.replica.id) {
        frame.messages.push_back({word.shard, std::move(word.what)});
      } else if (follows && std::holds_alternative<port::StatusReport>(word.what)) {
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

void LocalNode::visit(ShardId shard, UniqueFunction<void(ShardRunner&)> visitor) {
  ShardRunner& runner = parts_->shard(shard).runner;
  Task task = [&runner, visitor = std::move(visitor)]() mutable { visitor(runner); };
  guarded(environment().guard.get(), [&] { runner.services.strand.post(std::move(task)); });
}

/// Otherwise only a refused send would look for space, and a node that is not ready gets no sends.
Health LocalNode::check_health() {
  constexpr auto space_check_pause = std::chrono::milliseconds(250);
  const Health health = health_of(parts_->shared, parts_->self);
  if (health != Health::disk_full) return health;
  const SteadyTime now = clock().steady();
  if (now < parts_->next_space_check.load()) return health;
  parts_->next_space_check.store(now + space_check_pause);
  Strand* const strand = &parts_->shard(data_shard).strand;
  strand->mailbox().push(
      Task([&storage = parts_->shared.storage] { (void)storage.check_room(healthy_room_min); }));
  guarded(environment().guard.get(), [&] { parts_->shared.scheduler.poke_on_lane(std::span(&strand, 1)); });
  return health;
}

bool LocalNode::serves_queues() const noexcept {
  return parts_->shard(data_shard).sequencer.is_active_leader();
}

port::Store& LocalNode::store() const noexcept { return *parts_->shared.resources.store; }

}  // namespace peerq::node
