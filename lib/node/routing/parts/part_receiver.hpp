#pragma once
// Receives from queues on several shards (docs/internals/sharding.md, parts). One answer comes from one part.
//
// Receives wait here, not at the shards. They try in rotation the parts that may have messages. A part that
// was found empty gets one *watch* from this peer, which ends when it has messages again. Before a receive is
// answered empty, every part must have said during that receive that it has nothing. Only a long poll does
// without the parts that are unavailable (S85).
//
// Each question takes kilobytes, so their number is limited. When many parts are watched, the quiet ones of a
// shard share joint watches, and receives whose waits end together take turns to ask the parts.
//
// A retry first asks all parts which one remembers the earlier attempt. Only its caller knows whether a
// session's receive is a retry, so each of those needs all parts.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "routing/parts/parts.hpp"

namespace peerq::routing {

/// Whether the user may receive from the request's queues, as far as this peer can tell. The shards check
/// again. **Errors** permission_denied.
Error check_may_receive(const node::ReceiveRequest& receive, const node::CatalogView& catalog);

/// It is a part of its router. **Thread** any.
class PartReceiver {
 public:
  explicit PartReceiver(Router& router) noexcept : router_(router) {}

  /// They share the ownership of the router.
  std::shared_ptr<PartReceiver> shared_from_this() { return {router_.shared_from_this(), this}; }
  std::weak_ptr<PartReceiver> weak_from_this() { return shared_from_this(); }

  /// Its queues must be in the catalog, and have durability `sync`.
  void receive(const RequestPointer& request, const node::CatalogView& catalog);
  /// Returns false if the target is not here.
  bool cancel(const node::Cancellation& cancellation);
  /// Ends the waiting receives whose users have lost the right to them.
  void check_rights(const node::CatalogView& catalog);
  /// Lets the receives use the parts that their queues have got since (S86).
  void follow_parts(const node::CatalogView& catalog);
  /// Ends the waiting receives, and later ones, with `closed`.
  void close();
  /// See `Router::discard`.
  void discard() noexcept;

 private:
  struct Receive;
  using ReceivePointer = std::shared_ptr<Receive>;

  /// As in `node::Routing`.
  struct Address {
    QueueId id;
    ShardId shard;
    std::uint8_t generation = 0;
  };
  struct Part : Address {
    /// It takes no more messages, so it has the oldest ones.
    bool is_draining = false;
    /// False once it was found empty or was emptied, until a watch or a probe says otherwise.
    bool may_have = true;
    /// A watch is scheduled or in flight. A part has at most one.
    bool is_watched = false;
    /// It has had messages since its last watch expired, or a joint watch has named it.
    bool needs_own_watch = false;
    /// Its last call was not answered.
    bool is_unreachable = false;
    /// The receives that it is being asked for.
    std::size_t tries = 0;
    /// The messages that its last watch has reported and that no receive of this peer has taken since.
    std::uint64_t reported = 0;
    /// How often in a row it has had nothing, or has failed.
    unsigned misses = 0;
    /// When its last probe ended. If that found it empty, this holds for the receives up to the ticket.
    SteadyTime probed_at = {};
    std::uint64_t empty_for_ticket = 0;
  };
  struct Queue {
    QueueId id;
    bool is_fifo = false;
    /// It never shrinks, so a `Source` stays valid.
    std::vector<Part> parts = {};
    /// Where the rotation continues.
    std::size_t next = 0;
    /// By ticket, so oldest first. Each `is_waiting`.
    std::map<std::uint64_t, ReceivePointer> waiters = {};
    SteadyTime used_at = {};
    /// The receive that last began its final probe, until that has ended.
    std::weak_ptr<Receive> prober = {};
  };
  using QueuePointer = std::shared_ptr<Queue>;

  /// One part of one queue.
  struct Source {
    QueuePointer queue;
    std::size_t number = 0;

    Part& part() const noexcept { return queue->parts[number]; }
    QueueId id() const noexcept { return part().id; }
  };

  struct Receive {
    std::shared_ptr<node::ReceiveRequest> request;
    std::uint64_t ticket = 0;
    /// In order of preference.
    std::vector<QueuePointer> queues = {};
    /// Tried before the rotation: they remember an earlier attempt, or a watch has woken the receive for
    /// them.
    std::vector<Source> first = {};
    /// The parts that have had nothing or have failed since the receive last waited, and the last such
    /// failure.
    std::vector<QueueId> passed = {};
    Error failure = {};
    /// An unavailable shard that its last probe has left out; 0 = none.
    ShardId skipped = {};
    bool is_long_poll = false;
    bool has_probed = false;
    /// The newest ticket of all receives when its last probe began.
    std::uint64_t ticket_at_probe = 0;
    /// The receives whose waits were extended to the end of its probe.
    std::vector<std::weak_ptr<Receive>> joiners = {};
    bool has_joined = false;
    /// By how much its wait may be extended if too many parts are being probed. It is 0 after that.
    Milliseconds defer_time{0};
    /// The receive that a part is working on. There is one at a time, so that all messages come from one
    /// part. It is null while the receive waits or probes, and when it finishes.
    RequestPointer trying = nullptr;
    /// It is among the waiters of its queues, and has a timer.
    bool is_waiting = false;
  };

  /// What is to be done once the lock is released.
  using Actions = std::vector<Task>;

  template <class Change>
  void update(Change change);
  QueuePointer queue_for(QueueId id, const node::QueuePlace& place, Actions& actions);
  void schedule_sweep();
  void add_parts(const QueuePointer& queue, const node::QueuePlace& place, Actions& actions);
  void advance(const ReceivePointer& receive, Actions& actions);
  std::optional<Source> pick(Receive& receive) const;
  bool is_unavailable(const Source& source) const;
  Error result_if_empty(const Receive& receive) const;
  void try_part(const ReceivePointer& receive, const Source& source, Actions& actions);
  void tried(const ReceivePointer& receive, const Source& source, node::ReceiveRequest& ended,
             Actions& actions);
  void probe(const ReceivePointer& receive, bool finds_attempt, Actions& actions);
  void probed(const ReceivePointer& receive, const std::vector<Source>& sources, const Requests& ended,
              Actions& actions);
  void wait(const ReceivePointer& receive, Actions& actions);
  void set_timer(const ReceivePointer& receive, SteadyTime until);
  bool join_probe(const ReceivePointer& receive);
  bool defer_probe(const ReceivePointer& receive);
  void resume_deferred();
  void release_joiners(const ReceivePointer& prober, Actions& actions);
  void end_wait(const ReceivePointer& receive, Actions& actions);
  void stop_waiting(Receive& receive);
  void finish(const ReceivePointer& receive, Error error, Actions& actions);
  void maybe_watch(const Source& source, Actions& actions);
  void watch(const Source& source, const Address& address);
  void gather(const Source& source);
  void watch_gathered(ShardId shard, Actions& actions);
  void watch_jointly(std::vector<Source> sources, Actions& actions);
  void watched_jointly(const std::vector<Source>& sources, const node::QueryRequest& ended, Actions& actions);
  void watched(const Source& source, errc code, std::uint64_t count, Actions& actions);

  Router& router_;
  /// Guards the fields below, and every `Queue`, `Part` and `Receive`.
  std::mutex mutex_;
  std::map<QueueId, QueuePointer> queues_;
  /// The number of parts with `is_watched`.
  std::size_t watched_parts_ = 0;
  /// The parts that wait for the next joint watches of their shards. Each shard here has a timer.
  std::map<ShardId, std::vector<Source>> gathered_;
  /// The number of questions in all pending probes, and the receives that wait for it to fall.
  std::size_t probed_parts_ = 0;
  std::deque<std::weak_ptr<Receive>> deferred_;
  std::unordered_map<const node::Request*, ReceivePointer> receives_;
  std::uint64_t last_ticket_ = 0;
  bool is_closed_ = false;
};

}  // namespace peerq::routing
