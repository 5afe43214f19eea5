#pragma once
// What a caller asks of a node, and where the answer goes. The caller and the node share a request. Between
// `submit` and the moment `done` becomes `ended`, only the node touches it.

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "call/batch_parts.hpp"
#include "peerq/engine/commands/spread_ids.hpp"
#include "peerq/port/digest.hpp"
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

/// What a request is about. It decides which component admits the request.
enum class Scope : std::uint8_t {
  queue,     ///< The messages of a queue, or a session. Goes to a shard of queues.
  catalog,   ///< Which queues exist, and their options.
  users,     ///< Users and their rights.
  members,   ///< The members of the cluster.
  node,      ///< The peer that is asked: its disk usage, its view of the cluster.
  internal,  ///< A command that a node proposes for itself. It is never forwarded.
};

Scope scope_of(const engine::CommandBody& body);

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
};

/// Whether a request can go from one stage to the other, apart from `Request::renew`.
constexpr bool may_follow(Stage from, Stage to) noexcept {
  switch (from) {
    case Stage::finished: return false;
    case Stage::fetching: return to == Stage::finished;
    case Stage::forwarded:
    case Stage::held:
    case Stage::unopened: return to == Stage::fresh || to == Stage::finished;
    case Stage::fresh: return to != Stage::proposed;
    default: return true;
  }
}

/// `Routing::shard` of a request for spread queues until the router chooses a shard. A split one keeps it.
inline constexpr ShardId undecided_shard{~std::uint32_t{0}};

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
class SendPool;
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
  SendPool* pool = nullptr;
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
  /// Its position among the blocked senders or the outcome waiters of its shard.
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
  engine::Reply reply;
  /// If only some parts of a split batch have failed: for each item, the detail of its error code.
  std::vector<std::string> item_details;
  /// The stamps of the entry that carried it. Leases count from here (S65).
  SteadyTime stamped_at;
  LeaseTime stamped_lease;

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

/// Messages for one queue, and the storage that their items point into. Movable, not copyable.
struct Outgoing {
  Outgoing() = default;
  Outgoing(Outgoing&&) = default;
  Outgoing& operator=(Outgoing&&) = default;

  /// What the disk budget is charged. The rows are most of the size of a small message.
  std::size_t stored_size() const noexcept {
    constexpr std::size_t rows_bytes = 192;
    return payload_bytes + rows_bytes * items.size();
  }

  std::vector<engine::SendItem> items;
  std::vector<SharedBytes> payloads;
  /// Group and deduplication ids.
  std::list<std::string> names;
  std::size_t payload_bytes = 0;
  /// Digests of the bodies for content-based deduplication: one for each item, or none at all.
  std::vector<port::Digest::Value> digests;
  /// Set at admission: the queue deduplicates by content.
  bool content_based = false;
};

struct SendRequest final : Request, Outgoing {
  static constexpr Kind own_kind = Kind::send;
  SendRequest() noexcept : Request(own_kind) {}

  engine::CommandBody command() const override { return engine::Send{queue, atomic, items}; }
  void renew() override {
    Request::renew();
    reserved = {};
    counted_alone = false;
  }

  bool atomic = false;
  /// Its client resends it if it is refused with `parts_to_avoid` (`remote::PartAvoidance`).
  bool is_steerable = false;
  std::uint64_t parts_to_avoid = 0;
  BatchParts<engine::SendItem> parts;

  // For `BlockedSenders`.

  /// The capacity that it needs, and the bytes of its first message that needs any; duplicates need none.
  engine::Depth needs;
  std::uint64_t first_bytes = 0;
  /// The capacity that is reserved for it while it is pending or proposed.
  engine::Depth reserved;
  /// `needs` was counted again after all sends ahead of it were applied.
  bool counted_alone = false;
};

/// What waiting receivers can get. A group of a FIFO queue goes to only one of them (S43).
struct Available {
  std::uint64_t messages = 0;
  std::uint64_t groups = 0;
};

struct ReceiveRequest final : Request {
  static constexpr Kind own_kind = Kind::receive;
  ReceiveRequest() noexcept : Request(own_kind) {}

  engine::CommandBody command() const override;
  void renew() override {
    Request::renew();
    ticket = 0;
    promised = {};
    epochs.clear();
  }
  /// Calls `visit` with each queue that it receives from.
  template <class Visit>
  void visit_queues(Visit visit) const {
    if (several.empty()) return visit(queue);
    for (const auto& one : several) visit(one.queue);
  }
  std::uint32_t epoch_of(std::size_t grant) const { return epochs.empty() ? epoch : epochs[grant]; }
  std::uint64_t seal_of(std::size_t grant) const { return seals.empty() ? 0 : seals[grant]; }

  /// Queues of one shard; empty: `queue` alone.
  std::vector<engine::WeightedQueue> several;
  std::uint32_t max_messages = 1;
  std::uint64_t max_bytes = limits::receive_bytes_default;
  std::int64_t visibility_ms = 0;
  bool erase = false;
  bool bind_to_session = false;
  std::string attempt_id;
  /// Until when to wait for a first message; never later than `deadline`.
  SteadyTime wait_until;
  /// No shard can have seen its attempt id.
  bool is_first_try = false;

  /// Its position among the waiters. It keeps it if it was proposed and got nothing.
  std::uint64_t ticket = 0;
  /// What is reserved for it in the queue `promised_on` while it is proposed.
  Available promised;
  QueueId promised_on;

  /// The receipt epoch of all grants or, if `epochs` is not empty, of each.
  std::uint32_t epoch = 0;
  std::vector<std::uint32_t> epochs;
  /// At a client: the server's MAC of each grant.
  std::vector<std::uint64_t> seals;
};

struct SettleRequest final : Request {
  static constexpr Kind own_kind = Kind::settle;
  SettleRequest() noexcept : Request(own_kind) {}

  engine::CommandBody command() const override { return engine::Settle{queue, verb, items}; }

  engine::Verb verb = engine::Verb::erase;
  std::vector<engine::SettleItem> items;
  /// The receipt epoch and the MAC of each item. The MAC is 0 for a lease taken in this process.
  std::vector<std::uint32_t> epochs;
  std::vector<std::uint64_t> seals;
  /// What the items' results and reasons point into.
  std::vector<SharedBytes> results;
  std::string reason;
  BatchParts<engine::SettleItem> parts;
};

struct TransactRequest final : Request {
  /// The deletes and sends of one queue; the fields are those of `SettleRequest` and `SendRequest`.
  struct Part {
    QueueId queue;
    /// For error messages.
    std::string name;
    std::vector<engine::SettleItem> erases;
    std::vector<std::uint32_t> epochs;
    std::vector<std::uint64_t> seals;
    std::vector<SharedBytes> results;
    Outgoing sends;
    /// The position of each send in the caller's transaction.
    std::vector<std::size_t> places;
  };

  static constexpr Kind own_kind = Kind::transact;
  TransactRequest() noexcept : Request(own_kind) {}

  /// Valid until the next call.
  engine::CommandBody command() const override;

  std::vector<Part> parts;
  /// With the error `queue_deleted`: the part whose queue it is.
  std::size_t deleted_part = 0;

 private:
  mutable std::vector<engine::Transact::Part> views_;
};

struct SessionRequest final : Request {
  enum class Verb : std::uint8_t { open, keep, close };

  static constexpr Kind own_kind = Kind::session;
  SessionRequest() noexcept : Request(own_kind) {}

  engine::CommandBody command() const override;

  Verb verb = Verb::open;
  SessionId session;
  /// For `open`; see `engine::OpenSession`.
  std::int64_t idle_ms = limits::session_idle_default.count();
};

/// Any other engine command. A change of a queue answers with the queue in `reply.config`.
struct CommandRequest final : Request {
  static constexpr Kind own_kind = Kind::command;
  /// Copies what the command's views point to. Takes `queue` from the command.
  explicit CommandRequest(engine::CommandBody command)
      : CommandRequest(scope_of(command), std::move(command)) {}
  CommandRequest(Scope own_scope, engine::CommandBody&& command);

  engine::CommandBody command() const override { return body; }
  /// Stores a value for as long as the request lives, so that `body` can point into it.
  template <class T>
  const T& keep(T value) {
    const auto kept = std::make_shared<const T>(std::move(value));
    kept_.push_back(kept);
    return *kept;
  }

  engine::CommandBody body;
  /// For a command of the node itself: runs on its shard's strand when it has ended, instead of `on_done`.
  UniqueFunction<void(const CommandRequest&)> on_outcome;

 private:
  std::vector<std::shared_ptr<const void>> kept_;
};

/// `Question::available`, with which a router finds the parts of a queue that have messages.
struct Availability {
  /// How long the question may wait for a message. One that waits is a *watch*.
  Milliseconds wait{0};
  /// The attempt id, and the session and number, of a call that may be a retry.
  std::string attempt_id = {};
  engine::Origin retried = {};

  // The answer.
  /// The shard has the result of an earlier attempt.
  bool is_remembered = false;
  /// Otherwise: how many messages a receive could get, or how many groups of a FIFO queue.
  std::uint64_t count = 0;
};

/// A question that changes nothing.
struct QueryRequest final : Request {
  static constexpr Kind own_kind = Kind::query;
  /// Copies what the views point to. `Request::queue` and `Request::stale_ok` replace those of `asked`.
  explicit QueryRequest(const port::Ask& asked);

  port::Ask ask;
  /// Only the field that the question asks for is set.
  port::Answer answer;
  /// For `Question::available`, instead of the other fields of those two.
  Availability availability;
  /// For statistics, messages and groups: the answer may leave out parts, and then lists their shards (S85).
  bool allows_partial = false;
  std::vector<std::uint32_t> missing_shards;

 private:
  std::string name_;
  std::string after_;
};

/// Ends when everything that was acknowledged before it is durable, in interval queues too, because its entry
/// is written after theirs.
struct BackupRequest final : Request {
  static constexpr Kind own_kind = Kind::backup;
  BackupRequest() noexcept : Request(own_kind) { shard = data_shard; }

  std::shared_ptr<port::StoreCopier> copier;
};

/// Asks for nothing, and so only has its `on_done` called, on the same threads as that of any request.
struct Notification final : Request {
  static constexpr Kind own_kind = Kind::notification;
  Notification() noexcept : Request(own_kind) {}
};

/// Gives up a request.
struct Cancellation {
  RequestPointer target;
  /// See `Request::keeps_leases`.
  bool may_ask_again = false;
  /// The `Forwarder` has already looked for the target.
  bool was_forwarded = false;
};

inline std::shared_ptr<CommandRequest> make_command(engine::CommandBody command) {
  return std::make_shared<CommandRequest>(std::move(command));
}
/// For `Configure` and `Arrive` on their way to another shard's leader, like a call for a queue.
inline std::shared_ptr<CommandRequest> make_routed_command(engine::CommandBody command) {
  auto request = std::make_shared<CommandRequest>(Scope::queue, std::move(command));
  request->shard = data_shard;
  return request;
}
inline std::shared_ptr<QueryRequest> make_query(const port::Ask& ask) {
  return std::make_shared<QueryRequest>(ask);
}

/// The command of a `CommandRequest` that holds a `Command`; otherwise null.
template <class Command>
const Command* command_if(const Request& request) noexcept {
  const auto* holder = request.as<CommandRequest>();
  return holder == nullptr ? nullptr : std::get_if<Command>(&holder->body);
}
template <class... Commands>
bool holds(const Request& request) noexcept {
  return ((command_if<Commands>(request) != nullptr) || ...);
}
inline bool asks(const Request& request, port::Question question) noexcept {
  const auto* query = request.as<QueryRequest>();
  return query != nullptr && query->ask.question == question;
}

/// Whether it is a query whose answer may take long although nothing is wrong.
inline bool is_waiting_query(const Request& request) noexcept {
  return asks(request, port::Question::outcome) || asks(request, port::Question::available);
}
/// The shard that a caller would name for the request's queue.
inline ShardId shard_for_caller(const Request& request) noexcept {
  const ShardId shard = request.shard;
  return engine::is_spread(shard) ? data_shard : shard;
}

/// Whether it names a spread queue or shard.
bool involves_spread(const Request& request);
/// Whether the request goes to the catalog shard or to the node, not to a shard of queues.
inline bool is_for_node(const Request& request) noexcept { return request.scope != Scope::queue; }
/// Whether it is a query that reads a shard's tables and answers at once.
bool is_answered_by_state(const Request& request) noexcept;
/// Whether it is a receive whose caller may ask for the same messages again, by its session number (S18) or
/// its attempt id (S21). Its grants then stay leased, or others would get what the caller works on.
bool is_repeatable(const Request& request);
/// Prefixes a receive's attempt id with its user, so that two users who choose the same id never get each
/// other's leases. The owner's ids, and an empty id, are unchanged.
std::string scoped_attempt_id(PrincipalId user, std::string_view attempt_id);
/// Whether a part of a batch was applied already.
bool is_partly_applied(const Request& request);
/// The name of the queue or user that a request of the scope `catalog` or `users` is about.
std::string_view subject_of(const Request& request);
/// The options of a request that creates or updates a queue; otherwise null.
const QueueOptions* options_of(const Request& request) noexcept;
/// The origin that goes into the log with the request's command (S18).
engine::Origin origin_of(const Request& request);
/// How many item results its reply must have.
std::size_t items_of(const Request& request);
/// Whether all grants are of queues that the request receives from.
bool are_asked_for(const Request& request, const std::vector<engine::Grant>& grants);

}  // namespace peerq::node
