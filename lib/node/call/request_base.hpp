#pragma once
// What all requests have in common, grouped by the component that writes it. The caller and the node share a
// request. Between `submit` and the moment `done` becomes `ended`, only the node touches it.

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

/// The class of a request: each value belongs to exactly one struct below.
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

/// Where a request is. Only the strand of its shard reads or writes it.
enum class Stage : std::uint8_t {
  fresh,
  pending,    ///< Waits to become part of a log entry.
  waiting,    ///< Waits for a message, for capacity or for an outcome.
  proposed,   ///< Is in a log entry that is not applied yet.
  fetching,   ///< Its payloads are being read from the disk.
  finished,   ///< Its result is set.
  forwarded,  ///< The `Forwarder` has it.
  held,       ///< Waits in a `ReorderBuffer`.
  unopened,   ///< Waits in the `SessionCopier` until its session is open on the shard.
  relayed,    ///< A copy of it is on its way to the parts that have taken over from its own (`Handover`).
};

/// Whether a request can go from one stage to the other, apart from `Request::renew`.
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

/// `Routing::shard` of a request for spread queues until the router chooses a shard. A split one keeps it.
inline constexpr ShardId undecided_shard{~std::uint32_t{0}};

/// A receipt has its part in the top bits of its epoch.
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

/// Learns that a send waits for capacity, so that a server can read the next calls, which may free some.
class WaitObserver {
 public:
  virtual ~WaitObserver() = default;

  /// Called at most once per request, on any thread, possibly after `Request::on_done`. `is_forwarded`: the
  /// send waits at another peer, which keeps it in its place even if the caller disconnects.
  virtual void waits(std::uint64_t call_number, bool is_forwarded) = 0;
};

/// A connection on which another peer forwards sends. A send that is refused for lack of a leader comes again
/// on a new connection, so the later sends of this one must be refused too (S61).
struct ForwardingConnection {
  std::atomic<bool> is_broken{false};
};

/// The condition of a catalog change; see `ChangeGuard`.
struct ChangeCondition {
  /// The queue is updated only if it still has this version; 0 = any.
  std::uint64_t expected_version = 0;
  /// An earlier attempt may have been applied.
  bool repeated = false;
  /// No attempt was sent before this time; 0 = unknown.
  SteadyTime first_sent_at;
  /// A random number that is the same for all attempts; 0 = none yet.
  std::uint64_t change_id = 0;
};

class ExceptionGuard;
struct Request;
class RequestPool;
struct UserMeter;

/// An item of a `Mailbox`: a request or a task.
struct Mail {
  Mail* next = nullptr;
  std::shared_ptr<Request> request;
  Task task;
};

/// A request's place among the open calls of an `ExceptionGuard`.
struct Tracking {
  ExceptionGuard* guard = nullptr;
  /// Set while it is tracked.
  std::shared_ptr<Request> self;
  Request* older = nullptr;
  Request* newer = nullptr;
};

/// What the caller asks for besides the operation itself. The parts of a split request get a copy.
struct CallOptions {
  engine::Origin origin;
  SteadyTime deadline = SteadyTime::never();
  /// For a query: this peer answers from its own state, however old that is (S28).
  bool stale_ok = false;
  /// The client library numbered it, so its session numbers rise in call order (`SendFence`).
  bool in_order = false;
  /// Its messages have no key and may go to any part of their queue, so no order is promised for them.
  bool is_unordered = false;
  /// Its caller is blocked until it ends.
  bool holds_caller = false;
  /// The node made it for work that it resumes after a restart, so closing does not wait for it.
  bool is_background = false;
  /// It concerns only a consumer's leases, which expire if it fails. The consumer waits for it when it stops,
  /// so closing does not wait again (S93). A call that its caller abandons at a stop sets it too (S116).
  bool is_of_consumer = false;
  /// Whether a client may send it in one batch with others (S120). Unless `never`, it is a single send or a
  /// settlement, and is not cancelled.
  Coalescing coalescing = Coalescing::never;
  /// The number of calls that a client has coalesced into it. Each of them counts in the metrics.
  std::uint16_t calls = 1;
  /// Stands for the thread or the connection that it came from; 0 = the node itself.
  std::uint64_t caller = 0;
  /// At a server: the number of the call in which it arrived.
  std::uint64_t call_number = 0;
  std::shared_ptr<WaitObserver> wait_observer;
};

/// How the caller learns of the end. The caller sets it, and `complete` uses it.
struct Completion {
  static constexpr std::uint32_t open = 0;
  static constexpr std::uint32_t awaited = 1;
  static constexpr std::uint32_t ended = 2;

  bool finished() const noexcept { return done.load(std::memory_order_acquire) == ended; }

  /// One of the values above. Blocked callers wait on it.
  std::atomic<std::uint32_t> done{open};
  /// `on_done` is short and never blocks, so it may run on the thread that finished the request.
  bool inline_done = false;
  /// Runs once, when the result is set.
  UniqueFunction<void(Request&)> on_done;
  /// The pool that receives the request after `on_done`, or null. `on_done` must keep it alive.
  RequestPool* pool = nullptr;
  /// The user for whom it counts when it ends, and when it reached this peer. Null for a forwarded request
  /// and for those that the node makes itself.
  UserMeter* meter = nullptr;
  SteadyTime arrived_at;
  Tracking tracking;
};

/// Where the request goes and where it has been. It belongs to the component that has the request now: a
/// server, the router, a strand or a client. Only the atomic fields are shared with a cancellation.
struct Routing {
  /// The router replaces the id of a spread queue by that of a part.
  QueueId queue;
  /// The caller sets the shard under which the catalog lists the queue, which is `data_shard` for a spread
  /// one. The router replaces that by the shard of a part.
  std::atomic<ShardId> shard{ShardId()};
  /// It was cancelled while proposed or in transit. The next component ends it and releases its grants (S23).
  std::atomic<bool> cancelled{false};
  /// The caller may ask for the same messages again (S21), so they are not released.
  bool keeps_leases = false;
  /// Another peer forwarded it, so it is not forwarded again. Not set if this peer relays for that one.
  bool is_forwarded = false;
  /// It came back unanswered from another peer, which may have applied it.
  bool may_have_happened = false;
  /// It is forwarded to this peer, which stores its queue; 0 = to the leader.
  PeerId home;
  ChangeCondition condition;
  /// Of a client's send without keys: one bit for each part of the queue that it does not use.
  std::uint64_t avoided_parts = 0;
  /// The last handover of its part that was considered in routing it (`engine::PartRole::generation`).
  std::uint8_t generation = 0;
  /// A later handover lets its part relay this send, because its router holds back what could overtake it.
  bool may_relay = false;
  /// Of a send that another peer forwarded.
  std::shared_ptr<ForwardingConnection> forwarded_on;
  /// The frame that its views point into.
  SharedBytes source;
  /// The number of the call in which a client has sent it.
  std::uint64_t sent_number = 0;
  /// Its position among all requests that came to this peer, kept wherever it goes; 0 = none yet.
  std::uint64_t arrival = 0;
  Mail mail;
};

/// How far the request is on its shard. Only that shard's strand uses it, and `Request::renew` resets it.
struct ShardProgress {
  void move_to(Stage next) noexcept {
    PEERQ_ASSERT(may_follow(stage, next));
    stage = next;
  }

  Stage stage = Stage::fresh;
  /// Its session already has its reply, which the engine only repeats.
  bool answered = false;
  /// The `ChangeGuard` has put a tick into its entry instead of its command.
  bool is_skipped = false;
  /// Its approximate size in an entry, and its position in `Pending`.
  std::size_t pending_bytes = 0;
  std::uint64_t pending_position = 0;
  /// Of a publish: the part of `pending_bytes` that is not in the entry, because the engine makes the copies.
  std::size_t copy_bytes = 0;
  /// The queue of the last backlog of `Pending` that it has joined, if any.
  QueueId backlog_queue;
  /// Its position among the blocked senders, the outcome waiters or the relays of its shard.
  std::uint64_t wait_position = 0;
};

/// The result. The component that ends the request sets it.
struct CallResult {
  /// `reply` is valid if this is ok.
  Error error;
  /// `error` is `corrupt` because of one message, and the shard may still serve the others (S55).
  bool is_message_corrupt = false;
  /// `error` is that of a spread shard that is down (S85), so a prompt retry is futile.
  bool is_shard_down = false;
  /// `error` is `queue_full` because a blocked send could wait no longer, so it names no limit (S15).
  bool has_waited_for_capacity = false;
  engine::Reply reply;
  /// If only some parts of a split batch have failed: for each item, the detail of its error code.
  std::vector<std::string> item_details;
  /// The stamps of the entry that carried it. Leases count from here (S65).
  SteadyTime stamped_at;
  LeaseTime stamped_lease;

  /// Moves the successful result of a request that was made in place of this one.
  void take_result(CallResult& other) noexcept {
    reply = std::move(other.reply);
    item_details = std::move(other.item_details);
    stamped_at = other.stamped_at;
    stamped_lease = other.stamped_lease;
  }
  /// Empty if the item has none.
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

  /// This request as a `T`; null if it is of another kind.
  template <class T>
  T* as() noexcept {
    return kind == T::own_kind ? static_cast<T*>(this) : nullptr;
  }
  template <class T>
  const T* as() const noexcept {
    return kind == T::own_kind ? static_cast<const T*>(this) : nullptr;
  }
  /// This request, which must be a `T`.
  template <class T>
  T& get() noexcept {
    PEERQ_ASSERT(kind == T::own_kind);
    return static_cast<T&>(*this);
  }
  template <class T>
  const T& get() const noexcept {
    PEERQ_ASSERT(kind == T::own_kind);
    return static_cast<const T&>(*this);
  }

  /// The engine command, as a view of the request. A request that changes nothing is a tick.
  virtual engine::CommandBody command() const { return engine::Tick{}; }
  /// Undoes admission, so that another peer can admit the request. None of it may have been applied.
  virtual void renew() {
    PEERQ_ASSERT(stage != Stage::finished);
    static_cast<ShardProgress&>(*this) = {};
    reply = {};
  }

  const Kind kind;
  const Scope scope;
};

using RequestPointer = std::shared_ptr<Request>;

/// The request, which must be a `T`.
template <class T>
std::shared_ptr<T> pointer_as(const RequestPointer& request) noexcept {
  return {request, &request->get<T>()};
}

/// Returns a request for one part of `whole`, which it keeps alive.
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
