#include "harness/sim/spread/shard_holders.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <numeric>
#include <utility>

#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::test {

using engine::MemberVerb;

ShardHolders::ShardHolders(ClusterWorld& world, ShardWatch& watch, std::size_t founders)
    : world_(world), watch_(watch), peers_(founders), next_(founders) {
  std::iota(peers_.begin(), peers_.end(), std::size_t{0});
}

std::size_t ShardHolders::factor() const {
  return engine::replica_target(watch_.map().options, peers_.size());
}

void ShardHolders::start(std::size_t peer) {
  if (world_.cluster().runs(peer)) return;
  if (auto started = world_.cluster().start(peer); !started)
    world_.violation(fmt::format("peer {} does not start: {}", peer + 1, started.error().text()));
}

/// Three voters always stay.
bool ShardHolders::can_spare(std::size_t peer) const {
  return learners_.contains(peer) || peers_.size() - learners_.size() > 3;
}

void ShardHolders::add() {
  if (change_ || next_ == world_.cluster().size()) return;
  if (world_.scheduler().once_in(2)) learners_.insert(next_);
  begin({.verb = MemberVerb::add, .joining = next_++});
}

void ShardHolders::remove(std::size_t peer) {
  if (is_settled() && can_spare(peer)) begin({.verb = MemberVerb::remove, .subject = peer});
}

void ShardHolders::drain(std::size_t peer) {
  if (!change_ && peers_.size() > factor()) begin({.verb = MemberVerb::drain, .subject = peer});
}

void ShardHolders::lose_peer(std::size_t peer) {
  const bool is_replaced = !can_spare(peer) || world_.scheduler().once_in(2);
  if (!is_settled() || (is_replaced && next_ == world_.cluster().size())) return;
  world_.cluster().lose(peer);
  std::erase(peers_, peer);
  const bool was_learner = learners_.erase(peer) != 0;
  if (!is_replaced) return begin({.verb = MemberVerb::remove, .subject = peer});
  if (was_learner) learners_.insert(next_);
  begin({.verb = MemberVerb::replace, .joining = next_++, .subject = peer});
}

std::optional<ShardId> ShardHolders::lose_replica(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  const auto replicas = cluster.replicas(peer);
  if (lost_ || (change_ && change_->removes()) || replicas.empty()) return std::nullopt;
  watch_.look();  // so that its map has the replica
  lost_ = replicas[world_.scheduler().below(replicas.size())];
  if (cluster.runs(peer)) cluster.kill(peer);
  cluster.lose_replica(peer, *lost_);
  watch_.note_loss(*lost_);
  start(peer);
  return lost_->shard;
}

void ShardHolders::begin(const Change& change) {
  change_ = change;
  poll();
}

void ShardHolders::poll() {
  if (lost_) {
    const engine::ShardPlace* const place = watch_.map().find(lost_->shard);
    if (place == nullptr || place->find(lost_->replica) == nullptr) {
      lost_.reset();
      world_.meet(Sometimes::replica_replaced);
    }
  }
  const auto leader = change_ ? world_.cluster().leader(1s) : std::nullopt;
  if (!leader) return;
  change_->is_committed = change_->is_committed || ask(*leader, change_->verb, change_->subject);
  if (!change_->is_committed) return;
  if (const auto joining = change_->joining; joining && !std::ranges::contains(peers_, *joining)) {
    if (!ask(*leader, MemberVerb::claim, joining)) return;
    peers_.push_back(*joining);
    return start(*joining);
  }
  const PeerId subject(change_->subject ? *change_->subject + 1 : 0);
  if (change_->removes() && watch_.map().names(subject)) return;
  const bool leads = std::ranges::contains(watch_.map().shards, subject, &engine::ShardPlace::leader);
  if (change_->verb == MemberVerb::drain && leads) return;
  if (has_desired_members(*leader)) finish();
}

/// As `Node::add_peer` and the others, but with a short timeout. Returns whether the change is committed.
bool ShardHolders::ask(std::size_t leader, MemberVerb verb, std::optional<std::size_t> peer) {
  const auto joining = change_->joining;
  const std::string address = joining ? SimRig::address(*joining) : std::string();
  const bool is_learner = joining && learners_.contains(*joining);
  const auto request = node::make_command(engine::ChangeMembers{.verb = verb,
                                                                .peer = PeerId(peer ? *peer + 1 : 0),
                                                                .address = address,
                                                                .votes = !is_learner,
                                                                .holds_shards = is_learner});
  detail::Access::state(world_.cluster().node(leader))->call(request, 2s);
  const Error& error = request->error;
  // An earlier attempt, whose answer was lost, may have removed the peer.
  if (error == errc::ok || (verb == MemberVerb::remove && error == errc::invalid_argument)) return true;
  if (!is_of_failover(error)) world_.violation("a membership change is refused: " + error.text());
  return false;
}

/// Whether both shards of the root have committed the desired members.
bool ShardHolders::has_desired_members(std::size_t leader) const {
  std::map<PeerId, bool> desired;
  for (const std::size_t peer : peers_) {
    if (!change_->removes() || change_->subject != peer)
      desired[PeerId(peer + 1)] = !learners_.contains(peer);
  }
  const auto board = local_node_of(world_.cluster(), leader)->root()->board();
  return std::ranges::all_of(std::array{catalog_shard, data_shard}, [&](ShardId shard) {
    std::map<PeerId, bool> actual;
    for (const port::Server& server : board->get(shard)->raft->committed_members)
      actual[server.id] = server.role == port::ServerRole::voter;
    return actual == desired;
  });
}

void ShardHolders::finish() {
  const Change change = *std::exchange(change_, std::nullopt);
  switch (change.verb) {
    case MemberVerb::add: return world_.meet(Sometimes::shard_holder_added);
    case MemberVerb::replace: return world_.meet(Sometimes::shard_holder_replaced);
    case MemberVerb::drain: change_ = Change{.verb = MemberVerb::resume, .subject = change.subject}; return;
    case MemberVerb::resume: return world_.meet(Sometimes::shard_holder_drained);
    default: world_.meet(Sometimes::shard_holder_removed);
  }
  world_.cluster().lose(*change.subject);
  std::erase(peers_, *change.subject);
  learners_.erase(*change.subject);
}

void ShardHolders::await_whole_shards() {
  testkit::SimScheduler& scheduler = world_.scheduler();
  for (const SteadyTime until = scheduler.now() + 60s; scheduler.now() < until; scheduler.run_for(100ms)) {
    poll();
    watch_.look();
    if (is_settled() && watch_.is_whole(peers(), factor())) return;
  }
  world_.violation("I16: the shards do not become whole: " + describe() + watch_.describe());
}

std::string ShardHolders::describe() const {
  std::string out = fmt::format("{} peers", peers_.size());
  if (lost_) out += fmt::format(", replica {} is lost", lost_->replica.value);
  if (!change_) return out;
  return out + fmt::format(", change {} of peer {} with new peer {} is {}committed",
                           static_cast<int>(change_->verb), change_->subject ? *change_->subject + 1 : 0,
                           change_->joining ? *change_->joining + 1 : 0, change_->is_committed ? "" : "not ");
}

}  // namespace peerq::test
