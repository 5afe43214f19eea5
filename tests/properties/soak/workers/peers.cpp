#include "peers.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <stdexcept>
#include <utility>

#include "harness/storage/rebuilt.hpp"
#include "integration/support/forked_process.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::workers {

namespace {

std::string name_of_peer(std::size_t peer) { return fmt::format("peer{}", peer + 1); }

}  // namespace

Peers::Peers(const std::string& directory, const upgrade::Version& first, const upgrade::Version& others)
    : stage_(directory), versions_{first, others, others} {
  for (std::size_t peer = 0; peer < count; ++peer)
    addresses_.push_back("tcp://127.0.0.1:" + test::free_port());
  for (std::size_t peer = 0; peer < count; ++peer) launch(peer);
  test::ForkedProcess forming([this] {
    stage_.add_admin(name_of_peer(0));
    for (const std::string& address : addresses_) {
      test::wait_until(
          address + " knows the user", [&] { return stage_.connect_as_admin({address}).has_value(); },
          test::wait_limit, upgrade::costly_pause);
    }
  });
  if (!forming.succeeds()) throw std::runtime_error("the cluster has not formed");
}

Client Peers::connect() const { return stage_.connect_as_admin(addresses_).value(); }

pid_t Peers::lead_with(std::size_t peer) {
  await_catch_up();
  await(name_of_peer(peer) + " leads", [&](Client& client, const ClusterStatus& status) {
    const auto chosen = std::ranges::find(status.peers, addresses_[peer], &PeerStatus::address);
    return chosen != status.peers.end() && client.transfer_leadership(chosen->id).has_value();
  });
  return processes_.at(peer)->id();
}

void Peers::recover(std::size_t peer) {
  processes_.at(peer).reset();
  await("another peer leads", [&](Client&, const ClusterStatus& status) {
    return status.has_leader && std::ranges::any_of(status.peers, [&](const PeerStatus& one) {
             return one.serves && one.address != addresses_[peer];
           });
  });
  launch(peer);
}

void Peers::upgrade(std::size_t peer, const upgrade::Version& version) {
  processes_.at(peer)->stop();
  versions_.at(peer) = version;
  launch(peer);
  (void)lead_with(peer);
}

void Peers::check_that_all_run() {
  for (std::optional<test::Child>& process : processes_) {
    if (const auto ended = process->ended())
      throw std::runtime_error(fmt::format("a peer ended with {}; see {}", ended->text(), process->log()));
  }
}

void Peers::check_agreement() {
  check_that_all_run();
  await("all peers have the same entries and digest", [](Client&, const ClusterStatus& status) {
    return status.peers.size() == count && std::ranges::all_of(status.peers, [&](const PeerStatus& one) {
             return one.applied == status.applied && one.digest == status.digest;
           });
  });
  // A peer that found itself differing has been rebuilt by now, and has left a copy of its files.
  for (std::size_t peer = 0; peer < count; ++peer) {
    if (test::has_rebuilt_a_shard(stage_.directory() + "/" + name_of_peer(peer)))
      throw std::runtime_error(name_of_peer(peer) + " had to be rebuilt");
  }
}

void Peers::launch(std::size_t peer) {
  auto command = stage_.serve_command(versions_.at(peer), name_of_peer(peer), addresses_.at(peer));
  command.insert(command.end(),
                 {"--peer", fmt::to_string(fmt::join(addresses_, ",")), "--cluster-key-file", "cluster.key"});
  processes_.at(peer).emplace(stage_.directory(), name_of_peer(peer), std::move(command));
}

void Peers::await_catch_up() const {
  std::optional<std::uint64_t> target;
  await("all peers have caught up", [&target](Client&, const ClusterStatus& status) {
    if (!target) target = status.applied;
    return std::ranges::all_of(
        status.peers, [&](const PeerStatus& one) { return one.reachable != false && one.applied >= target; });
  });
}

void Peers::await(const std::string& what,
                  const std::function<bool(Client&, const ClusterStatus&)>& condition) const {
  test::ForkedProcess waiting([&] {
    Client client = connect();
    const auto holds = [&] {
      const Result<ClusterStatus> status = client.cluster_status();
      return status && condition(client, *status);
    };
    test::wait_until(what, holds, test::wait_limit, upgrade::costly_pause);
  });
  if (!waiting.succeeds()) throw std::runtime_error("failed to wait until " + what);
}

}  // namespace peerq::workers
