#include "harness/sim/spread/growth_drill.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <set>
#include <utility>

#include "harness/sim/cluster_checks.hpp"

namespace peerq::test {

GrowthDrill::GrowthDrill(ClusterWorld& world, ShardWatch& watch, const ShardHolders& holders,
                         ShardFaults& faults, std::deque<ClusterPipeliner>& pipeliners, std::uint32_t number)
    : world_(world),
      watch_(watch),
      holders_(holders),
      faults_(faults),
      pipeliners_(pipeliners),
      bursts_(world, number),
      queues_{{"line"}, {ClusterPipeliner::target}, {"work"}} {}

std::size_t GrowthDrill::draw_peer() {
  return holders_.peers()[world_.scheduler().below(holders_.peers().size())];
}

/// The faults strike from here and not from events, because the other steps of a run count on the peers that
/// they have found running.
void GrowthDrill::run_for(Milliseconds pause) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  // The queues that have not been spread yet are preferred, so that nearly every run seals all of them.
  auto queue = queues_.begin() + static_cast<std::ptrdiff_t>(scheduler.below(queues_.size()));
  const auto unspread = std::ranges::find(queues_, std::size_t{0}, &WatchedQueue::generation);
  if (queue->generation != 0 && unspread != queues_.end() && !scheduler.once_in(4)) queue = unspread;
  if (scheduler.once_in(2)) ask_for_shards(queue->name);
  const SteadyTime until = scheduler.now() + pause;
  for (poll(); scheduler.now() < (is_seal_near() ? until + 2s : until); poll())
    scheduler.run_for(is_seal_near() ? 250us : 5ms);
}

/// It sometimes asks while the queue is being spread, which must be refused or change nothing.
void GrowthDrill::ask_for_shards(const std::string& name) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  const std::size_t peer = draw_peer();
  watch_.follow_catalogs();
  const engine::QueueConfig queue = watch_.queue(name);
  if (!world_.cluster().runs(peer) || world_.cluster().is_paused(peer) ||
      (queue.spreading.progress.stage != SpreadStage::complete && !scheduler.once_in(8)))
    return;
  const std::size_t present =
      queue.spreading.is_used() ? queue.spreading.layouts.back().active_count() : queue.shards.size();
  const std::size_t wanted = scheduler.once_in(4) ? 0 : present + (scheduler.once_in(3) ? 2 : 1);
  const SpreadOptions options{.shards = static_cast<std::uint32_t>(wanted),
                              .deduplicate_by_group = queue.options.type == QueueType::fifo};
  const Error error = world_.cluster().node(peer).spread_queue(name, options).error();
  if (error == errc::ok || error == errc::limit_exceeded || is_of_failover(error)) return;
  // An earlier call that timed out may have been applied meanwhile.
  watch_.follow_catalogs();
  const bool was_being_spread = queue.spreading.progress.stage != SpreadStage::complete;
  const bool has_grown = watch_.queue(name).shards != queue.shards;
  if (error == errc::in_use ? was_being_spread || has_grown : error == errc::invalid_argument && has_grown)
    return;
  world_.violation(fmt::format("S86: spread_queue of {} to {} shards: {}", name, wanted, error.text()));
}

bool GrowthDrill::is_seal_near() const {
  return std::ranges::any_of(queues_, [](const auto& one) { return one.stage < SpreadStage::forwarding; });
}

void GrowthDrill::poll() {
  for (WatchedQueue& seen : queues_) {
    watch_.follow_catalogs();
    const engine::Spreading& spreading = watch_.queue(seen.name).spreading;
    const SpreadStage stage = spreading.progress.stage;
    if (stage < SpreadStage::sealing) seen.unsealed_us = world_.now_us();
    if (stage == seen.stage && spreading.generation() == seen.generation) continue;
    const engine::QueueConfig queue = watch_.queue(seen.name);  // a fault lets time pass
    if (spreading.generation() != seen.generation) note_new_generation(queue);
    if (seen.stage < SpreadStage::forwarding && stage >= SpreadStage::forwarding)
      seals_.push_back({seen.name, seen.unsealed_us, world_.now_us()});
    seen.generation = spreading.generation();
    seen.stage = stage;
    if (seen.name == ClusterPipeliner::target) send_across(stage);
    if (stage != SpreadStage::complete && world_.scheduler().once_in(stage == SpreadStage::sealing ? 2 : 5))
      strike(queue);
  }
}

void GrowthDrill::note_new_generation(const engine::QueueConfig& queue) {
  const auto& layouts = queue.spreading.layouts;
  if (!engine::is_spread(queue.shards.front())) world_.meet(Sometimes::shared_queue_spread);
  if ((layouts.back().active() & layouts[layouts.size() - 2].active()) != 0)
    world_.meet(Sometimes::part_split);
  if (queue.spreading.generation() > 1) world_.meet(Sometimes::queue_spread_again);
}

/// The route of a send changes in the stages `sealing` and `draining`.
void GrowthDrill::send_across(SpreadStage stage) {
  if (stage == SpreadStage::announcing) {
    for (ClusterPipeliner& one : pipeliners_) one.send_for(2s);
  }
  if (stage == SpreadStage::sealing) bursts_.begin_burst(draw_peer());
  if (stage == SpreadStage::sealing || stage == SpreadStage::draining) bursts_.begin_burst(draw_peer());
}

/// At the catalog's leader, which drives the stages, or at the leader of an old or a new part.
void GrowthDrill::strike(const engine::QueueConfig& queue) {
  constexpr std::array situations{Sometimes::fault_while_creating, Sometimes::fault_while_announcing,
                                  Sometimes::fault_while_sealing, Sometimes::fault_while_forwarding,
                                  Sometimes::fault_while_draining};
  testkit::SimScheduler& scheduler = world_.scheduler();
  const ShardId shard =
      scheduler.once_in(4) ? data_shard : queue.shards[scheduler.below(queue.shards.size())];
  const auto leader = engine::is_spread(shard) ? watch_.leader_of(shard) : world_.serving();
  if (!leader) return;
  faults_.strike_at(*leader);
  world_.meet(situations.at(static_cast<std::size_t>(queue.spreading.progress.stage)));
}

/// Nobody receives from the pipeliners' queue, so that one is purged.
void GrowthDrill::await_complete(const std::string& name) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  for (const SteadyTime until = scheduler.now() + 60s; world_.violations().empty(); scheduler.run_for(1s)) {
    watch_.follow_catalogs();
    const engine::SpreadProgress progress = watch_.queue(name).spreading.progress;
    if (progress.stage == SpreadStage::complete) return;
    const auto leader = world_.cluster().leader();
    if (!leader || scheduler.now() >= until) {
      return world_.violation(fmt::format("S86: {} stays in the stage {}, with {} messages and {} groups{}",
                                          name, name_of(progress.stage), progress.messages_left,
                                          progress.groups_left, watch_.describe()));
    }
    if (name != ClusterPipeliner::target) {
      drain_queue(world_, name);
    } else if (const auto purged = world_.queue(*leader, name, 10s)->purge(); !purged) {
      world_.violation("purge: " + purged.error().text());
    }
  }
}

void GrowthDrill::check(std::size_t peer) {
  bursts_.check(peer);
  if (std::ranges::any_of(seals_, [this](const Seal& seal) { return was_lease_held_across(seal); }))
    world_.meet(Sometimes::lease_held_across_seal);
}

bool GrowthDrill::was_lease_held_across(const Seal& seal) const {
  std::set<std::pair<std::string, std::uint32_t>> leases;
  for (const history::Operation& one : world_.history().operations) {
    if (one.queue != seal.queue || one.outcome != history::Outcome::ok) continue;
    if (history::is_grant(one) && one.end_us <= seal.from_us) leases.emplace(one.message, one.attempt);
    const bool is_late_delete = one.kind == history::Kind::erase && one.start_us >= seal.to_us;
    if (is_late_delete && !one.already_gone && leases.contains({one.message, one.attempt})) return true;
  }
  return false;
}

}  // namespace peerq::test
