#include "node/cluster/raft_driver.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>
#include <variant>

namespace peerq::node {
namespace {

/// A follower that is far behind gets its records in pieces of this size.
constexpr std::size_t records_bytes_max = 1024 * 1024;
/// In a group with at least this many members, the answers to heartbeats are a notable part of the leader's
/// work, so learners get fewer heartbeats.
constexpr std::size_t large_group_min = 8;
constexpr unsigned learner_heartbeat_period = 3;
/// The replicas of a spread shard wait a while for the preferred leader to win the first election
/// (`waits_for_preferred`). This time is added to that wait, in case the preferred leader starts later than
/// the other replicas.
constexpr auto start_skew = std::chrono::seconds(1);

struct ReadRecords {
  std::vector<port::LogRecord> records;
  /// Set if a wanted record is in the log but cannot be read.
  Error corruption;
};

/// Reads the wanted records from the log, up to about `records_bytes_max`. Blocks on the disk.
ReadRecords read_wanted(port::Log& log, ShardId shard, const port::RecordsWanted& wanted) {
  ReadRecords out;
  std::size_t bytes = 0;
  const auto read =
      log.read(shard, wanted.first, wanted.last, [&](const port::LogRecord& record) -> Result<void> {
        if (bytes > records_bytes_max) return errc::cancelled;
        bytes += record.body.size();
        out.records.push_back(record);
        return {};
      });
  if (read.error() != errc::corrupt) return out;
  // Records that were trimmed meanwhile cannot be read either, but that is not corruption.
  if (const auto state = log.state(shard); state && state->first <= wanted.first)
    out.corruption = read.error();
  return out;
}

}  // namespace

RaftDriver::RaftDriver(ShardRunner& shard, PeerContacts& contacts, SnapshotLimits& snapshot_limits,
                       PeerOutbox* outbox, ReopenShard reopen)
    : members(shard.services.context, shard.view, contacts),
      heartbeat(shard.services.context.election_timeout),
      sender(shard, members, snapshot_limits),
      receiver(shard),
      health(shard, members),
      status(shard, contacts, health),
      reads(shard),
      idle(shard.services.context, shard.replica, heartbeat, reads),
      shard_(shard),
      replica_(shard.replica),
      context_(shard.services.context),
      outbox_(outbox),
      repair_(shard, receiver, std::move(reopen)) {
  learner_heartbeat_.slow_down(context_.now, learner_heartbeat_period);
}

void RaftDriver::receive(PeerFrame& frame) {
  PEERQ_ASSERT(shard_.services.strand.is_current());
  // Read the clock again, because this step may have spent a long time applying entries. The election timer
  // must not count that time as silence of the leader.
  const SteadyTime now = context_.clock->steady();
  if (frame.is_partial && replica_.takes_part()) {
    auto missing = contact_.on_partial_frame(frame.from, replica_.group->term(), now, heartbeat.interval());
    if (missing) receive_raft(std::move(*missing), now);
  }
  if (context_.life.abandoned || context_.life.has_left) return;
  for (unsigned i = 0; i < frame.other_reports; ++i) contact_.on_report(frame.from);
  for (auto& message : frame.messages) dispatch(frame.from, message, now);
}

/// A request that needs the leader wakes an idle spread shard. The periodic status query (`ReadShard`)
/// is an exception, because it would keep the shard from ever becoming idle. That query wakes the replica
/// only if the replica knows no leader.
void RaftDriver::note_request(const Request& request) {
  const bool needs_leader = request.scope != Scope::node && !request.stale_ok;
  if (!context_.is_spread() || !needs_leader) return;
  const bool knows_leader = replica_.takes_part() && replica_.group->leader() != PeerId();
  if (!knows_leader || !asks<ReadShard>(request)) idle.wake();
}

void RaftDriver::dispatch(PeerId from, port::PeerEnvelope& message, SteadyTime now) {
  const auto* report = std::get_if<port::StatusReport>(&message.what);
  if (report != nullptr && report->problem != port::PeerProblem::none) idle.wake();
  if (replica_.is_stopped()) {
    if (report != nullptr) status.on_report_while_stopped(from, *report);
    return repair_.on_message(from, message);
  }
  if (report != nullptr) {
    contact_.on_report(from);
    if (from == replica_.group->leader() && context_.is_spread()) idle.set_idle(report->is_idle);
    // On the leader: keep the shard awake if the reporting follower is connected to a member that the leader
    // cannot reach. That member gets no heartbeats, so it keeps requesting votes. Each vote request wakes the
    // follower, which then returns to the short election timeout. If the leader were idle, the follower would
    // time out between the leader's rare heartbeats.
    if (replica_.group->leading() && health.links.reaches_more(from, *report)) idle.wake();
    return status.on_report(from, *report);
  }
  if (auto* chunk = std::get_if<port::SnapshotChunk>(&message.what)) return receiver.on_chunk(from, *chunk);
  if (const auto* offer = std::get_if<port::SnapshotOffer>(&message.what))
    return receiver.on_offer(from, *offer);
  if (const auto* wanted = std::get_if<port::SnapshotRequest>(&message.what))
    return sender.on_wanted(from, *wanted);

  auto& raft = std::get<port::PeerMessage>(message.what);
  if (auto* append = std::get_if<port::AppendEntries>(&raft.body)) {
    if (is_overloaded()) append->records.clear();
    if (raft.term >= replica_.group->term()) {
      contact_.on_append(from, raft.term, now);
      elections_.note_leader(from, raft.term);
    }
  }
  if (const auto* vote = std::get_if<port::RequestVote>(&raft.body)) {
    idle.wake();
    if (vote->is_trial && waits_for_preferred(from)) return;
  }
  // Ignore a leadership transfer if this peer must not campaign. The leader can choose such a target if its
  // information about this peer is out of date.
  if (std::holds_alternative<port::TimeoutNow>(raft.body) && !may_campaign()) return;
  raft.peer = from;
  receive_raft(std::move(raft), now);
}

void RaftDriver::receive_raft(port::PeerMessage&& message, SteadyTime now) {
  const PeerId from = message.peer;
  const auto received =
      replica_.drive([&](auto& update) { return replica_.group->receive(now, std::move(message), update); });
  if (received) return;
  context_.observer->log(LogLevel::error, replica_.name + " shard: rejected a message from " +
                                              context_.name_of_member(from) + ": " + received.error().text());
}

/// Whether this follower has too many unapplied entries because it cannot write or apply them fast enough. It
/// then drops the entries of an AppendEntries, and treats the rest as a heartbeat. The leader resends the
/// entries later.
///
/// If the unapplied entries are all durable and merely uncommitted, the follower is not overloaded. It must
/// keep accepting entries, because a new leader commits old entries only by committing a new one.
bool RaftDriver::is_overloaded() const {
  if (!replica_.has_too_much_unapplied()) return false;
  return shard_.services.writer.has_writes_of(replica_.id) || replica_.log.first() <= replica_.committed;
}

/// A peer cannot serve requests if one of its shards has stopped, or if it votes in only one of the main
/// store's two shards. Such a peer does not campaign, unless no other peer has been elected for a long time.
/// The exception is needed because this peer may be the only one with the newest entries. If it wins, it
/// transfers leadership as soon as another peer has those entries.
bool RaftDriver::may_campaign() {
  shard_.view.update_raft();
  return (shard_.view.can_lead() && members.votes_on_all(context_.self)) ||
         members.is_leaderless(replica_.id);
}

/// Whether to ignore the candidate's pre-vote, so that a spread shard's preferred leader (named in the shard
/// map) can win the first election. Any other winner would soon transfer leadership to the preferred leader,
/// and each peer that forwards requests to the shard would have to connect first to one leader and then to
/// the other. The preferred leader has this advantage only for a short time.
bool RaftDriver::waits_for_preferred(PeerId candidate) {
  if (has_had_leader_ || !context_.is_spread()) return false;
  const engine::ShardPlace* const place = shard_.view.place();
  const engine::ReplicaPlace* const preferred = place != nullptr ? place->on(place->leader) : nullptr;
  if (preferred == nullptr || preferred->is_lost || preferred->id.value == candidate.value) return false;
  return context_.now < replica_.raft.led_at + 2 * context_.election_timeout + start_skew;
}

/// A leader runs a step at least once per heartbeat. A much longer gap between steps means that this process
/// was paused, and the other peers may have elected a new leader meanwhile.
void RaftDriver::note_step(SteadyTime previous) {
  if (context_.now - previous >= context_.election_timeout / 2) reads.raise();
}

/// Whether this leader may let the shard become idle. A follower that is down does not prevent this, because
/// it needs no heartbeats. When that follower returns, its vote request wakes the other replicas.
bool RaftDriver::has_nothing_to_do() const {
  const port::Consensus& group = *replica_.group;
  if (!idle.may_idle() || !replica_.serves || !shard_.idle() || !group.takes_entries()) return false;
  return std::ranges::all_of(group.members(), [&](const port::Server& server) {
    return server.id == context_.self || group.match(server.id) == group.last() ||
           !members.is_heard(server.id);
  });
}

void RaftDriver::send_heartbeats() {
  port::Consensus& group = *replica_.group;
  const std::vector<PeerId> skipped = take_skipped_learners();
  replica_.drive([&](port::ReplicatorUpdate& update) { group.send_heartbeats(context_.now, update); });
  if (!group.leading()) return;
  if (has_nothing_to_do()) idle.set_idle(true);
  status.send_reports(reads.round());
  for (const PeerId learner : skipped) context_.outgoing.erase(learner);
}

/// Returns the learners that do not get this heartbeat. In a large group, a learner that has the whole log
/// gets only every third heartbeat. That is safe, because a learner never campaigns, and it still answers
/// twice in an election timeout.
std::vector<PeerId> RaftDriver::take_skipped_learners() {
  std::vector<PeerId> out;
  const bool is_for_all = learner_heartbeat_.take_due(context_.now);
  const port::Consensus& group = *replica_.group;
  const auto servers = is_for_all ? std::vector<port::Server>() : group.members();
  if (servers.size() < large_group_min) return out;
  for (const port::Server& server : servers) {
    if (!is_voter(server) && group.match(server.id) == group.last() && !context_.outgoing.contains(server.id))
      out.push_back(server.id);
  }
  return out;
}

bool RaftDriver::poll() {
  if (!replica_.takes_part() || context_.life.is_closing() || replica_.group->leader() == PeerId())
    idle.wake();
  const bool begins_round = reads.poll();
  const bool is_due = heartbeat.take_due(context_.now) || begins_round;
  if (replica_.takes_part()) {
    port::Consensus& group = *replica_.group;
    replica_.drive([&](port::ReplicatorUpdate& update) {
      if (group.wake_at() <= context_.now) group.wake(context_.now, update);
    });
    if (group.leading() && is_due) send_heartbeats();
    status.poll_catch_up();
    if (group.leading()) elections_.note_leader(context_.self, group.term());
    has_had_leader_ = has_had_leader_ || group.leader() != PeerId();
  }
  // Keep the published status up to date while closing, because `Shutdown` uses that status to choose the
  // next leader.
  if (context_.life.is_closing()) replica_.raft.has_news = true;
  sender.poll();
  trimmer_.poll();
  const bool is_replaced = repair_.poll();
  if (is_replaced) sender.reset();
  replica_.raft.repair.is_receiving = receiver.is_receiving();
  return is_replaced;
}

void RaftDriver::flush() {
  for (const auto& wanted : std::exchange(replica_.raft.records_wanted, {})) {
    if (replica_.takes_part()) read_records(wanted);
  }
  if (context_.outgoing.empty()) return;
  for (auto& [peer, messages] : context_.outgoing) filter_votes(messages);
  PeerMessages outgoing = std::exchange(context_.outgoing, {});
  if (outbox_ != nullptr) return outbox_->send(shard_.services.strand, std::move(outgoing));
  for (auto& [member, messages] : outgoing) {
    if (!messages.empty()) context_.network->send(member, std::move(messages));
  }
}

/// Drops this peer's vote requests if it must not campaign. Also adds a status report to each granted vote.
/// The report carries this peer's wall clock, so the winner knows the clocks of a majority before it
/// timestamps its first entry.
void RaftDriver::filter_votes(std::vector<port::PeerEnvelope>& messages) {
  for (auto at = messages.begin(); at != messages.end();) {
    const auto* raft = std::get_if<port::PeerMessage>(&at->what);
    const auto* vote = raft != nullptr ? std::get_if<port::VoteResult>(&raft->body) : nullptr;
    if (raft != nullptr && std::holds_alternative<port::RequestVote>(raft->body) && !may_campaign()) {
      at = messages.erase(at);
    } else if (vote != nullptr && vote->granted && !vote->is_trial) {
      at = messages.insert(at + 1, {replica_.id, status.own_report()});
    } else {
      ++at;
    }
  }
}

/// Reads the records that a follower needs, on the helper lane. A leader truncates nothing during its term,
/// so a requested record that is neither trimmed nor readable is corrupt. The leader then stops its shard,
/// because the follower could never catch up from this leader.
void RaftDriver::read_records(const port::RecordsWanted& wanted) {
  shard_.services.strand.offload(
      port::Lane::helper,
      [log = &context_.store->log(), id = replica_.id, wanted] { return read_wanted(*log, id, wanted); },
      [this, wanted](ReadRecords read) {
        if (!replica_.takes_part()) return;
        port::Consensus& group = *replica_.group;
        const bool still_leads = group.leading() && group.term() == wanted.term;
        if (still_leads && read.corruption != errc::ok) return shard_.stop(std::move(read.corruption));
        replica_.drive(
            [&](auto& update) { group.provide(context_.now, wanted, std::move(read.records), update); });
      });
}

SteadyTime RaftDriver::next_deadline() const {
  SteadyTime at = context_.life.is_running() ? sender.next_deadline() : SteadyTime::never();
  at = std::min(at, reads.next_deadline());
  // If an incoming snapshot has failed on a full disk, the shard's status reports a lack of space until
  // `lacks_space_until`. Run a step at that time, to publish the changed status to the other shards.
  if (const SteadyTime until = replica_.raft.repair.lacks_space_until; until > context_.now)
    at = std::min(at, until);
  if (!replica_.takes_part()) return at;
  return std::min({at, replica_.group->wake_at(), replica_.group->leading() ? heartbeat.next_at() : at});
}

void RaftDriver::shut_down() {
  sender.reset();
  receiver.reset();
}

}  // namespace peerq::node
