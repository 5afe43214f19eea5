#include "cluster/leader_placement.hpp"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

namespace peerq::node {
namespace {

constexpr auto transfer_pause = std::chrono::seconds(1);
/// After this many election timeouts without a leader, even a peer that cannot serve campaigns.
constexpr int leaderless_timeouts = 5;

}  // namespace

/// A peer that has lost a shard, or votes on only one, campaigns only if nobody else is elected: it may have
/// the newest entries. It transfers leadership as soon as another peer has them.
bool LeaderPlacement::may_campaign(const Replica& replica) const {
  return (shards_.can_lead() && members_.votes_on_all(context_.self)) || is_leaderless(replica);
}

bool LeaderPlacement::is_leaderless(const Replica& replica) const {
  return replica.group->leader() == PeerId(0) &&
         context_.now - replica.raft.led_at >= leaderless_timeouts * context_.election_timeout;
}

bool LeaderPlacement::may_lead(const Replica& replica, PeerId peer) const {
  const auto* report = reports_.recent(replica.id, peer);
  return report != nullptr && report->status.may_lead;
}

/// Whether the peer has what this leader had a moment ago.
bool LeaderPlacement::can_take_over(const Replica& replica, PeerId peer) const {
  return may_lead(replica, peer) && replica.group->match(peer) >= replica.raft.digest_check.index;
}

PeerId LeaderPlacement::find_target(Candidates candidates) const {
  const Replica& replica = shards_.data().is_raft_leader() ? shards_.data() : shards_.catalog();
  std::tuple<bool, bool, bool, LogIndex, PeerId> best;
  for (const port::Server& server : replica.group->members()) {
    if (!is_voter(server) || !may_lead(replica, server.id)) continue;
    const bool is_desired = !members_.is_drained(server.id) && members_.votes_on_all(server.id) &&
                            members_.stage_of(server) != port::PeerStage::leaving;
    const bool has_space = !reports_.last(replica.id, server.id)->status.is_full;
    if ((candidates == Candidates::with_space && !has_space) ||
        (candidates != Candidates::any && !is_desired))
      continue;
    best = std::max(best, {can_take_over(replica, server.id), is_desired, has_space,
                           replica.group->match(server.id), server.id});
  }
  return std::get<PeerId>(best);
}

void LeaderPlacement::transfer_to(PeerId target) {
  if (target == PeerId(0) || target == context_.self) return;
  const auto is_led = [](const Replica& replica) {
    return replica.takes_part() && replica.group->takes_entries();
  };
  for (const ShardRunner& shard : shards_.replicated()) {
    if (is_led(shard.replica) && !can_take_over(shard.replica, target)) return;
  }
  for (ShardRunner& shard : shards_.replicated()) {
    Replica& replica = shard.replica;
    // If it fails, the next heartbeat tries again.
    if (is_led(replica))
      (void)replica.drive(
          [&](auto& update) { return replica.group->transfer(context_.now, target, update); });
  }
}

void LeaderPlacement::leave_if_stopped() {
  const Replica& running = shards_.catalog().is_stopped() ? shards_.data() : shards_.catalog();
  if (running.takes_part() && running.group->takes_entries()) transfer_to(find_target(Candidates::any));
}

/// The leader of the data gives it to the leader of the catalog. That one gives the catalog away instead if
/// it lacks much of the data, which can take long to arrive. So does one that does not vote on the data or
/// hears of no leader for it: it may not know the leader, and any other peer is closer.
void LeaderPlacement::align() {
  const bool has_data = shards_.data().group->leading();
  const Replica& own = has_data ? shards_.data() : shards_.catalog();
  const Replica& other = has_data ? shards_.catalog() : shards_.data();
  const bool lacks_data = !has_data && other.group->last() < other.raft.digest_check.index;
  const bool is_apart = !has_data && (!votes_on(other, context_.self) || is_leaderless(other));
  if (context_.now < align_at_ || !(has_data || lacks_data || is_apart)) return;
  PeerId target = other.group->leader();
  if (is_apart && !can_take_over(own, target)) target = find_target(Candidates::any);
  if (!can_take_over(own, target)) return;
  align_at_ = context_.now + transfer_pause;
  transfer_to(target);
}

/// A full leader would stop the whole cluster. It chooses only a peer with space, or two full ones would
/// alternate.
void LeaderPlacement::leave_if_unfit() {
  const bool is_drained = members_.is_drained(context_.self);
  if (context_.now < leave_at_ || !(is_drained || storage_.is_full_or_stalled())) return;
  leave_at_ = context_.now + transfer_pause;
  transfer_to(find_target(is_drained ? Candidates::desired : Candidates::with_space));
}

Error LeaderPlacement::check_target(PeerId target) const {
  const std::string name = "peer " + std::to_string(target.value);
  if (!members_.votes_on_all(target))
    return {errc::invalid_argument, name + " cannot lead: it is not a voter of every shard"};
  if (members_.is_drained(target)) return {errc::invalid_argument, name + " cannot lead while it is drained"};
  if (!members_.has_lost_shard(target)) return {};
  return {errc::invalid_argument, name + " has lost a shard and cannot lead until the shard is rebuilt"};
}

void LeaderPlacement::request_transfer(const RequestPointer& request, PeerId target) {
  if (context_.results.refuse(request, check_target(target))) return;
  // It may be about to come back, but membership changes wait meanwhile.
  if (!reports_.is_heard(target))
    request->deadline = std::min(request->deadline, context_.now + member_patience);
  transfers_.push_back({request, target});
  transfer_to(target);
}

bool LeaderPlacement::retry_transfer() {
  if (!transfers_.empty()) transfer_to(transfers_.front().target);
  return !transfers_.empty();
}

void LeaderPlacement::poll_transfers() {
  std::erase_if(transfers_, [this](const Transfer& transfer) {
    const auto& [request, target] = transfer;
    if (shards_.catalog().group->leader() == target && shards_.data().group->leader() == target) {
      context_.results.finish(request);
    } else if (request->cancelled) {
      context_.results.finish(request, errc::cancelled);
    } else if (request->deadline <= context_.now) {
      const char* const why =
          reports_.is_heard(target) ? " did not become the leader in time; check its lag" : " is unreachable";
      context_.results.finish(request, Error(errc::timeout, "peer " + std::to_string(target.value) + why));
    } else {
      context_.note_deadline(request->deadline);
      return false;
    }
    return true;
  });
}

void LeaderPlacement::end_transfers() {
  for (const auto& transfer : std::exchange(transfers_, {}))
    context_.results.finish(transfer.request, errc::closed);
}

bool LeaderPlacement::resign() {
  if (context_.has_left) return true;
  // All shards are transferred at once, or they could go to different peers.
  for (const ShardRunner& shard : shards_.replicated()) {
    if (shard.replica.is_raft_leader() && !shard.idle()) return false;
  }
  bool awaits_successor = false;
  for (ShardRunner& shard : shards_.replicated()) {
    Replica& replica = shard.replica;
    if (!replica.is_raft_leader()) continue;
    const auto transfer = [&](auto& update) {
      return replica.group->transfer(context_.now, find_target(Candidates::any), update);
    };
    if (!replica.group->takes_entries() || replica.drive(transfer)) awaits_successor = true;
  }
  if (awaits_successor) resign_by_ = std::min(resign_by_, context_.now + context_.election_timeout);
  context_.has_left = !awaits_successor || context_.now >= resign_by_;
  return context_.has_left;
}

}  // namespace peerq::node
