#pragma once
// Takes a request whose shard is decided to that shard, and runs the requests that one call is split into.

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <unordered_map>
#include <vector>

#include "routing/shard_route.hpp"

namespace peerq::spread {

using Requests = std::vector<RequestPointer>;

/// **Thread** any.
class ShardRoutes : public std::enable_shared_from_this<ShardRoutes> {
 public:
  /// Gets the parts when all have ended. It must end the whole request, or split it again.
  using Join = UniqueFunction<void(const Requests&)>;

  ShardRoutes(Dependencies dependencies, std::shared_ptr<Timers> timers);

  /// The newest that this peer has applied.
  std::shared_ptr<const node::CatalogView> catalog() const { return board_->get(catalog_shard)->catalog; }
  const node::Environment& environment() const noexcept { return dependencies_.core->environment(); }
  Timers& timers() const noexcept { return *timers_; }
  /// Null if the shard map has no such shard, or the node is closing.
  std::shared_ptr<ShardRoute> route_to(ShardId shard);
  /// Returns another number each time, to choose the part for a message that may go to any.
  std::uint64_t next_turn() noexcept { return turns_.fetch_add(1, std::memory_order_relaxed); }

  /// Passes the request to its `spread_shard`, or to the root if it has none.
  void submit(RequestPointer request, Caller caller = Caller::asynchronous);
  /// Submits the parts. Cancelling `whole` cancels them.
  void fan_out(const RequestPointer& whole, Requests parts, Join join);
  /// Returns false if the target is neither split nor on its way to a spread shard.
  bool cancel(const node::Cancellation& cancellation);
  /// For a request that was passed to `submit`.
  void cancel_part(const node::Cancellation& cancellation);
  void end(const RequestPointer& request, Error error = {}) const {
    end_request(*environment().executor, request, std::move(error));
  }

  /// Follows a change of the catalog.
  void update();
  /// Makes no more routes, and returns all.
  std::vector<std::shared_ptr<ShardRoute>> stop();

 private:
  struct Split;

  Dependencies dependencies_;
  const std::shared_ptr<const node::StatusBoard> board_;
  const std::shared_ptr<Timers> timers_;
  std::mutex mutex_;
  /// Made on first use, so that a peer connects only to the shards that it calls.
  std::map<ShardId, std::shared_ptr<ShardRoute>> routes_;
  bool is_stopped_ = false;
  std::atomic<std::uint64_t> turns_{0};
  std::mutex splits_mutex_;
  std::unordered_map<const node::Request*, std::shared_ptr<Split>> splits_;
};

/// Returns a request for one part of `whole`, which it keeps alive. `shard` is 0 for the root.
template <class Part, class... Arguments>
std::shared_ptr<Part> make_part(const RequestPointer& whole, QueueId queue, ShardId shard,
                                Arguments&&... arguments) {
  struct Owner {
    explicit Owner(RequestPointer own, Arguments&&... values)
        : whole(std::move(own)), part(std::forward<Arguments>(values)...) {}
    RequestPointer whole;
    Part part;
  };
  const auto owner = std::make_shared<Owner>(whole, std::forward<Arguments>(arguments)...);
  node::Request& part = owner->part;
  part.queue = queue;
  part.shard = data_shard;
  part.spread_shard = shard;
  part.origin = whole->origin;
  part.deadline = whole->deadline;
  part.stale_ok = whole->stale_ok;
  part.in_order = whole->in_order;
  part.holds_caller = whole->holds_caller;
  part.is_background = whole->is_background;
  part.call_number = whole->call_number;
  part.wait_observer = whole->wait_observer;
  return {owner, &owner->part};
}

}  // namespace peerq::spread
