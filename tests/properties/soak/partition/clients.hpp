#pragma once
// The client processes of one trial, and the periods in which each of their streams can reach a majority.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "cluster.hpp"
#include "harness/history/pipeline_checker.hpp"
#include "harness/partition/processes.hpp"
#include "reachability.hpp"
#include "workload.hpp"

namespace peerq::partition {

/// Every trial begins with these roles, unless its servers join by themselves.
inline constexpr Host leader = 0;
inline constexpr Host follower = 1;

/// Three clients with a steady load, and a host for short-lived ones. All know the address of every server
/// that the cluster starts with. Under the pipelined load, the second client has short timeouts.
class Clients {
 public:
  static constexpr std::size_t host_count = 4;
  /// The server at which each steady client begins.
  using FirstServers = std::array<Host, 3>;

  /// Uses the hosts after the cluster's.
  Clients(const Network& network, Processes& processes, Cluster& cluster, std::string directory, Load load);

  Hosts all() const { return {first_host_, first_host_ + 1, first_host_ + 2}; }
  /// Where the clients of the pipelined load begin.
  Hosts at_leader() const { return {first_host_, first_host_ + 1}; }
  Host at_follower() const noexcept { return first_host_ + 2; }
  const Load& load() const noexcept { return load_; }
  /// Those of the steady clients.
  std::vector<Stream> streams() const;

  /// Creates the user and the queues.
  void prepare();
  /// Starts new steady clients, and returns when each stream has an acknowledged send.
  void start(const FirstServers& servers);
  void stop();
  /// Sends messages one at a time from a new client that begins at `server`. Returns after the last one.
  void send_bulk(Host server, std::size_t count, std::size_t bytes);
  /// The same with one message for each stream of the blocking load.
  void send_once(Host server);
  /// Whether each stream has had an acknowledgement for a send that was made after this time.
  bool have_sent_since(std::int64_t time_us) const;

  /// From now on no client can reach a majority, so the limit on gaps does not apply.
  void lose_majority();
  /// Waits for this long, and meanwhile excuses each stream from the limit on gaps as soon as its client can
  /// reach none of its shards.
  void excuse_unreachable(const ShardLayout& layout, Duration time);
  /// The producers of the streams that `excuse_unreachable` has excused.
  const std::set<std::uint32_t>& excused() const noexcept { return excused_; }
  /// From now on all clients can reach all majorities.
  void regain_majority();
  /// Complete after `stop`.
  const std::vector<history::ReachablePeriod>& reachable_periods() const noexcept { return periods_; }

 private:
  ClientPlan plan_for(Host first_server);
  void run_to_end(const ClientPlan& plan);
  bool can_send(const Stream& stream, const Reachability& reachability) const;
  void end_period(std::uint32_t producer);

  const Network& network_;
  Processes& processes_;
  Cluster& cluster_;
  const std::string directory_;
  const Load load_;
  const Host first_host_;
  QueueShards queue_shards_;
  std::uint32_t client_count_ = 0;
  std::map<Host, ClientPlan> plans_;
  /// By producer.
  std::map<std::uint32_t, std::int64_t> reachable_since_us_;
  std::vector<history::ReachablePeriod> periods_;
  std::set<std::uint32_t> excused_;
};

}  // namespace peerq::partition
