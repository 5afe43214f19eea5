#pragma once
// Decides which shards a request for spread queues goes to, by this peer's copy of the catalog. A request for
// a queue that the copy does not have yet waits for it.

#include <atomic>
#include <map>
#include <memory>
#include <mutex>

#include "routing/parts/part_receiver.hpp"

namespace peerq::spread {

/// **Thread** any.
class QueueRouter {
 public:
  QueueRouter(std::shared_ptr<ShardRoutes> routes, std::shared_ptr<Timers> timers, bool is_clustered);

  /// For a request of which `node::involves_spread` holds. Returns whether it waits for the catalog.
  bool route(RequestPointer request, Caller caller);
  void cancel(const node::Cancellation& cancellation);
  /// Continues the requests whose queues the catalog has now. One call at a time.
  void release();
  /// Ends the requests that wait here, and later ones, with `closed`.
  void close();
  /// Call it after a change of the users.
  void check_rights(const node::CatalogView& catalog) { receiver_->check_rights(catalog); }

 private:
  bool hold(const RequestPointer& request, const node::CatalogView& catalog, bool keeps_order);
  void dispatch(RequestPointer request, const node::CatalogView& catalog, Caller caller);
  void dispatch_receive(RequestPointer request, const node::CatalogView& catalog, Caller caller);
  bool try_cancel(const node::Cancellation& cancellation);
  std::map<QueueId, std::shared_ptr<RequestGate>> gates() const;

  const std::shared_ptr<ShardRoutes> routes_;
  const std::shared_ptr<Timers> timers_;
  const bool is_clustered_;
  const std::shared_ptr<PartReceiver> receiver_;
  mutable std::mutex mutex_;
  /// For the queues that requests have waited for.
  std::map<QueueId, std::shared_ptr<RequestGate>> gates_;
  std::atomic<bool> has_gates_{false};
  std::atomic<bool> is_closed_{false};
};

}  // namespace peerq::spread
