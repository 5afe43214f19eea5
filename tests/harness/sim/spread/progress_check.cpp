#include "harness/sim/spread/progress_check.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/routing/parts/assignment.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::test {

namespace {

/// It covers the election of an idle shard, after that of the root, on bad links.
constexpr auto progress_patience = 20s;

std::string group_in_part(const engine::QueueConfig& queue, std::size_t part) {
  for (std::uint64_t number = 0;; ++number) {
    std::string group = fmt::format("progress {}", number);
    if (routing::part_for_key(queue, queue.spreading.generation(), as_bytes(group)) == part) return group;
  }
}

}  // namespace

void ProgressCheck::run(const std::vector<std::size_t>& spared) {
  const auto votes = [this](std::size_t peer) { return holders_.votes(peer); };
  if (!holders_.is_settled() ||
      2 * std::ranges::count_if(spared, votes) <= std::ranges::count_if(holders_.peers(), votes))
    return;
  testkit::SimScheduler& scheduler = world_.scheduler();
  const std::size_t peer = spared[scheduler.below(spared.size())];
  const engine::QueueConfig queue = watch_.queue("work");
  if (queue.shards.empty()) return;
  const engine::PartSet active = routing::active_parts(queue, queue.spreading.generation());
  const SteadyTime until = scheduler.now() + progress_patience;
  for (std::size_t part = 0; part < queue.shards.size(); ++part) {
    if ((active & engine::part_bit(part)) == 0) continue;
    const ShardId shard = queue.shards[part];
    const std::string group = group_in_part(queue, part);
    for (; is_route_spared(spared, group); scheduler.run_for(100ms)) {
      const Error error = send(peer, group);
      if (error == errc::ok && spared.size() < holders_.peers().size())
        world_.meet(Sometimes::healthy_shard_served_during_fault);
      if (error == errc::ok) break;
      if (is_of_failover(error) && scheduler.now() < until) continue;
      return world_.violation(fmt::format(
          "S85: shard {} has a majority among the machines {}, but machine {} cannot send to it: {}{}",
          shard.value, fmt::join(spared, ", "), peer, error.text(), watch_.describe()));
    }
  }
}

bool ProgressCheck::is_route_spared(const std::vector<std::size_t>& spared, const std::string& group) const {
  const engine::QueueConfig& queue = watch_.queue("work");
  const auto is_spared = [&spared](PeerId id) { return std::ranges::contains(spared, id.value - 1); };
  const auto has_majority = [&](std::size_t generation) {
    const ShardId shard = queue.shards[routing::part_for_key(queue, generation, as_bytes(group))];
    const engine::ShardPlace* const place = watch_.map().find(shard);
    return !engine::is_spread(shard) || (place != nullptr && engine::keeps_majority(*place, is_spared));
  };
  return has_majority(routing::generation_for(queue, {}).number) &&
         has_majority(queue.spreading.generation());
}

Error ProgressCheck::send(std::size_t peer, const std::string& group) {
  const history::BodyTag body{number_, ++sends_};
  history::Operation record{
      .process = number_, .number = sends_, .start_us = world_.now_us(), .queue = "work", .body = body};
  const auto sent = world_.queue(peer, "work", 2s)->send(history::make_body(body), {.group_id = group});
  const bool has_failed = !sent && sent.error().happened() == Happened::no;
  record.outcome = sent ? history::Outcome::ok : has_failed ? history::Outcome::fail : history::Outcome::info;
  if (sent || has_failed) record.end_us = world_.now_us();
  if (sent) record.message = to_string(sent->id);
  world_.record(std::move(record));
  return sent.error();
}

}  // namespace peerq::test
