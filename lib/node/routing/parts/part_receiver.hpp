#pragma once
// Serves receives from queues that are on several shards (docs/contributing/sharding.md, parts). All messages
// of one answer come from one part.
//
// Receives wait here, not at the shards. To *try* a part, a receive sends it a sub-request that takes
// messages without waiting. A receive tries one part at a time, in rotation, and skips the parts that are
// believed to be empty. Two kinds of query tell which parts have messages:
// - A *watch* is a long poll, which the shard answers when the part has messages. This peer keeps one watch
//   on each part that it has found empty.
// - A *probe* asks all parts of a receive's queues in parallel, and is answered at once.
//
// A receive ends empty only if every part has reported, during that receive, that it has no messages. The
// receive therefore makes a *final probe* before it ends empty. As an exception, a long poll may end empty
// without an answer from the parts that are unavailable (S85).
//
// Each query takes kilobytes of memory, so the number of queries is limited. When many parts are watched,
// those that have had no messages lately share queries. One such *joint watch* covers several parts on the
// same shard. When many receives reach the end of their wait time together, they share their final probes or
// take turns.
//
// A retry of a receive must get the same messages again, so it first probes all parts to find the one that
// has the stored result of the earlier attempt. If the application manages its own session, the node cannot
// tell whether a receive is a retry. Every receive in such a session is therefore treated as a retry, and
// needs an answer from all parts.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "node/routing/parts/parts.hpp"

namespace peerq::routing {

/// Checks that the user may receive from the request's queues, according to this peer's catalog. The shards
/// check the rights again. **Errors** permission_denied.
Error check_may_receive(const node::ReceiveRequest& receive, const node::CatalogView& catalog);

/// **Ownership** the router owns the receiver. **Thread** any.
class PartReceiver {
 public:
  explicit PartReceiver(Router& router) : router_(router) {}

  /// Both functions return a pointer to this receiver that shares the ownership of the router.
  std::shared_ptr<PartReceiver> shared_from_this() { return {router_.shared_from_this(), this}; }
  std::weak_ptr<PartReceiver> weak_from_this() { return shared_from_this(); }

  /// Starts a receive. Its queues must be in `catalog`, and must have the durability `sync`.
  void receive(const RequestPointer& request, const node::CatalogView& catalog);
  /// Cancels the target. Returns false if the target is not one of this object's receives.
  bool cancel(const node::Cancellation& cancellation);
  /// Ends the waiting receives whose users have lost the right to receive from their queues.
  void check_rights(const node::CatalogView& catalog);
  /// Adds the parts that the queues have gained in `catalog`, so that pending receives can use them (S86).
  void follow_parts(const node::CatalogView& catalog);
  /// Ends the waiting receives, and all later ones, with `closed`.
  void close();
  /// See `Router::discard`.
  void discard() noexcept;

 private:
  struct Receive;
  using ReceivePointer = std::shared_ptr<Receive>;

  /// The address of a part. The fields mean the same as `queue`, `shard` and `generation` in `node::Routing`.
  struct Address {
    QueueId id;
    ShardId shard;
    std::uint8_t generation = 0;
  };
  struct Part : Address {
    /// Whether the part has handed all its partitions over to newer parts. It then accepts no new messages
    /// and holds the queue's oldest ones, so the rotation stays on it until it is empty.
    bool is_draining = false;
    /// Whether the part may have messages. It becomes false when the part is found empty, or when a receive
    /// takes its last messages. It becomes true again when a watch or a probe reports messages.
    bool may_have = true;
    /// Whether a watch is scheduled or in flight. A part has at most one watch.
    bool is_watched = false;
    /// Whether the part needs a separate watch instead of a joint one, because it is likely to get messages.
    /// The flag is set when the part has messages, or when a joint watch reports that it may have some. It is
    /// cleared when a separate watch expires without messages.
    bool needs_own_watch = false;
    /// Whether the last call to the part got no answer.
    bool is_unreachable = false;
    /// The number of receives that are trying the part now.
    std::size_t tries = 0;
    /// The number of messages that the part's last watch reported, minus those that this peer's receives have
    /// taken since.
    std::uint64_t reported = 0;
    /// How many times in a row the part has had no messages or has failed. A failed watch counts three times.
    unsigned misses = 0;
    /// `probed_at` is the time at which the part's last probe ended. If that probe found the part empty,
    /// other receives may reuse the result, provided that they arrived before the probe began.
    /// `empty_for_ticket` is the highest `Receive::ticket` that may reuse it, or 0 if the part was not found
    /// empty.
    SteadyTime probed_at = {};
    std::uint64_t empty_for_ticket = 0;
  };
  struct Queue {
    QueueId id;
    bool is_fifo = false;
    /// The queue's parts. The list never shrinks, so a `Source` stays valid.
    std::vector<Part> parts = {};
    /// The index of the part at which the rotation continues.
    std::size_t next = 0;
    /// The waiting receives, keyed by `Receive::ticket`, and so oldest first. Each has `is_waiting` set.
    std::map<std::uint64_t, ReceivePointer> waiters = {};
    SteadyTime used_at = {};
    /// The receive that most recently began a final probe of this queue. Other receives may wait for its
    /// result. The pointer is reset when that probe ends.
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
    /// The receive's number in the order of arrival.
    std::uint64_t ticket = 0;
    /// The queues to receive from, in order of preference.
    std::vector<QueuePointer> queues = {};
    /// The parts to try before the rotation. Each of them has the stored result of an earlier attempt of this
    /// receive, or has reported messages in a watch or in the final probe.
    std::vector<Source> first = {};
    /// The parts that have had no messages or have failed since the receive last waited. `failure` is the
    /// last error among them.
    std::vector<QueueId> passed = {};
    Error failure = {};
    /// An unavailable shard that the final probe has left out; 0 = none.
    ShardId skipped = {};
    bool is_long_poll = false;
    /// Whether the final probe has begun.
    bool has_probed = false;
    /// The value of `last_ticket_` when this receive's last probe began.
    std::uint64_t ticket_at_probe = 0;
    /// The other receives that are waiting for this receive's probe, in order to reuse its result.
    std::vector<std::weak_ptr<Receive>> joiners = {};
    bool has_joined = false;
    /// How long the receive may postpone its final probe if too many parts are being probed. It becomes 0
    /// once the probe has been postponed, so that this happens only once.
    Milliseconds defer_time{0};
    /// The sub-request that a part is working on. There is only one at a time, so that all messages come from
    /// one part. It is null while the receive waits or probes, and when the receive finishes.
    RequestPointer trying = nullptr;
    /// Whether the receive is among the `waiters` of its queues. If so, it also has a timer.
    bool is_waiting = false;
  };

  /// The tasks to run once the lock is released.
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
  void watched_jointly(const std::vector<Source>& sources, const node::QueryOf<node::WatchQueues>& ended,
                       Actions& actions);
  void watched(const Source& source, errc code, std::uint64_t count, Actions& actions);

  Router& router_;
  /// Guards the fields below, and every `Queue`, `Part` and `Receive`.
  std::mutex mutex_;
  std::map<QueueId, QueuePointer> queues_;
  /// The number of parts with `is_watched`.
  std::size_t watched_parts_ = 0;
  /// The parts that wait for the next joint watches of their shards. For each shard here, a timer is set that
  /// starts those watches.
  std::map<ShardId, std::vector<Source>> gathered_;
  /// The number of queries in all pending probes. The receives in `deferred_` wait for this number to fall.
  std::size_t probed_parts_ = 0;
  std::deque<std::weak_ptr<Receive>> deferred_;
  std::unordered_map<const node::Request*, ReceivePointer> receives_;
  std::uint64_t last_ticket_ = 0;
  bool is_closed_ = false;
};

}  // namespace peerq::routing
