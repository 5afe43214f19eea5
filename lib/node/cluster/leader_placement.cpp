#include "node/cluster/leader_placement.hpp"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "node/cluster/disk_room.hpp"
#include "node/cluster/link_monitor.hpp"

namespace peerq::node {
namespace {

constexpr auto transfer_pause = std::chrono::seconds(1);
/// How long a leader that has run short of space waits for up-to-date reports from its followers. Followers
/// measure their free space after each write. They also measure it when a heartbeat tells them that the
/// leader's disk is low.
constexpr auto room_report_wait = std::chrono::milliseconds(200);
/// How long another peer must be better connected before the leader transfers leadership to it. A brief
/// advantage means nothing: when a member dies or starts, the peers may notice the change about 1 s apart.
constexpr auto cut_link_patience = std::chrono::seconds(2);

}  // namespace

bool LeaderPlacement::may_lead(ShardId shard, PeerId peer) const {
  const PeerReport* const report = members_.recent_report(shard, peer);
  return report != nullptr && report->status.may_lead;
}

/// Whether the peer may lead, and has stored all entries that this leader had applied a moment ago.
bool LeaderPlacement::can_take_over(ShardId shard, PeerId peer) const {
  return may_lead(shard, peer) && view_.raft(shard).match_of(peer) >= view_.raft(shard).compared_at;
}

/// Whether the peer's disk is free of the problem that this leader's disk has. If the problem is slowness,
/// the leader compares its own fastest recent commits with the other peers' slowest commits. This cautious
/// comparison avoids a useless transfer if all disks have slowed down and the leader is merely the first to
/// notice.
bool LeaderPlacement::is_better_off(PeerId peer, const port::StatusReport& other) const {
  const StorageMonitor& storage = catalog_.services.storage;
  // A recent report does not prove that the peer runs, so check the connection. In an idle shard, the report
  // of a dead peer counts as recent for a long time.
  if (other.is_full || !is_connected(peer)) return false;
  if (!storage.accepts_sends()) return true;
  const port::DiskReport own = storage.report(context_.now);
  if (storage.is_stalled(context_.now)) return is_faster(peer, other, Milliseconds(own.write_ms));
  if (!other.disk || is_short_of_room(*other.disk, own)) return false;
  if (own.is_low && has_much_more_room(*other.disk, own)) return true;
  if (is_running_out_of_room(own, *other.disk) && !other.disk->is_slow && !has_fewer_links(peer, other))
    return true;
  const Milliseconds best_write = context_.disk_health->condition(context_.now).best_write;
  return best_write >= slow_write_min && is_faster(peer, other, best_write);
}

/// Whether the peer would commit much faster as the leader. That requires a majority of fast voters that does
/// not include the current leader. Otherwise the new leader's commits would still wait for the current
/// leader's slow disk. Even the election would wait for that disk, because a voter must store its vote.
bool LeaderPlacement::is_faster(PeerId peer, const port::StatusReport& other, Milliseconds own_write) const {
  const auto is_fast = [own_write](const port::StatusReport& report) {
    return !report.is_full &&
           (!report.disk || disk_advantage_min * Milliseconds(report.disk->write_ms) <= own_write);
  };
  const auto is_fast_voter = [&](const port::Server& server) {
    const PeerReport* const report = members_.recent_report(data_shard, server.id);
    return is_voter(server) && is_connected(server.id) && report != nullptr && report->status.may_lead &&
           is_fast(report->status);
  };
  const auto& servers = view_.raft(data_shard).members;
  return is_fast(other) && !has_fewer_links(peer, other) &&
         2 * std::ranges::count_if(servers, is_fast_voter) > std::ranges::count_if(servers, is_voter);
}

/// This test is more sensitive to a difference between two disks than `is_better_off` is. So if a peer has
/// given up leadership because of its disk, the new leader finds that disk worse than its own, and does not
/// transfer leadership straight back.
bool LeaderPlacement::is_worse_off(const port::StatusReport& other) const {
  if (other.is_full || !other.disk) return other.is_full;
  const port::DiskReport own = catalog_.services.storage.report(context_.now);
  const bool is_as_slow = own.is_slow && other.disk->write_ms < 2 * own.write_ms;
  return is_short_of_room(*other.disk, own) || (other.disk->is_slow && !is_as_slow);
}

bool LeaderPlacement::is_connected(PeerId member) const {
  return member == context_.self || context_.network->unsent_bytes(member).has_value();
}

/// Whether the member is both silent and disconnected. Silence alone is no reason for a transfer: a member
/// that is connected but silent is hanging, and another leader would not hear from it either.
bool LeaderPlacement::misses(PeerId member) const {
  return !members_.is_heard(member) && !is_connected(member);
}

bool LeaderPlacement::has_fewer_links(PeerId peer, const port::StatusReport& other) const {
  const auto* const unconnected = unconnected_in(other, peer);
  return unconnected != nullptr &&
         std::ranges::any_of(*unconnected, [this](PeerId id) { return is_connected(id); });
}

/// Whether the peer reaches all members that this leader reaches, and at least one more. Each transfer for
/// this reason increases the number of members that the leader reaches, so leadership cannot move back.
bool LeaderPlacement::is_better_connected(PeerId peer, const port::StatusReport& other) const {
  const auto* const unconnected = unconnected_in(other, peer);
  if (unconnected == nullptr || other.is_full ||
      is_short_of_room(*other.disk, catalog_.services.storage.report(context_.now)))
    return false;
  const auto is_gained = [&](const port::Server& member) {
    return misses(member.id) && !std::ranges::contains(*unconnected, member.id);
  };
  return !has_fewer_links(peer, other) && std::ranges::any_of(view_.raft(data_shard).members, is_gained);
}

PeerId LeaderPlacement::find_target(Candidates candidates) const {
  const ShardId shard = view_.role(data_shard).is_raft_leader ? data_shard : catalog_shard;
  const RaftStatus& raft = view_.raft(shard);
  // Two voters that are both about to become standbys would pass the leadership back and forth for ever.
  const auto keeps_vote = [&members = members_.desired()](PeerId peer) {
    if (members.empty()) return true;
    const std::vector<port::Server> desired = desired_servers(members);
    const port::Server* const wanted = find_server(desired, peer);
    return wanted != nullptr && is_voter(*wanted);
  };
  std::tuple<bool, bool, bool, bool, LogIndex, PeerId> best;
  for (const port::Server& server : raft.members) {
    if (!is_voter(server) || !may_lead(shard, server.id)) continue;
    const bool is_desired =
        !members_.is_drained(server.id) && members_.votes_on_all(server.id) && keeps_vote(server.id);
    const port::StatusReport& report = raft.peers.report_of(server.id)->status;
    if ((candidates == Candidates::better_off && !is_better_off(server.id, report)) ||
        (candidates == Candidates::better_connected && !is_better_connected(server.id, report)) ||
        (candidates != Candidates::any && !is_desired))
      continue;
    best = std::max(best, {can_take_over(shard, server.id), is_desired, !report.is_full,
                           !is_worse_off(report), raft.match_of(server.id), server.id});
  }
  return std::get<PeerId>(best);
}

void LeaderPlacement::transfer_to(PeerId target) {
  if (target == PeerId(0) || target == context_.self) return;
  for (const ShardId shard : view_.led_together()) {
    if (view_.raft(shard).takes_entries && !can_take_over(shard, target)) return;
  }
  for (const ShardId shard : view_.led_together()) {
    // If the transfer fails, it is tried again with the next heartbeat.
    if (view_.raft(shard).takes_entries)
      catalog_.tell(shard, [target](ShardRunner& led) { led.replica.transfer_leadership(target); });
  }
}

void LeaderPlacement::leave_if_stopped() {
  const ShardId running = view_.is_stopped(catalog_shard) ? data_shard : catalog_shard;
  if (view_.raft(running).takes_entries) transfer_to(find_target(Candidates::any));
}

/// Normally the data shard's leader transfers the data shard to the catalog's leader. In two cases, the
/// catalog's leader gives up the catalog instead:
/// - If it lacks much of the data shard's log, it transfers the catalog to the data shard's leader. It would
///   need a long time to catch up before it could lead the data shard itself.
/// - If it is not a voter of the data shard, or has known no leader of that shard for a long time, it
///   transfers the catalog to the data shard's leader if possible, and otherwise to any other voter.
void LeaderPlacement::align() {
  const bool has_data = view_.role(data_shard).is_raft_leader;
  const ShardId own = has_data ? data_shard : catalog_shard;
  const ShardId other = has_data ? catalog_shard : data_shard;
  const bool lacks_data = !has_data && view_.raft(other).last < view_.raft(other).compared_at;
  const bool is_apart =
      !has_data && (!members_.votes_on(other, context_.self) || members_.is_leaderless(other));
  if (context_.now < align_at_ || !(has_data || lacks_data || is_apart)) return;
  PeerId target = view_.role(other).leader;
  if (is_apart && !can_take_over(own, target)) target = find_target(Candidates::any);
  if (!can_take_over(own, target)) return;
  align_at_ = context_.now + transfer_pause;
  transfer_to(target);
}

/// Whether this leader should transfer leadership because its disk is nearly full, although it still accepts
/// sends. When another program has filled the disk, the leader can keep going for a long time on the space
/// that it has preallocated. If it stayed, it would suddenly refuse sends when that space ran out, although
/// the other peers have room.
bool LeaderPlacement::should_leave_before_full() const {
  const StorageMonitor& storage = catalog_.services.storage;
  return storage.accepts_sends() && (storage.send_room() >> 20) < scarce_room_mib &&
         find_target(Candidates::better_off) != PeerId();
}

/// A full or slow disk on the leader holds up the whole shard. The leader transfers leadership only to a peer
/// whose disk is better, because two peers with the same problem would otherwise pass leadership back and
/// forth.
void LeaderPlacement::leave_if_unfit() {
  if (!context_.is_spread()) leave_if_cut_off();
  if (context_.now < leave_at_) return;
  const bool is_drained = members_.is_drained(context_.self);
  const DiskCondition disk = context_.disk_health->condition(context_.now);
  const bool is_nearly_full = should_leave_before_full();
  const bool lacks_room = disk.is_low || is_nearly_full;
  if (std::exchange(lacked_room_, lacks_room) != lacks_room && lacks_room) {
    leave_at_ = context_.now + room_report_wait;
    return;
  }
  if (!is_drained && !disk.is_slow && !lacks_room &&
      !catalog_.services.storage.is_full_or_stalled(context_.now))
    return;
  // Log the transfer only if a nearly full disk is the reason. The cluster status shows the other reasons.
  if (is_nearly_full && !context_.is_spread())
    context_.observer->log(LogLevel::warning,
                           "this peer gives up leadership because its disk is nearly full");
  leave_at_ = context_.now + transfer_pause;
  transfer_to(find_target(is_drained ? Candidates::desired : Candidates::better_off));
}

/// If this leader cannot reach a member, transfers leadership to a peer that can. A member that is cut off
/// from the main store's leader has a stale catalog, and cannot forward requests. Spread shards need no such
/// transfer, because their requests can be relayed to the leader through another peer.
void LeaderPlacement::leave_if_cut_off() {
  const bool misses_any = std::ranges::any_of(
      view_.raft(data_shard).members, [this](const port::Server& member) { return misses(member.id); });
  const PeerId target = misses_any ? find_target(Candidates::better_connected) : PeerId();
  cut_off_since_ = target != PeerId() ? std::min(cut_off_since_, context_.now) : SteadyTime::never();
  if (target == PeerId() || context_.now - cut_off_since_ < cut_link_patience) return;
  cut_off_since_ = SteadyTime::never();
  leave_at_ = context_.now + transfer_pause;
  transfer_to(target);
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
  // A silent target may be about to come back. Wait only briefly for it, because a pending transfer holds up
  // membership changes.
  if (!members_.is_heard(target))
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
    if (view_.role(catalog_shard).leader == target && view_.role(data_shard).leader == target) {
      context_.results.finish(request);
    } else if (request->cancelled) {
      context_.results.finish(request, errc::cancelled);
    } else if (request->deadline <= context_.now) {
      const char* const why =
          members_.is_heard(target) ? " did not become the leader in time; check its lag" : " is unreachable";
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

}  // namespace peerq::node
