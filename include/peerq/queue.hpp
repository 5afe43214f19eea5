#pragma once
// A queue handle: send, receive under a visibility timeout, settle, inspect and manage.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/batch.hpp"
#include "peerq/body_view.hpp"
#include "peerq/delivery.hpp"
#include "peerq/detail/queue.ipp"
#include "peerq/explain.hpp"
#include "peerq/message.hpp"
#include "peerq/queue_views.hpp"
#include "peerq/redrive.hpp"
#include "peerq/request.hpp"
#include "peerq/schedule.hpp"
#include "peerq/session.hpp"

namespace peerq {

/// A cheap handle to a durable queue. Copies refer to the same incarnation of the queue.
///
/// A blocking call returns when its change is durable or refused, or with `outcome_unknown`. Any call can
/// fail with `closed`, `queue_deleted` (this incarnation was deleted), `node_failed` or `forked`. The
/// `*_async` forms never block. They call `answer` exactly once, where `RunOn` says, even for an invalid
/// argument. If `answer` is empty, the result is discarded. With `callback_lane`, they call it inline only in
/// a forked process or after the node was closed. An exception that leaves `answer` stops the node with
/// `node_failed`. **Thread** any.
class PEERQ_API Queue : private detail::refused::QueueCalls {
 public:
  const std::string& name() const noexcept;
  /// Returns a handle for one session request (S18). A mutating call on it (send, receive, settling by
  /// receipt or in a batch, cancel, kick, purge, redrive, a group operation) is applied once, even if it is
  /// repeated. Its deliveries are settled as usual. `pause` and `resume` ignore the request.
  Queue in(const RequestId& request) const;
  /// Returns a handle whose calls and deliveries have this timeout (at least 1 ms), unless their options give
  /// one. A receive gets it in addition to its `wait`. Calls that read several pages (`list`, `peek`,
  /// `schedules`, `redrive_dry_run`) may take that long for each page.
  Queue within(Milliseconds timeout) const;
  /// Returns a handle whose statistics, `peek`, `list` and `list_groups` omit unavailable parts (S85).
  Queue allow_partial() const;
  /// Returns the queue's current options.
  Result<QueueOptions> options() const;

  // Sending. A send is durable on return (S12), unless the queue's durability is `interval` or `memory`.

  /// Sends one message. **Errors** invalid_argument (also for a FIFO send without `group_id`, S62),
  /// message_too_large, queue_full, storage_full, timeout, cancelled, outcome_unknown; limit_exceeded.
  Result<Sent> send(BodyView body, const SendOptions& options = {}) const;
  /// Stores all the messages, or fails and stores none. **Errors** as for an `atomic` batch.
  Result<std::vector<Sent>> send_all(std::span<const Message> messages) const;
  /// Stores the messages that it can, and returns a result for each, in order. In a FIFO queue, after a
  /// message fails, the rest of its group does too (S14).
  /// **Errors** batch_too_large (1,000 messages, 16 MiB), invalid_argument (empty); with `atomic` also any
  /// message's error, and cross_shard (several partitions).
  Result<std::vector<Result<Sent>>> send_each(std::span<const Message> messages,
                                              const BatchOptions& options = {}) const;

  /// Sends a message and waits for its outcome (S77). To get the id at once, call `send_request` and then
  /// `outcome`. **Errors** as `send`; cancelled: stopped before the send; outcome_unknown: it was sent, but a
  /// timeout, a stop or the node's closing came before the outcome; ask again with `outcome`.
  Result<RequestOutcome> request(BodyView body, const RequestOptions& options = {}) const;
  /// Sends a request without waiting for its outcome. `options.timeout` is required: until then the message
  /// can run, and `outcome` can read its outcome any number of times, even after a restart.
  /// **Errors** as `send`; cancelled.
  Result<Sent> send_request(BodyView body, const RequestOptions& options) const;
  /// Waits for the outcome of an earlier request, even one from before a restart. **Errors** timeout: no
  /// outcome yet; cancelled; message_not_found: it was not a request, or its outcome is no longer kept.
  Result<RequestOutcome> outcome(const MessageId& id, const OutcomeOptions& options = {}) const;

  // Receiving.

  /// Leases messages, hiding them from other receivers for the visibility timeout. The result may be empty.
  Result<std::vector<Delivery>> receive(const ReceiveOptions& options = {}) const;
  /// Receives and deletes in one step, so delivery is at most once (S69). If the reply is lost, the call gets
  /// `outcome_unknown` and the messages are gone.
  Result<std::vector<Delivery>> receive_and_delete(const ReceiveOptions& options = {}) const;

  // Settling 1 to 1,000 deliveries, with a result for each, in order. `all_succeeded` checks them all.

  Result<std::vector<Result<Deleted>>> erase(std::span<const Delivery> deliveries) const;
  Result<std::vector<Result<Returned>>> nack(std::span<const Delivery> deliveries,
                                             const NackOptions& options = {}) const;
  Result<std::vector<Result<Returned>>> release(std::span<const Delivery> deliveries) const;
  Result<std::vector<Result<Returned>>> release_in(std::span<const Delivery> deliveries,
                                                   Milliseconds delay) const;
  Result<std::vector<Result<Deleted>>> reject(std::span<const Delivery> deliveries,
                                              std::string_view reason = {}) const;
  Result<std::vector<Result<Extended>>> extend(std::span<const Delivery> deliveries,
                                               Milliseconds duration) const;

  // Settling by receipt, later or from another process. **Errors** as in `Delivery`, and invalid_receipt.

  Result<Deleted> erase(std::string_view receipt) const;
  Result<Returned> nack(std::string_view receipt, const NackOptions& options = {}) const;
  Result<Returned> release(std::string_view receipt) const;
  Result<Returned> release_in(std::string_view receipt, Milliseconds delay) const;
  Result<Deleted> reject(std::string_view receipt, std::string_view reason = {}) const;
  Result<Extended> extend(std::string_view receipt, Milliseconds duration) const;
  /// Like `Delivery::done`.
  Result<Deleted> done(std::string_view receipt, BodyView result, const Attributes& attributes = {}) const;

  // Inspecting. These calls neither lease messages nor count as receives. They read until a page is full.

  /// Returns the queue's current counters.
  Result<QueueStatistics> statistics() const;
  /// Returns `QueueStatistics::duplicates`.
  Result<std::uint64_t> duplicates() const;
  /// Returns ready messages: grouped ones in send order, even if held, then the others by falling priority.
  Result<std::vector<MessageSummary>> peek(std::size_t max_messages = 1) const;
  /// The same, in pages.
  Result<ListPage> peek(const PeekOptions& options) const;
  /// Lists messages in pages, optionally only those in one state.
  Result<ListPage> list(const ListOptions& options = {}) const;
  /// Returns one message. **Errors** message_not_found.
  Result<MessageSummary> get(const MessageId& id, const GetOptions& options = {}) const;
  /// Returns `MessageSummary::unique_key`. **Errors** message_not_found.
  Result<std::string> unique_key_of(const MessageId& id, const GetOptions& options = {}) const;
  /// Returns the reasons why a message cannot be delivered now. **Errors** message_not_found.
  Result<Explanation> explain(const MessageId& id) const;
  /// Lists by name the groups that have messages or are paused or parked. Reads until the page is full.
  Result<GroupPage> list_groups(const ListGroupsOptions& options = {}) const;

  /// Waits until, at one moment, no part of the queue has a ready, delayed, leased or moving message (S113).
  /// That covers every send that was acknowledged before the call, and the jobs that their handlers send to
  /// this queue. Parked messages and parked groups are reported instead of awaited. It keeps waiting while
  /// the queue is paused or unavailable. It needs the right `look`.
  /// **Errors** timeout: the detail says what is left; cancelled; invalid_argument: it was called from a
  /// handler of this queue, from its consumer's event loop or coroutine thread, or from a completion handler.
  Result<Drained> wait_until_empty(const DrainOptions& options = {}) const;

  // Managing.

  /// Removes every message sent before the call (S8) and returns their number.
  Result<std::uint64_t> purge() const;
  /// Stops deliveries, but not sends. The pause is durable (S10).
  Result<void> pause() const;
  Result<void> resume() const;
  /// Makes parked messages ready with receive count 0 (S67) and returns their number. Other ids are skipped.
  /// Each batch of 1,000 ids is one change, with its own timeout. **Errors** outcome_unknown also if a batch
  /// fails after others have kicked messages; batch_too_large: more than 1,000 ids in a session request.
  Result<std::uint64_t> kick(std::span<const MessageId> ids) const;
  /// Kicks up to `max_messages` (1 to 1,000) parked messages and returns their number. Parked groups stay
  /// parked: see `resume_parked_groups`.
  Result<std::uint64_t> kick_all(std::uint32_t max_messages = 1'000) const;
  /// Ends the retry delays of these messages, and returns how many had one (S124). They keep their receive
  /// counts. Other messages are skipped, also those that their sender has delayed. Batches are as for `kick`.
  /// **Errors** as `kick`.
  Result<std::uint64_t> retry_now(std::span<const MessageId> ids) const;
  /// As `retry_now`, for all messages. It reads through the queue's listing, so a user needs the rights
  /// `look` and `manage`. The timeout applies to each step. It cannot be a session request.
  Result<std::uint64_t> retry_all_now() const;
  /// Removes a delayed, ready or parked message and forgets its deduplication id (S66). After a corrupt
  /// message is cancelled, backups work again from the next checkpoint. That follows at once if the node has
  /// tried to read the message since it was opened.
  /// **Errors** lease_held: the message is in flight.
  Result<Deleted> cancel(const MessageId& id) const;
  /// Cancels 1 to 1,000 messages, with a result for each, in order. An empty batch is invalid_argument.
  Result<std::vector<Result<Deleted>>> cancel(std::span<const MessageId> ids) const;
  /// As `cancel`, but also removes a message that is in flight (S98). The next extension of its lease fails,
  /// which stops the handler's stop token. The next message of its group can start before then.
  Result<Deleted> cancel_running(const MessageId& id) const;
  /// Removes the waiting message that holds this key (S109). If there is none, the result is `already_gone`.
  /// With the `deduplication_scope` `group`, give the message's group too.
  /// **Errors** invalid_argument, also in the mode `window`.
  Result<Deleted> cancel_by_key(std::string_view unique_key, std::string_view group_id = {}) const;

  // Redriving a dead-letter queue.

  /// Starts a durable background job that moves the ready messages back (S39).
  /// **Errors** in_use: a redrive of this queue is already running; queue_not_found, invalid_argument.
  Result<void> redrive(const RedriveOptions& options = {}) const;
  /// Counts what `redrive` would move now. Without a target, messages of a deleted source do not count.
  Result<std::uint64_t> redrive_dry_run(const RedriveOptions& options = {}) const;
  /// Returns the status of the running or last redrive, or nothing if there never was one.
  Result<std::optional<RedriveStatus>> redrive_status() const;
  /// Stops the running redrive at once.
  Result<void> stop_redrive() const;

  // Recurring schedules (S79). They are deleted with the queue, and durable except in a `memory` queue (S82).

  /// Creates the schedule, or replaces a different one of this name.
  /// **Errors** invalid_name, invalid_argument, limit_exceeded, message_too_large, storage_full.
  Result<void> put_schedule(std::string_view name, const ScheduleOptions& options) const;
  /// Lists the schedules by name.
  Result<std::vector<ScheduleSummary>> schedules() const;
  /// Returns a schedule with its message, or nothing if it does not exist. **Errors** invalid_name.
  Result<std::optional<ScheduleOptions>> get_schedule(std::string_view name) const;
  /// Removes the schedule and returns whether it existed.
  Result<bool> remove_schedule(std::string_view name) const;

  // Group operations. A group id has 1 to 128 bytes, and the group may be empty. They are idempotent and
  // durable, except that a `memory` queue has no paused or parked groups after a restart (S82).

  /// Stops deliveries of this group only.
  Result<void> pause_group(std::string_view group_id) const;
  Result<void> resume_group(std::string_view group_id) const;
  /// Parks the group until you resume it, even if a failure has parked it and that message expires (S63).
  /// **Errors** not_supported: the queue is not FIFO.
  Result<void> park_group(std::string_view group_id) const;
  /// Unparks the group and resets the receive count of its first message.
  Result<void> resume_parked_group(std::string_view group_id) const;
  /// Does so for every group that a failure has parked, and returns their number. Each group is one change,
  /// with its own timeout. A user needs the rights `look` and `manage`. **Errors** outcome_unknown also if a
  /// change fails after others; not_supported in a session request.
  Result<std::uint64_t> resume_parked_groups(const ResumeGroupsOptions& options = {}) const;

  // Non-blocking forms of the calls above. `answer` is called exactly once. If it is empty, the call is still
  // made, and its result is discarded.

  void send_async(BodyView body, const SendOptions& options, UniqueFunction<void(Result<Sent>)> answer,
                  RunOn where = RunOn::callback_lane) const;
  void send_each_async(std::span<const Message> messages, const BatchOptions& options,
                       UniqueFunction<void(Result<std::vector<Result<Sent>>>)> answer,
                       RunOn where = RunOn::callback_lane) const;
  /// Sends one message with the default options.
  void send_async(BodyView body, UniqueFunction<void(Result<Sent>)> answer,
                  RunOn where = RunOn::callback_lane) const {
    send_async(body, SendOptions(), std::move(answer), where);
  }
  /// Sends a batch with the default options.
  void send_each_async(std::span<const Message> messages,
                       UniqueFunction<void(Result<std::vector<Result<Sent>>>)> answer,
                       RunOn where = RunOn::callback_lane) const {
    send_each_async(messages, BatchOptions(), std::move(answer), where);
  }
  void request_async(BodyView body, const RequestOptions& options,
                     UniqueFunction<void(Result<RequestOutcome>)> answer,
                     RunOn where = RunOn::callback_lane) const;
  void send_request_async(BodyView body, const RequestOptions& options,
                          UniqueFunction<void(Result<Sent>)> answer,
                          RunOn where = RunOn::callback_lane) const;
  void outcome_async(const MessageId& id, const OutcomeOptions& options,
                     UniqueFunction<void(Result<RequestOutcome>)> answer,
                     RunOn where = RunOn::callback_lane) const;
  void done_async(const Delivery& delivery, BodyView result, const Attributes& attributes,
                  UniqueFunction<void(Result<Deleted>)> answer, RunOn where = RunOn::callback_lane) const;
  void done_async(std::string_view receipt, BodyView result, const Attributes& attributes,
                  UniqueFunction<void(Result<Deleted>)> answer, RunOn where = RunOn::callback_lane) const;
  void receive_async(const ReceiveOptions& options,
                     UniqueFunction<void(Result<std::vector<Delivery>>)> answer,
                     RunOn where = RunOn::callback_lane) const;
  void receive_and_delete_async(const ReceiveOptions& options,
                                UniqueFunction<void(Result<std::vector<Delivery>>)> answer,
                                RunOn where = RunOn::callback_lane) const;
  void erase_async(const Delivery& delivery, UniqueFunction<void(Result<Deleted>)> answer,
                   RunOn where = RunOn::callback_lane) const;
  void nack_async(const Delivery& delivery, const NackOptions& options,
                  UniqueFunction<void(Result<Returned>)> answer, RunOn where = RunOn::callback_lane) const;
  void release_async(const Delivery& delivery, UniqueFunction<void(Result<Returned>)> answer,
                     RunOn where = RunOn::callback_lane) const;
  void release_in_async(const Delivery& delivery, Milliseconds delay,
                        UniqueFunction<void(Result<Returned>)> answer,
                        RunOn where = RunOn::callback_lane) const;
  void reject_async(const Delivery& delivery, std::string_view reason,
                    UniqueFunction<void(Result<Deleted>)> answer, RunOn where = RunOn::callback_lane) const;
  void extend_async(const Delivery& delivery, Milliseconds duration,
                    UniqueFunction<void(Result<Extended>)> answer, RunOn where = RunOn::callback_lane) const;
  void erase_async(std::span<const Delivery> deliveries,
                   UniqueFunction<void(Result<std::vector<Result<Deleted>>>)> answer,
                   RunOn where = RunOn::callback_lane) const;
  void nack_async(std::span<const Delivery> deliveries, const NackOptions& options,
                  UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                  RunOn where = RunOn::callback_lane) const;
  void release_async(std::span<const Delivery> deliveries,
                     UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                     RunOn where = RunOn::callback_lane) const;
  void release_in_async(std::span<const Delivery> deliveries, Milliseconds delay,
                        UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                        RunOn where = RunOn::callback_lane) const;
  void reject_async(std::span<const Delivery> deliveries, std::string_view reason,
                    UniqueFunction<void(Result<std::vector<Result<Deleted>>>)> answer,
                    RunOn where = RunOn::callback_lane) const;
  void extend_async(std::span<const Delivery> deliveries, Milliseconds duration,
                    UniqueFunction<void(Result<std::vector<Result<Extended>>>)> answer,
                    RunOn where = RunOn::callback_lane) const;
  /// Releases messages that were received ahead, and that nobody has begun to work on. They return as if they
  /// had not been leased (S110).
  void release_unseen_async(std::span<const Delivery> deliveries,
                            UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                            RunOn where = RunOn::callback_lane) const;
  /// Settles 1 to 1,000 receipts together, with a result for each, in order. An invalid receipt or duration
  /// fails only its item. An empty batch is invalid_argument.
  void erase_receipts_async(std::span<const std::string> receipts,
                            UniqueFunction<void(Result<std::vector<Result<Deleted>>>)> answer,
                            RunOn where = RunOn::callback_lane) const;
  void extend_receipts_async(std::span<const Extension> extensions,
                             UniqueFunction<void(Result<std::vector<Result<Extended>>>)> answer,
                             RunOn where = RunOn::callback_lane) const;
  void statistics_async(UniqueFunction<void(Result<QueueStatistics>)> answer,
                        RunOn where = RunOn::callback_lane) const;

  using QueueCalls::send, QueueCalls::erase, QueueCalls::nack, QueueCalls::release, QueueCalls::release_in,
      QueueCalls::reject, QueueCalls::extend, QueueCalls::done, QueueCalls::pause_group,
      QueueCalls::resume_group, QueueCalls::park_group, QueueCalls::resume_parked_group,
      QueueCalls::send_async, QueueCalls::done_async, QueueCalls::reject_async, QueueCalls::cancel_by_key;

 private:
  friend struct detail::Access;
  explicit Queue(std::shared_ptr<const detail::QueueHandle> handle) noexcept : handle_(std::move(handle)) {}
  detail::HandleState<const detail::QueueHandle> handle_;
};

}  // namespace peerq
#include "peerq/base/header_end.ipp"
