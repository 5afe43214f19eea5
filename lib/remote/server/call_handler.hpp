#pragma once
// Executes the calls of one connection, sends their answers, and applies flow control.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "call/request.hpp"
#include "call/service.hpp"
#include "remote/server/open_calls.hpp"
#include "remote/server/refused_payload.hpp"
#include "remote/server/requests.hpp"
#include "remote/server/server_channel.hpp"

namespace peerq::remote {

/// Counts a client's recent calls by shard. The counts show which peer the client should connect to, so that
/// as few of its calls as possible need forwarding.
/// **Thread** one at a time.
class ShardTally {
 public:
  /// Counts a request that has finished.
  void add(const node::Request& request) {
    const ShardId shard = request.shard;
    if (shard != node::undecided_shard) ++calls_[engine::is_spread(shard) ? shard : ShardId()];
    if (++total_ < calls_max) return;
    total_ /= 2;
    for (auto at = calls_.begin(); at != calls_.end();) {
      at->second /= 2;
      if (at->second == 0) {
        at = calls_.erase(at);
      } else {
        ++at;
      }
    }
  }

  /// Returns the peer to which the client should move, if any. Each call is counted for the peer that leads
  /// the call's shard. A peer is recommended if its count is more than half of the total, and at least twice
  /// the local peer's count. This margin keeps a client from moving back and forth.
  std::optional<port::Server> better_peer(node::Service& service) const {
    if (total_ < calls_min) return std::nullopt;
    std::map<PeerId, std::uint32_t> by_leader;
    std::optional<port::Server> best;
    for (const auto& [shard, calls] : calls_) {
      auto leader = shard == ShardId() ? service.leader() : service.leader_of(shard);
      const std::uint32_t sum = by_leader[leader ? leader->id : PeerId()] += calls;
      if (2 * sum > total_) best = std::move(leader);
    }
    return best && by_leader[best->id] >= 2 * by_leader[PeerId()] ? best : std::nullopt;
  }

 private:
  /// With fewer than `calls_min` calls, no peer is recommended. At `calls_max` calls, all counts are halved.
  static constexpr std::uint32_t calls_min = 64;
  static constexpr std::uint32_t calls_max = 1'024;

  /// The number of calls for each spread shard. The key 0 stands for the main store.
  std::map<ShardId, std::uint32_t> calls_;
  /// The number of all counted calls. It includes the calls that were split over several shards, which are
  /// not in `calls_`.
  std::uint32_t total_ = 0;
};

/// Handles the calls of one connection. When the node finishes a batch of requests, the finishing thread
/// sends their answers together. **Ownership** each unfinished request keeps the handler alive. **Thread**
/// the `on_` methods run in the connection's callbacks; the others on any thread.
class CallHandler final : public node::WaitObserver, public std::enable_shared_from_this<CallHandler> {
 public:
  explicit CallHandler(std::shared_ptr<ServerChannel> channel) : channel_(std::move(channel)) {}

  /// Sets the feature bits that the handshake has agreed on. Call this before the first call arrives.
  void set_features(std::uint64_t features) noexcept { features_ = features; }
  /// Admits a call of `principal`, and keeps its request until `submit_received`. The call's views point into
  /// `frame`. `forwarder` is the peer that forwarded the call, or 0 if a client sent it.
  void on_call(const port::Call& call, const SharedBytes& frame, PrincipalId principal, PeerId forwarder);
  /// Passes the requests that `on_call` has collected to the node. **Thread** the connection's callbacks.
  void submit_received();
  void on_cancel(const port::CancelCall& cancel);
  void on_writable();
  /// Handles the end of the connection:
  /// - Cancels the waiting calls, such as long polls. The client repeats them after it reconnects, and the
  ///   originals must not keep waiting beside the repeats.
  /// - Releases the messages that were leased for the client but not sent to it.
  void on_end();
  /// Ends the connection if its password or key has been changed or removed. If this connection is changing a
  /// user, that call is answered first. The client is not refused, so it logs in again and repeats its calls;
  /// only that login can tell whether a new hash is of another password.
  void check_login();

  void waits(std::uint64_t call_number, bool is_forwarded) override;
  /// Returns whether reading is paused because the node is busy with this client's calls. Returns false if
  /// the client has left too many bytes unread, because the pause is then the client's fault.
  bool is_throttled(std::size_t unsent_bytes);
  /// Returns the peer that the client should move to, if any.
  std::optional<port::Server> better_peer();

 private:
  using Frame = std::vector<SharedBytes>;

  Result<node::RequestPointer> make_request(const port::Call& call, const SharedBytes& frame, SteadyTime now,
                                            const CallContext& caller);
  bool open(const node::RequestPointer& request, bool is_long_poll, bool is_forwarded);
  bool skips(const port::Call& call);
  bool relays(PeerId forwarder, ShardId shard);
  void on_finished(node::Request& request);
  bool drop_if_slow(std::unique_lock<std::mutex> lock);
  void send_answers(std::span<const node::RequestPointer> requests);
  void send_finished();
  void send_held_answers();
  Frame encode_answer(node::Request& request) const;
  void send_error(std::uint64_t number, Error error) const;
  bool may_repeat(const node::Request& request);
  void release(const node::Request& receive);
  void update_flow_control();
  void update_flow_control_locked();
  void set_paused(bool is_paused);
  CallContext context(PrincipalId principal, bool is_forwarded) const;

  const std::shared_ptr<ServerChannel> channel_;
  std::uint64_t features_ = 0;
  /// Preserves the order of the sends that a peer forwards on this connection: once one send is refused, all
  /// later sends are refused too. The first forwarded send creates this state. It is reset when the peer
  /// starts over, that is, resends its calls in order. The peer signals this with a `CancelCall` for the
  /// reserved number `restart_forwarding`.
  std::shared_ptr<node::ForwardingConnection> forwarded_sends_;
  /// Collects the metrics of the client's user. It is null until the client's first call.
  node::UserMeter* meter_ = nullptr;
  /// The open calls that have not been submitted to the node yet.
  std::vector<node::RequestPointer> received_;
  /// A follower normally refuses the calls that another peer has forwarded to it. If that peer cannot reach a
  /// spread shard's leader, the follower *relays* the calls instead: it forwards them again, to the leader.
  /// This field holds the time until which the follower does so. The connection's first forwarded call for a
  /// spread shard sets the time.
  ///
  /// The time is never extended, because a relayed send could then overtake an earlier send that was refused.
  /// The field is reset together with `forwarded_sends_`, when the forwarding peer starts over.
  std::optional<SteadyTime> relays_until_;
  /// Whether calls are *skipped*, which means that they are answered without being executed. Skipping begins
  /// when the client has coalesced several sends into one call, and the queue's options forbid that. It ends
  /// when the client sends a `CancelCall` for the reserved number `resume_calls`.
  bool is_skipping_ = false;

  /// Guards the fields below. To avoid deadlocks, the handler holds the mutex only during calls that never
  /// call back into the handler, such as those to the connection and the executor.
  std::mutex mutex_;
  bool has_ended_ = false;
  bool is_paused_ = false;
  /// How many calls that change a user have been admitted and not answered.
  std::size_t user_changes_ = 0;
  /// Holds each request from before its submission until it finishes, even after the connection has ended.
  /// Call numbers are unique here, because a call that repeats the number of an open call is refused.
  OpenCalls calls_;
  /// The client's calls by shard. It is empty until the client uses a spread queue.
  std::optional<ShardTally> tally_;
  bool serves_client_ = false;
  /// The finished calls whose answers have not been sent. If there are any, a thread is about to call
  /// `send_finished`. Finished receives go to `deliveries_` instead.
  std::vector<node::RequestPointer> finished_;
  /// Finished receives whose answers wait until the client has read earlier answers. The list is empty once
  /// `has_ended_` is true.
  std::deque<std::shared_ptr<node::Request>> deliveries_;
  /// The sum of the payload bytes in `deliveries_`. An exception can leave it too high, but never too low.
  std::size_t delivery_bytes_ = 0;
  /// The answers to queries that wait in the same way, and the sum of their sizes.
  std::list<Frame> query_answers_;
  std::size_t query_answer_bytes_ = 0;
  /// Whether a thread is in the loop of `send_held_answers`. That thread also sends whatever is queued
  /// meanwhile.
  bool is_sending_held_ = false;
  RefusedPayload refused_;
};

}  // namespace peerq::remote
