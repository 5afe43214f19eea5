#pragma once
// The state behind the public handles: that of a node or client, of a queue, and of a delivery.

#include <sys/types.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "api/back_pressure.hpp"
#include "api/queue/receive_shares.hpp"
#include "api/queue/silent_shards.hpp"
#include "call/request.hpp"
#include "call/request_pool.hpp"
#include "call/service.hpp"
#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/delivery.hpp"
#include "peerq/node.hpp"
#include "peerq/node_access.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/receipt.hpp"
#include "peerq/port/store.hpp"
#include "peerq/queue.hpp"

namespace peerq::detail {

struct DeliveryState;

/// Finds the live delivery that a receipt was taken from, so that a consumer learns of its handler's attempt
/// to settle by receipt even if the attempt fails.
/// **Thread** any.
class IssuedReceipts {
 public:
  void add(const std::string& receipt, const std::shared_ptr<DeliveryState>& delivery) {
    const std::lock_guard lock(mutex_);
    if (deliveries_.size() >= prune_at_) {
      std::erase_if(deliveries_, [](const auto& entry) { return entry.second.expired(); });
      prune_at_ = 2 * deliveries_.size() + prune_at_min;
    }
    deliveries_.insert_or_assign(receipt, delivery);
  }

  /// Null if the receipt comes from elsewhere or its delivery is gone.
  std::shared_ptr<DeliveryState> find(std::string_view receipt) const {
    const std::lock_guard lock(mutex_);
    const auto found = deliveries_.find(receipt);
    return found == deliveries_.end() ? nullptr : found->second.lock();
  }

 private:
  static constexpr std::size_t prune_at_min = 16;

  mutable std::mutex mutex_;
  std::map<std::string, std::weak_ptr<DeliveryState>, std::less<>> deliveries_;
  std::size_t prune_at_ = prune_at_min;
};

class DirectoryHost;
class DirectoryServer;
class FreeRetries;
struct KnownMaxReceives;
class NodeMonitor;
class Overtakes;
class PendingDeclarations;
class ThreadRegistry;

/// Something with threads of its own, such as a bridge, that a closing node stops first. **Thread** any.
class NodeDependent {
 public:
  virtual ~NodeDependent() = default;
  /// Does not block.
  virtual void begin_stop() = 0;
  /// Returns by `timeout`, and says whether all its work has ended.
  virtual bool stop(Milliseconds timeout) = 0;
};

/// A consumer, as the node that must stop it sees it. **Thread** any.
class NodeConsumer {
 public:
  virtual ~NodeConsumer() = default;
  /// Stops receiving and releases the messages that no handler has. Does not block.
  virtual void begin_stop() = 0;
  /// After `begin_stop`: waits until `until`, then releases the messages of the handlers still running and
  /// waits for neither.
  virtual void end_handlers(SteadyTime until) = 0;
  /// After `end_handlers`: waits until `until` for the last settlements and releases.
  virtual void end_requests(SteadyTime until) = 0;
  /// Whether a thread of the consumer waits for a coroutine or future that may need the calling thread.
  virtual bool thread_needs_caller() const = 0;
  /// Whether it handles this queue with handlers that cannot run while the calling thread waits.
  virtual bool needs_caller_to_drain(QueueId queue) const = 0;
  /// Whether it handles this queue, and is not stopping.
  virtual bool receives_from(QueueId queue) const = 0;
  /// Whether the caller is its handler on a simulation's callback lane, which all consumers of the node need.
  virtual bool blocks_simulated_lane() const = 0;
};

struct ServerLink {
  /// The cluster of a client's current or last server.
  ClusterId cluster = {};
  /// Differs for each connection, and is 0 unless the client is logged in.
  std::uint64_t connection = 0;
};

/// Supplied by the composition roots (open/node.cpp, open/client.cpp) and by the test kit.
struct NodeStateDependencies {
  /// Executes requests: the node in this process, or a client of a server.
  std::shared_ptr<node::Service> core;
  std::shared_ptr<port::Executor> executor;
  std::unique_ptr<port::ReceiptSealer> sealer;
  std::shared_ptr<port::Entropy> entropy;
  /// Objects that must live as long as any handle, such as the host's executor.
  std::shared_ptr<void> keep_alive;
  /// See `NodeDependencies::real_time`.
  bool real_time = false;
  /// The identity of the data directory; a client has none.
  std::optional<port::Identity> identity = {};
  /// Null except for a client.
  std::function<ServerLink()> server_link = nullptr;
  /// The timeout of calls that specify none.
  Milliseconds call_timeout = limits::timeout_default;
  /// Collects the node's metrics; null for a client.
  std::shared_ptr<NodeMonitor> monitor = nullptr;
  /// Of a node that shares its directory. It ends before the node, so that no client gets `closed`.
  std::shared_ptr<DirectoryServer> server = nullptr;
  /// Of `Client::open`. It ends after the client, whose last calls need it.
  std::shared_ptr<DirectoryHost> host = nullptr;
};

/// Shared by all handles of a node. The node stops when the `Node` is destroyed; this object lives until the
/// last handle is. A `UserHandle` has a state of its own, which borrows everything from that of its node.
/// **Thread** any.
class NodeState : public std::enable_shared_from_this<NodeState> {
 public:
  explicit NodeState(NodeStateDependencies parts);
  /// Makes every request as `user`. It can neither close nor stop `node`.
  NodeState(std::shared_ptr<NodeState> node, PrincipalId user);
  ~NodeState();

  node::Service& core() const noexcept { return *root_.parts_.core; }
  const std::shared_ptr<node::Service>& service() const noexcept { return root_.parts_.core; }
  /// Null for a client.
  const port::Identity* identity() const noexcept {
    return root_.parts_.identity ? &*root_.parts_.identity : nullptr;
  }
  ClusterId cluster_id() const {
    if (identity() != nullptr) return identity()->cluster;
    return server_link().cluster;
  }
  ServerLink server_link() const {
    return root_.parts_.server_link ? root_.parts_.server_link() : ServerLink();
  }
  /// Whether it is the client of a server, so that its calls may cross a slow or metered link.
  bool is_remote() const noexcept { return root_.parts_.server_link && root_.parts_.host == nullptr; }
  PendingDeclarations& pending_declarations() const noexcept { return *root_.pending_declarations_; }
  NodeMonitor* monitor() const noexcept { return root_.parts_.monitor.get(); }
  Milliseconds call_timeout() const noexcept { return root_.parts_.call_timeout; }
  const port::ReceiptSealer& sealer() const noexcept { return *root_.parts_.sealer; }
  /// The user of a `UserHandle`; otherwise 0.
  PrincipalId acting_user() const noexcept { return user_; }

  /// Blocks until the request is finished; `request->error` is the outcome.
  void call(const std::shared_ptr<node::Request>& request, Milliseconds timeout);
  /// Submits the request without blocking; its `on_done` runs exactly once.
  void submit(std::shared_ptr<node::Request> request, Milliseconds timeout, RunOn where);
  void cancel(std::shared_ptr<node::Request> request);
  /// Runs `task`, which must not block, on the core lane at `at`. Dropped when the node ends before that.
  void call_at(SteadyTime at, Task task);
  /// Runs `task` where completion handlers run, also if the node has ended.
  void notify(UniqueFunction<void(node::Request&)> task, RunOn where);
  /// Answers an asynchronous call without a request, on the thread where a request's result would have
  /// arrived.
  template <class T>
  void respond(UniqueFunction<void(Result<T>)> answer, std::type_identity_t<Result<T>> result, RunOn where) {
    auto answer_now = [answer = std::move(answer), result = std::move(result)](node::Request&) mutable {
      if (answer) answer(std::move(result));
    };
    notify(std::move(answer_now), where);
  }
  void confirm_clock();
  /// Logs a warning about a call, unless `line` is empty.
  void warn(std::string_view line) const;
  /// As `warn`, but not if it has logged this line before: a program may declare its queue for every send.
  void warn_once(const std::string& line);
  /// See `detail::trust_declarations`.
  std::atomic<bool>& trusts_declarations() noexcept { return root_.trusts_declarations_; }
  bool trusts_declarations() const noexcept { return root_.trusts_declarations_; }

  /// Runs code of the API layer that has no caller to throw to. An exception stops the node, and the result
  /// is then false.
  template <class Work>
  bool contain(Work&& work) const {
    try {
      std::forward<Work>(work)();
      return true;
    } catch (...) {
      report_exception();
      return false;
    }
  }
  /// Whether an exception has stopped the node; `failure` may then be called.
  bool has_failed() const noexcept;
  Error failure() const noexcept;

  /// Returns a random session id, which is never 0 or the maximum.
  SessionId new_session_id();
  ReceiveShares& shares() noexcept { return root_.shares_; }
  SilentShards& silent_shards() noexcept { return root_.silent_shards_; }
  IssuedReceipts& receipts() noexcept { return root_.receipts_; }
  /// Those of the process. Each node or client of a simulation stands for a process of its own.
  Overtakes& overtakes() const noexcept { return overtakes_; }
  node::RequestPool& request_pool() noexcept { return *root_.request_pool_; }

  /// Call it before the node is given to the application.
  void attach(std::shared_ptr<DirectoryServer> server) noexcept { parts_.server = std::move(server); }
  /// Null unless the node shares its directory.
  DirectoryServer* directory_server() const noexcept { return parts_.server.get(); }

  Result<void> close(std::chrono::milliseconds timeout);
  /// Shuts down after a failed recovery, when no request has run yet.
  void discard() { shut(); }
  /// The `patience` of a destructor (S56).
  static constexpr Milliseconds destructor_patience{2'000};
  /// Gives the asynchronous sends and settlements that the application has started up to `patience` to end.
  /// Then it stops the node without a clean close and returns within 100 ms. Work still in flight finishes on
  /// a background thread.
  void abandon(Milliseconds patience = Milliseconds(0)) noexcept;

  void add(const std::shared_ptr<NodeConsumer>& consumer);
  std::vector<std::weak_ptr<NodeConsumer>> consumers() const;
  void add_dependent(std::weak_ptr<NodeDependent> dependent);
  const std::shared_ptr<ThreadRegistry>& consumer_threads() const noexcept { return root_.consumer_threads_; }
  /// Whether the node runs in the test kit, where time passes only inside the executor's `wait`.
  bool is_simulated() const noexcept { return !root_.parts_.real_time; }

  /// Held by a call that uses the node's files outside the core. Closing waits for it until its deadline.
  class FileUse {
   public:
    explicit FileUse(NodeState& state) : state_(&state) { state.count_file_uses(1); }
    ~FileUse() { state_->count_file_uses(-1); }
    FileUse(const FileUse&) = delete;
    FileUse& operator=(const FileUse&) = delete;

   private:
    NodeState* state_;
  };
  /// The node is closed, or about to be.
  bool ended() const noexcept { return root_.ended_.load(std::memory_order_relaxed); }

  /// Whether the caller would wait for ever for the node's threads and locks: it is in a fork of the process
  /// that opened the node. Calls fail with `forked`.
  bool is_stranded() const noexcept;

 private:
  void report_exception() const;
  Error check_request(const node::Request& request) const;
  void prepare(node::Request& request, Milliseconds timeout) const;
  bool stop_consumers(Milliseconds timeout);
  void stop_dependents(SteadyTime until);
  void count_file_uses(int change);
  void await_file_uses(SteadyTime until);
  void await_started_changes(Milliseconds patience) noexcept;
  bool end(SteadyTime until) noexcept;
  bool end_in_background(SteadyTime until);
  void end_inline() noexcept;
  bool begin_end() noexcept;
  void await_quiet();
  void shut();

  /// Of a `UserHandle`: its node, and its user.
  const std::shared_ptr<NodeState> node_;
  const PrincipalId user_{};
  /// Counts the requests of `user_`; null for a client.
  node::UserMeter* const meter_;
  /// The state that owns the fields from `parts_` on: that of `node_`, or else this one.
  NodeState& root_;
  NodeStateDependencies parts_;
  const pid_t owner_;
  /// Null in real time.
  std::unique_ptr<Overtakes> own_overtakes_;
  Overtakes& overtakes_;
  std::atomic<bool> ended_{false};
  /// Set by `close` once the handlers have had their time, so that new calls cannot prolong it.
  std::atomic<bool> refuses_calls_{false};
  std::atomic<bool> trusts_declarations_{false};
  ReceiveShares shares_;
  SilentShards silent_shards_;
  IssuedReceipts receipts_;
  std::unique_ptr<node::RequestPool> request_pool_;
  std::unique_ptr<PendingDeclarations> pending_declarations_;
  std::shared_ptr<ThreadRegistry> consumer_threads_;
  /// Guards the fields below and the use of `entropy`. No other code is called while it is held.
  std::mutex mutex_;
  std::vector<std::weak_ptr<NodeConsumer>> consumers_;
  std::vector<std::weak_ptr<NodeDependent>> dependents_;
  int file_uses_ = 0;
  std::condition_variable file_uses_changed_;
  /// The lines of `warn_once`. It is emptied when it gets large.
  std::set<std::string> warned_;
};

/// For a call whose result is lost. The text is short enough to need no allocation.
inline Error out_of_memory() { return {errc::outcome_unknown, "out of memory"}; }

/// Returns the result of `make`, or an error if there is no memory for it.
template <class T, class Make>
Result<T> unless_out_of_memory(Make make) {
  try {
    return make();
  } catch (const std::bad_alloc&) {
    return out_of_memory();
  }
}

/// Calls the handler of an asynchronous call with the result of `make`. The handler is owed an answer even if
/// there is no memory for the result. An empty handler discards the result.
template <class T, class Make>
void answer_with(UniqueFunction<void(Result<T>)>& answer, Make make) {
  Result<T> result = unless_out_of_memory<T>(std::move(make));
  if (answer) answer(std::move(result));
}

inline engine::Origin origin_of(const RequestId& request) noexcept {
  return {.session = request.session, .sequence = request.number, .principal = {}};
}

/// The state behind a `Queue`.
struct QueueHandle {
  std::shared_ptr<NodeState> node;
  QueueId id;
  ShardId shard;
  /// `QueueOptions::home`, as the queue was created.
  std::uint64_t home = 0;
  std::string name;
  /// Fixed at creation.
  bool fifo = false;
  DeduplicationMode deduplication_mode = DeduplicationMode::window;
  bool is_topic = false;
  /// As of the creation of the handle.
  std::uint32_t partitions = 1;
  /// The last known value of `content_based_deduplication`. If set, the sender computes the digests, which
  /// saves the node that work; the node's value is authoritative. Shared by all copies of this handle.
  std::shared_ptr<std::atomic<bool>> content_based = std::make_shared<std::atomic<bool>>(false);
  /// The limits when the handle was created; used only to explain errors.
  std::uint64_t max_message_size = 0;
  std::optional<std::uint64_t> max_messages;
  std::optional<std::uint64_t> max_bytes;
  /// The queue is spread and has several partitions, so each of its parts has a share of those limits (S84).
  bool divides_limits = false;
  /// See `Queue::allow_partial`.
  bool allows_partial = false;
  /// See `with_sqs_rules`.
  bool sqs_rules = false;
  /// A bridge's copy of a topic: a message's time-to-live only shortens those of the subscribers (S104).
  bool limits_time_to_live = false;
  /// It is the copy that a consumer and its deliveries use.
  bool is_of_consumer = false;
  /// For single sends, as of the creation of the handle.
  node::Coalescing coalescing = node::Coalescing::never;
  /// The timeout of calls that specify none.
  Milliseconds timeout = limits::timeout_default;
  /// The session request under which this handle's calls run (`Queue::in`); none by default.
  engine::Origin origin;
  /// The same handle without `origin`, which deliveries use. Null if this handle is already plain.
  std::shared_ptr<const QueueHandle> plain_handle;
  /// In the copy of a consumer: stopped when that begins to stop.
  std::stop_source consumer_stop{std::nostopstate};
  /// Null except in the copy of a consumer.
  std::shared_ptr<FreeRetries> free_retries;
  /// Null only in the handle of a moved-from queue.
  std::shared_ptr<KnownMaxReceives> max_receives;
};

using HandlePointer = std::shared_ptr<const QueueHandle>;

inline const HandlePointer& plain(const HandlePointer& handle) noexcept {
  return handle->plain_handle == nullptr ? handle : handle->plain_handle;
}

/// Addresses a request to the queue.
inline void address(node::Request& request, const QueueHandle& queue) {
  request.queue = queue.id;
  request.shard = queue.shard;
  request.is_of_consumer =
      queue.is_of_consumer && (request.kind == node::Kind::receive || request.kind == node::Kind::settle);
}

/// The same for a call that changes state, so that a session request is applied only once (S18).
inline void address_once(node::Request& request, const QueueHandle& queue) {
  address(request, queue);
  request.origin = queue.origin;
}

/// The lease shared by the messages of a FIFO group that were received together. Extending one extends all
/// (S44).
struct GroupLease {
  std::atomic<std::int64_t> deadline_ns{0};
};

/// How the holder of a delivery tried to settle it, whether or not that succeeded. Of several attempts the
/// highest value counts.
enum class OwnSettlement : std::uint8_t {
  none,
  receipt,  ///< It took the receipt, with which any process can settle the message.
  erase,
  transaction,
  reject,
  release,
  nack,
};

/// What became of a message. This decides about the later messages of its FIFO group (S44).
enum class MessageFate : std::uint8_t {
  removed,   ///< Deleted or dead-lettered; its successors are still leased.
  returned,  ///< Back in the queue with its successors.
  unknown,   ///< It may be delivered again; its successors must be released.
};

Attributes attributes_of(const port::MessageView& message);

/// A received message that has more than a body. **Thread** any.
class DeliveredParts : public port::MessageView {
 public:
  explicit DeliveredParts(port::MessageView view) noexcept : MessageView(std::move(view)) {}

  /// The first call builds the map, so that a program that reads no attributes does not pay for it.
  const Attributes& attribute_map() const {
    std::call_once(is_map_built_, [this] { map_ = attributes_of(*this); });
    return map_;
  }

 private:
  mutable std::once_flag is_map_built_;
  mutable Attributes map_;
};

/// The state behind a `Delivery`. Constant except for its atomic fields.
struct DeliveryState {
  std::shared_ptr<const QueueHandle> queue;
  SharedBytes message;
  Bytes body;
  /// Null if the message has only a body. It points into `message`.
  std::unique_ptr<const DeliveredParts> parts;
  MessageId id;
  engine::LeaseRef lease;
  std::uint32_t epoch = 0;
  /// The MAC that a server issued for the receipt; 0 for an embedded node.
  std::uint64_t seal = 0;
  std::uint32_t receive_count = 0;
  WallTime first_sent;
  /// The end of the message's time-to-live by this process's clock.
  SteadyTime expires_at = SteadyTime::never();
  std::string group_id;
  std::uint8_t priority = limits::priority_default;
  /// How many of the message's leases have expired in a row before this one; a single one counts as 0 (S71).
  std::uint8_t expired_leases = 0;
  /// The receive was honoured as one for a window: an unseen return gives the group its turn back (S110), and
  /// in a FIFO queue the receive took no other message of the group (S43).
  bool keeps_turn = false;
  /// Used only without a `group_lease`, which otherwise holds the deadline.
  std::atomic<std::int64_t> own_deadline_ns{0};
  std::shared_ptr<GroupLease> group_lease;
  /// Null if the message has never failed.
  std::unique_ptr<const Failure> failure;
  /// The lease duration that the receive was granted.
  Milliseconds lease_length{0};
  /// Tells a consumer that its handler may have settled the message.
  std::atomic<OwnSettlement> own_settlement{OwnSettlement::none};
  /// See `detail::was_cancelled`.
  std::atomic<bool> is_cancelled{false};
  /// A `LeaseKeeper` has watched the lease, so it can be lost (S65).
  std::atomic<bool> is_kept{false};
  /// Whether an accessor of the `Delivery` was called; see `release_if_unread`.
  std::atomic<bool> is_read{false};
  /// Empty until this process has seen a settlement of the message succeed. In a FIFO queue, it is `unknown`
  /// after a delete that may have followed a nack or the lease's end.
  std::atomic<std::optional<MessageFate>> settled_as{};
  /// Written by the transactions of its job.
  BackPressureRecord back_pressure;

  void note(OwnSettlement attempt) noexcept {
    OwnSettlement seen = own_settlement.load();
    while (seen < attempt && !own_settlement.compare_exchange_weak(seen, attempt)) {
    }
  }

  /// The first success counts: a delete after a nack does not lease the successors again.
  void note_settled(MessageFate fate) noexcept {
    if (!settled_as.load()) settled_as.store(fate);
  }

  /// The end of the lease by this process's clock; never later than the deadline in the log.
  SteadyTime deadline() const noexcept {
    const auto& at = group_lease == nullptr ? own_deadline_ns : group_lease->deadline_ns;
    return {at.load(std::memory_order_relaxed)};
  }
  /// A kept lease counts as lost a tenth of its length before its end, but at most 5 s before (S65).
  SteadyTime loss_time() const noexcept {
    const std::chrono::nanoseconds margin = std::min(lease_length / 10, Milliseconds(5'000));
    return {deadline().ns - margin.count()};
  }
  void set_deadline(SteadyTime time) noexcept {
    auto& at = group_lease == nullptr ? own_deadline_ns : group_lease->deadline_ns;
    at.store(time.ns, std::memory_order_relaxed);
  }
};

/// Converts between the public handles and their private state.
struct Access {
  static const std::shared_ptr<DeliveryState>& state(const Delivery& delivery) noexcept {
    return delivery.state_;
  }
  static const std::shared_ptr<const QueueHandle>& handle(const Queue& queue) noexcept {
    return queue.handle_;
  }
  static Delivery delivery(std::shared_ptr<DeliveryState> state) { return Delivery(std::move(state)); }
  static Queue queue(std::shared_ptr<const QueueHandle> handle) { return Queue(std::move(handle)); }
  static Topic topic(Queue target) { return Topic(std::move(target)); }
  /// A send to this queue is a publish.
  static const Queue& target(const Topic& topic) noexcept { return topic.target_; }
  static const auto& erases(const Transaction& transaction) noexcept { return transaction.erases_; }
  static const auto& sends(const Transaction& transaction) noexcept { return transaction.sends_; }
  static void append(Transaction& transaction, const Transaction& more) {
    transaction.erases_.append_range(more.erases_);
    transaction.sends_.append_range(more.sends_);
  }
  static Session session(std::shared_ptr<NodeState> node, SessionId id) {
    return Session(std::move(node), id);
  }
  static Node node(std::shared_ptr<NodeState> state) { return Node(std::move(state)); }
  /// Empties the handle without closing the node.
  static void detach(QueueService& service) noexcept { service.state_.reset(); }
  static const std::shared_ptr<NodeState>& state(const QueueService& service) noexcept {
    return service.state_;
  }
  static Client client(std::shared_ptr<NodeState> state) { return Client(std::move(state)); }
  static UserHandle user_handle(std::shared_ptr<NodeState> state) { return UserHandle(std::move(state)); }
};

Queue handle_of(const std::shared_ptr<NodeState>& state, const engine::QueueConfig& config);
Message message_of(const port::MessageView& message);
Failure failure_of(const engine::NoteRow& note);
Result<MessageSummary> summary_of(const port::Codec& codec, const engine::MessageInfo& info, LogIndex applied,
                                  bool with_body);
/// Fills in only the counters.
QueueStatistics statistics_of(const engine::QueueRow& row);
QueueStatistics statistics_of(const engine::QueueStats& facts, WallTime now);
MessageStatus status_of(engine::MessageState state) noexcept;

inline std::chrono::system_clock::time_point to_time_point(WallTime time) noexcept {
  return std::chrono::system_clock::time_point(Milliseconds(time.ms));
}

}  // namespace peerq::detail
