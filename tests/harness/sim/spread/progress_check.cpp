#include "harness/sim/spread/progress_check.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "peerq/engine/catalog/shard_changes.hpp"
#include "routing/parts/parts.hpp"

namespace peerq::test {

using namespace std::chrono_literals;

namespace {

/// It covers the election of an idle shard, after that of the root, on bad links.
constexpr auto progress_patience = 20s;

std::string group_in_part(const engine::QueueConfig& queue, std::size_t part) {
  for (std::uint64_t number = 0;; ++number) {
    std::string group = fmt::format("progress {}", number);
    if (routing::part_for_key(queue, as_bytes(group)) == part) return group;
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
  const node::LocalNode* const local = local_node_of(world_.cluster(), peer);
  const auto queue =
      local != nullptr ? routing::find_spread(*local->catalog(), world_.id_of("work")) : nullptr;
  if (queue == nullptr) return;  // the peer has just restarted
  const auto is_spared = [&spared](PeerId id) { return std::ranges::count(spared, id.value - 1) != 0; };
  const SteadyTime until = scheduler.now() + progress_patience;
  for (std::size_t part = 0; part < queue->shards.size(); ++part) {
    const ShardId shard = queue->shards[part];
    const auto is_healthy = [&] {
      const engine::ShardPlace* const place = watch_.map().find(shard);
      return place != nullptr && engine::keeps_majority(*place, is_spared);
    };
    for (; is_healthy(); scheduler.run_for(100ms)) {
      const Error error = send(peer, group_in_part(*queue, part));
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
