#include "node/catalog/access_barrier.hpp"

#include <utility>

namespace peerq::node {
namespace {

bool may_take_access(const Request& request) {
  const auto* put = command_if<engine::PutUser>(request);
  return !holds<engine::GrantRights, engine::AddAccessKey>(request) && (put == nullptr || !put->create);
}

/// Each peer ends the logins that it has accepted, so such a change matters to all of them.
bool may_end_logins(const Request& request) {
  const auto* put = command_if<engine::PutUser>(request);
  return holds<engine::RemoveAccessKey>(request) ||
         (put != nullptr && !put->create && (put->password || put->keys));
}

}  // namespace

void AccessBarrier::applied(const RequestPointer& request) {
  const bool has_shards = !catalog_.view.catalog().shards->shards.empty();
  if (!context_.is_clustered() || !(has_shards || may_end_logins(*request)))
    return context_.results.finish(request);
  PEERQ_ASSERT(changes_.empty() || changes_.back().index <= catalog_.replica.machine->applied());
  changes_.push_back({request, catalog_.replica.machine->applied(), context_.now});
}

/// Returns a peer that the change must still wait for, or nothing if the change can be answered.
///
/// For the first three election timeouts, every change waits for all reachable peers that have not applied
/// it. After that, a change that only grants access stops waiting. A change that takes access away still
/// waits for each peer that could serve calls with the old rights, that is, a peer that is sending status
/// reports and stores a replica of a spread shard. A change that may end logins waits for every peer that is
/// sending reports.
///
/// No change waits for a peer whose catalog has stopped, because such a peer leads no shard.
std::optional<PeerId> AccessBarrier::awaited_peer(const Change& change) const {
  const engine::ShardMap& shards = *catalog_.view.catalog().shards;
  for (const port::Server& server : catalog_.replica.group->members()) {
    const PeerReport* const report = catalog_.replica.raft.peers.report_of(server.id);
    const bool answers = report != nullptr && context_.is_recent(report->at);
    if (server.id == context_.self) continue;
    if (answers && (report->status.view ? report->status.view->progress.applied >= change.index
                                        : !report->status.may_lead))
      continue;
    const bool matters = answers && (may_end_logins(*change.request) ||
                                     (may_take_access(*change.request) && shards.names(server.id)));
    if (matters || (context_.is_recent(change.applied_at) && members_.is_heard(server.id))) return server.id;
  }
  return std::nullopt;
}

void AccessBarrier::poll() {
  if (!catalog_.replica.is_raft_leader()) return end_all();  // only a leader gets the peers' reports
  std::erase_if(changes_, [this](const Change& change) {
    const auto peer = awaited_peer(change);
    if (peer && context_.now < change.request->deadline) return false;
    if (peer) {
      give_up(change, context_.name_of_member(*peer) + " has not applied it yet; check that peer");
    } else {
      context_.results.finish(change.request);
    }
    return true;
  });
}

void AccessBarrier::end_all() {
  for (const Change& change : std::exchange(changes_, {}))
    give_up(change, "the leader changed before all peers had applied it");
}

/// Ends a change that some peer may not have applied yet. A change that only grants access still succeeds,
/// because it does no harm if a peer learns of it a little later.
void AccessBarrier::give_up(const Change& change, const std::string& reason) {
  if (!may_take_access(*change.request)) return context_.results.finish(change.request);
  context_.results.finish(change.request,
                          Error(errc::outcome_unknown, "the change is stored, but " + reason));
}

}  // namespace peerq::node
