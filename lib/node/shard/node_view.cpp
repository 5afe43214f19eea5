#include "node/shard/node_view.hpp"

#include <utility>

namespace peerq::node {

void NodeView::read_statuses(const StatusBoard* root) {
  others_ = board_.all();
  if (root == nullptr) return;
  others_[catalog_shard.value] = root->get(catalog_shard);
  root_data_ = root->get(data_shard);
}

void NodeView::publish_changes() {
  if (const Role role = own_role(); role != own_.role) {
    if (role.serves_both && !own_.role.serves_both) ++own_.activations;
    if (role.leader != PeerId() && std::exchange(own_.led_term, role.term) != role.term) ++own_.elections;
    edit().role = role;
    own_.stopped = replica_.stopped;
  }
  if (replica_.group != nullptr && (is_edited_ || replica_.raft.has_news)) update_raft();
  if (!is_edited_ && !has_new_raft_) return;
  board_.publish(replica_.id, own_);
  has_new_raft_ = false;
  if (!std::exchange(is_edited_, false)) return;
  context_.life.wake_all();
  board_.notify();
}

Role NodeView::own_role() const {
  Role role{.serves = replica_.serves,
            .stopped = replica_.stopped.code,
            .clock_suspect = context_.clock_suspect,
            .keeps_close_mark = keeps_close_mark()};
  const port::Consensus* const group = replica_.group;
  if (group == nullptr) return role;
  const RaftState& raft = replica_.raft;
  const LogIndex applied = replica_.machine->applied();
  role.serves_both = serves_both();
  role.covers_state = raft.horizon.covers_state(applied) && !own_.is_loading;
  role.covers_access = raft.horizon.covers_access(applied) && !own_.is_loading;
  role.leader = group->leader();
  role.term = group->term();
  role.is_raft_leader = replica_.is_raft_leader();
  role.is_old_copy = raft.repair.lost_through.has_value();
  role.is_receiving = raft.repair.is_receiving;
  role.lacks_space = context_.now < raft.repair.lacks_space_until;
  role.needs_quarantine = replica_.repair_phase() == RepairPhase::quarantine;
  role.is_beyond_repair = replica_.is_beyond_repair();
  return role;
}

void NodeView::update_raft() {
  const port::Consensus& group = *replica_.group;
  RaftStatus status{.members = group.members(),
                    .committed_members = group.settled_members().servers,
                    .match = {},
                    .peers = replica_.raft.peers,
                    .takes_entries = replica_.takes_part() && group.takes_entries(),
                    .last = group.last(),
                    .compared_at = replica_.raft.digest_check.index,
                    .led_at = replica_.raft.led_at};
  for (const port::Server& server : status.members) status.match[server.id] = group.match(server.id);
  own_.raft = std::make_shared<const RaftStatus>(std::move(status));
  replica_.raft.has_news = false;
  has_new_raft_ = true;
}

/// The data shard normally knows the leader. If it has stopped, it no longer learns of new leaders, so the
/// catalog is asked instead.
PeerId NodeView::active_leader() const {
  if (serves_both()) return context_.self;
  const Role informed = role(is_stopped(data_shard) ? led_together().front() : data_shard);
  return informed.is_stopped() || informed.leader == context_.self ? PeerId() : informed.leader;
}

void NodeView::load_queues(Scans& scans) {
  edit().queues = {};
  own_.has_all_queues = false;
  own_.schedules = replica_.queues->schedule_count();
  // A queue that the scan has not reached may have the shortest allowed sync interval. Until the scan ends,
  // register that interval under the unused queue id 0, so that the log is synced often enough.
  if (replica_.persistence == Persistence::interval)
    replica_.sync_intervals.set(QueueId(), limits::sync_interval_min);
  scans.start(Scan::queues, [this, after = QueueId()]() mutable { return load_queue_slice(after); });
  if (replica_.id != data_shard) return;
  if (replica_.group == nullptr) own_.sessions = {};  // a single node loads directly into this map
  own_.is_loading = true;
  scans.start(Scan::sessions,
              [this, after = SessionId(), loaded = SharedMap<SessionId, SessionInfo>()]() mutable {
                return load_session_slice(after, loaded);
              });
}

ScanProgress NodeView::load_queue_slice(QueueId& after) {
  const auto page = replica_.queues->queues_after(after, scan_slice);
  for (const auto& [config, removed] : page) {
    after = config.id;
    if (removed) continue;
    own_.queues.set(config.id, {});  // bypasses `edit`, so that a slice does not wake the other shards
    if (replica_.persistence == Persistence::interval) replica_.sync_intervals.update(config.id, &config);
  }
  if (page.size() == scan_slice) return ScanProgress::unfinished;
  replica_.sync_intervals.erase(QueueId());
  edit().has_all_queues = true;
  return ScanProgress::finished;
}

ScanProgress NodeView::load_session_slice(SessionId& after, SharedMap<SessionId, SessionInfo>& loaded) {
  PEERQ_ASSERT(own_.is_loading);
  // A single node applies entries between the slices, so the scan and the entries must update the same map.
  const bool is_single = replica_.group == nullptr;
  auto& sessions = is_single ? edit().sessions : loaded;
  const auto page = replica_.queues->sessions(after, scan_slice);
  for (const SessionId session : page) {
    after = session;
    if (const auto row = replica_.queues->session(session))
      sessions.set(session, {row->principal, Milliseconds(row->idle_ms)});
  }
  const ScanProgress progress = progress_after(page.size());
  if (progress == ScanProgress::finished) {
    if (!is_single) own_.sessions = loaded;
    edit().is_loading = false;
  }
  context_.store->set_sessions(own_.sessions.size());
  return progress;
}

void NodeView::note_applied(std::span<const engine::Command> commands) {
  bool has_schedules = own_.schedules != 0;
  for (const engine::Command& command : commands) {
    if (const auto* configure = std::get_if<engine::Configure>(&command.body))
      update_queue(configure->config.id);
    if (const auto* open = std::get_if<engine::OpenSession>(&command.body)) update_session(open->session);
    has_schedules = has_schedules || std::holds_alternative<engine::PutSchedule>(command.body);
  }
  for (const SessionId session : replica_.effects.sessions) update_session(session);
  const std::uint64_t schedules = has_schedules ? replica_.queues->schedule_count() : 0;
  if (schedules != own_.schedules) edit().schedules = schedules;
}

[[gnu::noinline]] void NodeView::update_queue(QueueId queue) {
  const bool is_known = replica_.queues->config(queue) != nullptr;
  if (is_known != own_.queues.contains(queue)) {
    if (is_known) {
      edit().queues.set(queue, {});
    } else {
      edit().queues.erase(queue);
    }
  }
}

[[gnu::noinline]] void NodeView::update_session(SessionId session) {
  if (replica_.id != data_shard) return;
  const auto row = replica_.queues->session(session);
  if (row) {
    edit().sessions.set(session, {row->principal, Milliseconds(row->idle_ms)});
  } else {
    edit().sessions.erase(session);
  }
  context_.store->set_sessions(own_.sessions.size());
}

}  // namespace peerq::node
