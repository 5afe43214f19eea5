// What peers tell each other of themselves with the beats: whether they can lead, which entries they read,
// the digest of their state, and their wall clock (docs/raft.md; docs/cluster.md, upgrades).
//
// Queues are made in both shards at once, so one peer leads both: who has lost one of them (a damaged table,
// say) serves neither, gives way, and is asked by nobody to lead again. It still votes, and keeps what it has
// of the other shard: without it there may be no majority.

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/health.hpp"

namespace peerq::node {

namespace {

/// So long who leads asks for the digest as of one entry: others may have yet to apply it.
constexpr auto comparison_time = std::chrono::seconds(1);
/// So often who leads tells all how it is with all, for the status: at each beat that would be much.
constexpr auto view_interval = std::chrono::milliseconds(250);
/// Of a peer that has been silent for longer, there is nothing new in such a view.
constexpr auto hearsay_max = std::chrono::seconds(1);
/// A commit that takes so many election timeouts says that the disk stands still.
constexpr int disk_timeouts = 5;

/// The digest that most of those who vote have; none: too few have told theirs, or they all differ.
std::optional<StateDigest> agreed_digest(const Shard& shard, PeerId self) {
  std::vector<StateDigest> told;
  std::size_t voters = 0;
  for (const port::Server& server : shard.group->members()) {
    if (server.role != port::ServerRole::voter) continue;
    ++voters;
    const auto other = shard.standings.find(server.id);
    if (server.id == self) {
      told.push_back(*shard.comparison.digest);
    } else if (other != shard.standings.end() && other->second.said.compared_at == shard.comparison.index) {
      told.push_back(other->second.said.digest);
    }
  }
  const auto is_of_most = [&](const StateDigest& one) {
    return 2 * static_cast<std::size_t>(std::count(told.begin(), told.end(), one)) > voters;
  };
  const auto found = std::find_if(told.begin(), told.end(), is_of_most);
  return found == told.end() ? std::nullopt : std::optional(*found);
}

Error differs(const Comparison& comparison) {
  return {errc::corrupt, "the state of this peer differs from that of the majority at entry " +
                             std::to_string(comparison.index.value) +
                             "; keep the directory and replace this peer"};
}

}  // namespace

bool Core::can_lead() const {
  return !shards_[catalog_shard.value].is_stopped() && !shards_[data_shard.value].is_stopped();
}

/// Whether new data finds no room here, or has waited for the disk for long.
bool Core::is_disk_full() const {
  return !accepts_sends() || now_ - writer_.busy_since() >= disk_timeouts * parts_.handover_time;
}

port::Standing Core::own_standing(const Shard& shard) const {
  const auto& digest = shard.comparison.digest;
  port::Standing own{.may_lead = can_lead(),
                     .entry_version = parts_.entry_versions.newest,
                     .compared_at = digest ? shard.comparison.index : LogIndex(),
                     .digest = digest.value_or(StateDigest()),
                     .is_full = is_disk_full(),
                     .wall = parts_.clock->wall(),
                     .problem = health_->own_problem()};
  if (shard.id == data_shard) own.view.emplace().progress = shard.progress();
  return own;
}

/// Who leads does not go by its calendar alone. What the others said of theirs was on its way for up to a
/// second, by which they seem to be behind: that is little beside the lead that is allowed. Who said it
/// counts as connected as long as it is recent.
void Core::compare_clocks(Shard& shard) const {
  std::vector<WallTime> clocks{parts_.clock->wall()};
  for (const port::Server& server : shard.group->members()) {
    const auto other = shard.standings.find(server.id);
    if (server.role != port::ServerRole::voter || other == shard.standings.end()) continue;
    const auto& [said, at] = other->second;
    if (said.wall <= WallTime() || !is_recent(at)) continue;
    clocks.push_back(said.wall + std::chrono::duration_cast<Milliseconds>(now_ - at));
  }
  shard.stamper->take_median(median(std::move(clocks)));
}

/// To all others, from who leads. By their answers entries become newer, when all of them read that; and
/// whose state is another than that of most stops, who leads as well as others.
void Core::say_standing(Shard& shard) {
  compare_clocks(shard);
  const PeerId self = parts_.store->identity().peer;
  Comparison& comparison = shard.comparison;
  if (!comparison.digest || now_ >= comparison.until)
    comparison = {shard.machine->applied(), shard.machine->digest(), now_ + comparison_time};
  const auto agreed = agreed_digest(shard, self);
  if (agreed && *agreed != *comparison.digest) return stop_shard(shard, differs(comparison));
  port::Standing own = own_standing(shard);
  own.is_agreed = agreed.has_value();
  own.term = shard.group->term();
  own.last = shard.group->last();
  if (own.view && now_ >= shard.view_told_at + view_interval) {
    describe_members(*own.view);
    health_->assess_followers(*own.view);
    shard.leaders_view = *own.view;
    shard.view_told_at = now_;
  }
  std::uint16_t lowest = parts_.entry_versions.newest;
  for (const port::Server& server : shard.group->members()) {
    if (server.id == self) continue;
    own.acknowledged = shard.group->match(server.id);
    words_[server.id].push_back({shard.id, own});
    const auto other = shard.standings.find(server.id);
    const bool is_known = other != shard.standings.end();
    lowest = std::min(lowest, is_known ? other->second.said.entry_version : parts_.entry_versions.common);
  }
  shard.entry_version = std::max(shard.entry_version, lowest);
}

void Core::take_standing(Shard& shard, PeerId from, const port::Standing& said) {
  shard.standings[from] = {said, now_};
  if (from != shard.group->leader()) return;
  health_->take_view(shard, said);
  if (health_->detect_old_copy(shard, said)) return;
  if (said.view) {
    // If this peer leads next, it knows from its first moment who can be counted on.
    for (const port::PeerView& peer : said.view->peers) {
      const bool is_other = peer.server.id != parts_.store->identity().peer;
      if (!is_other || !peer.silent_for || *peer.silent_for > hearsay_max) continue;
      SteadyTime& heard = heard_at_[peer.server.id];
      heard = std::max(heard, now_ + (-*peer.silent_for));
    }
  }
  Comparison& comparison = shard.comparison;
  if (comparison.index != said.compared_at) {
    comparison = {.index = said.compared_at};
    comparison.look(*shard.machine);
  }
  if (said.is_agreed && comparison.digest && *comparison.digest != said.digest)
    return stop_shard(shard, differs(comparison));
  words_[from].push_back({shard.id, own_standing(shard)});
}

void Core::give_way_if_damaged() {
  const Shard& left = shard(shard(catalog_shard).is_stopped() ? data_shard : catalog_shard);
  if (!takes_part(left) || !left.group->takes_entries()) return;
  const PeerId heir = find_heir(Heirs::any);
  if (heir != PeerId(0)) hand_over_to(heir);
}

}  // namespace peerq::node
