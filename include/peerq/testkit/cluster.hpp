#pragma once
// A simulated cluster on a network that can lose and delay messages and be partitioned. It runs the
// production classes from the public API down to Raft, on one thread, in virtual time, from one seed.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/node.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/replica_stores.hpp"
#include "peerq/testkit/disk.hpp"
#include "peerq/testkit/entropy.hpp"
#include "peerq/testkit/executor.hpp"
#include "peerq/testkit/node.hpp"
#include "peerq/testkit/observer.hpp"
#include "peerq/testkit/scheduler.hpp"

namespace peerq::testkit {

class SimNetwork;

/// The behavior of links between peers. A connection delivers in order; if it breaks, frames in flight are
/// lost.
struct SimLinks {
  Duration delay{Microseconds(50), Microseconds(1'000)};
  /// A connection breaks once in this many frames; 0 means never.
  std::uint64_t breaks = 0;
  /// Once in this many frames, the frame's Raft messages are delivered again after `repeat_delay`, and so out
  /// of order, even if the frame itself was lost. 0 means never.
  std::uint64_t repeats = 0;
  Duration repeat_delay{Microseconds(100), Microseconds(2'000'000)};
  /// One byte is corrupted in transit once in this many snapshot chunks; 0 means never.
  std::uint64_t damages = 0;
  /// If set, modifies peer messages in transit.
  std::function<void(std::size_t to, port::PeerEnvelope& word)> alter = {};
};

struct SimClusterOptions {
  std::uint64_t seed = 1;
  std::size_t peers = 3;
  /// The number of initial members; 0 means all. The others join later; see `SimCluster::admit`.
  std::size_t founders = 0;
  /// Largest error of each machine's wall clock, in either direction.
  Milliseconds calendar_error{0};
  /// Largest drift of each machine's monotonic clock, in thousandths, in either direction. The clocks start
  /// at different times even if this is 0.
  std::int64_t drift_thousandths = 0;
  SimLinks links{};
  SimDiskOptions disk{};
  SimExecutorOptions executor{};
  SimNodeOptions node{};
  /// Bytes of each shard's log that a peer caches for the others. A checkpoint lets the log discard older
  /// entries, so with a small cache a peer that was down for a while needs a snapshot.
  std::size_t log_cache_bytes = std::size_t{16} * 1024 * 1024;
  /// Runs the production servers, request forwarding and peer connections over a simulated transport that
  /// behaves like TCP with mutual TLS: any peer accepts requests, and clients can connect. Otherwise peer
  /// messages are passed directly, and a peer that does not lead answers `no_quorum`.
  bool full_stack = false;
  /// Supports spread queues; needs `full_stack`. Each replica of a spread shard gets a simulated disk and an
  /// executor of its own, which share the fate of their peer's process.
  bool spread = false;
};

/// Statistics of the snapshots that peers sent each other.
struct SimSnapshotStats {
  std::uint64_t chunks = 0;
  /// Peak bytes in flight. Not measured with `full_stack`.
  std::uint64_t bytes_max = 0;
};

/// A peer's progress in one shard.
struct SimPeerProgress {
  LogIndex applied;
  /// The range of entries in its log.
  LogIndex first;
  LogIndex last;
};

/// A simulated cluster. Peers are numbered from 0, and a peer's id is its number plus one.
/// **Errors** invalid_argument, thrown as `BadResult` by a call without a `Result`: it needs a running peer
/// and gets a stopped one or the reverse, or `spread` or a rate is used without `full_stack`.
/// **Thread** one thread only.
class SimCluster {
 public:
  explicit SimCluster(const SimClusterOptions& options = {});
  ~SimCluster();
  SimCluster(const SimCluster&) = delete;
  SimCluster& operator=(const SimCluster&) = delete;

  SimScheduler& scheduler() noexcept { return scheduler_; }
  std::size_t size() const noexcept { return machines_.size(); }
  void set_links(const SimLinks& links) { options_.links = links; }

  /// Sets the entry versions that the peer reads from its next start, to simulate another release.
  void set_versions(std::size_t peer, const engine::EntryVersions& versions);
  /// Sets the peer's `ClusterOptions::zone` from its next start.
  void set_zone(std::size_t peer, std::string zone);
  /// Starts a peer's process. Do not call it from a scheduler event. **Errors** as `Node::open`.
  Result<void> start(std::size_t peer);
  bool runs(std::size_t peer) const noexcept;
  /// Returns a peer's address, for `Node::add_peer` and similar calls.
  static std::string address(std::size_t peer) { return "sim://" + std::to_string(peer); }
  /// Makes a peer that was added announce itself to the cluster, as its `Node::open` would.
  /// **Errors** peer_rejected, no_quorum.
  Result<void> admit(std::size_t peer);
  Node& node(std::size_t peer);
  RecordingObserver& observer(std::size_t peer) const;
  SimDisk& disk(std::size_t peer) const;
  /// Returns the offset and drift of the peer's monotonic clock.
  const MachineTime& time(std::size_t peer) const;
  /// Returns whether the peer considers itself the active leader.
  bool serves(std::size_t peer) const;
  /// Returns the progress of a running peer.
  SimPeerProgress progress(std::size_t peer, ShardId shard) const;
  /// Returns the peer's store, for inspection between events. Null if the peer is not running or is closing.
  port::Store* store(std::size_t peer) const;

  /// Cuts the peer's power: unsynced writes are lost or torn.
  void cut_power(std::size_t peer);
  /// Kills the peer's process.
  void kill(std::size_t peer);
  /// Destroys the machine and its disk; it must not be started again. Do not call it from a scheduler event.
  void lose(std::size_t peer);
  /// Freezes or resumes the peer's process. Its clocks keep running, and messages to it wait. A new process
  /// starts unpaused.
  void set_paused(std::size_t peer, bool paused);
  bool is_paused(std::size_t peer) const noexcept;
  /// Sets the error of the machine's wall clock from now on.
  void set_calendar(std::size_t peer, Milliseconds error);
  /// Closes the peer cleanly, resuming it first if it is paused. **Errors** as `Node::close`.
  Result<void> close(std::size_t peer, Milliseconds deadline = std::chrono::seconds(10));
  /// Returns the contents of a stopped peer's last checkpoint of a shard. Equal entries give equal contents.
  Result<std::string> state(std::size_t peer, ShardId shard);

  /// Blocks traffic from one peer to the other until `heal`. With `full_stack`, a connection that survives
  /// the partition then delivers what was sent meanwhile.
  void cut(std::size_t from, std::size_t to);
  void heal();

  // These need `SimClusterOptions::full_stack`.

  /// Connects a client on its own machine, which knows the addresses of `peers` and logs in with a
  /// certificate for `user`. Destroy it before the cluster. Do not call this from a scheduler event.
  /// **Errors** as `Client::connect`.
  Result<Client> connect(const std::string& user, const std::vector<std::size_t>& peers);
  /// Limits each link to and from the peer, per direction; 0 removes the limit.
  void set_rate(std::size_t peer, std::uint64_t bytes_per_second);
  /// The same for the links of a client. Clients are numbered from 0 in the order of the calls of `connect`,
  /// and the limit may be set before that call.
  void set_client_rate(std::size_t client, std::uint64_t bytes_per_second);
  /// Returns the bytes that the peer's machine has received from peers and clients.
  std::uint64_t received_bytes(std::size_t peer) const;
  /// Returns how many connections all peers have accepted. Each would be a TLS handshake.
  std::uint64_t accepted_connections() const;

  // These need `SimClusterOptions::spread`.

  /// Returns the replicas that have a disk on the peer's machine, in ascending order.
  std::vector<port::ReplicaName> replicas(std::size_t peer) const;
  /// Returns null if there is none. The disk is destroyed when the peer deletes the replica.
  SimDisk* replica_disk(std::size_t peer, port::ReplicaName replica) const;
  /// Deletes the files of one replica of a stopped peer. Do not call it from a scheduler event.
  void lose_replica(std::size_t peer, port::ReplicaName replica);

  /// Decides whether a peer message is lost. It must not change the simulation.
  using Filter = std::function<bool(std::size_t from, std::size_t to, const port::PeerEnvelope& word)>;
  /// Drops the peer messages for which `is_lost` returns true. Unlike `cut`, it can single out one shard.
  void drop_messages(Filter is_lost) { is_lost_ = std::move(is_lost); }

  /// Calls `ear` for every peer message as it is sent. `ear` must not change the simulation.
  void overhear(std::function<void(std::size_t from, const port::PeerEnvelope& word)> ear) {
    ear_ = std::move(ear);
  }

  const SimSnapshotStats& states() const noexcept { return states_; }

  /// Returns the active leader, if there is one that is not paused. Waits for one for up to `give_up`.
  std::optional<std::size_t> leader(std::chrono::nanoseconds give_up = std::chrono::seconds(10));

 private:
  struct Machine;
  class Network;

  Result<std::unique_ptr<port::Store>> open_store(Machine& machine);
  port::BootstrapStatus entrance() const;
  void end(Machine& machine, bool loses_power = false);
  std::uint64_t carry_chunks(std::vector<port::PeerEnvelope>& words);
  SharedBytes damaged(const SharedBytes& chunk);

  SimClusterOptions options_;
  SimScheduler scheduler_;
  std::unique_ptr<SimNetwork> network_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::size_t clients_ = 0;
  std::function<void(std::size_t from, const port::PeerEnvelope& word)> ear_;
  Filter is_lost_;
  SimSnapshotStats states_;
  /// Bytes of snapshot chunks now in flight.
  std::uint64_t chunk_bytes_ = 0;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
