#include "harness/sim/cluster_checks.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "harness/history/checkers.hpp"
#include "harness/history/linearizable.hpp"
#include "harness/sim/cluster_watch.hpp"

namespace peerq::test {

using history::Invariant;
using history::Kind;
using history::Operation;
using history::Outcome;

namespace {

/// Deletes what the drain got.
bool erase_drained(ClusterWorld& world, const Queue& queue, const std::vector<Delivery>& deliveries,
                   Operation asked) {
  std::vector<Operation> erasures;
  for (const auto& delivery : deliveries) {
    asked.part = static_cast<std::uint32_t>(erasures.size());
    Operation& given = erasures.emplace_back(granted(asked, delivery));
    given.outcome = Outcome::ok;
    given.end_us = world.now_us();
    world.record(given);
    given.kind = Kind::erase;
    given.start_us = world.now_us();
  }
  const auto erased = queue.erase(deliveries);
  if (!erased) {
    world.violation("drain: " + erased.error().text());
    return false;
  }
  for (std::size_t i = 0; i < erased->size(); ++i) {
    const auto& one = (*erased)[i];
    if (!one) {
      world.violation("drain: " + one.error().text());
      return false;
    }
    erasures[i].already_gone = one->already_gone;
    erasures[i].end_us = world.now_us();
    world.record(std::move(erasures[i]));
  }
  return true;
}

}  // namespace

void drain_queue(ClusterWorld& world, const std::string& name) {
  std::uint64_t number = world.history().operations.size();
  for (int empty = 0; empty < 3;) {
    const auto leader = world.cluster().leader();
    if (!leader) return world.violation("no leader although no fault is active");
    const auto queue = world.queue(*leader, name, 10s);
    Operation asked{.process = drainer, .number = ++number, .kind = Kind::receive, .queue = name};
    asked.start_us = world.now_us();
    const auto got = queue->receive({.max_messages = name == "line" ? 1U : 100U});
    if (!got) return world.violation("drain: " + got.error().text());
    empty = got->empty() ? empty + 1 : 0;
    if (!got->empty() && !erase_drained(world, *queue, *got, asked)) return;
  }
  Operation said{.process = drainer, .number = ++number, .kind = Kind::drained, .queue = name};
  said.outcome = Outcome::ok;
  said.start_us = world.now_us();
  said.end_us = said.start_us;
  world.record(said);
}

void check_messages(ClusterWorld& world, std::int64_t drift_thousandths) {
  const history::Rules rules{
      .may_expire = {}, .dead_letter = {{"work", "dead"}}, .clock_error_thousandths = drift_thousandths};
  const history::History& all = world.history();
  world.report(Invariant::i1, history::check_no_loss(all, rules));
  world.report(Invariant::i2, history::check_bodies(all, rules));
  world.report(Invariant::i3, history::check_exclusive_leases(all, rules));
  world.report(Invariant::i4, history::check_deleted_stays_deleted(all, rules));
  world.report(Invariant::i5, history::check_stale_receipts(all, rules));
  world.report(Invariant::i9, history::check_counts(all, rules));
  world.report(Invariant::i10, history::check_linearizable_across_leaders(all, rules));
}

void check_groups(ClusterWorld& world) {
  world.report(Invariant::i6, history::check_groups(world.history(), "line"));
  world.report(Invariant::i6, history::check_one_of_group(world.history(), "line"));
}

void check_states(ClusterWorld& world, const std::vector<std::size_t>& peers) {
  SimRig& cluster = world.cluster();
  for (const std::size_t peer : peers) {
    if (auto closed = cluster.close(peer); !closed)
      return world.violation(
          fmt::format("peer {} does not close at the end: {}", peer, closed.error().text()));
  }
  for (const ShardId shard : replicated_shards) {
    const auto first = cluster.state(peers.front(), shard);
    for (const std::size_t peer : peers) {
      const auto state = cluster.state(peer, shard);
      if (!first || !state) return world.violation("a state cannot be read");
      if (*state == *first) continue;
      const auto at = std::mismatch(state->begin(), state->end(), first->begin(), first->end()).first;
      world.violation(
          fmt::format("I12: peers {} and {} have different states of shard {}, from byte {} of {} on",
                      peers.front(), peer, shard.value, at - state->begin(), first->size()));
    }
  }
}

}  // namespace peerq::test
