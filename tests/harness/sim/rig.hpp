#pragma once
// The rig of every test on a simulated cluster.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string_view>
#include <variant>
#include <vector>

#include "api/node_service.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

using namespace std::chrono_literals;

/// A `SimCluster` with the steps that tests share. Peers are given by their numbers, not their ids. A call
/// that names no peer goes to the current leader, and waits for one.
///
/// A step that fails throws `BadResult`, so that soak programs can use the rig too.
class SimRig : public testkit::SimCluster {
 public:
  /// The limit for whatever must happen (I16). A test passes its own only if the time is its subject.
  static constexpr Milliseconds patience = 60s;
  struct Stopped {};
  static constexpr Stopped stopped{};

  /// Forms the cluster.
  explicit SimRig(const testkit::SimClusterOptions& options = {}) : SimRig(stopped, options) { form(); }
  /// Starts no peer.
  SimRig(Stopped, const testkit::SimClusterOptions& options);
  /// Removes the test's hooks from the network, and closes the clients.
  ~SimRig();

  // Time

  SteadyTime now() { return scheduler().now(); }
  void run_for(std::chrono::nanoseconds time) { scheduler().run_for(time); }
  /// `event` must not block.
  void after(std::chrono::nanoseconds delay, Task event) { scheduler().after(delay, std::move(event)); }
  /// Returns whether `condition` comes true. It is checked after every step, so it must not block.
  [[nodiscard]] bool run_until(const std::function<bool()>& condition,
                               std::chrono::nanoseconds limit = patience);
  /// The same for a condition that makes blocking calls. Only the pauses count towards `limit`.
  [[nodiscard]] bool poll_until(const std::function<bool()>& condition, Milliseconds pause = 100ms,
                                Milliseconds limit = patience);
  /// Returns whether all peers come to have applied their whole logs, with equal states.
  [[nodiscard]] bool converges();

  // Peers

  /// Starts the founders and waits for their leader. With `full_stack`, it adds the administrator "admin".
  void form();
  /// Starts the founders that are stopped, and lets no time pass.
  void start_all();
  void close_all();
  void kill_all();
  void restart(std::size_t peer);
  void kill_and_restart(std::size_t peer);
  /// Starts and admits a peer that the cluster awaits.
  void join(std::size_t peer);
  void add_and_join(std::size_t peer, const AddPeerOptions& options = {});
  std::size_t await_leader();
  Node& leading() { return node(await_leader()); }
  void make_leader(std::size_t peer) { leading().transfer_leadership(peer + 1).value(); }
  /// The founder that comes `steps` after the first leader.
  std::size_t nth(std::size_t steps) const { return (first + steps) % founders_; }

  // Faults. `heal` ends the cuts.

  void crash(std::size_t peer, bool loses_power);
  void cut_link(std::size_t one, std::size_t another);
  void isolate(std::size_t peer);
  /// Cuts every link that does not end at `centre`.
  void cut_to_star(std::size_t centre);
  /// Until the next call of `drop_messages`.
  void drop_catalog_messages_to(std::size_t peer);
  void drop_messages_of(ShardId shard);
  /// The root's disk, and that of each replica.
  std::vector<testkit::SimDisk*> disks(std::size_t peer) const;

  // Clients and queues

  /// Connects as "admin" to `peers`, or else to all founders, the first leader first. The rig keeps the
  /// client.
  Client& add_client(std::vector<std::size_t> peers = {});
  /// A new client, or else the leader's node.
  QueueService& caller(bool is_client);
  Queue create(std::string_view name, const QueueOptions& options = {});
  /// Creates the queue, and lets a second pass so that every peer has it.
  Queue prepare(std::string_view name, const QueueOptions& options = {});
  Queue queue(std::string_view name) { return queue_at(await_leader(), name); }
  Queue queue_at(std::size_t peer, std::string_view name) { return node(peer).open_queue(name).value(); }
  /// Opens the queue through a new client.
  Queue client_queue(std::string_view name, std::vector<std::size_t> peers = {});

  // Observations

  QueueStatistics counts(std::string_view name) { return queue(name).statistics().value(); }
  ClusterStatus status() { return status_at(await_leader()); }
  ClusterStatus status_at(std::size_t peer) { return node(peer).cluster_status().value(); }
  /// What the status says of the member at this peer's address.
  PeerStatus row(std::size_t peer) { return row_at(await_leader(), peer); }
  PeerStatus row_at(std::size_t asked, std::size_t peer);
  std::set<std::uint64_t> voter_ids();
  /// The leader of the spread shard at this position in the status.
  std::size_t shard_leader(std::size_t position) { return status().shards.at(position).leader - 1; }
  bool is_ready(std::size_t peer) { return node(peer).readiness().ready; }
  std::uint64_t times(std::size_t peer, NodeEvent event) const { return observer(peer).times(event); }
  /// These count lines in the peer's log.
  std::size_t lines_starting(std::size_t peer, LogLevel level, std::string_view text) const;
  std::size_t lines_containing(std::size_t peer, LogLevel level, std::string_view text) const;
  /// The inside of a running peer. Reading it lets no time pass.
  std::shared_ptr<detail::NodeService> service(std::size_t peer);
  node::LocalNode& local_node(std::size_t peer) { return service(peer)->local_node(); }

  /// Set by `form`: the first leader, and the two founders after it.
  std::size_t first = 0;
  std::size_t follower = 0;
  std::size_t third = 0;

 private:
  bool has_converged(ShardId shard) const;

  std::size_t founders_;
  bool has_clients_;
  std::deque<Client> clients_;
};

/// The Raft message in `envelope` if it is a `Body`, or else null.
template <class Body, class Envelope>
auto* raft_message(Envelope& envelope) {
  auto* const message = std::get_if<port::PeerMessage>(&envelope.what);
  return message != nullptr ? std::get_if<Body>(&message->body) : nullptr;
}

}  // namespace peerq::test
