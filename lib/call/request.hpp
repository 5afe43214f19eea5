#pragma once
// This folder defines the requests that callers make of a node, and delivers the results to those callers. It
// is the lowest layer of lib/node, and also holds the small helpers that several higher layers share. The
// public API (lib/api) and the server (lib/remote) create requests and submit them to a `Service`
// (service.hpp). The router and the shards process them, and `complete` (completion.hpp) wakes the caller or
// runs its handler. The folder has no thread of its own: its code runs on the thread or strand that currently
// has the request, except that `complete` never runs on a strand.
//
// This header has one struct for each kind of request, and the functions that inspect requests. The fields
// that all requests share are in request_base.hpp.

#include <algorithm>
#include <cstdint>
#include <forward_list>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "call/queries.hpp"
#include "call/request_base.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/port/digest.hpp"

namespace peerq::node {

/// Collects the replies for a batch that is applied in several log entries, so that its caller gets a single
/// answer.
/// **Thread** the shard's strand.
template <class Item>
class BatchParts {
 public:
  /// Returns whether some items of the batch have been applied, and the others still need a log entry.
  bool any() const noexcept { return !asked_.empty(); }

  /// Records the replies of one entry. If `is_open` returns true for a reply, its item needs another entry
  /// and stays in `items`. All other items are removed.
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

  /// Restores the original `items`, and assembles their replies in `reply`. If the last entry failed with
  /// `error`, only the items of that entry get the error, and the batch as a whole succeeds. Returns `error`
  /// unchanged if the batch was never split.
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

/// Holds copies of short texts in a few blocks. The copies keep their addresses, also when the store is
/// moved.
class TextStore {
 public:
  Bytes keep(std::string_view text) {
    if (text.empty()) return {};
    const std::size_t used = blocks_.empty() ? 0 : blocks_.front().size();
    if (used == 0 || used + text.size() > blocks_.front().capacity())
      blocks_.emplace_front().reserve(std::max<std::size_t>(2 * used + text.size(), 128));
    return as_bytes(blocks_.front().append(text)).last(text.size());
  }
  bool empty() const noexcept { return blocks_.empty(); }

 private:
  std::forward_list<std::string> blocks_;
};

/// Messages for one queue, and the storage that their items point into. Movable, not copyable.
struct Outgoing {
  Outgoing() = default;
  Outgoing(Outgoing&&) = default;
  Outgoing& operator=(Outgoing&&) = default;

  /// Returns the number of bytes that are charged to the disk budget. It includes the table rows, which make
  /// up most of the stored size of a small message.
  std::size_t stored_size() const noexcept { return payload_bytes + rows_bytes * items.size(); }
  static constexpr std::size_t rows_bytes = 192;

  std::vector<engine::SendItem> items;
  std::vector<SharedBytes> payloads;
  /// The storage for the group ids and deduplication ids that the items point to.
  TextStore names;
  std::size_t payload_bytes = 0;
  /// The digests of the bodies, for content-based deduplication. There is either one for each item or none.
  std::vector<port::Digest::Value> digests;
  /// Whether the queue deduplicates by content. It is set when the request is admitted.
  bool content_based = false;
  /// Whether the queue is a topic. It is set at the latest when the request is admitted.
  bool is_publish = false;
};

/// Messages that have no group id or other key may go to any part of a spread queue. A batch needs one commit
/// for each part that it uses (S84). The router therefore uses at most one part for every
/// `undivided_batch_max` such messages: 16 messages go to a single part, and 17 to at most two.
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
  /// Whether the client is able to direct its sends to other parts of the queue (`remote::PartAvoidance`). If
  /// so, the server may refuse a send whose part is unavailable. The server then names the unavailable parts
  /// in the bit mask `parts_to_avoid`, and the client retries without them.
  bool is_steerable = false;
  /// Used at a client: whether this request is a batch of coalesced sends that is being sent for the first
  /// time. The server does not apply such a batch if the queue's current options forbid coalescing.
  bool is_tentative = false;
  std::uint64_t parts_to_avoid = 0;
  /// Small sends share commits if they all go to one part (`StickyParts`). To achieve that, the server
  /// answers a successful send with this hint: a bit mask of the parts that the client's next small sends
  /// should skip. The mask is 0 if the client already skips the right parts.
  std::uint64_t parts_to_pass = 0;
  /// A part that has handed partitions over to new parts *relays* the sends that still reach it: it passes
  /// them to the router, which divides their messages among the new parts (`Handover`). If this send was
  /// relayed, this field holds the index of the old part.
  std::optional<std::size_t> relayed_by;
  BatchParts<engine::SendItem> parts;

  // `BlockedSenders` uses the following fields while the send waits for capacity in a full queue.

  /// `needs` is the capacity that the send needs; duplicates need none. `first_bytes` is the size of the
  /// first message that needs capacity.
  engine::Depth needs;
  std::uint64_t first_bytes = 0;
  /// The capacity that is reserved for the send while it is pending or proposed.
  engine::Depth reserved;
  /// Whether `needs` was counted again after all earlier sends had been applied. The second count can be
  /// lower, because those sends may have turned some of this send's messages into duplicates.
  bool counted_alone = false;
};

/// The messages and groups that are available to waiting receivers. Each group of a FIFO queue goes to only
/// one receiver (S43).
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
  /// Calls `visit` with each queue that the request receives from.
  template <class Visit>
  void visit_queues(Visit visit) const {
    if (several.empty()) return visit(queue);
    for (const auto& one : several) visit(one.queue);
  }
  /// Copies the receive options of `other`. Does not copy its queues or its wait time.
  void ask_like(const ReceiveRequest& other) {
    max_messages = other.max_messages;
    max_bytes = other.max_bytes;
    visibility_ms = other.visibility_ms;
    erase = other.erase;
    bind_to_session = other.bind_to_session;
    is_for_window = other.is_for_window;
    attempt_id = other.attempt_id;
  }
  std::uint32_t epoch_of(std::size_t grant) const { return epochs.empty() ? epoch : epochs[grant]; }
  std::uint64_t seal_of(std::size_t grant) const { return seals.empty() ? 0 : seals[grant]; }

  /// The queues to receive from, which are all on one shard. If the list is empty, only `queue` is used.
  std::vector<engine::WeightedQueue> several;
  std::uint32_t max_messages = 1;
  std::uint64_t max_bytes = limits::receive_bytes_default;
  std::int64_t visibility_ms = 0;
  bool erase = false;
  bool bind_to_session = false;
  /// The messages will wait in a worker's window, and may return unseen (S110). The leader may ignore this
  /// wish; each grant says whether it was honoured.
  bool is_for_window = false;
  std::string attempt_id;
  /// The time until which the receive waits for a first message. It is never later than `deadline`.
  SteadyTime wait_until;
  /// Whether this receive is being sent for the first time, so that no shard can have seen `attempt_id` yet.
  bool is_first_try = false;
  /// Whether the caller repeats the receive until it gets a message. To save traffic, a client may then send
  /// one receive with a much longer wait instead (S122). The client sets `is_prolonged` if it has done so.
  bool may_wait_longer = false;
  bool is_prolonged = false;

  /// The position of the receive among the waiting receives. A receive that was proposed but got no message
  /// keeps its position.
  std::uint64_t ticket = 0;
  /// The messages and groups that are reserved for this receive until its log entry is applied. `promised_on`
  /// is the queue that has them.
  Available promised;
  QueueId promised_on;

  /// Each receipt contains its queue's *receipt epoch*, a number that is raised to invalidate all older
  /// receipts (S58). `epoch` applies to all grants (the messages that the receive got). If `epochs` is not
  /// empty, it has a separate epoch for each grant instead.
  std::uint32_t epoch = 0;
  std::vector<std::uint32_t> epochs;
  /// Used at a client: for each grant, the MAC with which the server protects the receipt against forgery.
  std::vector<std::uint64_t> seals;
};

struct SettleRequest final : Request {
  static constexpr Kind own_kind = Kind::settle;
  SettleRequest() noexcept : Request(own_kind) {}

  engine::CommandBody command() const override { return engine::Settle{queue, verb, items}; }

  engine::Verb verb = engine::Verb::erase;
  std::vector<engine::SettleItem> items;
  /// The receipt epoch and the MAC of each item. The MAC is 0 if the lease was taken in this process.
  std::vector<std::uint32_t> epochs;
  std::vector<std::uint64_t> seals;
  /// The storage for the data that the items point to: the results that a consumer attaches to its deletes,
  /// and the reason for a nack or reject.
  std::vector<SharedBytes> results;
  std::string reason;
  BatchParts<engine::SettleItem> parts;
  /// Whether pacing would multiply the work of this extension, which therefore gets an entry of its own
  /// (S44).
  bool is_unpaced = false;
  /// Whether a log entry has deferred some of the items to a later entry.
  bool is_continued = false;
};

/// The reason why a transaction got `queue_full`. The values are part of the protocol.
enum class FullCause : std::uint8_t {
  unknown,        ///< The transaction has not been refused.
  lasting,        ///< The full queue does not block.
  back_pressure,  ///< The transaction only has to wait for a queue with `Overflow::block`.
  never_fits,     ///< The transaction exceeds a queue's capacity. A server of 0.6.0 says `lasting`.
};

/// The state that `BlockedSenders` keeps for an admitted transaction.
struct TransactionWait {
  enum class Claim : std::uint8_t { none, waiting, reserved };
  struct Room {
    Claim claim = Claim::none;
    /// The amount by which the transaction makes the queue grow: its sends minus its deletes.
    engine::Depth needs;
  };

  /// One element for each part of the transaction. It is empty if none of the transaction's queues blocks.
  std::vector<Room> rooms;
  /// The transaction's size in a log entry, and the number of bytes that are charged to the disk budget.
  std::size_t entry_bytes = 0;
  std::size_t disk_bytes = 0;
  /// The sum of the configuration versions of the topics that the transaction publishes to, as of its
  /// admission. If the sum differs later, one of these topics has changed.
  std::uint64_t topic_versions = 0;
  SteadyTime began_at;
  /// The latest time at which a waiting transaction is examined again.
  SteadyTime review_at;
};

struct TransactRequest final : Request {
  /// The deletes and sends for one queue. The fields mean the same as in `SettleRequest` and `SendRequest`.
  struct Part {
    QueueId queue;
    /// The name of the queue, for error messages.
    std::string name;
    /// Known only in the caller's process.
    bool is_topic = false;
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

  /// The result points into this request, and is valid until the next call of this method.
  engine::CommandBody command() const override;
  void renew() override {
    Request::renew();
    wait = {};
  }

  std::vector<Part> parts;
  /// If the error is `queue_deleted`: the index of the part whose queue was deleted, if that is known.
  std::optional<std::size_t> deleted_part;
  /// See `TransactOptions::wait_for_room`.
  bool waits_for_room = false;
  /// This field is valid only if the error is `queue_full`.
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
  /// The session's idle timeout. Only the verb `open` uses it; see `engine::OpenSession`.
  std::int64_t idle_ms = limits::session_idle_default.count();
};

/// A request for any engine command that has no request type of its own. If the command changes a queue,
/// `reply.config` holds the queue's configuration afterwards.
struct CommandRequest final : Request {
  static constexpr Kind own_kind = Kind::command;
  /// Copies the data that the command's views point to. Sets `queue` from the command, if it names a queue.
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
  /// The total size of the strings, lists and payloads that the command had when the request was created.
  std::size_t variable_bytes = 0;
  /// The length of the command's field `ids`, or 0 if it has no such field. The reply has an item for each
  /// id.
  std::size_t named_messages = 0;
  /// The handler of a command that the node proposes for itself. It runs on the shard's strand when the
  /// command has ended, and takes the place of `on_done`.
  UniqueFunction<void(const CommandRequest&)> on_outcome;
  /// Writes the command's line to the audit log. It runs when the request has ended, before the caller learns
  /// the result. It may be empty.
  std::function<void(const CommandRequest&)> audit;

 private:
  std::vector<std::shared_ptr<const void>> kept_;
};

/// The part of a query's request that is the same for all queries. Each such request is a `QueryOf`.
struct QueryRequest : Request {
  static constexpr Kind own_kind = Kind::query;

  const AllQueries::Type type;
  const QueryTraits& traits;
  /// Whether the caller accepts a result that leaves out unavailable parts (`QueryTraits::may_be_partial`).
  /// `missing_shards` then lists the shards of those parts.
  bool allows_partial = false;
  std::vector<std::uint32_t> missing_shards;

 protected:
  QueryRequest(AllQueries::Type own_type, const QueryTraits& own_traits) noexcept
      : Request(own_kind, own_traits.scope), type(own_type), traits(own_traits) {}
};

template <IsQuery Query>
struct QueryOf final : QueryRequest {
  explicit QueryOf(Query asked)
      : QueryRequest(std::type_identity<Query>(), Query::traits), query(std::move(asked)) {}

  static bool is_type_of(const Request& request) noexcept {
    const auto* any = request.as<QueryRequest>();
    return any != nullptr && std::holds_alternative<std::type_identity<Query>>(any->type);
  }

  const Query query;
  /// It is valid if the request has succeeded.
  ResultOf<Query> result = {};
};

/// Returns the result of a request that holds a `Query`.
template <class Query>
ResultOf<Query>& result_in(const RequestPointer& request) noexcept {
  return request->get<QueryOf<Query>>().result;
}

/// Calls `visit` with the request as the `QueryOf` that it is. `AnyQuery` is `QueryRequest`, const or not.
template <class AnyQuery, class Visit>
auto visit_query(AnyQuery& request, Visit visit) {
  const auto with_type = [&]<class Query>(std::type_identity<Query>) {
    return visit(request.template get<QueryOf<Query>>());
  };
  return std::visit(with_type, request.type);
}

/// A request that ends once all previously acknowledged changes are durable. That includes the changes to
/// `interval` queues, because the request's log entry is written after their entries.
struct BackupRequest final : Request {
  static constexpr Kind own_kind = Kind::backup;
  BackupRequest() noexcept : Request(own_kind) { shard = data_shard; }

  std::shared_ptr<port::StoreCopier> copier;
};

/// A request that does nothing. Its only purpose is to have `on_done` called on the same threads as the
/// handler of any other request.
struct Notification final : Request {
  static constexpr Kind own_kind = Kind::notification;
  Notification() noexcept : Request(own_kind) {}
};

/// Asks the node to cancel the request `target`.
struct Cancellation {
  RequestPointer target;
  /// See `Request::keeps_leases`.
  bool may_ask_again = false;
  /// Whether the `Forwarder` has already looked for the target, so that it need not be asked again.
  bool was_forwarded = false;
};

inline std::shared_ptr<CommandRequest> make_command(engine::CommandBody command) {
  return std::make_shared<CommandRequest>(std::move(command));
}
/// Creates a request for a command that one peer sends to the leader of another shard
/// (`engine::Callers::peers`). The request is routed like a call for a queue.
inline std::shared_ptr<CommandRequest> make_routed_command(engine::CommandBody command) {
  auto request = std::make_shared<CommandRequest>(Scope::queue, std::move(command));
  request->shard = data_shard;
  return request;
}
template <IsQuery Query>
std::shared_ptr<QueryOf<Query>> make_query(Query query) {
  return std::make_shared<QueryOf<Query>>(std::move(query));
}

/// Returns the request's command if the request is a `CommandRequest` that holds a `Command`. Otherwise
/// returns null.
template <class Command>
const Command* command_if(const Request& request) noexcept {
  const auto* holder = request.as<CommandRequest>();
  return holder == nullptr ? nullptr : std::get_if<Command>(&holder->body);
}
template <class... Commands>
bool holds(const Request& request) noexcept {
  return ((command_if<Commands>(request) != nullptr) || ...);
}
template <class... Queries>
bool asks(const Request& request) noexcept {
  return (request.is<QueryOf<Queries>>() || ...);
}

/// Returns whether the request would wait if it met a full queue with `Overflow::block`.
inline bool may_wait_for_room(const Request& request) noexcept {
  const auto* transact = request.as<TransactRequest>();
  return request.kind == Kind::send || (transact != nullptr && transact->waits_for_room);
}
// Each of the next three returns whether the request is a query with the trait that it reads.
inline bool is_waiting_query(const Request& request) noexcept {
  return request.kind == Kind::query && request.get<QueryRequest>().traits.waits;
}
inline bool is_for_monitor(const Request& request) noexcept {
  return request.kind == Kind::query && request.get<QueryRequest>().traits.is_for_monitor;
}
inline bool is_answered_by_state(const Request& request) noexcept {
  return request.kind == Kind::query && request.get<QueryRequest>().traits.reads_tables;
}
/// Returns the result of a query for messages. Returns null for any other request.
inline engine::MessagePage* page_in(Request& request) noexcept {
  if (auto* listing = request.as<QueryOf<ReadPage>>()) return &listing->result;
  auto* one = request.as<QueryOf<GetMessage>>();
  return one != nullptr ? &one->result : nullptr;
}
/// Returns the target queue named by a redrive or by a bulk action on dead letters. Returns 0 for any other
/// request.
inline QueueId redrive_target(const Request& request) noexcept {
  if (request.kind != Kind::command) return {};
  if (const auto* redrive = command_if<engine::StartRedrive>(request)) return redrive->target;
  const auto* bulk = command_if<engine::ResolveDeadLetters>(request);
  return bulk != nullptr ? bulk->target : QueueId();
}
/// Calls `visit` with each queue that the request names. It may repeat a queue, and may pass 0.
void visit_named_queues(const Request& request, auto visit) {
  visit(request.queue);
  if (const auto* receive = request.as<ReceiveRequest>()) receive->visit_queues(visit);
  if (const auto* transact = request.as<TransactRequest>()) {
    for (const auto& part : transact->parts) visit(part.queue);
  }
  visit(redrive_target(request));
}
/// Returns the shard by which callers address the request's queue. For a spread queue that is `data_shard`.
inline ShardId shard_for_caller(const Request& request) noexcept {
  const ShardId shard = request.shard;
  return engine::is_spread(shard) ? data_shard : shard;
}

/// Returns whether the request names a spread queue or a spread shard.
bool involves_spread(const Request& request);
/// Returns whether the request goes to the catalog shard or to the node, and not to a shard of queues.
inline bool is_for_node(const Request& request) noexcept { return request.scope != Scope::queue; }
/// Returns whether the request is a receive whose caller may ask for the same messages again, by repeating
/// its session's sequence number (S18) or its attempt id (S21). The messages of such a receive must stay
/// leased, or other receivers could get messages that the caller is working on.
bool is_repeatable(const Request& request);
/// Prefixes a receive's attempt id with the id of its user, so that two users who choose the same attempt id
/// never get each other's leases. An empty id, or an id of the node's owner, is returned unchanged.
std::string scoped_attempt_id(PrincipalId user, std::string_view attempt_id);
/// Returns whether the request is a batch of which some items, but not all, have already been applied.
bool is_partly_applied(const Request& request);
/// Returns the name of the queue or user that a request with the scope `catalog` or `users` refers to. For a
/// subscription, returns the name of the subscriber.
std::string_view subject_of(const Request& request);
/// Returns the queue options of a request that creates or updates a queue. Returns null for other requests.
const QueueOptions* options_of(const Request& request) noexcept;
/// Returns the origin (session, sequence number and user) that is logged with the request's command (S18).
engine::Origin origin_of(const Request& request);
/// Returns the number of item results that the request's reply must have.
std::size_t items_of(const Request& request);
/// Returns whether all grants (received messages) come from queues that the request receives from.
bool are_asked_for(const Request& request, const std::vector<engine::Grant>& grants);

}  // namespace peerq::node
