#include "harness/sim/rig.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "api/node_state.hpp"
#include "testkit/machine_of.hpp"

namespace peerq::test {

SimRig::SimRig(Stopped, const testkit::SimClusterOptions& options)
    : SimCluster(options),
      founders_(options.founders == 0 ? options.peers : options.founders),
      has_clients_(options.full_stack) {}

SimRig::~SimRig() {
  overhear({});
  drop_messages({});
  set_links({});
}

bool SimRig::run_until(const std::function<bool()>& condition, std::chrono::nanoseconds limit) {
  return scheduler().run_until(condition, now() + limit);
}

bool SimRig::poll_until(const std::function<bool()>& condition, Milliseconds pause, Milliseconds limit) {
  for (auto paused = 0ms; !condition(); paused += pause) {
    if (paused >= limit) return false;
    run_for(pause);
  }
  return true;
}

bool SimRig::has_converged(ShardId shard) const {
  const LogIndex applied = progress(0, shard).applied;
  const auto digest = [&](std::size_t peer) { return testkit::machine_of(*store(peer), shard).digest(); };
  for (std::size_t peer = 0; peer < size(); ++peer) {
    const testkit::SimPeerProgress at = progress(peer, shard);
    if (at.applied != applied || at.last != applied || digest(peer) != digest(0)) return false;
  }
  return true;
}

bool SimRig::converges() {
  return run_until([this] { return has_converged(catalog_shard) && has_converged(data_shard); });
}

void SimRig::form() {
  start_all();
  first = await_leader();
  follower = nth(1);
  third = nth(2);
  if (has_clients_) node(first).add_user("admin", {.administrator = true}).value();
}

void SimRig::start_all() {
  for (std::size_t peer = 0; peer < founders_; ++peer) {
    if (!runs(peer)) start(peer).value();
  }
}

void SimRig::close_all() {
  for (std::size_t peer = 0; peer < size(); ++peer) {
    if (runs(peer)) close(peer).value();
  }
}

void SimRig::kill_all() {
  for (std::size_t peer = 0; peer < size(); ++peer) {
    if (runs(peer)) kill(peer);
  }
}

void SimRig::restart(std::size_t peer) {
  close(peer).value();
  start(peer).value();
}

void SimRig::kill_and_restart(std::size_t peer) {
  kill(peer);
  start(peer).value();
}

void SimRig::join(std::size_t peer) {
  start(peer).value();
  admit(peer).value();
}

void SimRig::add_and_join(std::size_t peer, const AddPeerOptions& options) {
  leading().add_peer(address(peer), options).value();
  join(peer);
}

std::size_t SimRig::await_leader() {
  const auto peer = leader();
  if (!peer) throw BadResult(Error(errc::no_quorum, "the simulated cluster elects no leader"));
  return *peer;
}

void SimRig::crash(std::size_t peer, bool loses_power) {
  if (loses_power) return cut_power(peer);
  kill(peer);
}

void SimRig::cut_link(std::size_t one, std::size_t another) {
  cut(one, another);
  cut(another, one);
}

void SimRig::isolate(std::size_t peer) {
  for (std::size_t other = 0; other < size(); ++other) {
    if (other != peer) cut_link(peer, other);
  }
}

void SimRig::cut_to_star(std::size_t centre) {
  for (std::size_t one = 0; one < size(); ++one) {
    for (std::size_t another = 0; another < one; ++another) {
      if (one != centre && another != centre) cut_link(one, another);
    }
  }
}

void SimRig::drop_catalog_messages_to(std::size_t peer) {
  drop_messages([peer](std::size_t, std::size_t to, const port::PeerEnvelope& message) {
    return to == peer && message.shard == catalog_shard;
  });
}

void SimRig::drop_messages_of(ShardId shard) {
  drop_messages([shard](std::size_t, std::size_t, const auto& message) { return message.shard == shard; });
}

std::vector<testkit::SimDisk*> SimRig::disks(std::size_t peer) const {
  std::vector all{&disk(peer)};
  for (const port::ReplicaName replica : replicas(peer)) all.push_back(replica_disk(peer, replica));
  return all;
}

Client& SimRig::add_client(std::vector<std::size_t> peers) {
  if (peers.empty()) {
    for (std::size_t steps = 0; steps < founders_; ++steps) peers.push_back(nth(steps));
  }
  return clients_.emplace_back(connect("admin", peers).value());
}

QueueService& SimRig::caller(bool is_client) {
  if (is_client) return add_client();
  return leading();
}

Queue SimRig::create(std::string_view name, const QueueOptions& options) {
  return leading().create_queue(name, options).value();
}

Queue SimRig::prepare(std::string_view name, const QueueOptions& options) {
  Queue created = create(name, options);
  run_for(1s);
  return created;
}

Queue SimRig::client_queue(std::string_view name, std::vector<std::size_t> peers) {
  return add_client(std::move(peers)).open_queue(name).value();
}

PeerStatus SimRig::row_at(std::size_t asked, std::size_t peer) {
  const std::vector<PeerStatus> rows = status_at(asked).peers;
  const auto found = std::ranges::find(rows, address(peer), &PeerStatus::address);
  if (found == rows.end()) throw BadResult(Error(errc::invalid_argument, address(peer) + " is no member"));
  return *found;
}

std::set<std::uint64_t> SimRig::voter_ids() {
  std::set<std::uint64_t> ids;
  for (const PeerStatus& peer : status().peers) {
    if (peer.votes) ids.insert(peer.id);
  }
  return ids;
}

std::size_t SimRig::lines_starting(std::size_t peer, LogLevel level, std::string_view text) const {
  const auto matches = [text](const std::string& line) { return line.starts_with(text); };
  return static_cast<std::size_t>(std::ranges::count_if(observer(peer).lines(level), matches));
}

std::size_t SimRig::lines_containing(std::size_t peer, LogLevel level, std::string_view text) const {
  const auto matches = [text](const std::string& line) { return line.contains(text); };
  return static_cast<std::size_t>(std::ranges::count_if(observer(peer).lines(level), matches));
}

std::shared_ptr<detail::NodeService> SimRig::service(std::size_t peer) {
  return std::static_pointer_cast<detail::NodeService>(detail::Access::state(node(peer))->service());
}

}  // namespace peerq::test
