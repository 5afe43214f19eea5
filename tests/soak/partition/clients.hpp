#pragma once
// The client processes of one trial, and the periods in which each can reach a majority.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "cluster.hpp"
#include "harness/history/pipeline_checker.hpp"
#include "processes.hpp"
#include "workload.hpp"

namespace peerq::partition {

/// Every trial begins with these roles.
inline constexpr Host leader = 0;
inline constexpr Host follower = 1;

/// Three clients with a steady load, and a host for bulk sends. All know the address of every initial member.
/// Clients 1 and 2 begin at the leader and client 3 at the follower; client 2 has short timeouts.
class Clients {
 public:
  static constexpr std::size_t host_count = 4;

  /// Uses the hosts after the cluster's.
  Clients(Processes& processes, const Cluster& cluster, std::string directory);

  Hosts all() const { return {first_host_, first_host_ + 1, first_host_ + 2}; }
  Hosts at_leader() const { return {first_host_, first_host_ + 1}; }
  Host at_follower() const noexcept { return first_host_ + 2; }
  Host bulk_host() const noexcept { return first_host_ + 3; }

  /// Returns when each client has an acknowledged send.
  void start();
  void stop();
  /// Sends messages one at a time from a new client that begins at `server`. Returns after the last one.
  void send_bulk(Host server, std::size_t count, std::size_t bytes);
  /// Whether each client has had an acknowledgement from each queue for a send that it made after this time.
  bool have_sent_since(std::int64_t time_us) const;

  /// From now on these clients cannot reach a majority, so the limit on gaps does not apply to them.
  void lose_majority(const Hosts& clients);
  /// The same for all clients, but only for the spread queues.
  void lose_spread_shards();
  /// From now on all clients can reach all majorities.
  void regain_majority();
  /// Complete after `stop`.
  const std::vector<history::ReachablePeriod>& reachable_periods() const noexcept { return periods_; }

 private:
  ClientPlan plan_for(Host first_server);
  void end_period(Host client, std::size_t queue);

  Processes& processes_;
  const Cluster& cluster_;
  const std::string directory_;
  const Host first_host_;
  std::uint32_t producer_count_ = 0;
  std::map<Host, ClientPlan> plans_;
  /// By producer.
  std::map<std::uint32_t, std::int64_t> reachable_since_us_;
  std::vector<history::ReachablePeriod> periods_;
};

}  // namespace peerq::partition
