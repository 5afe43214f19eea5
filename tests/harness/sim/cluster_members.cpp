#include "harness/sim/cluster_members.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>

#include "adapters/replication/configuration.hpp"
#include "call/request.hpp"

namespace peerq::test {

using engine::MemberVerb;

namespace {

/// The timeout of a request to the leader, which may have lost its quorum.
constexpr auto member_call_timeout = 2s;

PeerId peer_id(std::optional<std::size_t> machine) { return PeerId(machine ? *machine + 1 : 0); }

std::string address_of(std::optional<std::size_t> machine) {
  return machine ? SimRig::address(*machine) : std::string();
}

/// The newest configuration in this peer's log, committed or not.
std::vector<port::Server> configuration_of(port::Store& store, ShardId shard) {
  const auto state = store.log().state(shard);
  if (!state) return {};
  std::string newest = state->snapshot.configuration;
  const auto read = store.log().read(shard, state->first, state->last, [&](const port::LogRecord& record) {
    if (record.type == port::EntryType::change) newest = as_text(record.body.bytes());
    return Result<void>();
  });
  if (!read) return {};
  return replication::decode_configuration(as_bytes(newest)).value_or(std::vector<port::Server>());
}

}  // namespace

ClusterMembers::ClusterMembers(ClusterWorld& world, ClusterWatch& watch, std::size_t founders)
    : world_(world), watch_(watch), here_(founders), next_(founders) {
  std::iota(here_.begin(), here_.end(), std::size_t{0});
}

void ClusterMembers::add() {
  if (change_ || next_ == world_.cluster().size()) return;
  const bool follows = (world_.scheduler().seed() + next_) % 2 == 0;
  begin({.verb = MemberVerb::add, .comes = next_, .follows = follows});
}

void ClusterMembers::remove(std::size_t peer) {
  if (!change_ && here_.size() > 3) begin({.verb = MemberVerb::remove, .goes = peer});
}

void ClusterMembers::replace(std::size_t peer) {
  if (change_ || next_ == world_.cluster().size()) return;
  watch_.note_death(peer);
  leaves(peer);
  begin({.verb = MemberVerb::replace, .comes = next_, .goes = peer});
}

void ClusterMembers::begin(const Change& change) {
  change_ = change;
  if (change.verb == MemberVerb::remove) watch_.consensus().expect_voters(here_.size() - 1);
  // R19: the lost peer may lose its vote before the new peer gets one.
  if (change.verb == MemberVerb::replace) watch_.consensus().expect_voters(here_.size());
  if (change.comes) ++next_;
  tend();
}

void ClusterMembers::leaves(std::size_t peer) {
  world_.cluster().lose(peer);
  std::erase(here_, peer);
}

void ClusterMembers::tend() {
  if (!change_) return;
  const auto leader = world_.cluster().leader(1s);
  if (!leader || !is_told(*leader) || !has_come(*leader) || !is_promoted(*leader)) return;
  if (is_as_wanted(*leader) && is_committed(*leader)) finish();
}

/// As `Node::add_peer` and the others, but with a short timeout.
Error ClusterMembers::ask(std::size_t leader, MemberVerb verb, PeerId peer, const std::string& address) {
  if (!world_.cluster().runs(leader)) return errc::closed;
  const auto request = node::make_command(
      engine::ChangeMembers{.verb = verb, .peer = peer, .address = address, .votes = !change_->follows});
  const auto state = detail::Access::state(world_.cluster().node(leader));
  state->call(request, member_call_timeout);
  const errc code = request->error.code;
  // An earlier attempt, whose answer was lost, may have removed the peer.
  const bool is_known = code == errc::ok || is_of_failover(request->error) ||
                        (verb == MemberVerb::remove && code == errc::invalid_argument);
  if (!is_known) world_.violation("the members do not change: " + request->error.text());
  return request->error;
}

bool ClusterMembers::is_told(std::size_t leader) {
  if (change_->is_told) return true;
  const errc code = ask(leader, change_->verb, peer_id(change_->goes), address_of(change_->comes)).code;
  change_->is_told = code == errc::ok || code == errc::invalid_argument;
  return change_->is_told;
}

/// A joining peer repeats its claim until it is admitted. Only then does its node start, as in production.
bool ClusterMembers::has_come(std::size_t leader) {
  if (!change_->comes) return true;
  const std::size_t peer = *change_->comes;
  if (std::find(here_.begin(), here_.end(), peer) == here_.end()) {
    if (ask(leader, MemberVerb::claim, peer_id(peer), address_of(peer)).code != errc::ok) return false;
    here_.push_back(peer);
  }
  if (!world_.cluster().runs(peer)) watch_.start(peer);
  return true;
}

/// Skips the first call, so that the peer runs as a learner for a while.
bool ClusterMembers::is_promoted(std::size_t leader) {
  if (!change_->follows) return true;
  if (!std::exchange(change_->has_followed, true)) return false;
  return ask(leader, MemberVerb::promote, peer_id(change_->comes), {}).code == errc::ok;
}

/// Whether both logs of this peer list exactly the desired members, all as voters.
bool ClusterMembers::is_as_wanted(std::size_t leader) const {
  port::Store* const store = world_.cluster().store(leader);
  if (store == nullptr) return false;
  std::vector<PeerId> wanted;
  for (const std::size_t peer : here_) {
    if (change_->goes != peer) wanted.push_back(peer_id(peer));
  }
  std::sort(wanted.begin(), wanted.end());
  return std::all_of(replicated_shards.begin(), replicated_shards.end(), [&](ShardId shard) {
    std::vector<PeerId> voters;
    const auto servers = configuration_of(*store, shard);
    for (const port::Server& server : servers) {
      if (server.role == port::ServerRole::voter) voters.push_back(server.id);
    }
    std::sort(voters.begin(), voters.end());
    return voters == wanted && voters.size() == servers.size();
  });
}

/// Commits an entry after the last change in each log, which proves that change committed. Only then may
/// another peer be lost.
bool ClusterMembers::is_committed(std::size_t leader) {
  if (ask(leader, MemberVerb::resume, peer_id(leader), {}).code != errc::ok) return false;
  const auto queue = world_.queue(leader, "dead", member_call_timeout);
  return queue && queue->kick_all(1).has_value();
}

void ClusterMembers::finish() {
  const Change change = *change_;
  change_.reset();
  switch (change.verb) {
    case MemberVerb::add:
      return world_.meet(change.follows ? Sometimes::peer_promoted : Sometimes::peer_added);
    case MemberVerb::replace: return world_.meet(Sometimes::peer_replaced);
    default: world_.meet(Sometimes::peer_removed);
  }
  leaves(*change.goes);
}

bool ClusterMembers::settle(std::chrono::nanoseconds within) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  for (const SteadyTime until = scheduler.now() + within; change_ && scheduler.now() < until;) {
    tend();
    scheduler.run_for(100ms);
  }
  return !change_;
}

std::string ClusterMembers::doing() const {
  if (!change_) return "nothing";
  std::string out = fmt::format("comes {} goes {} told {}", peer_id(change_->comes).value,
                                peer_id(change_->goes).value, change_->is_told);
  for (const std::size_t peer : here_) {
    port::Store* const store = world_.cluster().store(peer);
    if (store == nullptr) continue;
    out += fmt::format("; peer {}{} has", peer + 1, world_.cluster().serves(peer) ? " (the leader)" : "");
    for (const ShardId shard : replicated_shards) {
      out += fmt::format(" shard {}:", shard.value);
      for (const port::Server& server : configuration_of(*store, shard))
        out += fmt::format(" {}{}", server.id.value, server.role == port::ServerRole::voter ? "" : "-");
    }
  }
  return out;
}

}  // namespace peerq::test
