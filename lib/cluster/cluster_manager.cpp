#include "cluster/cluster_manager.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>

namespace peerq::node {
namespace {

/// Heartbeats per election timeout, up to a maximum interval: followers learn from them what is committed.
constexpr int heartbeats_per_timeout = 6;
constexpr auto heartbeat_interval_max = std::chrono::milliseconds(500);
/// A follower that is far behind gets its records in pieces of this size.
constexpr std::size_t records_bytes_max = 1024 * 1024;

struct ReadRecords {
  std::vector<port::LogRecord> records;
  /// Set if a wanted record is in the log but cannot be read.
  Error corruption;
};

/// Blocks on the disk.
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
  // Records that were trimmed meanwhile cannot be read either.
  if (const auto state = log.state(shard); state && state->first <= wanted.first)
    out.corruption = read.error();
  return out;
}

}  // namespace

ClusterManager::ClusterManager(const ShardServices& services, ShardSet& shards, AccessControl& access,
                               ReopenShard reopen)
    : services_(services),
      shards_(shards),
      access_(access),
      reports_(services.context),
      members_(services.context, shards, reports_),
      leadership_(services, shards, reports_, members_),
      reconciler_(services.context, shards, reports_, members_, leadership_),
      sender_(services, shards, reports_),
      receiver_(services, shards),
      repair_(services, shards, receiver_, std::move(reopen)),
      health_(services, shards, reports_, members_, sender_, receiver_),
      status_(services, shards, reports_, health_),
      contacts_(shards.size()) {}

void ClusterManager::start() {
  members_.connect();
  for (ShardRunner& shard : shards_.replicated()) shard.replica.start_group();
  members_.reload();
  access_.set_freshness(status_.freshness());
}

void ClusterManager::admit(const std::shared_ptr<CommandRequest>& request) {
  Results& results = services_.context.results;
  if (shards_[catalog_shard].has_stopped()) return results.finish(request, shards_.catalog().stopped);
  if (results.refuse(request, access_.check_administrator(*request, "inspect or change the cluster"))) return;
  if (services_.context.is_clustered()) return reconciler_.admit(request);
  results.finish(request,
                 Error(errc::not_supported,
                       "this node is not part of a cluster; open it with NodeOptions::cluster to add peers"));
}

port::ClusterView ClusterManager::view() const {
  return services_.context.is_clustered() ? health_.view() : port::ClusterView();
}

std::chrono::nanoseconds ClusterManager::heartbeat_interval() const {
  return std::min(services_.context.election_timeout / heartbeats_per_timeout, heartbeat_interval_max);
}

void ClusterManager::receive(PeerId from, std::vector<port::PeerWord>& messages) {
  const Context& context = services_.context;
  reports_.note_heard(from, context.now);
  // This step may have spent a long time applying entries. An election timer must not count that as silence.
  const SteadyTime now = context.clock->steady();
  for (ShardRunner& shard : shards_.replicated()) {
    Replica& replica = shard.replica;
    if (!messages.empty() || !replica.takes_part()) continue;
    auto heartbeat =
        contacts_[replica.id.value].on_partial_frame(from, replica.group->term(), now, heartbeat_interval());
    if (heartbeat) receive_raft(replica, std::move(*heartbeat), now);
  }
  if (context.abandoned || context.has_left) return;
  for (auto& message : messages) {
    if (message.shard.value < shards_.size() && shards_[message.shard].replica.group != nullptr)
      dispatch(shards_[message.shard], from, message, now);
  }
}

void ClusterManager::dispatch(ShardRunner& shard, PeerId from, port::PeerWord& message, SteadyTime now) {
  Replica& replica = shard.replica;
  const auto* report = std::get_if<port::Standing>(&message.what);
  if (replica.is_stopped()) {
    if (report != nullptr) status_.on_report_while_stopped(replica, from, *report);
    return repair_.on_message(replica, from, message);
  }
  if (report != nullptr) {
    for (LeaderContact& contact : contacts_) contact.on_report(from);
    return status_.on_report(shard, from, *report);
  }
  if (auto* chunk = std::get_if<port::StateChunk>(&message.what))
    return receiver_.on_chunk(replica, from, *chunk);
  if (const auto* offer = std::get_if<port::StateOffer>(&message.what))
    return receiver_.on_offer(replica, from, *offer);
  if (const auto* wanted = std::get_if<port::StateWanted>(&message.what))
    return sender_.on_wanted(shard, from, *wanted);

  auto& raft = std::get<port::PeerMessage>(message.what);
  if (auto* append = std::get_if<port::AppendEntries>(&raft.body)) {
    if (is_overloaded(replica)) append->records.clear();
    if (raft.term >= replica.group->term()) contacts_[replica.id.value].on_append(from, raft.term, now);
  }
  // The leader did not know that this peer cannot serve.
  if (std::holds_alternative<port::TakeOver>(raft.body) && !leadership_.may_campaign(replica)) return;
  raft.peer = from;
  receive_raft(replica, std::move(raft), now);
}

void ClusterManager::receive_raft(Replica& replica, port::PeerMessage&& message, SteadyTime now) {
  const PeerId from = message.peer;
  const auto received =
      replica.drive([&](auto& update) { return replica.group->receive(now, std::move(message), update); });
  if (received) return;
  services_.context.observer->log(LogLevel::error, replica.name + " shard: rejected a message from peer " +
                                                       std::to_string(from.value) + ": " +
                                                       received.error().text());
}

/// A follower whose disk does not keep up drops new entries and takes the message as a heartbeat; the leader
/// sends them again later. It must accept them if its own entries only wait to be committed.
bool ClusterManager::is_overloaded(const Replica& replica) const {
  if (replica.log.bytes() <= limits::unapplied_shard_bytes_max) return false;
  return services_.writer.has_work() || !services_.writer.idle() ||
         replica.log.entries().front().index <= replica.committed;
}

/// A leader has a step with each heartbeat. After a longer pause the others may have elected another one, so
/// reads wait for an entry, which commits only if this peer still leads.
void ClusterManager::note_step(SteadyTime previous) {
  if (services_.context.now - previous < services_.context.election_timeout / 2) return;
  for (ShardRunner& shard : shards_.replicated())
    shard.replica.raft.read_barrier = next(shard.replica.group->last());
}

void ClusterManager::poll() {
  const SteadyTime now = services_.context.now;
  leadership_.poll_transfers();
  const bool is_due = now >= std::exchange(heartbeat_at_, SteadyTime::never());
  for (ShardRunner& shard : shards_.replicated()) {
    if (!shard.replica.takes_part()) continue;
    port::Consensus& group = *shard.replica.group;
    shard.replica.drive([&](port::ReplicatorUpdate& update) {
      if (group.wake_at() <= now) group.wake(now, update);
      if (group.leading() && is_due) group.beat(now, update);
    });
    if (group.leading() && is_due) status_.send_reports(shard);
  }
  if (is_due && !shards_.can_lead()) {
    leadership_.leave_if_stopped();
  } else if (is_due) {
    leadership_.align();
    if (shards_.serves_both() && !services_.context.is_closing()) reconciler_.poll();
  }
  sender_.begin_poll();
  repair_.poll_quarantine();
}

bool ClusterManager::poll_snapshots(ShardRunner& shard) {
  sender_.poll(shard);
  if (!repair_.poll(shard)) return false;
  sender_.reset(shard.replica);
  return true;
}

void ClusterManager::poll_health() {
  access_.set_freshness(status_.freshness());
  health_.poll();
}

void ClusterManager::flush() {
  Context& context = services_.context;
  for (ShardRunner& shard : shards_.replicated()) {
    for (const auto& wanted : std::exchange(shard.replica.raft.records_wanted, {})) {
      if (shard.replica.takes_part()) read_records(shard, wanted);
    }
  }
  for (auto& [peer, messages] : context.outgoing) {
    filter_votes(messages);
    if (!messages.empty()) context.network->send(peer, std::move(messages));
  }
  context.outgoing.clear();
}

/// Drops the vote requests of a peer that must not campaign. Adds a status report to each granted vote, so
/// that the winner knows the wall clocks of a majority before it stamps its first entry.
void ClusterManager::filter_votes(std::vector<port::PeerWord>& messages) const {
  for (auto at = messages.begin(); at != messages.end();) {
    const Replica& replica = shards_[at->shard].replica;
    const auto* raft = std::get_if<port::PeerMessage>(&at->what);
    const auto* vote = raft != nullptr ? std::get_if<port::VoteResult>(&raft->body) : nullptr;
    if (raft != nullptr && std::holds_alternative<port::RequestVote>(raft->body) &&
        !leadership_.may_campaign(replica)) {
      at = messages.erase(at);
    } else if (vote != nullptr && vote->granted && !vote->is_trial) {
      at = messages.insert(at + 1, {replica.id, status_.own_report(replica)});
    } else {
      ++at;
    }
  }
}

/// A leader that cannot read what a follower needs would keep it behind for ever. It truncates nothing in its
/// term, so all that was wanted must be there.
void ClusterManager::read_records(ShardRunner& shard, const port::RecordsWanted& wanted) {
  services_.strand.offload(
      port::Lane::helper,
      [log = &services_.context.store->log(), id = shard.replica.id, wanted] {
        return read_wanted(*log, id, wanted);
      },
      [&context = services_.context, &shard, wanted](ReadRecords read) {
        Replica& replica = shard.replica;
        if (!replica.takes_part()) return;
        const bool still_leads = replica.group->leading() && replica.group->term() == wanted.term;
        if (still_leads && read.corruption != errc::ok) return shard.stop(std::move(read.corruption));
        replica.drive([&](auto& update) {
          replica.group->provide(context.now, wanted, std::move(read.records), update);
        });
      });
}

/// All shards send their heartbeats at the same instant, so that those for one peer travel in one frame.
SteadyTime ClusterManager::next_deadline() {
  const Context& context = services_.context;
  SteadyTime at =
      context.is_running() ? std::min(sender_.next_deadline(), repair_.next_deadline()) : SteadyTime::never();
  for (const ShardRunner& shard : shards_.replicated()) {
    if (!shard.replica.takes_part()) continue;
    at = std::min(at, shard.replica.group->wake_at());
    const std::int64_t interval = heartbeat_interval().count();
    if (shard.replica.group->leading())
      heartbeat_at_ = SteadyTime{(context.now.ns / interval + 1) * interval};
  }
  return std::min(at, heartbeat_at_);
}

void ClusterManager::shut_down() {
  leadership_.end_transfers();
  for (ShardRunner& shard : shards_.replicated()) {
    sender_.reset(shard.replica);
    receiver_.reset(shard.replica);
  }
}

}  // namespace peerq::node
