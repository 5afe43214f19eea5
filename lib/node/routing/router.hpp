#pragma once
// This folder takes each request of a node to the shard that must serve it (docs/contributing/sharding.md,
// routing). `NodeService` (lib/api) submits the requests of the application and of the server to the
// `Router`. A queue consists of one or more *parts*, each on a different shard. The router chooses the parts
// for a request. The `ShardRoute` of each part's shard then passes the request to the local replica, or
// forwards it to the leader. lib/node/placement calls the routes when it starts or stops a replica. The
// folder has no thread or strand of its own, and guards its state with mutexes and atomics. Its code runs on
// the thread that submits or completes a request, and its timers run on the executor's core lane.
// `Router::note_catalog_changed` is also called on the main store's strands.
//
// The *root* is the node's main store. A queue of the root has one part, and a request for such a queue
// already names its shard. A *spread* queue has parts on shards outside the root. The router looks these
// parts up in this peer's copy of the catalog. If that copy does not have the queue yet, the request waits
// for it.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "node/routing/shard_route.hpp"

namespace peerq::routing {

class CatalogGates;
class GenerationGate;
class PartReceiver;
class ShardMonitor;
class StickyParts;

using node::make_part;
using Requests = std::vector<RequestPointer>;

/// **Thread** any.
class Router : public std::enable_shared_from_this<Router> {
 public:
  /// Receives the sub-requests of a `fan_out` when all of them have ended. The function must end the original
  /// request, or split it again.
  using Join = UniqueFunction<void(const Requests&)>;

  /// Construct the router before the root recovers.
  Router(std::shared_ptr<node::LocalNode> node, Forwarding forwarding);
  ~Router();

  /// Sets a function that the router calls whenever it holds a request back because the request's queue is
  /// not in this peer's catalog yet. `request_update` must cause a later call of `follow_catalog`. If no
  /// function is set, no request waits for the catalog. Call this before the root recovers.
  void on_held(std::function<void()> request_update) { request_update_ = std::move(request_update); }
  /// Sets the function that serves the monitoring queries (`node::is_for_monitor`). `serve` must not block.
  /// It must end each request by itself, because the router ignores cancellations of these queries. Call this
  /// before the root recovers.
  void set_monitor_calls(std::function<void(const RequestPointer&)> serve) {
    serve_monitor_call_ = std::move(serve);
  }

  // `NodeService` calls the following methods.

  void submit(RequestPointer request, Caller caller) {
    if (is_for_root(*request)) {
      root_->submit(std::move(request), caller);
    } else {
      route(std::move(request), caller);
    }
  }
  /// Like `submit`, for a caller that keeps the request and is about to block until it ends.
  void begin_call(const RequestPointer& request) {
    if (is_for_root(*request)) {
      node_->scheduler().begin_call(node_->root()->strand_of(*request), request);
    } else {
      route(request, Caller::blocking);
    }
  }
  /// Submits the requests that a server has received, and moves them out of `requests`.
  void submit_all(std::span<RequestPointer> requests);
  void cancel(const node::Cancellation& cancellation);

  // The following methods are mainly for routing/parts, which maps calls to the parts of a queue.

  /// Passes the request to the route of `request->shard`, which must already have been chosen.
  void send(RequestPointer request, Caller caller = Caller::asynchronous);
  /// Sends `parts`, the sub-requests of `whole`, and calls `join` when all have ended. Cancelling `whole`
  /// cancels the sub-requests.
  void fan_out(const RequestPointer& whole, Requests parts, Join join);
  /// Cancels a request that was passed to `send`.
  void cancel_sent(const node::Cancellation& cancellation);
  /// Cancels the sub-requests of `cancellation.target`. Returns false if that request is not the `whole` of a
  /// pending `fan_out`.
  bool cancel_split(const node::Cancellation& cancellation);
  void end(const RequestPointer& request, Error error = {}) const {
    end_request(*environment().executor, request, std::move(error));
  }
  /// Returns a different number on each call. The number is used to choose a part for a message that has
  /// neither a group id nor a deduplication id.
  std::uint64_t next_turn() noexcept { return turns_.fetch_add(1, std::memory_order_relaxed); }

  node::LocalNode& node() const noexcept { return *node_; }
  const node::Environment& environment() const noexcept { return node_->environment(); }
  std::shared_ptr<const node::CatalogView> catalog() const { return node_->catalog(); }
  SteadyTime now() const noexcept { return environment().clock->steady(); }

  ShardRoute& root_route() const noexcept { return *root_; }
  /// Returns the route to a spread shard, and creates it on first use. Returns null if the route does not
  /// exist and cannot be created: the shard map has no such shard, or `stop` was called.
  std::shared_ptr<ShardRoute> route_to(ShardId shard);
  /// Returns the route to a spread shard, or null if `route_to` has not created it.
  std::shared_ptr<ShardRoute> find_route(ShardId shard) const;
  std::vector<std::shared_ptr<ShardRoute>> spread_routes() const;
  GenerationGate& generation_gate() const noexcept { return *generation_gate_; }
  ShardMonitor& monitor() const noexcept { return *monitor_; }
  StickyParts& sticky_parts() const noexcept { return *sticky_parts_; }

  /// Returns whether the catalog has ever had a spread shard or a setting for spread shards, as of the last
  /// `note_catalog_changed`.
  bool has_shards() const noexcept { return has_shards_; }
  /// Records that the catalog has changed, and returns `has_shards`. If the result is true, the caller must
  /// call `follow_catalog` later.
  bool note_catalog_changed();
  /// Updates the routes from the newest catalog, and continues or ends the waiting requests that the change
  /// affects. Returns whether the shard map or the members have changed. Calls must not overlap.
  bool follow_catalog();

  /// Returns whether the router holds a call that the node must complete before it closes
  /// (`node::is_owed_at_close`). Such a call may be waiting for the catalog, for older sends or for a
  /// replica.
  bool holds_owed_call() const;
  /// Ends the requests for spread queues that are waiting in the router, with the error `closed`. Later
  /// requests for spread queues get the same error.
  void close();
  /// Stops creating routes and forwarding clients. Pending requests are not affected.
  void stop() noexcept;
  /// Frees the results of the sub-requests of all unfinished calls. Call this after an exception has made the
  /// node fail. The unfinished calls will then never end, so nothing else would free those results.
  void discard() noexcept;

 private:
  struct Split;

  bool is_for_root(const node::Request& request) const;
  bool names_moved_queue(const node::Request& request) const;
  void route(RequestPointer request, Caller caller);
  void dispatch(RequestPointer request, Caller caller);
  void dispatch_receive(RequestPointer request, const node::CatalogView& catalog, Caller caller);
  bool try_cancel(const node::Cancellation& cancellation);
  void update_routes();

  const std::shared_ptr<node::LocalNode> node_;
  const std::shared_ptr<ShardRoute> root_;
  const std::unique_ptr<CatalogGates> gates_;
  const std::unique_ptr<GenerationGate> generation_gate_;
  const std::unique_ptr<PartReceiver> receiver_;
  const std::unique_ptr<ShardMonitor> monitor_;
  const std::unique_ptr<StickyParts> sticky_parts_;
  std::function<void()> request_update_;
  std::function<void(const RequestPointer&)> serve_monitor_call_;
  std::atomic<bool> has_shards_{false};
  /// See `CatalogView::has_part_blocks`.
  std::atomic<bool> has_part_blocks_{false};
  std::atomic<bool> is_closed_{false};
  std::atomic<std::uint64_t> turns_{0};
  /// The catalog that `follow_catalog` has last seen.
  std::shared_ptr<const node::CatalogView> followed_;

  /// Guards `forwarding_` and `routes_`.
  mutable std::mutex mutex_;
  /// Empty after `stop`.
  std::optional<Forwarding> forwarding_;
  /// The routes to spread shards. Each is created on first use, so that a peer connects only to the shards
  /// that it calls.
  std::map<ShardId, std::shared_ptr<ShardRoute>> routes_;

  std::mutex splits_mutex_;
  /// The requests that have unfinished sub-requests, guarded by `splits_mutex_`. An entry is removed before
  /// its `Join` runs, because the `Join` may split the request again.
  std::unordered_map<const node::Request*, std::shared_ptr<Split>> splits_;
};

}  // namespace peerq::routing
