#include "node/cluster/status_exchange.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "node/cluster/disk_room.hpp"
#include "node/cluster/peer_problems.hpp"
#include "node/cluster/takeover.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::node {
namespace {

/// To detect diverging states, the peers compare digests of their states as of one log entry, which the
/// leader chooses. The leader keeps the same entry for this long, so that the followers have time to apply
/// it.
constexpr auto digest_check_time = std::chrono::seconds(1);

Error state_differs(const DigestCheck& check) {
  return {errc::corrupt, "the state of this peer differs from that of the majority at entry " +
                             std::to_string(check.index.value) +
                             "; keep the directory and replace this peer"};
}

/// Whether this is a failed replica of a spread shard, and the catalog's `ShardMap` lists the replica as
/// lost.
bool awaits_replacement(ShardRunner& shard) {
  const Context& context = shard.services.context;
  if (!context.is_spread() || !shard.replica.is_beyond_repair()) return false;
  const engine::ShardPlace* const place = shard.view.place();
  const engine::ReplicaPlace* const own =
      place != nullptr ? place->find(port::replica_id(context.self)) : nullptr;
  return own != nullptr && own->is_lost;
}

}  // namespace

port::StatusReport StatusExchange::own_report() const {
  const DigestCheck& check = replica_.raft.digest_check;
  // A closing replica of a spread shard reports that it may not lead. Otherwise, if it is the preferred
  // leader, the next leader would transfer leadership straight back to it.
  const bool is_leaving = context_.is_spread() && context_.life.is_closing();
  port::StatusReport own{.may_lead = shard_.view.can_lead() && !is_leaving,
                         .entry_version = context_.entry_versions.newest,
                         .compared_at = check.digest ? check.index : LogIndex(),
                         .digest = check.digest.value_or(StateDigest()),
                         .is_full = shard_.services.storage.is_full_or_stalled(context_.now),
                         .wall = context_.clock->wall(),
                         .problem = health_.own_problem(),
                         .disk = shard_.services.storage.report(context_.now)};
  if (replica_.id == catalog_shard) {
    own.zone = context_.zone;
    own.cluster_version = context_.peer_record->cluster_version();
    own.is_new = context_.peer_record->is_new();
    own.lists_itself = context_.lists_itself;
    own.awaits_takeover = true;
  }
  own.view.emplace().progress = replica_.progress();
  return own;
}

const PeerReport* StatusExchange::recent_report(PeerId peer) const {
  const PeerReport* const report = replica_.raft.peers.report_of(peer);
  return report != nullptr && context_.is_recent(report->at) ? report : nullptr;
}

/// A report may have been in transit for up to a second, so its sender's clock, and thus the median, may seem
/// up to a second behind. That is harmless, because the stamper tolerates a much larger difference between
/// the leader's clock and the median.
void StatusExchange::compare_clocks() const {
  std::vector<WallTime> clocks{context_.clock->wall()};
  for (const port::Server& server : replica_.group->members()) {
    const auto* report = recent_report(server.id);
    if (!is_voter(server) || report == nullptr || report->status.wall <= WallTime()) continue;
    clocks.push_back(report->status.wall +
                     std::chrono::duration_cast<Milliseconds>(context_.now - report->at));
  }
  replica_.stamper->take_median(median(std::move(clocks)));
}

/// Returns the digest that a majority of the voters has. Returns nothing if too few voters have reported a
/// digest, or if too few of them agree.
std::optional<StateDigest> StatusExchange::agreed_digest() const {
  const DigestCheck& check = replica_.raft.digest_check;
  std::vector<StateDigest> digests;
  std::ptrdiff_t voters = 0;
  for (const port::Server& server : replica_.group->members()) {
    if (!is_voter(server)) continue;
    ++voters;
    const auto* report = replica_.raft.peers.report_of(server.id);
    if (server.id == context_.self) {
      digests.push_back(*check.digest);
    } else if (report != nullptr && report->status.compared_at == check.index) {
      digests.push_back(report->status.digest);
    }
  }
  const auto found = std::ranges::find_if(
      digests, [&](const auto& one) { return 2 * std::ranges::count(digests, one) > voters; });
  return found == digests.end() ? std::nullopt : std::optional(*found);
}

void StatusExchange::send_reports(std::uint64_t round) {
  compare_clocks();
  replica_.raft.has_news = true;
  DigestCheck& check = replica_.raft.digest_check;
  if (!check.digest || context_.now >= check.until)
    check = {replica_.machine->applied(), replica_.machine->digest(), context_.now + digest_check_time};
  const auto agreed = agreed_digest();
  if (agreed && *agreed != *check.digest) return shard_.stop(state_differs(check));

  port::StatusReport own = own_report();
  own.is_agreed = agreed.has_value();
  own.term = replica_.group->term();
  own.last = replica_.group->last();
  own.round = round;
  own.is_idle = replica_.raft.is_idle;
  const auto servers = replica_.group->members();
  own.is_replicated = std::ranges::all_of(servers, [&](const port::Server& server) {
    return server.id == context_.self || replica_.group->match(server.id) == own.last;
  });
  if (own.is_replicated) replica_.raft.replicated = own.last;
  if (replica_.id == data_shard) health_.view_for_followers(*own.view);
  for (const port::Server& server : servers) {
    if (server.id == context_.self) continue;
    own.acknowledged = replica_.group->match(server.id);
    if (replica_.id == catalog_shard)
      own.awaits_takeover = is_takeover_pending(shard_.view[catalog_shard], own.term, server.id);
    context_.send(server.id, {replica_.id, own});
  }
}

void StatusExchange::on_report(PeerId from, const port::StatusReport& report) {
  replica_.raft.peers.reports[from] = {report, context_.now};
  replica_.raft.has_news = true;
  context_.peer_record->raise_cluster_version(report.cluster_version);
  // The report of a stopped shard has no view, and no traits either.
  if (replica_.id == catalog_shard && report.view)
    contacts_.note_traits(from, port::PeerTraits{report.is_new, report.lists_itself});
  if (from != replica_.group->leader()) return;
  health_.take_view(report);
  if (detect_old_copy(report)) return;
  if (report.is_replicated) replica_.raft.replicated = report.last;
  // Adopt what the leader knows about each peer. If this peer leads next, it then knows from the start which
  // peers are alive, for how long the others have been silent, and their traits.
  for (std::size_t i = 0; report.view && i < report.view->peers.size(); ++i) {
    const port::PeerView& peer = report.view->peers[i];
    if (peer.server.id == context_.self || !peer.silent_for) continue;
    contacts_.note_heard(peer.server.id, context_.now + (-*peer.silent_for));
    if (peer.server.id != from) contacts_.note_traits(peer.server.id, peer.traits);
  }
  DigestCheck& check = replica_.raft.digest_check;
  if (check.index != report.compared_at) {
    check = {.index = report.compared_at};
    check.observe(*replica_.machine);
  }
  if (report.is_agreed && check.digest && *check.digest != report.digest)
    return shard_.stop(state_differs(check));
  // Measure this peer's free space again if the leader is about to compare the two disks. The last
  // measurement of an idle store may be old.
  StorageMonitor& storage = shard_.services.storage;
  const bool is_room_compared =
      report.disk && (report.disk->is_low || is_short_of_room(storage.report(context_.now), *report.disk));
  if (is_room_compared && context_.life.is_running() && !storage.is_retrying()) storage.refresh();
  port::StatusReport own = own_report();
  if (report.term == replica_.group->term()) own.round = report.round;
  if (own.view) health_.view_for_leader(*own.view);
  context_.send(from, {replica_.id, std::move(own)});
}

/// A follower has caught up when it reaches the entry `goal`, which is the later of these two:
/// - The report's `compared_at`, an entry that the leader had applied at most a second before the report.
/// - `first_report_last_`, because early in a term `compared_at` may be far behind the commit index.
///
/// The follower must have applied `goal`, but that alone does not show that the follower is up to date. A
/// report arrives after all entries that were sent before it. So even a follower that gets everything seconds
/// late can have applied `goal` when the report arrives. The report must therefore also say (in
/// `acknowledged`) that the follower had acknowledged `goal` by the time the leader sent the report.
void StatusExchange::poll_catch_up() {
  if (shard_.view[replica_.id].caught_up_at) return;
  if (!replica_.serves) {
    const PeerReport* const leader = recent_report(replica_.group->leader());
    if (leader == nullptr) return;
    const port::StatusReport& report = leader->status;
    if (report.term != replica_.group->term()) return;
    if (std::exchange(first_report_term_, report.term) != report.term) first_report_last_ = report.last;
    const LogIndex goal = std::max(first_report_last_, report.compared_at);
    if (replica_.machine->applied() < goal || report.acknowledged < goal) return;
  }
  shard_.view.edit().caught_up_at = context_.now;
}

/// If this peer runs on an old copy of its directory, stops the shard for a rebuild and returns true. The
/// copy is old if the log lacks an entry that, according to the leader, this peer has acknowledged in this
/// term. There is no other explanation, because Raft never removes such an entry within the term.
///
/// The peer may also have forgotten a vote, and must not vote twice in one term. It therefore takes no part
/// in Raft until the other peers have committed an entry that is newer than the report
/// (docs/contributing/replication.md, corruption). After that, no candidate that it may have voted for can
/// win.
bool StatusExchange::detect_old_copy(const port::StatusReport& report) {
  const port::Consensus& group = *replica_.group;
  if (report.term != group.term() || report.acknowledged <= group.last() || replica_.raft.installing)
    return false;
  replica_.raft.repair.lost_through = report.last;
  replica_.raft.horizon.await_snapshot();
  shard_.stop({errc::corrupt, "the log ends at entry " + std::to_string(group.last().value) + " instead of " +
                                  std::to_string(report.acknowledged.value) + ": this peer " +
                                  std::string(explain(port::PeerProblem::old_copy))});
  return true;
}

void StatusExchange::on_report_while_stopped(PeerId from, const port::StatusReport& report) {
  health_.take_view(report);
  // A report without a term comes from a follower, and gets no answer.
  if (report.term == Term(0)) return;
  // Do not answer if the shard map lists this replica as lost. The planner (lib/node/placement) replaces a
  // lost replica only once that replica has stopped answering its leader.
  if (awaits_replacement(shard_)) return;
  context_.send(from, {replica_.id,
                       port::StatusReport{.entry_version = context_.entry_versions.newest,
                                          .is_full = shard_.services.storage.is_full_or_stalled(context_.now),
                                          .problem = health_.own_problem()}});
}

port::Freshness StatusExchange::freshness() const {
  const Replica& catalog = replica_;
  if (!shard_.view.knows_access()) return port::Freshness::unknown;
  if (catalog.is_stopped()) return port::Freshness::stale;
  const auto* leader = recent_report(catalog.group->leader());
  const bool is_current =
      catalog.group->leading()
          ? catalog.serves
          : leader != nullptr && catalog.log.empty() &&
                catalog.machine->applied() >= std::max(leader->status.last, leader->status.compared_at);
  return is_current ? port::Freshness::current : port::Freshness::stale;
}

}  // namespace peerq::node
