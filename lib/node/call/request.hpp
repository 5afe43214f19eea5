#pragma once
// What a caller can ask of a node: one struct for each kind of request, and the questions about them.

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "call/request_base.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/port/digest.hpp"

namespace peerq::node {

/// A batch that takes several log entries and is answered once.
/// **Thread** the strand.
template <class Item>
class BatchParts {
 public:
  /// Whether a part of the batch is decided and the rest continues.
  bool any() const noexcept { return !asked_.empty(); }

  /// Records the replies, and leaves in `items` only those whose reply `is_open`.
  template <class IsOpen>
  void keep(std::vector<Item>& items, const std::vector<engine::ItemReply>& replies, IsOpen is_open) {
    if (asked_.empty()) {
      asked_ = items;
      decided_.resize(items.size());
      for (std::size_t i = 0; i < items.size(); ++i) open_.push_back(i);
    }
    std::vector<Item> left;
    std::vector<std::size_t> open;
    for (std::size_t i = 0; i < items.size(); ++i) {
      decided_[open_[i]] = replies[i];
      if (!is_open(replies[i])) continue;
      left.push_back(items[i]);
      open.push_back(open_[i]);
    }
    items = std::move(left);
    open_ = std::move(open);
  }

  /// Restores all items and assembles their reply. An error of the last part becomes that of its items.
  Error join(std::vector<Item>& items, engine::Reply& reply, Error error) {
    if (!any()) return error;
    for (std::size_t i = 0; i < open_.size(); ++i) {
      decided_[open_[i]] = error.code == errc::ok ? reply.items[i] : engine::ItemReply{.code = error.code};
    }
    items = std::exchange(asked_, {});
    reply.items = std::exchange(decided_, {});
    reply.code = errc::ok;
    return {};
  }

 private:
  std::vector<Item> asked_;
  std::vector<engine::ItemReply> decided_;
  /// For each remaining item, its index in `asked_`.
  std::vector<std::size_t> open_;
};

/// Messages for one queue, and the storage that their items point into. Movable, not copyable.
struct Outgoing {
  Outgoing() = default;
  Outgoing(Outgoing&&) = default;
  Outgoing& operator=(Outgoing&&) = default;

  /// What the disk budget is charged. The rows are most of the size of a small message.
  std::size_t stored_size() const noexcept { return payload_bytes + rows_bytes * items.size(); }
  static constexpr std::size_t rows_bytes = 192;

  std::vector<engine::SendItem> items;
  std::vector<SharedBytes> payloads;
  /// Group and deduplication ids.
  std::list<std::string> names;
  std::size_t payload_bytes = 0;
  /// Digests of the bodies for content-based deduplication: one for each item, or none at all.
  std::vector<port::Digest::Value> digests;
  /// Set at admission: the queue deduplicates by content.
  bool content_based = false;
  /// Set at admission: the queue is a topic.
  bool is_publish = false;
};

/// Each part of a spread queue that a batch reaches costs a commit, so a batch without keys uses one more
/// only for this many messages (S84).
inline constexpr std::size_t undivided_batch_max = 16;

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
  /// At a client: it is the first attempt of a coalesced call, which the server may skip.
  bool is_tentative = false;
  std::uint64_t parts_to_avoid = 0;
  /// The parts that its client's next small sends should pass over, if not those that it has (`StickyParts`).
  std::uint64_t parts_to_pass = 0;
  /// The sealed part that has submitted it, to be divided among its successors (`Handover`).
  std::optional<std::size_t> relayed_by;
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
    may_wait_longer = is_prolonged = false;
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
  /// Asks for the same messages as `other`, but not of the same queues and without waiting.
  void ask_like(const ReceiveRequest& other) {
    max_messages = other.max_messages;
    max_bytes = other.max_bytes;
    visibility_ms = other.visibility_ms;
    erase = other.erase;
    bind_to_session = other.bind_to_session;
    attempt_id = other.attempt_id;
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
  /// One of its queues has a unique mode, so it needs `engine::entry_version_unseen_returns`.
  bool may_lease_holders = false;
  /// Its caller repeats it until it gets a message, so a client may prolong its wait to save traffic (S122).
  bool may_wait_longer = false;
  bool is_prolonged = false;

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
  /// It may affect so many leases that it needs `engine::entry_version_paced_settles`.
  bool is_paced = false;
  /// An entry has deferred some of its items.
  bool is_continued = false;
};

/// Why a transaction got `queue_full`. The values are part of the protocol.
enum class FullCause : std::uint8_t {
  unknown,        ///< The leader is older than 0.4.0.
  lasting,        ///< The transaction can never fit, or the full queue does not block.
  back_pressure,  ///< It only has to wait for a queue with `Overflow::block`.
};

/// What `BlockedSenders` knows of an admitted transaction.
struct TransactionWait {
  enum class Claim : std::uint8_t { none, waiting, reserved };
  struct Room {
    Claim claim = Claim::none;
    /// The net growth of the queue.
    engine::Depth needs;
  };

  /// One for each part; empty if no queue of the transaction blocks.
  std::vector<Room> rooms;
  /// Its size in an entry, and what the disk budget is charged.
  std::size_t entry_bytes = 0;
  std::size_t disk_bytes = 0;
  /// The sum of the versions that its topics had at admission.
  std::uint64_t topic_versions = 0;
  SteadyTime began_at;
  /// While it waits: when it is examined next, at the latest.
  SteadyTime review_at;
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
  void renew() override {
    Request::renew();
    wait = {};
  }

  std::vector<Part> parts;
  /// With the error `queue_deleted`: the part whose queue it is, if that is known.
  std::optional<std::size_t> deleted_part;
  /// See `TransactOptions::wait_for_room`.
  bool waits_for_room = false;
  /// Valid with the error `queue_full`.
  FullCause full_cause = FullCause::unknown;
  TransactionWait wait;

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
      : CommandRequest(engine::traits_of(command).scope, std::move(command)) {}
  CommandRequest(Scope own_scope, engine::CommandBody&& command);

  engine::CommandBody command() const override { return body; }
  const engine::CommandTraits& traits() const noexcept { return engine::traits_of(body); }
  /// Stores a value for as long as the request lives, so that `body` can point into it.
  template <class T>
  const T& keep(T value) {
    const auto kept = std::make_shared<const T>(std::move(value));
    kept_.push_back(kept);
    return *kept;
  }

  engine::CommandBody body;
  /// The size of the texts, lists and payloads that the command had when the request was made.
  std::size_t variable_bytes = 0;
  /// The length of its field `ids`, if it has one. The reply has an item for each.
  std::size_t named_messages = 0;
  /// For a command of the node itself: runs on its shard's strand when it has ended, instead of `on_done`.
  UniqueFunction<void(const CommandRequest&)> on_outcome;
  /// Writes the line of the audit log when the request has ended, before its caller learns that. May be
  /// empty.
  std::function<void(const CommandRequest&)> audit;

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
  /// For a `find_queue` with `stale_ok`: the catalog answers even if a crash has left it, or the queue's
  /// shard, at its last checkpoint (S48). It is not sent to a server.
  bool accepts_unconfirmed = false;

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
/// For a command of `engine::Callers::peers` on its way to another shard's leader, like a call for a queue.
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

/// Whether a full queue with `Overflow::block` would make it wait.
inline bool may_wait_for_room(const Request& request) noexcept {
  const auto* transact = request.as<TransactRequest>();
  return request.kind == Kind::send || (transact != nullptr && transact->waits_for_room);
}
/// Whether it is a query whose answer may take long although nothing is wrong.
inline bool is_waiting_query(const Request& request) noexcept {
  return asks(request, port::Question::outcome) || asks(request, port::Question::available);
}
/// Whether it is a query that the queried peer answers outside its shards (`Router::set_monitor_calls`).
inline bool is_for_monitor(const Request& request) noexcept {
  return asks(request, port::Question::readiness) || asks(request, port::Question::metrics) ||
         asks(request, port::Question::confirm_clock) || asks(request, port::Question::bridges);
}
inline bool scans_lanes(const Request& request) noexcept {
  return asks(request, port::Question::page) &&
         request.get<QueryRequest>().ask.page.scan != engine::LaneScan::none;
}
/// The target that a redrive or a bulk action names; otherwise 0.
inline QueueId redrive_target(const Request& request) noexcept {
  if (request.kind != Kind::command) return {};
  if (const auto* redrive = command_if<engine::StartRedrive>(request)) return redrive->target;
  const auto* bulk = command_if<engine::ResolveDeadLetters>(request);
  return bulk != nullptr ? bulk->target : QueueId();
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
/// The name of the queue or user that a request of the scope `catalog` or `users` is about. For a
/// subscription it is the subscriber.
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
