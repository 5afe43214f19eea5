#include "node/cluster/home_mover.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/shard/placement.hpp"

namespace peerq::node {
namespace {

/// The queues that one heartbeat moves, apart from their dead-letter queues.
constexpr std::size_t home_moves_max = 256;
/// The search visits every queue, and a move can wait for as long as a leader takes to leave.
constexpr auto waiting_move_pause = std::chrono::seconds(1);

}  // namespace

void HomeMover::poll() {
  if (context_.now < search_at_ || (last_move_ != nullptr && last_move_->stage != Stage::finished)) return;
  if (!context_.is_clustered() || !catalog_.view[catalog_shard].has_all_queues) return;
  const auto& servers = catalog_.view.raft(catalog_shard).members;
  const Term term = catalog_.replica.group->term();
  if (term == settled_term_ && std::ranges::equal(servers, settled_members_, {}, &port::Server::id)) return;
  const std::vector<QueueId> homeless = find_homeless();
  settled_term_ = {};
  if (homeless.empty()) {
    // A change that is not applied yet may create a queue on a peer that has just left.
    if (!catalog_.intake.pending.empty() || !catalog_.replica.log.entries().empty()) return;
    settled_term_ = term;
    settled_members_.clear();
    for (const port::Server& server : servers) settled_members_.push_back(server.id);
    return;
  }
  const auto& desired = members_.desired();
  const bool stays = desired.empty() || find_server(desired_servers(desired), context_.self) != nullptr;
  if (!stays) {
    search_at_ = context_.now + waiting_move_pause;
    return;
  }
  std::map<QueueId, PeerId> moved;
  for (const QueueId id : homeless) {
    if (const auto queue = context_.catalog().find(id)) move(*queue, moved);
  }
}

std::vector<QueueId> HomeMover::find_homeless() const {
  const Placement placement(context_, catalog_.view);
  const auto& queues = catalog_.view.catalog().queues;
  std::vector<QueueId> homeless;
  queues.visit_keys([&](QueueId id) {
    if (homeless.size() < home_moves_max && placement.awaits_new_home(*queues.find(id)))
      homeless.push_back(id);
  });
  return homeless;
}

/// Proposes the move if the queue needs one, and returns the home that the queue will have. That is the home
/// of its `memory` dead-letter queue, which moves first, or else this peer.
PeerId HomeMover::move(const engine::QueueConfig& queue, std::map<QueueId, PeerId>& moved) {
  const PeerId from = home_of(queue);
  if (from == PeerId() || Placement(context_, catalog_.view).is_member(from)) return from;
  if (const auto found = moved.find(queue.id); found != moved.end()) return found->second;
  PeerId to = context_.self;
  if (queue.dead_letter != QueueId()) {
    const auto dead_letters = context_.catalog().find(queue.dead_letter);
    if (dead_letters && shard_of(*dead_letters) == memory_shard && home_of(*dead_letters) != PeerId())
      to = move(*dead_letters, moved);
  }
  auto line = fmt::format(
      "the memory queue \"{}\" continues empty on peer {}, because its home, peer {}, has "
      "left the cluster",
      queue.name, to.value, from.value);
  last_move_ = make_command(engine::MoveHome{queue.id, from, to});
  last_move_->on_outcome = [observer = context_.observer,
                            line = std::move(line)](const CommandRequest& ended) {
    if (ended.error == errc::ok) observer->log(LogLevel::warning, line);
  };
  catalog_.intake.push(last_move_, 64);
  moved.emplace(queue.id, to);
  return to;
}

}  // namespace peerq::node
