#pragma once
// A cluster of peer processes on loopback TCP. The first three vote in the root; the others are learners that
// hold shards.

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "benchmarks/scale/peer_process.hpp"
#include "benchmarks/support/scratch.hpp"
#include "peerq/client.hpp"

namespace peerq::bench::scale {

inline constexpr std::size_t voters = 3;

/// Polls until `condition` holds. **Errors** throws CannotMeasure after `limit`.
void wait_until(const std::string& what, const std::function<bool()>& condition,
                std::chrono::seconds limit = std::chrono::seconds(60));

/// Peers are numbered from 0. **Errors** the members throw CannotMeasure or BadResult.
class PeerGroup {
 public:
  PeerGroup(const std::filesystem::path& parent, std::size_t peers, const PeerSettings& settings = {});

  std::size_t size() const noexcept { return processes_.size(); }
  const PeerProcess& process(std::size_t peer) const { return *processes_.at(peer); }
  /// One element per peer.
  std::vector<PeerUsage> usage() const;
  /// As peer 0 sees it.
  ClusterStatus status() { return clients_.front().cluster_status().value(); }
  std::size_t number_of(const PeerStatus& peer) const;

  /// Starts and adds peers until there are `peers`. Returns when they are members; replicas move afterwards.
  void grow_to(std::size_t peers);
  /// Removes the last peers. Returns when their replicas have moved and their processes have ended.
  void shrink_to(std::size_t peers);
  /// Kills the peer's process. Its number stays taken, but must not be used again.
  void kill(std::size_t peer) { processes_.at(peer).reset(); }

  /// Creates the queues PREFIX0, PREFIX1 and so on, waits for their shards, and returns their names.
  std::vector<std::string> create_queues(const std::string& prefix, std::size_t count,
                                         const QueueOptions& options);
  /// A new connection to this peer.
  Client connect(std::size_t peer) const;
  /// Opens the queues on the group's own connection to this peer.
  std::vector<Queue> open_at(std::size_t peer, const std::vector<std::string>& names);
  /// Returns `count` handles that go round the queues, with an equal share on the connection to each peer.
  std::vector<Queue> open_everywhere(const std::vector<std::string>& names, std::size_t count);

 private:
  void start_peer();

  ScratchFolder folder_;
  PeerSettings settings_;
  /// Shared by all clients, so that hundreds of them do not need a network thread each.
  std::vector<std::shared_ptr<port::Transport>> transports_ = all_transports();
  std::vector<std::string> addresses_;
  std::vector<std::unique_ptr<PeerProcess>> processes_;
  /// One for each peer.
  std::vector<Client> clients_;
};

}  // namespace peerq::bench::scale
