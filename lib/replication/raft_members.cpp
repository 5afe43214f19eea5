// Who belongs to the group. One peer changes at a time, and only on settled ground:
// docs/internals/replication.md, membership.

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "peerq/base/plant.hpp"
#include "replication/configuration.hpp"
#include "replication/raft_replicator.hpp"

namespace peerq::replication {

namespace {

const port::Server* find(const std::vector<port::Server>& servers, PeerId peer) noexcept {
  const auto found = std::find_if(servers.begin(), servers.end(),
                                  [&](const port::Server& server) { return server.id == peer; });
  return found == servers.end() ? nullptr : &*found;
}

}  // namespace

std::vector<port::Server> RaftReplicator::members() const {
  if (configurations_.empty()) return {};
  return decode_configuration(configurations_.back().body.bytes()).value_or(std::vector<port::Server>());
}

/// The first one that is kept is: what is older was trimmed, or it began the log.
port::Membership RaftReplicator::settled_members() const {
  if (configurations_.empty()) return {};
  const LogIndex committed = std::max(committed_, options_.applied);
  auto settled = configurations_.begin();
  while (std::next(settled) != configurations_.end() && std::next(settled)->index <= committed) ++settled;
  return {decode_configuration(settled->body.bytes()).value_or(std::vector<port::Server>()), settled->index};
}

LogIndex RaftReplicator::match(PeerId peer) const noexcept {
  std::uint64_t index = 0;
  return raft_engine_match(engine_.get(), peer.value, &index) ? LogIndex(index) : LogIndex();
}

/// Whether the members may change: this term has committed something, the last change is committed, and every
/// voter that is to stay has stored it. One that is to go may be dead.
bool RaftReplicator::is_settled() const {
  if (terms_.at(committed_) != term() || configurations_.empty()) return false;
  const LogIndex newest = configurations_.back().index;
  if (newest > committed_ || !changes_.empty()) return false;
  const auto servers = members();
  return std::all_of(servers.begin(), servers.end(), [&](const port::Server& server) {
    return server.role != port::ServerRole::voter || leaves(server.id) || match(server.id) >= newest;
  });
}

bool RaftReplicator::leaves(PeerId peer) const {
  return std::find(leaving_.begin(), leaving_.end(), peer) != leaving_.end();
}

Result<MemberStep> RaftReplicator::pursue(SteadyTime now, const std::vector<port::Server>& wanted,
                                          RaftUpdate& update) {
  at(now);
  if (stopped_.code != errc::ok) return stopped_;
  if (!leading()) return errc::no_quorum;
  if (gives_way()) return MemberStep::giving_way;
  const auto servers = members();
  leaving_.clear();
  for (const auto& server : servers) {
    if (find(wanted, server.id) == nullptr) leaving_.push_back(server.id);
  }
  // Who is away leaves first: the others are needed to decide on that. Who leads leaves last, as it has to
  // give way.
  const auto turn = [&](PeerId peer) { return std::pair(peer == options_.self, is_heard(peer)); };
  std::stable_sort(leaving_.begin(), leaving_.end(), [&](PeerId a, PeerId b) { return turn(a) < turn(b); });
  bool awaits_voter = false;
  for (const auto& server : wanted) {
    const port::Server* member = find(servers, server.id);
    if (member == nullptr) return add(server, update);
    if (member->role == server.role || server.role != port::ServerRole::voter) continue;
    // Of an idle log also a dead peer has everything.
    if (is_heard(server.id)) return promote(*member, update);
    awaits_voter = true;
  }
  // Who is awaited may be the one that replaces a voter that leaves.
  for (const PeerId peer : leaving_) {
    if (!awaits_voter || find(servers, peer)->role != port::ServerRole::voter) return remove(peer, update);
  }
  return awaits_voter ? MemberStep::catching_up : MemberStep::done;
}

/// At first it only listens: a spare would not even get the log. One that lost its disk comes back under a
/// new id to where the old one was: that one goes first.
Result<MemberStep> RaftReplicator::add(const port::Server& server, RaftUpdate& update) {
  auto servers = members();
  const auto there = std::find_if(servers.begin(), servers.end(),
                                  [&](const port::Server& one) { return one.address == server.address; });
  if (there != servers.end() && leaves(there->id)) return remove(there->id, update);
  if (there != servers.end())
    return Error(errc::invalid_argument,
                 "peer " + std::to_string(there->id.value) + " already has the address " + server.address);
  const auto role =
      PEERQ_PLANTED(raft_newcomer_is_spare) ? port::ServerRole::spare : port::ServerRole::standby;
  servers.push_back({server.id, server.address, role});
  return change(servers, MemberStep::adding, update);
}

MemberStep RaftReplicator::remove(PeerId peer, RaftUpdate& update) {
  if (peer == options_.self) {
    (void)transfer(SteadyTime{}, PeerId(0), update);
    return MemberStep::giving_way;
  }
  auto servers = members();
  std::erase_if(servers, [&](const port::Server& server) { return server.id == peer; });
  const MemberStep step = change(servers, MemberStep::removing, update);
  if (step == MemberStep::removing) answered_ms_.erase(peer);
  return step;
}

/// From one that only listens to one that votes, once it has what the others have: what it lacked came in
/// less than an election timeout. **Source** Ongaro's dissertation, section 4.2.1.
MemberStep RaftReplicator::promote(const port::Server& server, RaftUpdate& update) {
  // A round of a former time as leader can have counted what was cut off since.
  const bool is_new = !round_ || round_->peer != server.id || round_->target > last();
  if (is_new) round_ = Round{server.id, last(), now_ms_};
  if (match(server.id) < round_->target) return MemberStep::catching_up;
  if (now_ms_ - round_->begun_ms >= static_cast<std::uint64_t>(options_.election_timeout.count())) {
    round_ = Round{server.id, last(), now_ms_};
    if (match(server.id) < last()) return MemberStep::catching_up;
  }
  auto servers = members();
  for (auto& one : servers) {
    if (one.id == server.id) one.role = port::ServerRole::voter;
  }
  return change(servers, MemberStep::promoting, update);
}

/// Proposes the members, or what is missing before they can change.
MemberStep RaftReplicator::change(const std::vector<port::Server>& servers, MemberStep step,
                                  RaftUpdate& update) {
  if (!is_settled() && !PEERQ_PLANTED(raft_members_change_unsettled)) {
    // The engine begins a term with an entry only when something was left open.
    const bool is_open = terms_.at(last()) == term();
    if (!is_open) (void)propose(SteadyTime{}, port::EntryType::barrier, {}, update);
    return MemberStep::settling;
  }
  // They count as soon as they are in the log: without their majority not even this could be taken back.
  if (step != MemberStep::adding && !hears_majority_of(servers)) return MemberStep::settling;
  if (!propose(SteadyTime{}, port::EntryType::change, encode_configuration(servers), update))
    return MemberStep::settling;
  round_.reset();
  return step;
}

Result<void> RaftReplicator::transfer(SteadyTime now, PeerId peer, RaftUpdate& update) {
  if (stopped_.code != errc::ok) return stopped_;
  if (!leading()) return errc::no_quorum;
  if (gives_way()) return {};
  const auto servers = members();
  const bool exists = std::any_of(servers.begin(), servers.end(), [&](const port::Server& server) {
    return server.role == port::ServerRole::voter && server.id != options_.self &&
           (peer == PeerId(0) || server.id == peer);
  });
  if (!exists) {
    const std::string why = peer == PeerId(0)
                                ? "there is no other voter"
                                : "peer " + std::to_string(peer.value) + " is not another voter";
    return Error(errc::invalid_argument, "cannot transfer leadership: " + why);
  }
  heir_ = Heir{peer, at(now) + static_cast<std::uint64_t>(options_.election_timeout.count())};
  give_way(update);
  return {};
}

bool RaftReplicator::gives_way() const noexcept {
  return leading() && ((heir_ && now_ms_ < heir_->until_ms) || raft_engine_transferee(engine_.get()) != 0);
}

/// The engine would tell the heir at once, which then declines for what it still lacks. So nothing new is
/// taken, and the heir is told when it has everything.
void RaftReplicator::give_way(RaftUpdate& update) {
  if (!heir_ || stopped_.code != errc::ok) return;
  if (!leading() || now_ms_ >= heir_->until_ms) return heir_.reset();
  for (const auto& server : members()) {
    const bool may = server.role == port::ServerRole::voter && server.id != options_.self &&
                     (heir_->peer == PeerId(0) || server.id == heir_->peer);
    if (!may || match(server.id) != last() || !is_heard(server.id)) continue;
    heir_.reset();
    RaftEngineUpdate step;
    if (raft_engine_transfer(engine_.get(), now_ms_, server.id.value, &step) == 0)
      carry_out(step, {}, update);
    return;
  }
}

/// Whether it has answered within an election timeout.
bool RaftReplicator::is_heard(PeerId peer) const {
  const auto found = answered_ms_.find(peer);
  return found != answered_ms_.end() &&
         now_ms_ - found->second < static_cast<std::uint64_t>(options_.election_timeout.count());
}

bool RaftReplicator::hears_majority_of(const std::vector<port::Server>& servers) const {
  std::size_t voters = 0;
  std::size_t heard = 0;
  for (const port::Server& server : servers) {
    if (server.role != port::ServerRole::voter) continue;
    ++voters;
    if (server.id == options_.self || is_heard(server.id)) ++heard;
  }
  return heard > voters / 2;
}

}  // namespace peerq::replication
