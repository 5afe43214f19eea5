#pragma once
// Executes the calls of one connection, sends their answers, and applies flow control.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "call/request.hpp"
#include "call/service.hpp"
#include "remote/direct_route.hpp"
#include "remote/server/open_calls.hpp"
#include "remote/server/refused_payload.hpp"
#include "remote/server/requests.hpp"
#include "remote/server/server_channel.hpp"

namespace peerq::remote {

/// Counts a client's recent calls by shard, to find the peer at which the fewest of them would be forwarded.
/// **Thread** one at a time.
class ShardTally {
 public:
  /// The request has finished.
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

  /// The other peer that leads the shards of most calls, and of twice as many as this one. The margin keeps a
  /// client from moving back and forth.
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
  /// Fewer calls say too little. At the maximum, all counts are halved.
  static constexpr std::uint32_t calls_min = 64;
  static constexpr std::uint32_t calls_max = 1'024;

  /// By spread shard; 0 = the root.
  std::map<ShardId, std::uint32_t> calls_;
  /// With the calls that were split over several shards.
  std::uint32_t total_ = 0;
};

/// The thread that finishes a batch of requests sends their answers together. **Ownership** each unfinished
/// request keeps the handler alive. **Thread** the `on_` methods run in the connection's callbacks; the
/// others on any thread.
class CallHandler final : public node::WaitObserver, public std::enable_shared_from_this<CallHandler> {
 public:
  explicit CallHandler(std::shared_ptr<ServerChannel> channel) : channel_(std::move(channel)) {}

  /// The features of the connection; call it before the first call.
  void set_features(std::uint64_t features) noexcept { features_ = features; }
  /// Keeps a call of `principal` for `submit_received`. The call's views point into `frame`. `forwarder`:
  /// the peer that sent it; 0 = a client did.
  void on_call(const port::Call& call, const SharedBytes& frame, PrincipalId principal, PeerId forwarder);
  /// Passes the calls to the node. **Thread** the connection's callbacks.
  void submit_received();
  void on_cancel(const port::CancelCall& cancel);
  void on_writable();
  /// Cancels the calls that only wait, so that a client that reconnects and repeats them does not wait twice,
  /// and releases the messages that were not sent.
  void on_end();

  /// From now on the calls come through `route` instead of `on_call`, and their answers return through it.
  void attach(std::shared_ptr<DirectRoute> route);
  /// Opens a call of the node's owner. Returns its request, which must be passed to `submit_direct`, or null
  /// if the call is refused or dropped. **Thread** one at a time.
  node::RequestPointer admit_direct(const port::Call& call, SteadyTime now);
  /// Passes the requests to the node, and empties the list.
  void submit_direct(std::vector<node::RequestPointer>& requests) const;

  void waits(std::uint64_t call_number, bool is_forwarded) override;
  /// Whether reading is paused because the node has much work for this client, and not because the client
  /// leaves too many bytes unread.
  bool is_throttled(std::size_t unsent_bytes);
  /// The peer that the client should move to, if any.
  std::optional<port::Server> better_peer();

 private:
  node::RequestPointer admit(const port::Call& call, const SharedBytes& frame, PrincipalId principal,
                             PeerId forwarder, SteadyTime now);
  Result<node::RequestPointer> make_request(const port::Call& call, const SharedBytes& frame, SteadyTime now,
                                            const CallContext& caller);
  bool open(const node::RequestPointer& request, bool is_long_poll, bool is_forwarded);
  bool skips(const port::Call& call);
  bool relays(PeerId forwarder, ShardId shard);
  void on_finished(node::Request& request);
  void send_finished();
  void send_deliveries();
  std::vector<SharedBytes> encode_answer(node::Request& request) const;
  void send_error(std::uint64_t number, Error error) const;
  void release(const node::Request& receive) const;
  void update_flow_control();
  void update_flow_control_locked();
  void set_paused(bool is_paused);
  CallContext context(PrincipalId principal, bool is_forwarded) const;

  const std::shared_ptr<ServerChannel> channel_;
  std::uint64_t features_ = 0;
  /// Shared by the forwarded sends until the peer restarts, which keeps them in order. Created with the
  /// first.
  std::shared_ptr<node::ForwardingConnection> forwarded_sends_;
  /// The meter of the client's user, from its first call on.
  node::UserMeter* meter_ = nullptr;
  /// Open calls that the node does not have yet.
  std::vector<node::RequestPointer> received_;
  /// Decided with the first forwarded call for a spread shard after each start, so that no relayed send
  /// overtakes a refused one.
  std::optional<SteadyTime> relays_until_;
  /// Set from a refused tentative send until `resume_calls`. With a `route_`, they come on different threads.
  std::atomic<bool> is_skipping_{false};

  /// Guards the fields below. While it is held, only the connection and the executor are called, which never
  /// call back.
  std::mutex mutex_;
  /// Null unless the client is in this process. It is set before the first call, and never reset.
  std::shared_ptr<DirectRoute> route_;
  bool has_ended_ = false;
  bool is_paused_ = false;
  /// A request is here from before its submission until it finishes, even after the connection has ended. One
  /// whose number is in use is never submitted, so a finished request finds itself under its number.
  OpenCalls calls_;
  /// Empty until a client uses a spread queue.
  std::optional<ShardTally> tally_;
  bool serves_client_ = false;
  /// Finished calls; receives only with a `route_`. If there are any, a thread is about to call
  /// `send_finished`.
  std::vector<node::RequestPointer> finished_;
  /// Finished receives whose answers wait until the client has read earlier ones. Empty once `has_ended_`.
  std::deque<std::shared_ptr<node::Request>> deliveries_;
  /// The sum of their payload bytes. An exception can leave it too high, but never too low.
  std::size_t delivery_bytes_ = 0;
  /// A thread is in the loop of `send_deliveries`, and will send whatever is queued meanwhile.
  bool is_delivering_ = false;
  RefusedPayload refused_;
};

}  // namespace peerq::remote
