#pragma once
// What a node and a client have in common: queues are created, found and used through it.

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/queue.hpp"
#include "peerq/transaction.hpp"
#include "peerq/users.hpp"

namespace peerq {

namespace detail {
class NodeState;
}  // namespace detail

struct DeleteOptions {
  /// Delete it although it is a dead-letter queue; its sources lose that setting (S11).
  bool force = false;
};

struct OpenQueueOptions {
  /// For calls that are `stale_ok` (`PeekOptions`): the peer that is asked looks for the queue, also when
  /// nobody can be asked who serves.
  bool stale_ok = false;
};

/// A queue as the catalog has it.
struct QueueDescription {
  std::string name = {};
  QueueOptions options = {};
  bool paused = false;
};

struct ListQueuesOptions {
  std::string prefix = {};
  /// Go on after this name.
  std::string after = {};
  /// 1 to 1,000.
  std::size_t max_queues = limits::page_max;
};

/// A queue of `Node::receive_from`, and its share.
struct WeightedQueue {
  Queue queue;
  /// 1 to 1,000.
  std::uint32_t weight = 1;
};

struct NodeStatistics {
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// False while only the reserve of the disk is left.
  bool accepts_sends = true;
};

/// The queues of one data directory, whether it is this process's own (`Node`) or a server's (`Client`). Made
/// by those two; everything else is the same for both. Movable; need not outlive its queues and their
/// deliveries (those then get `closed`).
///
/// Over a connection every call may also end with `unreachable` (no server in time, nothing was done),
/// `permission_denied`, and with `outcome_unknown` when the server was lost before its answer came and the
/// call could not be repeated safely. A change of queues, users, rights or peers is not applied a second
/// time, because that could undo another caller's later change.
/// **Thread** any.
class PEERQ_API QueueService {
 public:
  QueueService(QueueService&&) noexcept;
  QueueService& operator=(QueueService&&) noexcept;

  /// Creates the queue, or gives the existing one if its parameters are equal (S6).
  /// **Errors** invalid_name, invalid_argument, not_supported, queue_exists, limit_exceeded, storage_full.
  /// **Durable** on return.
  Result<Queue> create_queue(std::string_view name, const QueueOptions& options = {});
  /// Creates the queue or, if it exists, replaces all its options, tags included. Its messages and pause
  /// state are kept. **Errors** as `create_queue`, but never queue_exists; invalid_argument: an option that
  /// is fixed at creation differs. **Durable** on return.
  Result<Queue> create_or_update_queue(std::string_view name, const QueueOptions& options);
  /// **Errors** queue_not_found, invalid_name.
  Result<Queue> open_queue(std::string_view name, const OpenQueueOptions& options = {});
  /// In the order of the names.
  Result<std::vector<QueueDescription>> list_queues(const ListQueuesOptions& options = {});
  /// Replaces all options (S9), including any that another caller has just changed; `edit_queue` changes only
  /// some. **Errors** queue_not_found, invalid_argument (a fixed one differs), not_supported.
  Result<void> update_queue(std::string_view name, const QueueOptions& options);
  /// Changes some options and loses no concurrent change. Calls `edit` on this thread with the current
  /// options and stores the result, unless the queue has changed meanwhile: then `edit` is called again with
  /// the new options. At most one result is stored.
  /// **Errors** as `update_queue`; timeout: other changes kept coming first; not_supported: a server or peer
  /// is too old for this call. **Durable** on return.
  Result<void> edit_queue(std::string_view name, UniqueFunction<void(QueueOptions&)> edit);
  /// Deletes the queue and its messages (S7, S75). **Errors** queue_not_found, in_use.
  Result<void> delete_queue(std::string_view name, const DeleteOptions& options = {});

  /// Does all of it or nothing (S76): the sends in the order given, as an answer each. A duplicate is a
  /// success. Waits for no room: a full queue fails it. When a receipt does, the detail names its delete, by
  /// its place among those from the same queue: "delete 0 of queue orders" is the first.
  /// **Errors** invalid_argument, batch_too_large (1,000 deletes and sends, 16 MiB), cross_shard (queues of
  /// different durability, or messages to one queue that are of several partitions), invalid_receipt,
  /// stale_receipt, lease_expired, message_not_found, queue_deleted, message_too_large, queue_full,
  /// storage_full, timeout, outcome_unknown; without blocking also limit_exceeded. **Durable** on return.
  Result<std::vector<Sent>> transact(const Transaction& transaction, const TransactOptions& options = {});
  /// The same without blocking; calls back as the `*_async` members of `Queue` do.
  void transact_async(const Transaction& transaction, const TransactOptions& options,
                      UniqueFunction<void(Result<std::vector<Sent>>)> answer,
                      RunOn where = RunOn::callback_lane);

  /// Opens a new session (S18). **Errors** invalid_argument, limit_exceeded (65,536 sessions), storage_full.
  /// **Durable** on return, as far as the durability of each queue goes.
  Result<Session> open_session(const SessionOptions& options = {});
  /// Takes up the session of this id, also of a process that ended. **Errors** session_expired: it has ended;
  /// its unfinished requests were made or not, look. permission_denied.
  Result<Session> open_session(SessionId id);

  /// Receives from 1 to 64 queues of this node, by weight (S27): while all have messages, each gives its
  /// weight's part of them, over many calls too, however few messages each asks for. A queue that has none,
  /// or is held by its pause, rate or caps, leaves its part to the others. Waits on all of them (S22).
  /// `Delivery::queue_name` tells which one gave a message.
  ///
  /// Queues of one durability are one step of the log, and their weights are exact. Those of several are
  /// asked in turn, each the first as often as its weights say.
  /// **Errors** as `Queue::receive`; not_supported: an attempt id is given; repeat such a receive under a
  /// request of a session, which must be from queues of one durability (else cross_shard).
  Result<std::vector<Delivery>> receive_from(std::span<const WeightedQueue> queues,
                                             const ReceiveOptions& options = {});
  /// The same without blocking; calls back as the `*_async` members of `Queue` do.
  void receive_from_async(std::span<const WeightedQueue> queues, const ReceiveOptions& options,
                          UniqueFunction<void(Result<std::vector<Delivery>>)> answer,
                          RunOn where = RunOn::callback_lane);

  /// Adds somebody who may log in from elsewhere, and may do nothing until he is granted something. A name
  /// that is added again after it was removed is another user. **Errors** user_exists, invalid_name,
  /// invalid_argument, limit_exceeded (10,000 users), storage_full. **Durable** on return.
  Result<void> add_user(std::string_view name, const UserOptions& options = {});
  /// **Errors** user_not_found, invalid_argument. Who is connected stays so.
  Result<void> update_user(std::string_view name, const UserChanges& changes);
  /// What he asks for from now on is refused. **Errors** user_not_found.
  Result<void> remove_user(std::string_view name);
  /// By name.
  Result<std::vector<UserDescription>> list_users(const ListUsersOptions& options = {});
  /// Adds rights to queues: of one name, there yet or not, or of all whose names begin so: `orders`,
  /// `orders.*`,
  /// `*`. What several patterns say of a queue is added up. **Errors** user_not_found, invalid_argument,
  /// limit_exceeded (1,000 patterns of a user, 100,000 in all), storage_full.
  Result<void> grant(std::string_view user, std::string_view pattern, Rights rights);
  /// Takes back what was granted for this very pattern; acts on the next call of the user, and ends receives
  /// that wait. **Errors** user_not_found; invalid_argument: none of these rights was granted so.
  Result<void> revoke(std::string_view user, std::string_view pattern, Rights rights);

  /// Returns the disk usage of the node.
  Result<NodeStatistics> statistics();
  /// Non-blocking `statistics`; calls back like the `*_async` members of `Queue`.
  void statistics_async(UniqueFunction<void(Result<NodeStatistics>)> answer,
                        RunOn where = RunOn::callback_lane);

  /// The cluster as the peer that is asked sees it now; without peers: the node is alone.
  Result<ClusterStatus> cluster_status();

  // The peers of the cluster. Any of them can be asked. A call returns when the change is decided on; whoever
  // serves carries it out, also after a restart, and `cluster_status` shows how far it is. Over a connection
  // for administrators only. **Errors** of all: not_supported: the node is alone; invalid_argument: there is
  // no such peer; no_quorum, timeout, outcome_unknown. **Durable** on return.

  /// Adds a peer that is opened at this address, now or later, with `ClusterOptions::peers` that name others.
  /// It first gets all that they have. To say it again changes nothing.
  /// **Errors** also limit_exceeded (64 peers); invalid_argument: the peers have no way to such an address.
  Result<void> add_peer(std::string_view address, const AddPeerOptions& options = {});
  /// The vote of a peer that only follows counts, once it has what the others have.
  /// **Errors** also no_quorum: too few of those who would vote then can be reached.
  Result<void> promote_peer(std::uint64_t peer);
  /// The peer leaves; who leads gives way first. Its directory never comes back to the cluster.
  /// **Errors** also no_quorum: of those who are left too few can be reached, the detail says how many.
  Result<void> remove_peer(std::uint64_t peer);
  /// One that was added and has yet to come, by its address.
  Result<void> remove_peer(std::string_view address);
  /// A new peer at this address, which may be that of the old one, takes the place of the old one: that one
  /// leaves when the new one has come and has everything. To say it again changes nothing.
  /// **Errors** also no_quorum: the address is the old one's, and the others are no majority without it;
  /// invalid_argument: another one is awaited in its place.
  Result<void> replace_peer(std::uint64_t peer, std::string_view address);
  /// Lets this peer lead, and returns when it does.
  /// **Errors** also invalid_argument: it does not vote, is drained or damaged; timeout: it did not come to
  /// that, after 5 s if it is away.
  Result<void> transfer_leadership(std::uint64_t peer);
  /// Before work on its machine: the peer leads only when nobody else can, until it is said otherwise.
  /// **Errors** also no_quorum: those who can be reached and are not drained are no majority without it.
  Result<void> drain_peer(std::uint64_t peer, bool drained = true);

  /// Stops consumers (their handlers get three quarters of `deadline`), releases what they did not finish,
  /// writes everything, closes the directory (S56). **Errors** timeout: closed all the same, the next open
  /// replays the log; the directory is free when the write or completion handler under way ends.
  /// invalid_argument: called in a completion handler of this node, which would wait for itself; the node
  /// stays open.
  Result<void> close(std::chrono::milliseconds deadline = std::chrono::seconds(10));

 protected:
  friend struct detail::Access;
  explicit QueueService(std::shared_ptr<detail::NodeState> state) noexcept;
  ~QueueService();

  std::shared_ptr<detail::NodeState> state_;
};

}  // namespace peerq
