#pragma once
// Several peers on simulated machines, with a network between them that loses, delays and cuts: the
// production classes from the public API down to the consensus, on one thread, in virtual time, from one
// seed.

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
#include "peerq/engine/command.hpp"
#include "peerq/node.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/testkit/disk.hpp"
#include "peerq/testkit/entropy.hpp"
#include "peerq/testkit/executor.hpp"
#include "peerq/testkit/node.hpp"
#include "peerq/testkit/observer.hpp"
#include "peerq/testkit/scheduler.hpp"

namespace peerq::testkit {

class SimNetwork;

/// How what one peer says gets to another. What arrives of one connection arrives in order; one that breaks
/// loses what was on its way.
struct SimLinks {
  Duration delay{Microseconds(50), Microseconds(1'000)};
  /// A connection breaks once in so many frames; 0 = never.
  std::uint64_t breaks = 0;
  /// The messages of Raft in a frame come once more, `repeat_delay` later and so out of order, once in so
  /// many frames; 0 = never. They come also when the frame itself was lost.
  std::uint64_t repeats = 0;
  Duration repeat_delay{Microseconds(100), Microseconds(2'000'000)};
  /// A byte of a state's chunk is changed on its way, once in so many chunks; 0 = never.
  std::uint64_t damages = 0;
  /// Changes what is said to a peer, on its way; empty = nothing.
  std::function<void(std::size_t to, port::PeerWord& word)> alter = {};
};

struct SimClusterOptions {
  std::uint64_t seed = 1;
  std::size_t peers = 3;
  /// How many of them begin the cluster; 0 = all. Others are newcomers: see `SimCluster::admit`.
  std::size_t founders = 0;
  /// The calendars of the machines are up to so much apart from the right one, either way.
  Milliseconds calendar_error{0};
  /// The monotonic clocks of the machines go up to so many thousandths too fast or too slow; 0 = exactly.
  /// Each began at another time in any case.
  std::int64_t drift_thousandths = 0;
  SimLinks links{};
  SimDiskOptions disk{};
  SimExecutorOptions executor{};
  SimNodeOptions node{};
  /// Of each shard's log, what a peer keeps in memory for others. A checkpoint lets the log forget what comes
  /// before that: with little of it, who was away for a while needs a state.
  std::size_t log_cache_bytes = std::size_t{16} * 1024 * 1024;
  /// Runs the production servers, request forwarding and peer connections over a simulated transport that
  /// behaves like TCP with mutual TLS: any peer accepts requests, and clients can connect. Otherwise peer
  /// messages are passed directly, and a peer that does not lead answers `no_quorum`.
  bool full_stack = false;
};

/// What peers sent each other of their states.
struct SimStateFacts {
  std::uint64_t chunks = 0;
  /// The most that was in flight at once. Not measured with `full_stack`.
  std::uint64_t bytes_max = 0;
};

/// How far a peer has got with a shard.
struct SimPeerProgress {
  LogIndex applied;
  /// What its log holds.
  LogIndex first;
  LogIndex last;
};

/// Peers are numbered from 0; their ids are one more.
/// **Thread** one.
class SimCluster {
 public:
  explicit SimCluster(const SimClusterOptions& options = {});
  ~SimCluster();
  SimCluster(const SimCluster&) = delete;
  SimCluster& operator=(const SimCluster&) = delete;

  SimScheduler& scheduler() noexcept { return scheduler_; }
  std::size_t size() const noexcept { return machines_.size(); }
  void set_links(const SimLinks& links) { options_.links = links; }

  /// The peer is of another version from its next start on: it reads these entries.
  void set_versions(std::size_t peer, const engine::EntryVersions& versions);
  /// Starts the process of a peer. Not from an event. **Errors** as `Node::open`.
  Result<void> start(std::size_t peer);
  bool runs(std::size_t peer) const noexcept;
  /// Where a peer is, for `Node::add_peer` and the like.
  static std::string address(std::size_t peer) { return "sim://" + std::to_string(peer); }
  /// A newcomer that was added says that it is there, as its `Node::open` would.
  /// **Errors** peer_rejected; no_quorum.
  Result<void> admit(std::size_t peer);
  Node& node(std::size_t peer);
  RecordingObserver& observer(std::size_t peer) const;
  SimDisk& disk(std::size_t peer) const;
  /// How the monotonic clock of its machine goes.
  const MachineTime& time(std::size_t peer) const;
  /// Whether it serves requests, as far as it knows.
  bool serves(std::size_t peer) const;
  /// Of one that runs.
  SimPeerProgress progress(std::size_t peer, ShardId shard) const;
  /// What a peer holds, to look at between two events; null: it does not run, or is being closed.
  port::Store* store(std::size_t peer) const;

  /// The power goes: what was not synced is lost, or torn.
  void cut_power(std::size_t peer);
  /// The process is killed.
  void kill(std::size_t peer);
  /// The machine is gone for good, with its disk: it must not start again. Not from an event.
  void lose(std::size_t peer);
  /// The process stands still, or goes on. Its clocks do not stop, and what it is told meanwhile waits. A new
  /// process is not paused.
  void set_paused(std::size_t peer, bool paused);
  bool is_paused(std::size_t peer) const noexcept;
  /// Somebody sets the calendar of the machine: from now on it is so far from the right one.
  void set_calendar(std::size_t peer, Milliseconds error);
  /// The process ends in peace; one that is paused goes on for that. **Errors** as `Node::close`.
  Result<void> close(std::size_t peer, Milliseconds deadline = std::chrono::seconds(10));
  /// What the last checkpoint of a shard holds, of a peer that does not run: equal for equal entries.
  Result<std::string> state(std::size_t peer, ShardId shard);

  /// Nothing gets from one peer to the other until `heal`. With `full_stack`, a connection that outlives the
  /// cut then delivers what was sent meanwhile.
  void cut(std::size_t from, std::size_t to);
  void heal();

  // These need `SimClusterOptions::full_stack`.

  /// Connects a client on a machine of its own, which knows the addresses of `peers` and logs in with a
  /// certificate for `user`. Destroy it before the cluster. Not from an event. **Errors** as
  /// `Client::connect`.
  Result<Client> connect(const std::string& user, const std::vector<std::size_t>& peers);
  /// Limits each link to and from the peer, per direction; 0 removes the limit.
  void set_rate(std::size_t peer, std::uint64_t bytes_per_second);
  /// The bytes that the peer's machine has received, from peers and clients.
  std::uint64_t received_bytes(std::size_t peer) const;

  /// `ear` hears whatever a peer says, when it says it. It must change nothing.
  void overhear(std::function<void(std::size_t from, const port::PeerWord& word)> ear) {
    ear_ = std::move(ear);
  }

  const SimStateFacts& states() const noexcept { return states_; }

  /// Who serves requests, if somebody does that is not paused; waits for it until `give_up`.
  std::optional<std::size_t> leader(std::chrono::nanoseconds give_up = std::chrono::seconds(10));

 private:
  struct Machine;
  class Network;

  Result<std::unique_ptr<port::Store>> open_store(Machine& machine);
  port::Founding entrance() const;
  void end(Machine& machine, bool loses_power = false);
  std::uint64_t carry_chunks(std::vector<port::PeerWord>& words);
  SharedBytes damaged(const SharedBytes& chunk);

  SimClusterOptions options_;
  SimScheduler scheduler_;
  std::unique_ptr<SimNetwork> network_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::size_t clients_ = 0;
  std::function<void(std::size_t from, const port::PeerWord& word)> ear_;
  SimStateFacts states_;
  /// Of chunks, on their way now.
  std::uint64_t chunk_bytes_ = 0;
};

}  // namespace peerq::testkit
