#pragma once
// The way from this peer to the leader of one spread shard. If the peer has a replica, requests go through
// it, and it hands back those that it cannot serve. Otherwise they go straight to a client, which tries the
// replicas in turn. A gate keeps sends in order while the one way replaces the other (S61).

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "routing/dependencies.hpp"
#include "routing/request_gate.hpp"

namespace peerq::spread {

/// Which thread submits a request, and so how much of its work that thread may do.
enum class Caller : std::uint8_t { blocking, asynchronous, network };

/// **Thread** any.
class ShardRoute final : public node::Forwarder {
 public:
  /// On a single node, requests are held until `resume`.
  ShardRoute(const Dependencies& dependencies, ShardId shard, const std::shared_ptr<Timers>& timers);

  void submit(RequestPointer request, Caller caller);
  void cancel(const node::Cancellation& cancellation);
  /// Tells the client where the replicas are.
  void update(const engine::ShardPlace& place);
  /// Lets the client try all replicas, although the local one has found no leader yet.
  void stop_awaiting_leader();
  /// As `node::Service::leader_of`. Without a local replica it is the preferred leader.
  std::optional<port::Server> leader() const;
  /// As `node::Service::admit_relay`. A refused peer tries the other replicas first, so one that comes back
  /// has not reached the leader.
  SteadyTime admit_relay(PeerId from, SteadyTime now);

  // To change the local replica, call these in order.

  /// Calls `then` once every earlier request has reached the replica, or the client if it was handed back.
  void pause(Task then);
  /// `replica` may be null. If it is not, it need not have recovered yet.
  void set_replica(std::shared_ptr<node::LocalNode> replica);
  /// Without a replica, the requests of a single node end with `failure`.
  void resume(Error failure = {});

  /// Lets the forwarded calls complete. Later requests end with `closed`.
  Result<void> close(SteadyTime deadline);
  /// Ends the held and forwarded requests, and later ones, with `closed`.
  void abandon();
  /// Also releases the replica and the transports.
  void shut();

  void take(RequestPointer request) override;
  void forward_cancellation(const node::Cancellation& cancellation) override;
  void leader_changed(node::LeaderChange change) override;

 private:
  void pass_on(RequestPointer request, Caller caller);
  std::shared_ptr<node::LocalNode> running_replica() const;
  void steer();
  std::vector<std::string> addresses() const;

  const PeerId self_;
  const std::shared_ptr<port::Executor> completions_;
  const std::shared_ptr<RequestGate> gate_;
  /// Both are null on a single node.
  const std::shared_ptr<const remote::KnownPeers> known_;
  const std::shared_ptr<remote::Client> client_;
  /// Whoever raises it from 0 redirects the client.
  std::atomic<std::uint32_t> steers_{0};

  mutable std::mutex mutex_;
  std::shared_ptr<node::LocalNode> replica_;
  /// `replica_` has recovered.
  bool is_running_ = false;
  bool is_closed_ = false;
  Error failure_;
  engine::ShardPlace place_;
  /// The leader as the local replica knows it; 0 = unknown.
  ReplicaId leader_;
  bool leads_here_ = false;
  /// A new or restarted shard has no leader yet, and the local replica will name it. Trying each replica
  /// meanwhile would only cost handshakes, for all shards at once, when the elections need the CPU.
  bool awaits_first_leader_ = true;
  /// For each peer that this follower has turned away or relayed for: until when it counts as coming back.
  std::map<PeerId, SteadyTime> expected_back_;
};

}  // namespace peerq::spread
