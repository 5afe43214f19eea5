// Who belongs to the cluster (docs/raft.md, members). The catalog says who is wanted; whoever serves takes
// the logs there a step at each beat, so that it goes on under another leader.

#include <algorithm>
#include <span>
#include <string>
#include <tuple>
#include <utility>

#include "node/health.hpp"
#include "peerq/engine/members.hpp"

namespace peerq::node {

namespace {

/// Who was not heard for so many election timeouts is not counted on.
constexpr int timeouts_of_silence = 3;
/// So long one of them may be away before somebody is told that the others wait for it.
constexpr auto patience_with_members = std::chrono::seconds(5);
/// Between two tries of a drained or full peer to give way.
constexpr auto drain_pause = std::chrono::seconds(1);
/// Between two tries to let one peer lead all shards.
constexpr auto align_pause = std::chrono::seconds(1);

const port::Server* find(const std::vector<port::Server>& servers, PeerId peer) noexcept {
  const auto found = std::find_if(servers.begin(), servers.end(),
                                  [&](const port::Server& server) { return server.id == peer; });
  return found == servers.end() ? nullptr : &*found;
}

bool is_voter(const port::Server& server) noexcept { return server.role == port::ServerRole::voter; }

/// Who does not declines to lead (`Core::stands`), and a shard takes nothing while it gives way in vain.
bool votes_on_all(std::span<const Shard> shards, PeerId peer) {
  return std::all_of(shards.begin(), shards.end(), [peer](const Shard& shard) {
    if (shard.group == nullptr || shard.is_stopped()) return true;
    const auto members = shard.group->members();
    const port::Server* const found = find(members, peer);
    return found != nullptr && is_voter(*found);
  });
}

/// Whom the logs are to name. Who has yet to come is not among them; whom it replaces still is.
std::vector<port::Server> wanted_of(const std::vector<engine::MemberInfo>& members) {
  std::vector<port::Server> out;
  for (const auto& [address, row] : members) {
    const auto role = row.votes ? port::ServerRole::voter : port::ServerRole::standby;
    if (row.peer != PeerId(0)) {
      out.push_back({row.peer, address, role});
      continue;
    }
    const PeerId replaced = row.replaces;
    const bool has_a_row = std::any_of(members.begin(), members.end(),
                                       [replaced](const auto& other) { return other.row.peer == replaced; });
    if (replaced != PeerId(0) && !has_a_row) out.push_back({replaced, address, role});
  }
  return out;
}

/// Whom the catalog's log does not name is not let in. So who leaves is first out of the data's, which of two
/// peers may need the vote of the one that goes. Not who leads, who gives both away at once; before that
/// somebody who stays has to vote on the data.
bool data_goes_first(const Shard& catalog, const Shard& data, const std::vector<port::Server>& wanted,
                     PeerId self) {
  const auto in_catalog = catalog.group->members();
  const auto in_data = data.group->settled_members().servers;
  const auto has_come = [&](const port::Server& server) {
    const port::Server* const found = find(in_catalog, server.id);
    return found != nullptr && found->role == server.role;
  };
  const auto stays = [&](const port::Server& server) {
    return server.id == self || find(wanted, server.id) != nullptr;
  };
  const auto can_follow = [&](const port::Server& server) {
    return server.id != self && is_voter(server) && find(wanted, server.id) != nullptr;
  };
  if (!std::all_of(wanted.begin(), wanted.end(), has_come)) return false;
  const bool leaves = find(wanted, self) == nullptr;
  if (leaves && std::none_of(in_data.begin(), in_data.end(), can_follow)) return true;
  return !std::all_of(in_data.begin(), in_data.end(), stays);
}

/// A newcomer votes only once it is there. But who is replaced at its own address has to stop before that,
/// and who is drained is about to.
bool can_cost_majority(const MembersRequest& request) {
  const port::Server* const peer = find(request.there, request.peer);
  switch (request.verb) {
    case engine::MemberVerb::remove: return true;
    case engine::MemberVerb::promote: return peer != nullptr && !is_voter(*peer);
    case engine::MemberVerb::drain: return peer != nullptr && is_voter(*peer);
    case engine::MemberVerb::replace:
      return peer != nullptr && is_voter(*peer) && peer->address == request.address;
    default: return false;
  }
}

bool is_replaced_in_place(const port::Server& server, const std::vector<engine::MemberInfo>& members) {
  return std::any_of(members.begin(), members.end(), [&](const engine::MemberInfo& member) {
    return member.row.replaces == server.id && member.address == server.address;
  });
}

/// Only who has no log of the catalog asks to be let in. Who had one has forgotten what it promised (S51).
Error check_claim(const MembersRequest& request, const port::Consensus& catalog) {
  const port::Server* const peer = find(request.there, request.peer);
  if (peer == nullptr || (!is_voter(*peer) && catalog.match(peer->id) == LogIndex(0))) return {};
  return {errc::peer_rejected, "peer " + std::to_string(request.peer.value) +
                                   " has lost its log and can only rejoin under a new id; "
                                   "replace it, and start it with an empty directory"};
}

/// What only who leads knows of another peer.
void describe_follower(const Shard& data, port::PeerView& peer) {
  const PeerId id = peer.server.id;
  peer.has = data.group->match(id);
  peer.lacks_bytes = data.group->bytes_behind(*peer.has);
  const auto source = data.transfer.sources.find(id);
  const bool gets_state = source != data.transfer.sources.end() && *peer.has < source->second.index;
  if (gets_state) peer.lacks_bytes += source->second.bytes_to_send();
  const auto standing = data.standings.find(id);
  if (standing != data.standings.end() && standing->second.said.view)
    peer.progress = standing->second.said.view->progress;
}

}  // namespace

// Changes.

void Core::admit_members(const std::shared_ptr<MembersRequest>& request) {
  Shard& catalog = shard(catalog_shard);
  if (has_stopped(catalog)) return finish(request, catalog.stopped);
  if (!permissions_->administrator(request->origin.principal))
    return finish(request,
                  Error(errc::permission_denied, "only an administrator can inspect or change the cluster"));
  if (catalog.group == nullptr) {
    return finish(
        request, Error(errc::not_supported,
                       "this node is not part of a cluster; open it with NodeOptions::cluster to add peers"));
  }
  request->there = catalog.group->members();
  request->present.clear();
  for (const port::Server& server : request->there)
    request->present.push_back({server.id, server.address, is_voter(server)});
  if (Error error = refusal_of(*request); error.code != errc::ok) return finish(request, std::move(error));
  if (request->verb != engine::MemberVerb::lead) return push_pending(catalog, request, 8 * 1024);
  // It may just be coming back; but other changes wait meanwhile.
  if (!is_heard(request->peer)) request->deadline = std::min(request->deadline, now_ + patience_with_members);
  handovers_.push_back(request);
  hand_over_to(request->peer);
}

/// What is not the catalog's to say: whether the heir can lead, an address can be dialled, and a majority is
/// left of those who vote now. The rest is refused by the catalog's log: who leads no more, and does not know
/// it yet, has an old copy.
Error Core::refusal_of(const MembersRequest& request) {
  if (request.verb == engine::MemberVerb::lead) return check_heir(request);
  if (request.verb == engine::MemberVerb::claim) return check_claim(request, *shard(catalog_shard).group);
  if (request.verb == engine::MemberVerb::add || request.verb == engine::MemberVerb::replace) {
    if (Error error = parts_.network->check(request.address); error.code != errc::ok) return error;
  }
  if (!can_cost_majority(request)) return {};
  const engine::ChangeMembers command{request.verb, request.peer, request.address, request.votes,
                                      request.present};
  auto after = members_;
  const Error error = engine::apply_change(command, after);
  return error.code == errc::ok ? check_majority(request, wanted_of(after)) : Error();
}

/// Whether the peer can be asked to lead.
Error Core::check_heir(const MembersRequest& request) const {
  const std::string name = "peer " + std::to_string(request.peer.value);
  if (!votes_on_all(shards_, request.peer))
    return {errc::invalid_argument, name + " cannot lead: it is not a voter of every shard"};
  if (is_drained(request.peer)) return {errc::invalid_argument, name + " cannot lead while it is drained"};
  if (!has_lost_shard(request.peer)) return {};
  return {errc::invalid_argument, name + " has lost a shard and cannot lead until the shard is rebuilt"};
}

/// Whether it said lately that it cannot lead, for the lack of a shard.
bool Core::has_lost_shard(PeerId peer) const {
  if (peer == parts_.store->identity().peer) return !can_lead();
  return std::any_of(shards_.begin(), shards_.end(), [&](const Shard& shard) {
    const auto found = shard.standings.find(peer);
    return found != shard.standings.end() && !found->second.said.may_lead && is_recent(found->second.at);
  });
}

/// Those who vote after the change must have a majority that can be reached. Who has lost a shard does not
/// vote in that one before it is rebuilt, for which it takes a majority of others.
Error Core::check_majority(const MembersRequest& request, const std::vector<port::Server>& wanted) const {
  const bool drains = request.verb == engine::MemberVerb::drain;
  std::size_t left = 0;
  std::size_t able = 0;
  std::string change;
  for (const port::Server& server : request.there) {
    const std::string name = "peer " + std::to_string(server.id.value);
    const bool is_promoted = server.id == request.peer && request.verb == engine::MemberVerb::promote;
    const bool stops = server.id == request.peer && request.verb == engine::MemberVerb::replace;
    if (!is_voter(server) && !is_promoted) continue;
    if (find(wanted, server.id) == nullptr) {
      change = "without " + name;
      continue;
    }
    if (is_promoted) change = "with " + name;
    if (stops) change = "while " + name + " is replaced at its own address";
    if (drains && server.id == request.peer)
      change = "while " + name + " and the other drained peers are stopped";
    ++left;
    if (stops || is_replaced_in_place(server, members_)) continue;
    if (drains && (server.id == request.peer || is_drained(server.id))) continue;
    if (is_heard(server.id) && !has_lost_shard(server.id)) ++able;
  }
  if (change.empty() || able > left / 2) return {};
  if (left == 0) return {errc::invalid_argument, "the last voter of a cluster cannot be removed"};
  return {errc::no_quorum,
          change + " there would be " + std::to_string(left) + " voters, of which " + std::to_string(able) +
              " can be reached and have all shards, which is not a majority; first restart or "
              "remove the unreachable peers, wait for corrupt ones to be rebuilt, or add a peer"};
}

/// Whether this peer does, as far as it knows.
bool Core::votes_on(const Shard& shard) const {
  const auto members = shard.group->members();
  const port::Server* const self = find(members, parts_.store->identity().peer);
  return self != nullptr && is_voter(*self);
}

bool Core::is_heard(PeerId peer) const {
  if (peer == parts_.store->identity().peer) return true;
  const auto heard = heard_at_.find(peer);
  return heard != heard_at_.end() && is_recent(heard->second);
}

bool Core::is_recent(SteadyTime said_at) const {
  return now_ - said_at < timeouts_of_silence * parts_.handover_time;
}

/// The catalog says something else than before, or is another one.
void Core::refresh_members() {
  if (shard(catalog_shard).group == nullptr) return;
  members_ = parts_.store->catalog().members();
  members_settled_ = members_.empty();
  std::vector<std::string> addresses;
  for (const auto& member : members_) addresses.push_back(member.address);
  parts_.network->expect(addresses);
}

// What follows.

/// Only who serves: its catalog has the last word that was said. Others' may be old, and they would undo what
/// it does.
void Core::pursue_members() {
  const bool serves = shard(catalog_shard).serves && shard(data_shard).serves;
  if (!serves || closing_.load(std::memory_order_relaxed)) return;
  if (!handovers_.empty()) return hand_over_to(handovers_.front()->peer);
  if (!members_settled_) {
    auto wanted = wanted_of(members_);
    const PeerId self = parts_.store->identity().peer;
    const bool leaves = find(wanted, self) == nullptr;
    const PeerId heir = leaves ? find_heir(Heirs::wanted) : PeerId();
    if (heir != PeerId(0)) return hand_over_to(heir);
    Shard& catalog = shard(catalog_shard);
    Shard& data = shard(data_shard);
    const bool catalog_done = !data_goes_first(catalog, data, wanted, self) && pursue(catalog, wanted);
    // The data's log alone would give way to anybody who votes there.
    const auto can_follow = [this](const port::Server& one) { return votes_on_all(shards_, one.id); };
    if (leaves && std::none_of(wanted.begin(), wanted.end(), can_follow))
      wanted.push_back({self, {}, port::ServerRole::voter});
    members_settled_ = pursue(data, wanted) && catalog_done;
    if (members_settled_) members_trouble_.clear();
  }
  consider_giving_way();
}

/// Whether the log's members are as they are wanted.
bool Core::pursue(Shard& shard, const std::vector<port::Server>& wanted) {
  if (!takes_part(shard) || !shard.group->leading()) return false;
  port::ReplicatorUpdate update;
  const auto step = shard.group->pursue(now_, wanted, update);
  carry_out(shard, std::move(update));
  note_unsettled(shard, wanted,
                 step && (*step == port::MemberStep::settling || *step == port::MemberStep::catching_up));
  if (step) return *step == port::MemberStep::done;
  if (step.error().code != errc::no_quorum) report_members(step.error().text());
  return false;
}

/// Before the next change each voter that stays has to have the last one, and who is to vote has to catch up.
/// Who waits for one that is away is told so, once.
void Core::note_unsettled(Shard& shard, const std::vector<port::Server>& wanted, bool is_unsettled) {
  if (!is_unsettled) shard.unsettled_at = SteadyTime::never();
  if (is_unsettled) shard.unsettled_at = std::min(shard.unsettled_at, now_);
  if (!is_unsettled || now_ - shard.unsettled_at < patience_with_members) return;
  for (const port::Server& server : shard.group->members()) {
    const port::Server* const stays = find(wanted, server.id);
    if (stays == nullptr || !is_voter(*stays) || is_heard(server.id)) continue;
    return report_members("waiting for peer " + std::to_string(server.id.value) + " at " + server.address +
                          ", which is unreachable; restart, remove or replace it");
  }
}

/// Once until it is another one.
void Core::report_members(const std::string& trouble) {
  if (std::exchange(members_trouble_, trouble) == trouble) return;
  parts_.observer->log(LogLevel::error, "the membership change cannot proceed: " + trouble);
}

bool Core::is_drained(PeerId peer) const {
  return std::any_of(members_.begin(), members_.end(), [peer](const engine::MemberInfo& member) {
    return member.row.peer == peer && member.row.drained;
  });
}

/// Who is drained does; and who has no room, or the whole cluster would stop with its disk. But only to one
/// that has some: two without would ask each other in turn.
void Core::consider_giving_way() {
  const bool drained = is_drained(parts_.store->identity().peer);
  if (now_ < drain_at_ || !(drained || is_disk_full())) return;
  const PeerId heir = find_heir(drained ? Heirs::wanted : Heirs::with_room);
  drain_at_ = now_ + drain_pause;
  if (heir != PeerId(0)) hand_over_to(heir);
}

// Another leader.

/// Of other peers, as who leads knows them.
bool Core::may_lead(const Shard& shard, PeerId peer) const {
  const auto found = shard.standings.find(peer);
  return found != shard.standings.end() && found->second.said.may_lead && is_recent(found->second.at);
}

/// Whether it can do so at once: it has what this peer, which leads the shard, had a moment ago.
bool Core::can_take_over(const Shard& shard, PeerId peer) const {
  return may_lead(shard, peer) && shard.group->match(peer) >= shard.comparison.index;
}

/// Who is to lead both shards next: of those who can, who has most of the data; 0 = nobody is known. Who is
/// drained, or on the way in or out, is not wanted, and comes into question only where there is nobody else.
PeerId Core::find_heir(Heirs among) const {
  const Shard& data = shards_[data_shard.value];
  const Shard& shard = takes_part(data) && data.group->leading() ? data : shards_[catalog_shard.value];
  std::tuple<bool, bool, bool, LogIndex, PeerId> best;
  for (const port::Server& server : shard.group->members()) {
    if (!is_voter(server) || !may_lead(shard, server.id)) continue;
    const bool is_wanted = !is_drained(server.id) && votes_on_all(shards_, server.id) &&
                           stage_of(server) != port::PeerStage::leaving;
    const bool has_room = !shard.standings.at(server.id).said.is_full;
    if (among == Heirs::with_room && !has_room) continue;
    if (!is_wanted && among != Heirs::any) continue;
    best = std::max(best, {can_take_over(shard, server.id), is_wanted, has_room,
                           shard.group->match(server.id), server.id});
  }
  return std::get<PeerId>(best);
}

/// All that is led here, or nothing: queues can be neither made nor found where two peers lead.
void Core::hand_over_to(PeerId peer) {
  if (peer == parts_.store->identity().peer) return;
  const auto gives = [this](const Shard& shard) { return takes_part(shard) && shard.group->takes_entries(); };
  const auto keeps = [&](const Shard& shard) { return gives(shard) && !can_take_over(shard, peer); };
  if (std::any_of(shards_.begin(), shards_.end(), keeps)) return;
  for (Shard& shard : shards_) {
    if (!gives(shard)) continue;
    port::ReplicatorUpdate update;
    (void)shard.group->transfer(now_, peer, update);  // may come to nothing: the next beat tries again
    carry_out(shard, std::move(update));
  }
}

/// Two peers lead: who has the data gives it to the other one. If that one lacks much of it, which can take
/// long to arrive, it gives the catalog instead. So does who is no part of the data's log, yet or any more,
/// or hears of nobody who leads that: it may not know who does, and any other one is nearer to it.
void Core::align_groups() {
  const bool has_data = shard(data_shard).group->leading();
  const Shard& own = shard(has_data ? data_shard : catalog_shard);
  const Shard& other = shard(has_data ? catalog_shard : data_shard);
  const bool lacks_data = !has_data && other.group->last() < other.comparison.index;
  const bool is_apart = !has_data && (!votes_on(other) || is_leaderless(other));
  if (now_ < align_at_ || !(has_data || lacks_data || is_apart)) return;
  PeerId heir = other.group->leader();
  if (is_apart && !can_take_over(own, heir)) heir = find_heir(Heirs::any);
  if (!can_take_over(own, heir)) return;
  align_at_ = now_ + align_pause;
  hand_over_to(heir);
}

/// Ends what was asked for when somebody else leads both shards, or its time is over.
void Core::settle_handovers() {
  if (handovers_.empty()) return;
  const PeerId leader = shard(catalog_shard).group->leader();
  const bool leads = leader != PeerId(0) && leader == shard(data_shard).group->leader();
  for (const auto& request : std::exchange(handovers_, {})) {
    if (leads && leader == request->peer) {
      finish(request);
    } else if (request->cancelled) {
      finish(request, Error(errc::cancelled));
    } else if (request->deadline <= now_) {
      const char* const why =
          is_heard(request->peer) ? " did not become the leader in time; check its lag" : " is unreachable";
      finish(request, Error(errc::timeout, "peer " + std::to_string(request->peer.value) + why));
    } else {
      next_deadline_ = std::min(next_deadline_, request->deadline);
      handovers_.push_back(request);
    }
  }
}

void Core::end_handovers() {
  for (const auto& request : std::exchange(handovers_, {})) finish(request, Error(errc::closed));
}

// What is shown.

void Core::describe_cluster(const std::shared_ptr<ClusterRequest>& request) {
  if (Error error = check_caught_up(*request); error.code != errc::ok)
    return finish(request, std::move(error));
  if (!permissions_->administrator(request->origin.principal))
    return finish(request,
                  Error(errc::permission_denied, "only an administrator can inspect or change the cluster"));
  const Shard& data = shard(data_shard);
  if (data.group == nullptr || data.machine == nullptr) return finish(request);
  describe_members(request->view);
  health_->complete(request->view);
  finish(request);
}

void Core::describe_members(port::ClusterView& view) {
  const Shard& data = shard(data_shard);
  view.self = parts_.store->identity().peer;
  view.serving = serving_peer_;
  view.last = data.group->last();
  view.progress = data.progress();
  const auto there = data.group->members();
  for (const port::Server& server : there) {
    port::PeerView& peer = view.peers.emplace_back();
    const PeerId id = server.id;
    peer.server = server;
    peer.stage = stage_of(server);
    if (peer.stage == port::PeerStage::catching_up) peer.server.role = port::ServerRole::standby;
    if (peer.stage == port::PeerStage::member && has_lost_shard(id)) peer.stage = port::PeerStage::damaged;
    peer.drained = is_drained(id);
    if (id == view.self) {
      peer.progress = view.progress;
      if (data.group->leading()) peer.has = view.last;
    } else if (data.group->leading()) {
      describe_follower(data, peer);
    }
    if (const auto heard = heard_at_.find(id); heard != heard_at_.end())
      peer.silent_for = std::chrono::duration_cast<Milliseconds>(now_ - heard->second);
  }
  const auto add = [&view](const port::Server& server, port::PeerStage stage, bool drained) {
    port::PeerView& peer = view.peers.emplace_back();
    peer.server = server;
    peer.stage = stage;
    peer.drained = drained;
  };
  const Shard& catalog = shard(catalog_shard);
  // After a crash the tables may still name peers that were removed. A new peer has no other list yet.
  if (!catalog.knows_access() && find(there, view.self) != nullptr) return;
  for (const auto& [address, row] : members_) {
    if (row.peer != PeerId(0) && find(there, row.peer) != nullptr) continue;
    const auto stage = row.peer == PeerId(0) ? port::PeerStage::awaited : port::PeerStage::joining;
    add({row.peer, address, port::ServerRole::standby}, stage, row.drained);
  }
  if (catalog.is_stopped()) return;  // it hears of no changes
  for (const port::Server& server : catalog.group->members()) {
    const bool is_left_over =
        find(there, server.id) == nullptr && stage_of(server) == port::PeerStage::leaving;
    if (is_left_over) add(server, port::PeerStage::leaving, false);
  }
}

/// It is a member when it is what it is to be in the logs of both shards, as far as those are heard here.
port::PeerStage Core::stage_of(const port::Server& member) const {
  if (members_.empty()) return port::PeerStage::member;
  const auto wanted = wanted_of(members_);
  const port::Server* const found = find(wanted, member.id);
  if (found == nullptr) return port::PeerStage::leaving;
  for (const Shard& shard : shards_) {
    if (shard.group == nullptr || shard.is_stopped()) continue;
    const auto there = shard.group->members();
    const port::Server* const in_log = find(there, member.id);
    if (in_log == nullptr) return port::PeerStage::joining;
    if (is_voter(*found) && !is_voter(*in_log)) return port::PeerStage::catching_up;
  }
  return port::PeerStage::member;
}

}  // namespace peerq::node
