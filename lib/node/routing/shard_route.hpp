#pragma once
// The route from this peer to the leader of one spread shard, or to the leader of the main store (the
// *root*). The route forwards requests to other peers through a `remote::Client`, called *the client* below.
// If this peer has a replica of the shard, requests go to that replica first. The replica hands back those
// that it cannot serve, and the route forwards them. If this peer has no replica, requests go straight to the
// client, which tries the shard's replicas in turn.
//
// While the local replica is starting or stopping, a `RequestGate` holds new requests, so that sends stay in
// order (S61). The root's route needs no gate and takes no lock to submit, because every peer always has a
// replica of the root.
//
// A request belongs either to the local replica or to a client. It moves between the two only in `take` and
// `leader_changed`.
//
// When many shards start at once, the TLS handshakes of their clients take CPU time from their elections. A
// client should therefore not search for the leader by connecting to every replica. While a new or restarted
// local replica knows no leader, the client connects only to the shard's *preferred leader*, which the
// catalog names. If this peer is itself the preferred leader, the requests wait. The restriction ends when
// the replica learns of a leader, or after 5 s.
//
// A follower normally refuses the requests that another peer forwards to it. The forwarding peer then tries
// the other replicas. If that peer soon comes back to the same follower, it evidently cannot reach the
// leader. The follower then *relays* the peer's requests to the leader for a while, provided that the
// follower itself can reach the leader.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "node/loop/local_node.hpp"
#include "node/routing/leader_clients.hpp"
#include "node/routing/request_gate.hpp"
#include "remote/client/client.hpp"
#include "remote/peer/known_peers.hpp"

namespace peerq::routing {

/// The kind of thread that submits a request. It decides how much of the request's work that thread may do.
enum class Caller : std::uint8_t { blocking, asynchronous, network };

/// What a peer needs to reach the other peers. Both fields are null on a single node.
struct Forwarding {
  std::shared_ptr<const remote::KnownPeers> known = nullptr;
  /// Returns a client that has no address yet. The client is for calls to the shard's leader or, if `home` is
  /// not 0, for calls to the peer `home`. The function owns the transports.
  std::function<std::shared_ptr<remote::Client>(const node::Environment&, ShardId, PeerId home)> make_client =
      nullptr;
};

/// The clients for queues that are stored only on one other peer, their *home* (S82). There is one client for
/// each home, created on first use. **Thread** any.
class HomeClients {
 public:
  HomeClients(const node::Environment& environment, Forwarding forwarding)
      : environment_(environment), forwarding_(std::move(forwarding)) {}

  /// Returns the client for `home`, and creates it if necessary. After `stop`, returns null instead of
  /// creating a client.
  std::shared_ptr<remote::Client> client_for(PeerId home);
  /// Stops dialling peers that have been removed from the cluster. Returns the requests that were waiting for
  /// them, whose queues may get a new home.
  std::vector<RequestPointer> disconnect_removed();
  std::vector<std::shared_ptr<remote::Client>> all() const;
  /// Stops creating clients.
  void stop() noexcept;

 private:
  const node::Environment environment_;
  mutable std::mutex mutex_;
  Forwarding forwarding_;
  std::map<PeerId, std::shared_ptr<remote::Client>> clients_;
};

/// **Thread** any.
class ShardRoute final : public node::Forwarder {
 public:
  /// For the root's route, pass `data_shard` as `shard`. On a single node, the route of a spread shard holds
  /// its requests until `resume` is called.
  ShardRoute(const node::LocalNode& node, ShardId shard, const Forwarding& forwarding);

  void submit(RequestPointer request, Caller caller);
  void cancel(const node::Cancellation& cancellation);
  /// Tells the forwarding client where the replicas of a spread shard are.
  void update(const engine::ShardPlace& place);
  /// Lets the client try all replicas, even if the local replica has not learned of a leader yet.
  void stop_awaiting_leader();
  /// Sets the peers that the client skips when it looks for the leader. Trying a peer that does not respond
  /// would cost the client 750 ms.
  void skip_peers(std::vector<PeerId> peers);

  /// Implements `node::Service::leader_of`. Returns the shard's leader if that is known and is another peer.
  /// If this peer has no replica of the shard, it assumes that the preferred leader leads.
  std::optional<port::Server> leader() const;
  /// Returns whether the local replica is the shard's active leader, and its store has spare capacity
  /// (`node::StoreRunner::has_spare_capacity`).
  bool leads_with_spare_capacity() const;
  /// Returns whether the client that forwards calls has no connection, or gets no answers.
  bool is_stalled() const { return to_leader_ != nullptr && to_leader_->main_client().is_stalled(); }
  /// Returns whether calls are waiting for a leader that this peer cannot find. Call this only on the route
  /// of a spread shard.
  bool finds_no_leader() const;
  /// Ends the waiting calls of a spread shard that is down. A call gets `error`, or `outcome_unknown` if it
  /// may have taken effect.
  void give_up(const Error& error);
  /// Implements `node::Service::admit_relay`. Returns the time until which this follower relays the requests
  /// of the peer `from`, or a time in the past if it refuses them. The follower relays only for a peer that
  /// has come back soon after a refusal, as the top of this file explains.
  SteadyTime admit_relay(PeerId from, SteadyTime now);

  // To start or stop the local replica of a spread shard, call the next three methods in order.

  /// Holds new requests. Calls `then` once every earlier request has reached the replica, or has reached the
  /// client if the replica handed it back.
  void pause(Task then);
  /// Sets the local replica, or removes it if `replica` is null. The replica need not have recovered yet.
  void set_replica(std::shared_ptr<node::StoreRunner> replica);
  /// Delivers the held requests, and lets new ones pass. On a single node that has no replica of the shard,
  /// the requests end with `failure`.
  void resume(Error failure = {});

  bool holds_owed_call() const { return gate_ != nullptr && gate_->holds_owed_call(); }
  /// Waits for the forwarded calls to complete. Later calls end with `closed`.
  Result<void> close(SteadyTime deadline);
  /// Ends the held and the forwarded requests, and all later ones, with `closed`.
  void abandon();
  /// Like `abandon`, but also releases the transports and, for a spread shard, the local replica.
  void shut();
  /// Stops creating clients. Pending requests are not affected.
  void stop_dialling() noexcept;

  void take(RequestPointer request) override;
  void forward_cancellation(const node::Cancellation& cancellation) override;
  void leader_changed(node::LeaderChange change) override;

 private:
  bool is_root() const noexcept { return gate_ == nullptr; }
  void deliver(RequestPointer request, Caller caller);
  void submit_to(node::StoreRunner& replica, RequestPointer request, Caller caller) const;
  std::shared_ptr<node::StoreRunner> running_replica() const;
  std::shared_ptr<remote::Client> home_client_for(const node::Request& request) const;
  std::unique_ptr<LeaderClients> make_leader_clients(const node::Environment& environment, ShardId shard,
                                                     const Forwarding& forwarding);
  std::vector<std::shared_ptr<remote::Client>> clients() const;
  void refuse_requests();
  PeerId leading_peer() const;
  void steer();
  std::vector<std::string> addresses() const;

  const PeerId self_;
  const std::shared_ptr<port::Executor> completions_;
  /// Null for the root.
  const std::shared_ptr<RequestGate> gate_;
  /// The next three fields are null on a single node. `homes_` is also null for a spread shard.
  const std::shared_ptr<const remote::KnownPeers> known_;
  const std::unique_ptr<LeaderClients> to_leader_;
  const std::unique_ptr<HomeClients> homes_;
  /// The number of calls of `steer` since the clients' addresses were last up to date. Only the thread that
  /// raises the count from 0 updates the addresses. If the count rises during the update, that thread repeats
  /// the update. Otherwise it resets the count to 0.
  std::atomic<std::uint32_t> steers_{0};

  /// Guards the fields below.
  mutable std::mutex mutex_;
  /// The local replica, or null if this peer has none. In the root's route it never changes.
  std::shared_ptr<node::StoreRunner> replica_;
  /// Whether `replica_` has recovered. If true, `replica_` is not null.
  bool is_running_ = is_root();
  bool is_closed_ = false;
  Error failure_;
  engine::ShardPlace place_;
  /// The leader's id in the Raft group, as the local replica knows it; 0 = unknown.
  PeerId leader_;
  /// Whether the local replica is the leader, in which case the client needs no address. It is never true
  /// together with `has_stepped_down_`.
  bool leads_here_ = false;
  /// Whether the local replica was the leader and knows of no successor. Calls that it proposed as the leader
  /// may then still be waiting for their commit.
  bool has_stepped_down_ = false;
  /// True while a new or restarted shard has no leader yet, and the route waits for the local replica to
  /// report one. Meanwhile the client tries only the preferred leader, because handshakes with all replicas
  /// would take CPU time from the elections.
  bool awaits_first_leader_ = true;
  /// The peers whose requests this follower has recently refused or relayed. If such a peer comes back before
  /// the stored time, `admit_relay` concludes that it cannot reach the leader.
  std::map<PeerId, SteadyTime> expected_back_;
  std::vector<PeerId> skipped_peers_;
};

}  // namespace peerq::routing
