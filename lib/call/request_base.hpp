#pragma once
// The fields that all requests have in common, grouped by the component that writes them. The caller and the
// node share ownership of a request. From `submit` until `done` becomes `ended`, only the node may access it.

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "call/coalescing.hpp"
#include "peerq/engine/commands/spread_ids.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::node {

/// The type of a request. Each value corresponds to one struct in request.hpp.
enum class Kind : std::uint8_t {
  send,
  receive,
  settle,
  transact,
  session,
  command,
  query,
  backup,
  notification
};

using engine::Scope;

/// The processing stage of a request. Only the strand of the request's shard reads or writes the stage.
enum class Stage : std::uint8_t {
  fresh,
  pending,    ///< The request waits to become part of a log entry.
  waiting,    ///< The request waits for a message, for capacity or for the outcome of a message.
  proposed,   ///< The request is in a log entry that is not applied yet.
  fetching,   ///< The request's payloads are being read from the disk, or its messages are being released.
  finished,   ///< The request's result is set.
  forwarded,  ///< The request was passed to the `Forwarder`.
  held,       ///< The request waits in a `ReorderBuffer`.
  unopened,   ///< The request waits in the `SessionCopier` until its session is open on the shard.
  relayed,    ///< The request reached a queue's old part, which sent a copy to the new parts (`Handover`).
};

/// Returns whether a request may go from one stage to the other. `Request::renew` is exempt from this rule.
constexpr bool may_follow(Stage from, Stage to) noexcept {
  switch (from) {
    case Stage::finished: return false;
    case Stage::fetching:
    case Stage::relayed: return to == Stage::finished;
    case Stage::forwarded:
    case Stage::held:
    case Stage::unopened: return to == Stage::fresh || to == Stage::finished;
    case Stage::fresh: return to != Stage::proposed;
    default: return true;
  }
}

/// A request for spread queues has this value in `Routing::shard` until the router chooses a shard. If the
/// router splits the request among several shards, the original request keeps this value.
inline constexpr ShardId undecided_shard{~std::uint32_t{0}};

/// A receipt records which part of a spread queue issued it. The part's index is stored in the top bits of
/// the receipt's *epoch*, the number by which a queue recognises outdated receipts (S58).
inline constexpr unsigned epoch_part_shift = 26;
constexpr std::uint32_t epoch_with_part(std::uint32_t epoch, std::size_t part) noexcept {
  return epoch | static_cast<std::uint32_t>(part) << epoch_part_shift;
}
constexpr std::size_t part_in_epoch(std::uint32_t epoch) noexcept { return epoch >> epoch_part_shift; }
constexpr std::uint32_t epoch_without_part(std::uint32_t epoch) noexcept {
  return epoch & ((1U << epoch_part_shift) - 1);
}

/// The approximate size of a small command in a log entry.
inline constexpr std::size_t command_bytes = 96;

/// An observer that is notified when a send starts to wait for capacity in a full queue. A server needs to
/// know this so that it keeps reading from the send's connection: a later call on that connection, such as a
/// delete, may free the capacity.
class WaitObserver {
 public:
  virtual ~WaitObserver() = default;

  /// Is called at most once for each request, on any thread, and possibly after `Request::on_done`. If
  /// `is_forwarded` is set, the send waits at another peer, where it keeps its position in the wait queue
  /// even if the caller disconnects.
  virtual void waits(std::uint64_t call_number, bool is_forwarded) = 0;
};

/// The state of a connection on which another peer forwards sends to this peer. If this peer refuses a send
/// because there is no leader, the other peer resends it on a new connection. This peer must then refuse all
/// later sends on the old connection too, or they would overtake the resent one (S61).
struct ForwardingConnection {
  std::atomic<bool> is_broken{false};
};

/// The conditions under which a change of the catalog is applied. The leader's `ChangeGuard` checks them.
struct ChangeCondition {
  /// The queue is updated only if it still has this version, or subscribed only if it still has this
  /// `subjects_version`. The value 0 accepts any version.
  std::uint64_t expected_version = 0;
  /// Whether a change of a user is made although it leaves subscribers readable (S103), or has a short
  /// secret.
  bool is_unchecked = false;
  /// Whether this is a retry, so that an earlier attempt may have been applied.
  bool repeated = false;
  /// A lower bound for the time at which the first attempt was sent. It is 0 if the time is unknown.
  SteadyTime first_sent_at;
  /// A random number that is the same for all attempts of the change. It is 0 until one is assigned.
  std::uint64_t change_id = 0;
};

class ExceptionGuard;
struct Request;
class RequestPool;
struct UserMeter;

/// A client that passes its callers' requests straight to the node in its process (`remote::OwnNode`). The
/// node does not complete such a request, because the client may have to repeat it at another node.
class DirectCaller {
 public:
  virtual ~DirectCaller() = default;

  /// Removes the client's requests from `finished`, and completes or repeats them. A node has at most one
  /// direct caller with open requests. **Thread** as for `complete`.
  virtual void take_back(std::vector<std::shared_ptr<Request>>& finished) = 0;
};

/// An item in a `Mailbox`. It holds either a request or a task.
struct Mail {
  Mail* next = nullptr;
  std::shared_ptr<Request> request;
  Task task;
};

/// A request's links in the list of open asynchronous calls that an `ExceptionGuard` keeps.
struct Tracking {
  ExceptionGuard* guard = nullptr;
  /// Keeps the request alive while the guard tracks it, and is null otherwise.
  std::shared_ptr<Request> self;
  Request* older = nullptr;
  Request* newer = nullptr;
};

/// The options that the caller sets in addition to the operation itself. If a request is split, each
/// sub-request gets a copy.
struct CallOptions {
  engine::Origin origin;
  SteadyTime deadline = SteadyTime::never();
  /// Whether this peer may answer a query from its own state, however old that state is (S28).
  bool stale_ok = false;
  /// Whether the client library assigned the session's sequence number. The numbers then rise in the order of
  /// the calls, so the leader can detect a send that a later one has overtaken (`SendFence`).
  bool in_order = false;
  /// Whether the messages have no key (such as a group id or a deduplication id) and may go to any part of
  /// their queue. No order is promised for such messages.
  bool is_unordered = false;
  /// Whether the calling thread is blocked until the request ends.
  bool holds_caller = false;
  /// Whether the node created the request for work that it would resume after a restart. Closing the node
  /// does not wait for such a request.
  bool is_background = false;
  /// Whether the request is a receive or a settlement of a `Consumer`. Closing the node does not wait for
  /// such a request (S93): the consumer has already waited for it while stopping, and if the request fails,
  /// its leases simply expire. The flag is also set on a call that was abandoned through a stop token, so
  /// that closing does not wait for that call either (S116).
  bool is_of_consumer = false;
  /// Whether a client may send the request in one batch with others (S120). The value must be `never` unless
  /// the request sends or settles a single message. It must also be `never` if the request may be cancelled.
  Coalescing coalescing = Coalescing::never;
  /// The number of calls that a client has coalesced into this request. The metrics count each of them.
  std::uint16_t calls = 1;
  /// Identifies the `Node` or the client that the request came from. It is 0 for the node's own requests.
  std::uint64_t caller = 0;
  /// Used at a server: the number of the protocol call in which the request arrived.
  std::uint64_t call_number = 0;
  std::shared_ptr<WaitObserver> wait_observer;
};

/// The fields through which the caller learns that the request has ended. The caller sets them, and
/// `complete` uses them.
struct Completion {
  static constexpr std::uint32_t open = 0;
  static constexpr std::uint32_t awaited = 1;
  static constexpr std::uint32_t ended = 2;

  bool finished() const noexcept { return done.load(std::memory_order_acquire) == ended; }

  /// Holds `open`, `awaited` or `ended`. A blocked caller sets it to `awaited` and waits for it to change.
  std::atomic<std::uint32_t> done{open};
  /// Whether `on_done` is short and never blocks, so that it may run on the thread that finished the request.
  bool inline_done = false;
  /// The completion handler. It runs once, after the result has been set.
  UniqueFunction<void(Request&)> on_done;
  /// The pool to which the request is returned after `on_done`, or null. `on_done` must keep the pool alive.
  RequestPool* pool = nullptr;
  /// If set, `complete` returns the request to this client, and leaves `done` and `on_done` to it.
  DirectCaller* direct_caller = nullptr;
  /// `meter` counts the request for its user when it ends. It is null for a forwarded request and for the
  /// node's own requests. `arrived_at` is the time at which the request reached this peer.
  UserMeter* meter = nullptr;
  SteadyTime arrived_at;
  Tracking tracking;
};

/// The fields that say where the request goes and where it has been. They belong to the component that
/// currently has the request: a server, the router, a strand or a client. A thread that cancels the request
/// may access only the atomic fields.
struct Routing {
  /// The target queue. The router replaces the id of a spread queue by the id of one of its parts.
  QueueId queue;
  /// The target shard. The caller sets the shard under which the catalog lists the queue, which is
  /// `data_shard` for a spread queue. The router then replaces it by the shard of the chosen part.
  std::atomic<ShardId> shard{ShardId()};
  /// Whether the request was cancelled while it was proposed or in transit. The next component that handles
  /// the request ends it, and releases any messages that it was granted (S23).
  std::atomic<bool> cancelled{false};
  /// Whether the caller of a cancelled receive may ask for the same messages again (S21). If so, the messages
  /// are not released.
  bool keeps_leases = false;
  /// Whether another peer has forwarded the request to this peer, in which case it is not forwarded again. As
  /// an exception, this peer may relay the calls of a peer that cannot reach the leader
  /// (`Service::admit_relay`). The server then clears the flag.
  bool is_forwarded = false;
  /// Whether an earlier attempt may have been applied, as when the request came back unanswered from another
  /// peer.
  bool may_have_happened = false;
  /// The peer that stores the request's queue, to which the request is forwarded. If it is 0, the request is
  /// forwarded to the leader.
  PeerId home;
  ChangeCondition condition;
  /// For a client's send whose messages may go to any part: a bit mask of the queue's parts that the send
  /// must not use.
  std::uint64_t avoided_parts = 0;
  /// Each time that an existing queue gets more shards, a new *generation* of its layout begins, and old
  /// parts hand partitions over to new parts. The router sets this field to the last generation in which, as
  /// far as it knows, the target part handed partitions over. If the part has since done so in a later
  /// generation (`engine::PartRole::generation`), the request's route is outdated.
  std::uint8_t generation = 0;
  /// Whether the target part may pass this send on to the new parts if the route is outdated (`Handover`).
  /// That is safe only if the router holds back later sends, which could otherwise reach the new parts first.
  bool may_relay = false;
  /// For a send that another peer forwarded: the connection on which it arrived. Otherwise it is null.
  std::shared_ptr<ForwardingConnection> forwarded_on;
  /// The network frame that the request's views point into.
  SharedBytes source;
  /// Used at a client: the number of the protocol call in which the request was sent.
  std::uint64_t sent_number = 0;
  /// The request's position in the order in which requests arrived at this peer, or 0 if it has none yet. The
  /// request keeps the number wherever it is passed.
  std::uint64_t arrival = 0;
  Mail mail;
};

/// The progress of the request on its shard. Only that shard's strand uses these fields, and `Request::renew`
/// resets them.
struct ShardProgress {
  void move_to(Stage next) noexcept {
    PEERQ_ASSERT(may_follow(stage, next));
    stage = next;
  }

  Stage stage = Stage::fresh;
  /// Whether the request's session already stores a reply for it, so that the engine only repeats that reply.
  /// It is also set for a send that a later one has overtaken (`SendFence`).
  bool answered = false;
  /// Whether the `ChangeGuard` has kept the request's command out of the log, because the `ChangeCondition`
  /// did not hold or could not be checked yet. The entry then has a tick (an empty command) in its place.
  bool is_skipped = false;
  /// The request's approximate size in a log entry, and its position in `Pending`, the list of the requests
  /// that wait for an entry.
  std::size_t pending_bytes = 0;
  std::uint64_t pending_position = 0;
  /// For a publish: the share of `pending_bytes` that stands for the subscribers' copies. These bytes are not
  /// in the log entry, because the engine makes the copies when it applies the entry.
  std::size_t copy_bytes = 0;
  /// Under load, `Pending` holds some requests back in a *backlog* for each queue. This field names the queue
  /// of the last backlog that this request was in, if any.
  QueueId backlog_queue;
  /// The request's position in the list in which it currently waits. A shard has such lists for blocked
  /// sends, for queries that await a message's outcome, and for relayed requests.
  std::uint64_t wait_position = 0;
};

/// The result of a request. The component that ends the request sets it.
struct CallResult {
  /// The error of the call. `reply` is valid if the code is `ok`.
  Error error;
  port::ErrorCause cause = port::ErrorCause::other;
  /// Whether `error` was caused by a spread shard that is down (S85). An immediate retry would then fail too.
  bool is_shard_down = false;
  engine::Reply reply;
  /// The error detail of each item. It is filled only if the batch was split into sub-requests, and only some
  /// of them failed.
  std::vector<std::string> item_details;
  /// The time of the log entry that carried the request, as a steady time and as a lease time. Lease
  /// durations count from this time (S65).
  SteadyTime stamped_at;
  LeaseTime stamped_lease;

  /// Takes over the successful result of `other`, a request that was submitted in place of this one.
  void take_result(CallResult& other) noexcept {
    reply = std::move(other.reply);
    item_details = std::move(other.item_details);
    stamped_at = other.stamped_at;
    stamped_lease = other.stamped_lease;
  }
  /// Returns the error detail of an item, or an empty string if the item has none.
  std::string_view detail_of_item(std::size_t item) const noexcept {
    return item < item_details.size() ? std::string_view(item_details[item]) : std::string_view();
  }
};

struct Request : CallOptions, Completion, Routing, ShardProgress, CallResult {
  explicit Request(Kind own_kind, Scope own_scope = Scope::queue) noexcept
      : kind(own_kind), scope(own_scope) {}
  virtual ~Request() = default;
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  /// Returns whether this request is a `T`. Queries share one kind, so their types have a test of their own.
  template <class T>
  bool is() const noexcept {
    if constexpr (requires { T::is_type_of(*this); }) {
      return T::is_type_of(*this);
    } else {
      return kind == T::own_kind;
    }
  }
  /// Returns this request as a `T`, or null if it is of another type.
  template <class T>
  T* as() noexcept {
    return is<T>() ? static_cast<T*>(this) : nullptr;
  }
  template <class T>
  const T* as() const noexcept {
    return is<T>() ? static_cast<const T*>(this) : nullptr;
  }
  /// Returns this request as a `T`. The request must be of that type.
  template <class T>
  T& get() noexcept {
    PEERQ_ASSERT(is<T>());
    return static_cast<T&>(*this);
  }
  template <class T>
  const T& get() const noexcept {
    PEERQ_ASSERT(is<T>());
    return static_cast<const T&>(*this);
  }

  /// Returns the engine command, whose views point into this request. A request that changes nothing returns
  /// a tick (an empty command).
  virtual engine::CommandBody command() const { return engine::Tick{}; }
  /// Undoes the request's admission, so that another peer can admit it. The caller must ensure that none of
  /// the request's items has been applied.
  virtual void renew() {
    PEERQ_ASSERT(stage != Stage::finished);
    static_cast<ShardProgress&>(*this) = {};
    reply = {};
  }

  const Kind kind;
  const Scope scope;
};

using RequestPointer = std::shared_ptr<Request>;

/// Returns the request as a pointer to `T`. The request must be of that kind.
template <class T>
std::shared_ptr<T> pointer_as(const RequestPointer& request) noexcept {
  return {request, &request->get<T>()};
}

/// Creates a sub-request of `whole` for the given queue and shard. The sub-request keeps `whole` alive.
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
  Request& part = owner->part;
  static_cast<CallOptions&>(part) = *whole;
  part.queue = queue;
  part.shard = shard;
  return {owner, &owner->part};
}

}  // namespace peerq::node
