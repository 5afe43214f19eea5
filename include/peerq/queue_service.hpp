#pragma once
// The interface that `Node` and `Client` share: queues, topics, transactions, sessions, users and peers.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <concepts>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/spreading.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/detail/handle_state.ipp"
#include "peerq/queue.hpp"
#include "peerq/queue_catalog.hpp"
#include "peerq/queue_declaration.hpp"
#include "peerq/topic.hpp"
#include "peerq/transaction.hpp"
#include "peerq/users.hpp"

namespace peerq {

/// A queue for `QueueService::receive_from`, and its share of the deliveries.
struct WeightedQueue {
  Queue queue;
  /// 1 to 1,000.
  std::uint32_t weight = 1;
};

struct NodeStatistics {
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// False while only the disk reserve is left, so that sends get `storage_full`.
  bool accepts_sends = true;
};

/// The queues of one data directory, in this process (`Node`) or on a server (`Client`). It is movable. Queue
/// handles and deliveries may outlive it; their calls then get `closed`, as do those of a handle that was
/// moved from (S95).
///
/// On a client, any call can also fail with `unreachable` (no server answered in time; nothing was done),
/// `permission_denied`, or `outcome_unknown` (the connection was lost before the reply, and the call could
/// not be repeated safely). A change to queues, users, rights or peers is never applied twice, because that
/// could undo another caller's later change.
/// **Thread** any.
class PEERQ_API QueueService {
 public:
  QueueService(QueueService&&) noexcept;
  QueueService& operator=(QueueService&&) noexcept;

  /// Creates the queue, or changes only the options that `declaration` names, like `edit_queue` (S9). If they
  /// have these values already, nothing is written. Use it when a program starts. If the call finds no
  /// quorum in time, but the peer's own catalog has these values, it logs a warning and succeeds (S48).
  /// The declaration is then repeated in the background once there is a leader.
  /// **Errors** as `create_queue` and `edit_queue`, but never queue_exists; invalid_argument: it names no
  /// durability, and the queue has a weaker one than a new queue would get. **Durable** on return.
  Result<Queue> declare_queue(std::string_view name, const QueueDeclaration& declaration = {});
  /// Like `declare_queue`, but waits without a time limit until a leader has confirmed the declaration, and
  /// logs why it waits (S116). An error that waiting cannot cure, such as a wrong option, is returned at
  /// once.
  /// **Errors** as `declare_queue`, except no_quorum, timeout and unreachable. After a stop: cancelled, or
  /// outcome_unknown if a change was already sent. **Durable** on return.
  Result<Queue> declare_queue_when_ready(std::string_view name, const QueueDeclaration& declaration = {},
                                         const std::stop_token& stop = {});
  /// Creates the queue, or returns the existing one if its options are equal (S6).
  /// **Errors** invalid_name, invalid_argument, not_supported, queue_exists, limit_exceeded, storage_full.
  /// **Durable** on return.
  Result<Queue> create_queue(std::string_view name, const QueueOptions& options = {});
  /// Opens an existing queue. **Errors** queue_not_found, invalid_name; storage_full: the creation of a
  /// spread queue was interrupted, and there is no space for its shards. It can still be deleted.
  Result<Queue> open_queue(std::string_view name, const OpenQueueOptions& options = {});
  /// Describes a queue. Any right on it is enough. **Errors** queue_not_found, invalid_name.
  Result<QueueDescription> describe_queue(std::string_view name);
  /// Lists queues by name.
  Result<std::vector<QueueDescription>> list_queues(const ListQueuesOptions& options = {});
  /// Changes the options that `changes` names, and keeps the others (S9).
  /// **Errors** as `edit_queue`. **Durable** on return.
  Result<void> update_queue(std::string_view name, const QueueDeclaration& changes);
  /// A whole `QueueOptions` names every option, so it also replaces any that another caller has just changed.
  /// **Errors** queue_not_found, not_supported; invalid_argument, also if a fixed option differs.
  template <std::same_as<QueueOptions> Whole>
  Result<void> update_queue(std::string_view name, const Whole& options) {
    return replace_options(name, options);
  }
  /// Changes some options without losing concurrent changes. Calls `edit` on this thread with the current
  /// options and stores the result. If the queue has changed meanwhile, `edit` is called again with the new
  /// options. At most one result is stored.
  /// **Errors** queue_not_found, not_supported, invalid_argument; timeout: other callers kept changing the
  /// queue. **Durable** on return.
  Result<void> edit_queue(std::string_view name, UniqueFunction<void(QueueOptions&)> edit);
  /// Gives a `sync` queue shards of its own, or more of them, while it is in use (S86). It returns when the
  /// new parts exist, or wait for disk space that was taken during the call (S54). `describe_queue` and
  /// `cluster_status` show the further progress. A repeat changes nothing. It needs the right to manage the
  /// queue and, if it is FIFO, to look at it. It is refused for a dead-letter queue, a subscriber, a queue on
  /// several shards `beside` another, one that is still being spread, and a FIFO queue with delayed messages.
  /// **Errors** queue_not_found, not_supported, storage_full, outcome_unknown; invalid_argument, in_use and
  /// limit_exceeded, which say why the queue cannot be spread. **Durable** on return.
  Result<void> spread_queue(std::string_view name, const SpreadOptions& options = {});
  /// Deletes the queue, its messages and its subscriptions (S7, S75). **Errors** queue_not_found, in_use.
  Result<void> delete_queue(std::string_view name, const DeleteOptions& options = {});

  // Topics (S99). They share their names and rights with queues, but the calls above do not find them.
  // **Errors** invalid_name; queue_not_found: no such topic.

  /// Creates the topic, or opens the existing one. Without a quorum it behaves like `declare_queue`.
  /// **Errors** invalid_argument, also if a queue has this name or the topic has other options;
  /// limit_exceeded, storage_full. **Durable** on return.
  Result<Topic> declare_topic(std::string_view name, const TopicOptions& options = {});
  /// Like `declare_topic`, but waits and stops like `declare_queue_when_ready`.
  Result<Topic> declare_topic_when_ready(std::string_view name, const TopicOptions& options = {},
                                         const std::stop_token& stop = {});
  /// Opens an existing topic. Any right on it is enough.
  Result<Topic> open_topic(std::string_view name);
  /// Describes a topic and its subscribers. Any right on the topic is enough.
  Result<TopicDescription> describe_topic(std::string_view name);
  /// Lists topics by name.
  Result<std::vector<TopicDescription>> list_topics(const ListTopicsOptions& options = {});
  /// Deletes the topic and its subscriptions. The queues and their messages stay. **Durable** on return.
  Result<void> delete_topic(std::string_view name);

  /// Applies all deletes and sends, or none (S76). Returns a result per send, in order; a duplicate is a
  /// success. A full queue fails it, unless it waits (`wait_for_room`). If a receipt fails it, the detail
  /// gives the delete's index among those of the same queue: "delete 0 of queue orders" is the first.
  /// **Errors** invalid_argument, batch_too_large (1,000 deletes and sends, 16 MiB), cross_shard (queues of
  /// different durability or placement, or sends to several partitions of one queue), invalid_receipt,
  /// stale_receipt, lease_expired, message_not_found, queue_deleted, message_too_large, queue_full,
  /// storage_full, timeout, cancelled, outcome_unknown, limit_exceeded. **Durable** on return.
  Result<std::vector<Sent>> transact(const Transaction& transaction, const TransactOptions& options = {});
  /// Non-blocking `transact`; calls back like the `*_async` members of `Queue`.
  void transact_async(const Transaction& transaction, const TransactOptions& options,
                      UniqueFunction<void(Result<std::vector<Sent>>)> answer,
                      RunOn where = RunOn::callback_lane);

  /// Opens a new session (S18). **Errors** invalid_argument, limit_exceeded (65,536 sessions), storage_full.
  /// **Durable** on return; for each queue, as durable as that queue.
  Result<Session> open_session(const SessionOptions& options = {});
  /// Resumes a session, even one opened by a process that has exited. **Errors** permission_denied;
  /// session_expired: the session has ended, so check whether its unfinished requests were applied.
  Result<Session> open_session(SessionId id);

  /// Receives from 1 to 64 queues of this node or client, sharing deliveries by weight (S27). The shares hold
  /// across calls, however few messages each call asks for. A queue that is empty, paused, or at its rate
  /// limit or caps leaves its share to the others. The call waits on all the queues (S22).
  /// `Delivery::queue_name` tells which queue a message came from.
  ///
  /// Queues of one durability are read in one log entry, and their weights are exact. Queues of different
  /// durabilities are asked in turn, and each goes first in proportion to its weight. In a cluster, a queue
  /// that does not answer for a second is passed over.
  /// **Errors** as `Queue::receive`; not_supported: an attempt id was given. To make the call repeatable, use
  /// a session request; all queues must then have the same durability (otherwise cross_shard).
  Result<std::vector<Delivery>> receive_from(std::span<const WeightedQueue> queues,
                                             const ReceiveOptions& options = {});
  /// Non-blocking `receive_from`; calls back like the `*_async` members of `Queue`.
  void receive_from_async(std::span<const WeightedQueue> queues, const ReceiveOptions& options,
                          UniqueFunction<void(Result<std::vector<Delivery>>)> answer,
                          RunOn where = RunOn::callback_lane);

  /// Adds a user who can log in from a client. The user has no rights until some are granted, and inherits
  /// nothing from a removed user of the same name. **Errors** user_exists, invalid_name, invalid_argument,
  /// limit_exceeded (10,000 users), storage_full. **Durable** on return.
  Result<void> add_user(std::string_view name, const UserOptions& options = {});
  /// Changes a user. Whatever logged in with a password or key that is replaced or removed ends, on every
  /// peer. Setting the current password again changes nothing.
  /// **Errors** user_not_found, invalid_argument; in_use: as `revoke`.
  Result<void> update_user(std::string_view name, const UserChanges& changes);
  /// Removes a user, whose later requests are refused. **Errors** user_not_found.
  Result<void> remove_user(std::string_view name);
  /// Gives a user an access key. No other call returns its secret. Adding the same key again changes nothing.
  /// **Errors** user_not_found, invalid_argument, limit_exceeded (4 per user), storage_full; in_use: the id
  /// has another user or secret; config_insecure: the secret
  /// would leave this machine unencrypted (see `Credentials::insecure`). **Durable** on return.
  Result<AccessKey> add_access_key(std::string_view user, const AccessKeyOptions& options = {});
  /// Removes an access key, and ends its long polls.
  /// **Errors** user_not_found, not_supported; invalid_argument: the user has no access key with this id.
  Result<void> remove_access_key(std::string_view user, std::string_view id);
  /// Lists users by name.
  Result<std::vector<UserDescription>> list_users(const ListUsersOptions& options = {});
  /// Grants rights on the queues that match `pattern`, whether or not they exist yet. A pattern is a name
  /// (`orders`), a prefix (`orders.*`) or `*`. The rights of all matching patterns add up.
  /// **Errors** user_not_found, invalid_argument, limit_exceeded (1,000 patterns per user, 100,000 in total),
  /// storage_full.
  Result<void> grant(std::string_view user, std::string_view pattern, Rights rights);
  /// Revokes rights granted for exactly this pattern. It applies from the user's next call, and ends waiting
  /// receives. **Errors** user_not_found; invalid_argument: none of these rights was granted for this
  /// pattern; in_use: the user would lose `receive` on a topic, but could still read one of its subscribers
  /// (S103).
  Result<void> revoke(std::string_view user, std::string_view pattern, Rights rights,
                      const RevokeOptions& options = {});

  /// Returns the disk usage of the node.
  Result<NodeStatistics> statistics();
  /// Non-blocking `statistics`; calls back like the `*_async` members of `Queue`.
  void statistics_async(UniqueFunction<void(Result<NodeStatistics>)> answer,
                        RunOn where = RunOn::callback_lane);

  /// Returns the cluster as the local or connected peer sees it now. For a single node, `peers` is empty.
  Result<ClusterStatus> cluster_status();

  /// Changes the settings for spread queues, which `cluster_status` shows. Over a connection it needs an
  /// administrator. **Durable** on return.
  /// **Errors** invalid_argument; no_quorum, outcome_unknown.
  Result<void> configure_shards(const ShardOptions& options);

  // Cluster membership. Any peer accepts these calls; over a connection they need an administrator. A call
  // returns when the change is committed. The active leader then carries it out, even after a restart, and
  // `cluster_status` shows the progress. **Durable** on return.
  // **Errors** not_supported: this is a single node; invalid_argument: there is no such peer; no_quorum,
  // timeout, outcome_unknown.
  // A removal, promotion, drain or same-address replacement gets no_quorum if it would leave no reachable,
  // undamaged majority. A peer is unreachable once its connection ends, or after three election timeouts of
  // silence. A drain or same-address replacement of a running peer also gets no_quorum if one of its spread
  // shards would have no majority without it; a shard with one or two replicas needs all of them. A lost
  // replica counts as down.
  // After a few seconds so does one that is stopped or being rebuilt, unless its shard has no leader or it
  // reports a disk problem instead.

  /// Adds the peer that is opened at this address, now or later, with existing members in its
  /// `ClusterOptions::peers`. The new peer first catches up. Repeating the call changes nothing.
  /// **Errors** also limit_exceeded (64 peers); invalid_argument: the leader cannot dial the address, which
  /// has an unknown scheme or no port, or is `tcp://` without the cluster key or `tls://` without a
  /// certificate.
  Result<void> add_peer(std::string_view address, const AddPeerOptions& options = {});
  void add_peer(detail::PointerPair, const AddPeerOptions& = {}) = delete;
  /// Makes a learner a voter, once it has caught up.
  /// **Errors** also no_quorum: too few of the resulting voters are reachable.
  Result<void> promote_peer(std::uint64_t peer);
  /// Removes a peer; a leader first transfers leadership. The peer's directory can never rejoin the cluster.
  /// **Errors** also no_quorum: too few of the remaining voters are reachable; the detail says how many.
  Result<void> remove_peer(std::uint64_t peer);
  /// Removes a peer that was added but has not joined yet.
  Result<void> remove_peer(std::string_view address);
  void remove_peer(detail::PointerPair) = delete;
  /// Replaces a peer with a new one at `address`, which may be the old peer's address. The old peer is
  /// removed once the new one has joined and caught up. Repeating the call changes nothing.
  /// **Errors** also no_quorum: the address is the old peer's, and the others are not a majority without it;
  /// invalid_argument: another replacement for this peer is pending.
  Result<void> replace_peer(std::uint64_t peer, std::string_view address);
  /// Transfers leadership to `peer`, and returns when it is the leader. It stays the leader only while its
  /// disk and links are healthy. Spread shards have leaders of their own, which this call does not move.
  /// **Errors** also invalid_argument: the peer is a learner, drained or corrupt; timeout: the transfer did
  /// not complete (after 5 s if the peer is unreachable).
  Result<void> transfer_leadership(std::uint64_t peer);
  /// Prepares a peer for maintenance: until called with `drained` false, it leads only if no other peer can.
  /// Its replicas of spread shards stay.
  /// **Errors** also no_quorum: the other reachable, undrained peers are not a majority.
  Result<void> drain_peer(std::uint64_t peer, bool drained = true);
  /// Continues a spread shard that has lost its majority for good, from one surviving replica or empty.
  /// Whatever only its other replicas have is lost, even if their peers return (S84). The leader logs the
  /// affected queues. If the survivor's files are corrupt, the shard stays without a leader, and that peer
  /// logs the cause.
  /// **Errors** also invalid_argument: the shard has a majority, or not exactly one survivor; in_use: the
  /// shard has changed meanwhile.
  Result<ShardRecoverySummary> recover_shard(std::uint32_t shard, const ShardRecoveryOptions& options = {});

  // Closing.

  /// Stops consumers (their handlers get three quarters of `deadline`), releases their unfinished messages,
  /// completes earlier sends and closes the directory (S56). If it succeeds, no thread is left (S93).
  /// **Errors** timeout: a call or a handler is unfinished, but the node is closed anyway; the directory is
  /// unlocked when the running write or completion handler ends. invalid_argument: called from a completion
  /// handler of this node, which would deadlock; the node stays open. storage_full: a full disk has blocked
  /// the log for a second; the node is closed as by a crash.
  Result<void> close(std::chrono::milliseconds deadline = std::chrono::seconds(10));

 protected:
  friend struct detail::Access;
  explicit QueueService(std::shared_ptr<detail::NodeState> state) noexcept;
  ~QueueService();

  detail::HandleState<detail::NodeState> state_;

 private:
  Result<void> replace_options(std::string_view name, const QueueOptions& options);
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
