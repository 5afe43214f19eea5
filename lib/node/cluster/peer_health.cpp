#include "node/cluster/peer_health.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "node/cluster/peer_problems.hpp"
#include "node/cluster/quorum.hpp"
#include "peerq/engine/catalog/members.hpp"

namespace peerq::node {

using port::PeerProblem;
using port::Reachability;

namespace {

/// The minimum time between two log messages about a peer's problem. A disk at its limit can change between
/// full and not full with every write.
constexpr auto problem_log_pause = std::chrono::seconds(1);
constexpr auto disk_measure_pause = std::chrono::seconds(1);
/// A follower that is behind gets `PeerProblem::not_applying` if it applies no entry for this long plus two
/// election timeouts.
constexpr auto progress_patience = std::chrono::seconds(5);
/// How often the leader sends its view of the cluster. Sending it with every heartbeat would cost too much.
constexpr auto view_interval = std::chrono::milliseconds(250);
/// How often a peer checks its connections, its leader and the condition of its disk.
constexpr auto health_check_pause = std::chrono::milliseconds(500);
constexpr auto leaderless_log_delay = std::chrono::seconds(10);
/// A cluster that tolerates no failure is logged after this many checks, so that a quick restart is not.
constexpr std::uint32_t spareless_log_checks = std::chrono::seconds(5) / health_check_pause;

/// Copies what the leader has reported about a member (`told`) into this follower's row for that member. A
/// follower knows from its own Raft logs who the members are. But it hears only from the leader, so it
/// depends on the leader for the state of each member.
void merge_leaders_row(const port::PeerView& told, const port::ClusterView& leaders, PeerId self,
                       port::PeerView& peer) {
  peer.has = told.has;
  peer.lacks_bytes = told.lacks_bytes;
  if (peer.problem == PeerProblem::none) peer.problem = told.problem;
  peer.cut_off_from = told.cut_off_from;
  if (peer.server.id == self) return;
  peer.is_disk_slow = told.is_disk_slow;
  peer.is_disk_low = told.is_disk_low;
  peer.disk = told.disk;
  peer.progress = told.progress;
  if (peer.stage == port::PeerStage::member && told.stage == port::PeerStage::damaged)
    peer.stage = told.stage;
  if (peer.server.id == leaders.self) return;
  peer.silent_for = told.silent_for;
  peer.reachability = told.reachability;
}

std::optional<port::DiskUsage> disk_usage_in(const port::StatusReport& report, PeerId sender) {
  const port::PeerView* const row = report.view ? row_of(*report.view, sender) : nullptr;
  return row != nullptr ? row->disk : std::nullopt;
}

}  // namespace

const port::PeerView* row_of(const port::ClusterView& view, PeerId peer) {
  const auto found =
      std::ranges::find_if(view.peers, [peer](const port::PeerView& row) { return row.server.id == peer; });
  return found == view.peers.end() ? nullptr : &*found;
}

void PeerHealth::poll() {
  const Context& context = services_.context;
  StorageMonitor& storage = services_.storage;
  if (!context.life.is_running()) return;
  // A full disk gets no writes, so only this measurement notices when there is space again.
  if (!storage.accepts_sends() && !storage.is_retrying() && context.now >= measure_disk_at_) {
    measure_disk_at_ = context.now + disk_measure_pause;
    storage.refresh();
  }
  // Log only a disk problem, or the recovery from one. The other problems are logged where they arise, with
  // their details.
  const PeerProblem problem = own_problem();
  const bool is_disk = problem == PeerProblem::disk_full || problem == PeerProblem::disk_stalled;
  if (is_disk || problem == PeerProblem::none) log_change(context.self, problem);
  if (context.now < check_at_) return;
  check_at_ = context.now + health_check_pause;
  const DiskCondition disk = context.disk_health->condition(context.now);
  if (disk.is_low && !storage.is_retrying()) storage.refresh();
  if (disk.is_low) context.disk_health->note_room(context.now, storage.send_room());
  links.measure();
  if (context.is_spread()) return;
  log_disk(context.self, disk.is_slow, disk.is_low);
  log_leader();
  check_redundancy();
  measure_own_disk();
}

void PeerHealth::measure_own_disk() {
  const Context& context = services_.context;
  if (!context.measure_disk) return;
  own_disk_ = context.measure_disk();
  if (own_disk_) own_disk_->used_bytes = context.disk_health->used_bytes();
}

PeerProblem PeerHealth::own_problem() const {
  const Role catalog = view_.role(view_.led_together().front());
  const Role data = view_.role(data_shard);
  if (catalog.stopped == errc::version_mismatch || data.stopped == errc::version_mismatch)
    return PeerProblem::version_too_old;
  // A full disk takes precedence over the problems below, because a rebuild needs space too.
  if (!services_.storage.accepts_sends() || services_.writer.is_retrying() || catalog.lacks_space ||
      data.lacks_space)
    return PeerProblem::disk_full;
  if (services_.storage.is_full_or_stalled(services_.context.now)) return PeerProblem::disk_stalled;
  if (catalog.is_old_copy || data.is_old_copy) return PeerProblem::old_copy;
  if (!view_.can_lead()) return PeerProblem::shard_stopped;
  return catalog.is_receiving || data.is_receiving ? PeerProblem::receiving_snapshot : PeerProblem::none;
}

void PeerHealth::log_change(PeerId peer, PeerProblem problem) {
  const Context& context = services_.context;
  // A spread shard logs nothing here: the main store logs the problems of peers, and each shard logs why it
  // stops.
  if (context.is_spread()) return;
  Logged& logged = logged_[peer];
  if (problem == logged.problem || context.now < logged.quiet_until) return;
  logged.problem = problem;
  logged.quiet_until = context.now + problem_log_pause;
  if (problem == PeerProblem::none) return log(LogLevel::info, peer, "has recovered");
  log(LogLevel::warning, peer, explain(problem));
}

void PeerHealth::log_disk(PeerId peer, bool is_slow, bool is_low) {
  if (services_.context.is_spread()) return;
  Logged& logged = logged_[peer];
  if (std::exchange(logged.is_disk_slow, is_slow) != is_slow)
    log(is_slow ? LogLevel::warning : LogLevel::info, peer,
        is_slow ? slow_disk_text : "no longer has a slow disk");
  if (std::exchange(logged.is_disk_low, is_low) != is_low)
    log(is_low ? LogLevel::warning : LogLevel::info, peer,
        is_low ? low_disk_text : "no longer reports a lack of disk space");
}

void PeerHealth::log(LogLevel level, PeerId peer, std::string_view text) const {
  const Context& context = services_.context;
  const std::string name = peer == context.self ? "this peer " : "peer " + std::to_string(peer.value) + " ";
  context.observer->log(level, name + std::string(text));
}

/// Logs when the cluster has had no leader for a long time, and when it has a leader again. A replica that is
/// stopped or is not a member logs nothing, because it would not learn of a leader.
void PeerHealth::log_leader() {
  const Context& context = services_.context;
  if (data_.is_stopped() || find_server(data_.group->members(), context.self) == nullptr) {
    leaderless_since_ = SteadyTime::never();
  } else if (data_.group->leading() || members_.recent_report(data_shard, data_.group->leader()) != nullptr) {
    leaderless_since_ = SteadyTime::never();
    if (std::exchange(is_leaderless_logged_, false))
      context.observer->log(LogLevel::info, "the cluster has a leader again");
  } else {
    leaderless_since_ = std::min(leaderless_since_, context.now);
    if (context.now - leaderless_since_ < leaderless_log_delay || std::exchange(is_leaderless_logged_, true))
      return;
    context.observer->log(
        LogLevel::warning,
        "this peer has heard from no leader for 10 s; check that a majority of the voters is reachable");
  }
}

/// Publishes how many failures the cluster tolerates. Only the leader logs that it tolerates none.
void PeerHealth::check_redundancy() {
  const Context& context = services_.context;
  const bool leads = view_.serves_both();
  const Quorum quorum = leads ? Quorum(view()) : Quorum(leaders_view_);
  const std::uint32_t tolerated =
      leads || context.is_recent(leaders_view_at_) ? quorum.tolerated_failures() : 0;
  if (tolerated != view_[data_shard].tolerated_failures) view_.edit().tolerated_failures = tolerated;
  if (tolerated != 0 && checks_without_spare_ >= spareless_log_checks)
    context.observer->log(LogLevel::info, "the cluster survives the loss of a voter again");
  if (tolerated != 0) checks_without_spare_ = 0;
  if (tolerated != 0 || !leads || !quorum.has_majority()) return;
  if (++checks_without_spare_ == spareless_log_checks)
    context.observer->log(LogLevel::warning, no_spare_voter_text(quorum.voters));
}

void PeerHealth::view_for_followers(port::ClusterView& view) {
  if (services_.context.now < leaders_view_at_ + view_interval) return;
  list_members(view);
  if (std::exchange(term_, view.progress.term) != view.progress.term) progress_.clear();
  for (port::PeerView& peer : view.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId(0)) continue;
    peer.reachability = reachability_of(id, true);
    if (id != view.self) track_progress(peer);
    if (peer.reachability != Reachability::reachable) continue;
    peer.problem = problem_of(id);
    // A snapshot transfer is not logged here, because its start has its own log message.
    if (id != view.self && peer.problem != PeerProblem::receiving_snapshot) log_change(id, peer.problem);
    if (id != view.self) log_disk(id, peer.is_disk_slow, peer.is_disk_low);
  }
  if (!services_.context.is_spread()) links.update(view);
  for (port::PeerView& peer : view.peers) peer.cut_off_from = links.cut_off_from(peer.server.id);
  leaders_view_ = view;
  leaders_view_at_ = services_.context.now;
}

void PeerHealth::view_for_leader(port::ClusterView& view) const {
  links.report(view);
  if (!own_disk_) return;
  if (view.peers.empty()) view.peers.emplace_back().server.id = services_.context.self;
  view.peers.front().disk = own_disk_;
}

void PeerHealth::track_progress(const port::PeerView& peer) {
  if (peer.reachability != Reachability::reachable || !peer.progress) {
    progress_.erase(peer.server.id);
    return;
  }
  const Progress now{peer.progress->applied, services_.context.now};
  Progress& known = progress_.try_emplace(peer.server.id, now).first->second;
  const bool is_excused =
      now.applied >= data_.machine->applied() || reported_by(peer.server.id) != PeerProblem::none;
  if (now.applied != known.applied || is_excused) known = now;
}

/// Returns the problem that the peer has reported most recently, in whichever shard.
PeerProblem PeerHealth::reported_by(PeerId peer) const {
  const PeerReport* newest = nullptr;
  for (const ShardId shard : view_.led_together()) {
    const PeerReport* const found = members_.recent_report(shard, peer);
    if (found != nullptr && (newest == nullptr || found->at >= newest->at)) newest = found;
  }
  if (newest == nullptr) return PeerProblem::none;
  const port::StatusReport& report = newest->status;
  if (report.problem != PeerProblem::none) return report.problem;
  // A peer that was rolled back too late notices that only at the next entry of the newer version.
  return report.entry_version < data_.entry_version() ? PeerProblem::version_too_old : PeerProblem::none;
}

PeerProblem PeerHealth::problem_of(PeerId peer) const {
  const Context& context = services_.context;
  if (peer == context.self) return own_problem();
  if (const PeerProblem reported = reported_by(peer); reported != PeerProblem::none) return reported;
  for (const ShardId shard : view_.led_together()) {
    if (view_.raft(shard).peers.receiving.contains(peer)) return PeerProblem::receiving_snapshot;
  }
  const auto progress = progress_.find(peer);
  const port::Consensus& data = *data_.group;
  const bool is_stuck = data.leading() && data.term() == term_ && progress != progress_.end() &&
                        context.now - progress->second.at >= progress_patience + 2 * context.election_timeout;
  return is_stuck ? PeerProblem::not_applying : PeerProblem::none;
}

/// `expects_messages` says whether the peer should have sent something. Only then does a peer that is
/// connected but silent count as unreachable.
Reachability PeerHealth::reachability_of(PeerId peer, bool expects_messages) const {
  if (members_.is_reachable(peer)) return Reachability::reachable;
  if (!services_.context.network->unsent_bytes(peer)) return Reachability::unreachable;
  return expects_messages ? Reachability::unreachable : Reachability::unknown;
}

void PeerHealth::take_view(const port::StatusReport& report) {
  // Accept only a leader's view. The view in a follower's report leaves `self` unset.
  if (!report.view || report.view->peers.empty() || report.view->self == PeerId(0)) return;
  leaders_view_ = *report.view;
  leaders_view_at_ = services_.context.now;
  const port::PeerView* const self = row_of(*report.view, services_.context.self);
  const bool is_unreachable = self != nullptr && self->reachability == Reachability::unreachable;
  views_unreachable_ = is_unreachable ? views_unreachable_ + 1 : 0;
}

/// Fills in `view` with the members that are named in this peer's own Raft logs and catalog.
void PeerHealth::list_members(port::ClusterView& view) const {
  view_.update_raft();
  view.self = services_.context.self;
  view.serving = view_.active_leader();
  view.last = data_.group->last();
  view.progress = data_.progress();
  const auto actual = data_.group->members();
  for (const port::Server& server : actual) view.peers.push_back(describe(server));

  const auto add = [&view](const port::Server& server, port::PeerStage stage, bool drained) {
    port::PeerView& peer = view.peers.emplace_back();
    peer.server = server;
    peer.stage = stage;
    peer.drained = drained;
  };
  // After a crash, the catalog restarts from an older state, which may name peers that were removed since. So
  // do not add the catalog's desired members until the catalog has caught up. If this peer is still joining,
  // add them anyway, because it has no other list of members yet.
  if (!view_.knows_access() && find_server(actual, view.self) != nullptr) return;
  for (const auto& [address, row] : members_.desired()) {
    if (row.peer != PeerId(0) && find_server(actual, row.peer) != nullptr) continue;
    const auto stage = row.peer == PeerId(0) ? port::PeerStage::awaited : port::PeerStage::joining;
    add({row.peer, address, port::ServerRole::standby}, stage, row.drained);
  }
  // Add the leaving peers that remain only in the catalog's configuration. Skip this if the catalog is
  // stopped, because its configuration may then be out of date.
  if (services_.context.is_spread() || view_.is_stopped(catalog_shard)) return;
  for (const port::Server& server : view_.raft(catalog_shard).members) {
    if (find_server(actual, server.id) == nullptr && members_.stage_of(server) == port::PeerStage::leaving)
      add(server, port::PeerStage::leaving, false);
  }
}

/// Returns the row for a member of the data shard.
port::PeerView PeerHealth::describe(const port::Server& server) const {
  port::PeerView peer;
  peer.server = server;
  peer.stage = members_.stage_of(server);
  if (peer.stage == port::PeerStage::catching_up) peer.server.role = port::ServerRole::standby;
  if (peer.stage == port::PeerStage::member && members_.has_lost_shard(server.id))
    peer.stage = port::PeerStage::damaged;
  peer.drained = members_.is_drained(server.id);
  peer.zone = engine::zone_of(members_.desired(), server.id);
  peer.traits = members_.traits_of(server.id);
  if (const auto heard = members_.heard_at(server.id))
    peer.silent_for =
        std::chrono::duration_cast<Milliseconds>(std::max(services_.context.now, *heard) - *heard);
  std::optional<port::DiskReport> disk;
  if (server.id == services_.context.self) {
    disk = services_.storage.report(services_.context.now);
    peer.disk = own_disk_;
    peer.progress = data_.progress();
    if (data_.group->leading()) peer.has = data_.group->last();
  } else if (data_.group->leading()) {
    peer.has = data_.group->match(server.id);
    peer.lacks_bytes = data_.group->bytes_behind(*peer.has);
    const PeerTable& peers = data_.raft.peers;
    if (const auto found = peers.receiving.find(server.id); found != peers.receiving.end())
      peer.lacks_bytes += found->second;
    const PeerReport* const report = peers.report_of(server.id);
    if (report != nullptr && report->status.view) peer.progress = report->status.view->progress;
    if (report != nullptr && services_.context.is_recent(report->at)) {
      disk = report->status.disk;
      peer.disk = disk_usage_in(report->status, server.id);
    }
  }
  peer.is_disk_slow = disk && disk->is_slow;
  peer.is_disk_low = disk && disk->is_low;
  return peer;
}

port::ClusterView PeerHealth::view() const {
  port::ClusterView view;
  list_members(view);
  const port::ClusterView& leaders = leaders_view_;
  const bool leads = !data_.is_stopped() && data_.group->leading();
  const bool was_told = !leads && leaders.self != view.self && !leaders.peers.empty() &&
                        services_.context.is_recent(leaders_view_at_) &&
                        (data_.is_stopped() || leaders.self == data_.group->leader());
  if (was_told && data_.is_stopped()) view.serving = leaders.serving;
  if (view.serving != PeerId(0) && reachability_of(view.serving, true) != Reachability::reachable)
    view.serving = PeerId(0);
  if (!leads && view.serving == PeerId(0)) {
    complete_without_leader(view);
    return view;
  }
  if (was_told) view.last = leaders.last;
  for (port::PeerView& peer : view.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId(0)) continue;
    if (leads || id == view.self || id == view.serving) peer.reachability = reachability_of(id, true);
    if (peer.reachability == Reachability::reachable) peer.problem = problem_of(id);
    if (leads) peer.cut_off_from = links.cut_off_from(id);
    const port::PeerView* const told = was_told ? row_of(leaders, id) : nullptr;
    if (told == nullptr) continue;
    merge_leaders_row(*told, leaders, view.self, peer);
    // Report this peer as unreachable only if two consecutive views from the leader say so. The first view
    // after a reconnection is outdated, because the leader made it before this peer could answer.
    if (id == view.self && views_unreachable_ > 1) peer.reachability = Reachability::unreachable;
  }
  return view;
}

/// Fills in the reachability while there is no active leader. Without a leader, only voters exchange
/// messages, namely vote requests, so the silence of a learner means nothing.
void PeerHealth::complete_without_leader(port::ClusterView& view) const {
  const bool campaigns = view_.can_lead() && members_.votes_on(data_shard, view.self);
  for (port::PeerView& peer : view.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId(0)) continue;
    peer.reachability =
        reachability_of(id, (campaigns && is_voter(peer.server)) || id == data_.group->leader());
    if (id == view.self) peer.problem = own_problem();
  }
}

}  // namespace peerq::node
