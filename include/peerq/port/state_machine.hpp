#pragma once
// A shard's state machine: the engine and its tables behind an interface, so that the node does not depend on
// storage. Implementations (lib/adapters/storage): over DeltaTables and LMDB, and over MemoryTables.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/rows/session_rows.hpp"

namespace peerq::port {

/// A snapshot of a shard in chunks, to be sent to another peer
/// (lib/adapters/storage/snapshot/snapshot_chunk.hpp).
class StateStream {
 public:
  virtual ~StateStream() = default;
  /// The next chunk, or an empty one after the last.
  /// **Errors** corrupt, node_failed; either ends the stream.
  /// **Thread** for a durable shard any, one at a time, and any thread may destroy the stream; otherwise the
  /// shard's strand.
  virtual Result<SharedBytes> next() = 0;
};

/// The state of one shard.
///
/// **Thread** the shard's strand, except for `write_checkpoint`. Machines of different shards may run
/// concurrently; port::Store states what needs the table lock.
/// **Errors** `corrupt` and `node_failed` poison the machine: every method that can fail then returns that
/// error, and nothing more is written to its tables (S55).
class StateMachine {
 public:
  virtual ~StateMachine() = default;

  /// Applies an entry. `index` must be `applied() + 1`.
  /// **Errors** corrupt, node_failed, version_mismatch.
  virtual Result<void> apply(LogIndex index, Term term, const engine::EntryView& entry,
                             engine::Effects& effects) = 0;
  /// Advances over an entry that is not a command (a barrier or a configuration).
  virtual Result<void> pass(LogIndex index, Term term, bool configuration, Bytes body) = 0;

  /// The error that poisoned the machine; `ok` while it is healthy. Methods that cannot return an error
  /// return empty results once it is poisoned, so check this before passing their results on.
  virtual const Error& damage() const noexcept = 0;

  virtual LogIndex applied() const noexcept = 0;
  virtual Stamps stamps() const noexcept = 0;
  /// A digest of all changes up to `applied()`. Replicas at the same index have the same digest unless one
  /// has diverged (I12). It is constant for the in-memory shard.
  virtual StateDigest digest() const noexcept = 0;
  virtual engine::NextDue next_due() = 0;

  // A checkpoint has three steps: `freeze`, `write_checkpoint` and `finish_checkpoint`. At most one shard of
  // a store has a frozen delta.

  /// Whether a checkpoint should start, given the size of the delta and the pages that it would make dirty.
  /// The shards share one budget, so another shard's entries can change the answer.
  virtual bool checkpoint_due() const noexcept = 0;
  /// Whether new entries must wait: the deltas are at their budget while a checkpoint of any shard is in
  /// progress.
  virtual bool over_budget() const noexcept = 0;
  /// The same a little earlier, once the entries in flight are applied. The rest of the budget is kept for
  /// queues that have not caused the load.
  virtual bool nearly_over_budget(std::size_t /*unapplied_bytes*/) const noexcept { return over_budget(); }
  /// Marks the machine as unused, so that its deltas no longer count against the shared budget.
  virtual void stop() noexcept = 0;
  /// Whether the delta is large enough for a small checkpoint, which occupies the disk for less time. Rows
  /// are reclaimed in portions of that size.
  virtual bool small_checkpoint_due() const noexcept = 0;
  /// Freezes the state at `applied()`. Returns false if nothing is new, or if `durable`, the last durable
  /// index of the log, is below `applied()`: a checkpoint never gets ahead of the log.
  virtual bool freeze(LogIndex durable) = 0;
  /// Writes the frozen delta.
  /// **Durable** on return.
  /// **Errors** storage_full: nothing was changed; retry it or call `thaw`; corrupt; node_failed.
  /// **Thread** `Lane::checkpoint`; blocks on the disk.
  virtual Result<void> write_checkpoint() = 0;
  /// Switches this shard to the written state. Returns the index up to which the log may be trimmed, with its
  /// metadata.
  virtual Result<engine::Checkpoint> finish_checkpoint() = 0;
  /// Gives up a checkpoint that found no space. Its changes go into the next one, in which later deletes can
  /// cancel them.
  virtual void thaw() {}

  /// A snapshot of the last checkpoint, in chunks of about `chunk_bytes`. The disk keeps that state as long
  /// as the stream lives. Must not be called while any shard's tables are being written.
  /// **Errors** of the stream: not_supported for the in-memory shard, which has no replicas.
  virtual std::unique_ptr<StateStream> stream(std::size_t chunk_bytes) = 0;
};

/// A shard of queues.
class QueueMachine : public StateMachine {
 public:
  /// Evicts cached queues if there are many.
  virtual void trim() = 0;
  /// The queue's configuration, or null if it is not in this shard. Valid until the next `apply` or `trim`.
  virtual const engine::QueueConfig* config(QueueId queue) = 0;
  /// How many messages a receive could get now: the ready ones, unless the queue is paused or at its
  /// in-flight limit.
  virtual std::uint64_t deliverable(QueueId queue) = 0;
  /// The number of groups of a FIFO queue that can deliver now, counted up to `max`.
  virtual std::uint64_t open_groups(QueueId queue, std::uint64_t max) = 0;
  /// Whether the queue is FIFO or has ever had a message with a group.
  virtual bool has_groups(QueueId queue) = 0;
  /// Whether a receive of `max` messages may now serve a group that waits at another level too (S29).
  virtual bool spans_levels(QueueId queue, std::uint64_t max) = 0;
  /// The message that a send of `item` at `now` would duplicate, by its deduplication id (S17).
  virtual std::optional<MessageId> sent_as(QueueId queue, const engine::SendItem& item, WallTime now) = 0;
  /// The message that a send of `item` at `now` would replace (S97).
  virtual std::optional<engine::ReplacedMessage> replaced(QueueId queue, const engine::SendItem& item,
                                                          WallTime now) = 0;
  /// Checks that a transaction at `now` would accept this receipt (S76). **Errors** the reason if not.
  virtual Result<void> lease_state(QueueId queue, const engine::LeaseRef& lease, Stamps now) = 0;
  /// The amounts that count against the queue's limits.
  virtual engine::Depth depth(QueueId queue) = 0;
  /// Whether a receive with this attempt id may still have live leases (S21).
  virtual bool remembers(QueueId queue, std::string_view attempt_id) = 0;
  /// Whether a reply is stored for this request of a session, which a retry would get (S18).
  virtual bool remembers(const engine::Origin& origin) = 0;
  /// Whether a retry of this send, with so many messages, is answered without being run (S86).
  virtual bool has_answered(const engine::Origin& origin, std::size_t messages) = 0;
  /// What a parent tells of its handover, with up to `max` groups after the given name.
  virtual Result<engine::HandoverReport> handover(QueueId queue, std::string_view after, std::size_t max,
                                                  WallTime now) = 0;
  /// The session, if it is open or has not been cleaned up yet.
  virtual std::optional<engine::SessionRow> session(SessionId id) = 0;
  /// Up to `max` of the sessions for which `session` returns a row, whose ids follow `after`.
  virtual std::vector<SessionId> sessions(SessionId after, std::size_t max) = 0;
  /// The epoch of the receipts that the queue issues now (S58).
  virtual std::uint32_t receipt_epoch(QueueId queue) = 0;
  /// No new message gets a lower sequence number (S58).
  virtual std::uint64_t number_floor() = 0;
  virtual Result<engine::QueueStats> facts(QueueId queue, Stamps now) = 0;
  virtual Result<engine::MessagePage> page(const engine::PageRequest& request, Stamps now) = 0;
  virtual Result<engine::MessageInfo> get(QueueId queue, MessageId id, Stamps now) = 0;
  virtual Result<engine::Explanation> explain(QueueId queue, MessageId id, Stamps now) = 0;
  /// Up to `max` groups with names greater than `after`; only those in `state`, if it is set.
  virtual Result<engine::GroupPage> groups(QueueId queue, std::string_view after, std::size_t max,
                                           std::optional<GroupState> state) = 0;
  virtual Result<std::optional<engine::RedriveRow>> redrive(QueueId queue) = 0;
  /// Messages that await a move to another shard, in the order of their chains. The next methods select them
  /// by target, and list the targets and the queues that have any (S41).
  virtual std::vector<engine::MovingMessage> moving(QueueId queue, std::size_t max) = 0;
  virtual std::vector<engine::MovingMessage> moving(QueueId queue, QueueId target, std::size_t max) = 0;
  virtual std::vector<QueueId> targets_moving(QueueId queue) = 0;
  virtual std::vector<QueueId> queues_moving() = 0;
  virtual Result<engine::OutcomeRow> outcome(MessageId message) = 0;
  virtual Result<std::vector<engine::ScheduleInfo>> schedules(QueueId queue, std::string_view after,
                                                              std::size_t max) = 0;
  virtual Result<std::optional<engine::ScheduleRow>> schedule(const engine::ScheduleKey& key) = 0;
  virtual Result<std::optional<engine::ScheduleInfo>> schedule_with_message(
      const engine::ScheduleKey& key) = 0;
  /// The number of schedules in all queues of the shard.
  virtual std::uint64_t schedule_count() = 0;
  /// By how much the stored times are behind the clock (S64).
  virtual engine::ClockLag clock_lag() = 0;
  /// Every queue of the shard with its version. A running node uses `queues_after` instead.
  virtual std::vector<std::pair<QueueId, std::uint64_t>> queues() = 0;
  /// What this part of a transaction would do to the depth of its queue (S112).
  virtual engine::DepthChange depth_change(const engine::Transact::Part& part) = 0;
  /// Of an in-memory shard: about the most memory that its messages have taken since the last call.
  virtual std::size_t take_peak_bytes() noexcept = 0;
  /// Unlike `facts`, it reads no message.
  virtual engine::ParkedCounts parked(QueueId queue) = 0;
  /// When an entry with these commands can first lead to a group that a failure parks; `now` if it may
  /// itself.
  virtual std::optional<LeaseTime> earliest_parking(std::span<const engine::Command> commands,
                                                    LeaseTime now) = 0;
  /// Up to `max` queues whose ids follow `after`, including deleted ones that still have rows.
  virtual std::vector<engine::Configure> queues_after(QueueId after, std::size_t max) = 0;
  /// Up to `max` schedules of any queue whose keys follow `after`.
  virtual std::vector<std::pair<engine::ScheduleKey, engine::ScheduleRow>> schedules_after(
      const engine::ScheduleKey& after, std::size_t max) = 0;
  /// The highest number above `origin`'s under which its session has stored a message in the queue or topic,
  /// or 0 (S61).
  virtual std::uint64_t later_send(const engine::Origin& origin, QueueId queue) = 0;
};

/// The catalog shard.
class CatalogMachine : public StateMachine {
 public:
  virtual std::optional<engine::QueueConfig> find(std::string_view name) = 0;
  virtual std::optional<engine::QueueConfig> find(QueueId queue) = 0;
  /// Up to `max` queues whose names start with `prefix` and are greater than `after`.
  virtual std::vector<engine::QueueConfig> list(std::string_view prefix, std::string_view after,
                                                std::size_t max) = 0;
  /// The counter of queue ids; see `engine::is_assigned`.
  virtual QueueId next_queue() = 0;
  /// The configurations that queue shards have not confirmed yet. This reads every queue.
  virtual std::vector<engine::Configure> unconfirmed() = 0;
  virtual std::optional<engine::UserInfo> user(std::string_view name) = 0;
  virtual std::vector<engine::UserInfo> users() = 0;
  /// The desired membership of the cluster, by address. Empty if it was never changed.
  virtual std::vector<engine::MemberInfo> members() = 0;
  virtual engine::ShardMap shards() = 0;
  /// When the queue of this name was created; 0 if there is none.
  virtual WallTime created(std::string_view name) = 0;
  /// Whether there is a queue of this name whose shards have not confirmed its configuration.
  virtual bool is_unconfirmed(std::string_view name) = 0;
  /// Up to `max` unconfirmed deletions of queues whose ids follow `after`.
  virtual std::vector<engine::Configure> deletions_after(QueueId after, std::size_t max) = 0;
  /// The users whose names follow `after`, until they and their patterns are at least `rows` together.
  virtual std::vector<engine::UserInfo> users_after(std::string_view after, std::size_t rows) = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
