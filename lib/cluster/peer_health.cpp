#include "node/health.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "node/peer_problems.hpp"

namespace peerq::node {

using port::PeerProblem;
using port::Reachability;

namespace {

/// A disk at its limit can change between full and not full with every write.
constexpr auto problem_log_pause = std::chrono::seconds(1);
constexpr auto disk_measure_pause = std::chrono::seconds(1);
/// Spans the pause between two attempts to receive a snapshot.
constexpr auto no_space_memory = std::chrono::seconds(3);
/// A follower that lacks entries and applies none for this long, plus two election timeouts, has a problem.
constexpr auto progress_patience = std::chrono::seconds(5);

const port::PeerView* row_of(const port::ClusterView& view, PeerId id) {
  const auto found = std::find_if(view.peers.begin(), view.peers.end(),
                                  [id](const port::PeerView& peer) { return peer.server.id == id; });
  return found == view.peers.end() ? nullptr : &*found;
}

/// A follower hears only from the leader. It takes the members from its own logs.
void merge_leaders_row(const port::PeerView& told, const port::ClusterView& leaders, PeerId self,
                       port::PeerView& peer) {
  peer.has = told.has;
  peer.lacks_bytes = told.lacks_bytes;
  if (peer.problem == PeerProblem::none) peer.problem = told.problem;
  if (peer.server.id == self) return;
  peer.progress = told.progress;
  if (peer.stage == port::PeerStage::member && told.stage == port::PeerStage::damaged)
    peer.stage = told.stage;
  if (peer.server.id == leaders.self) return;
  peer.silent_for = told.silent_for;
  peer.reachability = told.reachability;
}

}  // namespace

// This peer.

void Core::Health::poll() {
  if (core_.is_failed() || core_.closing_.load(std::memory_order_relaxed)) return;
  // Without writes, nothing else would notice that there is space again.
  const bool retries =
      core_.retry_write_at_ != SteadyTime::never() || core_.retry_checkpoint_at_ != SteadyTime::never();
  if (!core_.accepts_sends() && !retries && core_.now_ >= measure_disk_at_) {
    measure_disk_at_ = core_.now_ + disk_measure_pause;
    core_.refresh_usage();
  }
  // The other problems are logged where they arise, with their details.
  const PeerProblem problem = own_problem();
  const bool is_disk = problem == PeerProblem::disk_full || problem == PeerProblem::disk_stalled;
  if (is_disk || problem == PeerProblem::none) log_change(core_.parts_.store->identity().peer, problem);
}

PeerProblem Core::Health::own_problem() const {
  const Shard& catalog = core_.shard(catalog_shard);
  const Shard& data = core_.shard(data_shard);
  const auto either = [&](auto has) { return has(catalog) || has(data); };
  if (either([](const Shard& shard) { return shard.stopped.code == errc::version_mismatch; }))
    return PeerProblem::version_too_old;
  // Before the rest, because a rebuild needs space too.
  const bool lacked_space = no_space_at_ && core_.now_ - *no_space_at_ < no_space_memory;
  if (!core_.accepts_sends() || core_.retry_write_at_ != SteadyTime::never() || lacked_space)
    return PeerProblem::disk_full;
  if (core_.is_disk_full()) return PeerProblem::disk_stalled;
  if (either([](const Shard& shard) { return shard.lost_through.has_value(); })) return PeerProblem::old_copy;
  if (!core_.can_lead()) return PeerProblem::shard_stopped;
  const bool receives = either([](const Shard& shard) { return shard.transfer.arrival.has_value(); });
  return receives ? PeerProblem::receiving_snapshot : PeerProblem::none;
}

void Core::Health::log_change(PeerId peer, PeerProblem problem) {
  Logged& logged = logged_[peer];
  if (problem == logged.problem || core_.now_ < logged.quiet_until) return;
  logged = {problem, core_.now_ + problem_log_pause};
  const bool is_self = peer == core_.parts_.store->identity().peer;
  const std::string name = is_self ? "this peer " : "peer " + std::to_string(peer.value) + " ";
  if (problem == PeerProblem::none) return core_.parts_.observer->log(LogLevel::info, name + "has recovered");
  core_.parts_.observer->log(LogLevel::warning, name + std::string(explain(problem)));
}

// The leader.

void Core::Health::assess_followers(port::ClusterView& view) {
  if (std::exchange(term_, view.progress.term) != view.progress.term) progress_.clear();
  for (port::PeerView& peer : view.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId(0)) continue;
    peer.reachability = reachability_of(id, true);
    if (id != view.self) track_progress(peer);
    if (peer.reachability != Reachability::reachable) continue;
    peer.problem = problem_of(id);
    // The start of a snapshot has its own log line.
    if (id != view.self && peer.problem != PeerProblem::receiving_snapshot) log_change(id, peer.problem);
  }
}

void Core::Health::track_progress(const port::PeerView& peer) {
  if (peer.reachability != Reachability::reachable || !peer.progress) {
    progress_.erase(peer.server.id);
    return;
  }
  const Progress now{peer.progress->applied, core_.now_};
  Progress& known = progress_.try_emplace(peer.server.id, now).first->second;
  const Shard& data = core_.shard(data_shard);
  const bool is_excused =
      now.applied >= data.machine->applied() || reported_by(peer.server.id) != PeerProblem::none;
  if (now.applied != known.applied || is_excused) known = now;
}

/// By the peer's newest report on either shard.
PeerProblem Core::Health::reported_by(PeerId peer) const {
  const PeerStanding* newest = nullptr;
  for (const Shard& shard : core_.shards_) {
    const auto found = shard.standings.find(peer);
    if (found == shard.standings.end() || !core_.is_recent(found->second.at)) continue;
    if (newest == nullptr || found->second.at >= newest->at) newest = &found->second;
  }
  if (newest == nullptr) return PeerProblem::none;
  const port::Standing& report = newest->said;
  if (report.problem != PeerProblem::none) return report.problem;
  // An older version names no problem.
  if (report.entry_version != 0 && report.entry_version < core_.shard(data_shard).entry_version)
    return PeerProblem::version_too_old;
  if (!report.may_lead) return PeerProblem::shard_stopped;
  return report.is_full ? PeerProblem::disk_full_or_stalled : PeerProblem::none;
}

PeerProblem Core::Health::problem_of(PeerId peer) const {
  if (peer == core_.parts_.store->identity().peer) return own_problem();
  if (const PeerProblem reported = reported_by(peer); reported != PeerProblem::none) return reported;
  for (const Shard& shard : core_.shards_) {
    const auto source = shard.transfer.sources.find(peer);
    if (source != shard.transfer.sources.end() && shard.group->match(peer) < source->second.index)
      return PeerProblem::receiving_snapshot;
  }
  const auto progress = progress_.find(peer);
  const Shard& data = core_.shard(data_shard);
  const bool is_stuck =
      data.group->leading() && data.group->term() == term_ && progress != progress_.end() &&
      core_.now_ - progress->second.at >= progress_patience + 2 * core_.parts_.handover_time;
  return is_stuck ? PeerProblem::not_applying : PeerProblem::none;
}

/// Silence means something only from a peer that `expects_messages` would have answered.
Reachability Core::Health::reachability_of(PeerId peer, bool expects_messages) const {
  if (peer == core_.parts_.store->identity().peer) return Reachability::reachable;
  if (!core_.parts_.network->unsent_bytes(peer)) return Reachability::unreachable;
  if (core_.is_heard(peer)) return Reachability::reachable;
  return expects_messages ? Reachability::unreachable : Reachability::unknown;
}

// A follower.

void Core::Health::take_view(Shard& shard, const port::Standing& report) {
  if (!report.view || report.view->peers.empty()) return;
  shard.leaders_view = *report.view;
  shard.view_told_at = core_.now_;
  const port::PeerView* const self = row_of(*report.view, core_.parts_.store->identity().peer);
  const bool is_unreachable = self != nullptr && self->reachability == Reachability::unreachable;
  views_unreachable_ = is_unreachable ? views_unreachable_ + 1 : 0;
}

/// Within a term no acknowledged entry is ever removed. The peer may have forgotten votes too, so it stays
/// silent until the others have committed an entry that is newer than the report (docs/raft.md, old copies).
bool Core::Health::detect_old_copy(Shard& shard, const port::Standing& report) {
  Term term = report.term;
  LogIndex last = report.last;
  LogIndex acknowledged = report.acknowledged;
  if (term == Term(0) && report.view) {  // an older leader tells this of the data shard only
    const port::PeerView* const self = row_of(*report.view, core_.parts_.store->identity().peer);
    term = report.view->progress.term;
    last = report.view->last;
    acknowledged = self == nullptr ? LogIndex() : self->has.value_or(LogIndex());
  }
  if (term != shard.group->term() || acknowledged <= shard.group->last()) return false;
  if (shard.transfer.installed) return false;
  rebuild_beyond(shard, last,
                 "the log ends at entry " + std::to_string(shard.group->last().value) + " instead of " +
                     std::to_string(acknowledged.value));
  // An older leader would never get the catalog going again either, and does not say what it lacks.
  Shard& catalog = core_.shard(catalog_shard);
  if (report.term == Term(0) && !catalog.is_stopped() && !catalog.transfer.installed)
    rebuild_beyond(catalog, catalog.comparison.index, "the catalog log is as old as the data log");
  return true;
}

void Core::Health::rebuild_beyond(Shard& shard, LogIndex index, const std::string& evidence) {
  shard.lost_through = index;
  shard.horizon.await_snapshot();
  core_.stop_shard(
      shard, Error(errc::corrupt, evidence + ": this peer " + std::string(explain(PeerProblem::old_copy))));
  // The files are old, not damaged: no copy of them is kept.
  if (shard.rebuild == Rebuild::begun) shard.rebuild = Rebuild::asking;
}

void Core::Health::answer_while_stopped(Shard& shard, PeerId from, const port::Standing& report) {
  if (!shard.is_stopped() || core_.abandoned_ || core_.has_left_) return;
  take_view(shard, report);
  if (report.term == Term(0)) return;  // an answer itself, or from an older leader
  const port::Standing own{.entry_version = core_.parts_.entry_versions.newest,
                           .is_full = core_.is_disk_full(),
                           .problem = own_problem()};
  core_.words_[from].push_back({shard.id, own});
}

// The status.

void Core::Health::complete(port::ClusterView& view) const {
  const Shard& data = core_.shard(data_shard);
  const port::ClusterView& leaders = data.leaders_view;
  const bool leads = !data.is_stopped() && data.group->leading();
  const bool was_told = !leads && leaders.self != view.self && !leaders.peers.empty() &&
                        core_.is_recent(data.view_told_at) &&
                        (data.is_stopped() || leaders.self == data.group->leader());
  if (was_told && data.is_stopped()) view.serving = leaders.serving;
  if (view.serving != PeerId(0) && reachability_of(view.serving, true) != Reachability::reachable)
    view.serving = PeerId(0);
  if (!leads && view.serving == PeerId(0)) return complete_alone(view);
  if (was_told) view.last = leaders.last;
  for (port::PeerView& peer : view.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId(0)) continue;
    if (leads || id == view.self || id == view.serving) peer.reachability = reachability_of(id, true);
    if (peer.reachability == Reachability::reachable) peer.problem = problem_of(id);
    const port::PeerView* const told = was_told ? row_of(leaders, id) : nullptr;
    if (told == nullptr) continue;
    merge_leaders_row(*told, leaders, view.self, peer);
    // The first view after a reconnection was made before this peer could answer.
    if (id == view.self && views_unreachable_ > 1) peer.reachability = Reachability::unreachable;
  }
}

/// Without a leader, only voters talk to each other: they ask for votes.
void Core::Health::complete_alone(port::ClusterView& view) const {
  const Shard& data = core_.shard(data_shard);
  const bool campaigns = core_.can_lead() && core_.votes_on(data);
  for (port::PeerView& peer : view.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId(0)) continue;
    const bool is_asked = campaigns && peer.server.role == port::ServerRole::voter;
    peer.reachability = reachability_of(id, is_asked || id == data.group->leader());
    if (id == view.self) peer.problem = own_problem();
  }
}

}  // namespace peerq::node
