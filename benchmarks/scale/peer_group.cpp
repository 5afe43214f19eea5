#include "benchmarks/scale/peer_group.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "benchmarks/support/session.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::bench::scale {

namespace {

std::string free_address() { return "tcp://127.0.0.1:" + test::free_port(); }

bool has_members(const ClusterStatus& status, std::size_t peers) {
  return status.peers.size() == peers && std::ranges::all_of(status.peers, [](const PeerStatus& peer) {
           return peer.stage == PeerStage::member && peer.reachable == true;
         });
}

bool is_serving(const ShardSummary& shard) {
  return shard.leader != 0 && std::ranges::all_of(shard.replicas, [](const ReplicaSummary& replica) {
           return replica.reachable == true;
         });
}

}  // namespace

void wait_until(const std::string& what, const std::function<bool()>& condition, std::chrono::seconds limit) {
  for (const auto until = Clock::now() + limit; !condition();) {
    if (Clock::now() >= until) throw CannotMeasure("timed out waiting for " + what);
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

PeerGroup::PeerGroup(const std::filesystem::path& parent, std::size_t peers, const PeerSettings& settings)
    : folder_(parent, "scale"), settings_(settings) {
  while (addresses_.size() < voters) addresses_.push_back(free_address());
  while (size() < voters) start_peer();
  while (clients_.size() < voters) clients_.push_back(connect(clients_.size()));
  wait_until("the first peers", [this] { return has_members(status(), voters); });
  grow_to(peers);
}

void PeerGroup::start_peer() {
  const std::vector<std::string> members(addresses_.begin(), addresses_.begin() + voters);
  processes_.push_back(std::make_unique<PeerProcess>(folder_ / fmt::format("peer{}", size()),
                                                     addresses_.at(size()), members, settings_));
}

std::vector<PeerUsage> PeerGroup::usage() const {
  std::vector<PeerUsage> out;
  for (const auto& peer : processes_) out.push_back(peer->usage());
  return out;
}

std::size_t PeerGroup::number_of(const PeerStatus& peer) const {
  return static_cast<std::size_t>(std::ranges::find(addresses_, peer.address) - addresses_.begin());
}

void PeerGroup::grow_to(std::size_t peers) {
  while (size() < peers) {
    addresses_.push_back(free_address());
    clients_.front().add_peer(addresses_.back(), {.votes = false, .holds_shards = true}).value();
    start_peer();
  }
  wait_until("the new peers", [&] { return has_members(status(), peers); });
  while (clients_.size() < peers) clients_.push_back(connect(clients_.size()));
}

void PeerGroup::shrink_to(std::size_t peers) {
  while (clients_.size() > peers) clients_.pop_back();
  const ClusterStatus before = status();
  for (const PeerStatus& peer : before.peers) {
    if (number_of(peer) >= peers) clients_.front().remove_peer(peer.id).value();
  }
  const auto have_left = [&] {
    const ClusterStatus now = status();
    return has_members(now, peers) && now.is_settled();
  };
  wait_until("the removed peers to leave", have_left, std::chrono::minutes(5));
  processes_.resize(peers);
  addresses_.resize(peers);
}

std::vector<std::string> PeerGroup::create_queues(const std::string& prefix, std::size_t count,
                                                  const QueueOptions& options) {
  std::vector<std::string> names;
  while (names.size() < count) {
    names.push_back(prefix + std::to_string(names.size()));
    clients_.front().create_queue(names.back(), options).value();
  }
  wait_until("the shards", [this] {
    const ClusterStatus now = status();
    return now.is_settled() && std::ranges::all_of(now.shards, is_serving);
  });
  return names;
}

Client PeerGroup::connect(std::size_t peer) const {
  for (const auto until = Clock::now() + std::chrono::seconds(60);;) {
    auto client = Client::connect({addresses_.at(peer)}, {.transports = transports_});
    if (client || Clock::now() >= until) return std::move(client).value();
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

std::vector<Queue> PeerGroup::open_at(std::size_t peer, const std::vector<std::string>& names) {
  std::vector<Queue> queues;
  for (const std::string& name : names) queues.push_back(clients_.at(peer).open_queue(name).value());
  return queues;
}

std::vector<Queue> PeerGroup::open_everywhere(const std::vector<std::string>& names, std::size_t count) {
  std::vector<Queue> queues;
  for (std::size_t i = 0; i < count; ++i)
    queues.push_back(clients_.at(i * size() / count).open_queue(names[i % names.size()]).value());
  return queues;
}

}  // namespace peerq::bench::scale
