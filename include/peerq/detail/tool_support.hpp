#pragma once
// What the command line tool needs to consume, export, import and declare queues, and what the HTTP module
// needs beyond `NodeAccess`. It is not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/node.hpp"
#include "peerq/node_access.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq::port {
class Listener;
class Transport;
}  // namespace peerq::port

namespace peerq::detail {

/// How long a worker that is stopping waits for a settlement, before it leaves the message to its lease.
/// It is long enough for an election, and leaves the close a second of the 3 s that S93 allows.
inline constexpr Milliseconds settlement_patience{2'000};

/// Returns a copy of the handle. If `is_of_consumer` is set, closing does not wait for its asynchronous
/// receives and settlements, or for those of its deliveries; the caller must have waited for them.
PEERQ_API Queue with_consumer_role(const Queue& queue, bool is_of_consumer = true);

/// The checks of `declare_topic` and of `SubscribeOptions::subjects` that need no node.
/// **Errors** invalid_name, invalid_argument.
PEERQ_API Result<void> check_topic_options(std::string_view name, const TopicOptions& options);
PEERQ_API Result<void> check_subjects(const std::vector<std::string>& subjects);

/// Returns a message as a `Consumer` does after its handler has failed (S94). **Errors** as `Queue::nack`.
PEERQ_API Result<Returned> return_failed_job(const Queue& queue, std::string_view receipt,
                                             std::string_view reason);

/// Like `Queue::release_async` with `RunOn::any_thread`, for messages that no user has seen. They return as
/// if they had not been leased (S110), except those at the positions `seen`, which get a plain release.
PEERQ_API void release_unseen(const Queue& queue, std::span<const Delivery> deliveries,
                              UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                              std::span<const std::size_t> seen = {});

/// Whether an extension or a nack has shown that someone else removed the message during its lease, as
/// `Queue::cancel_running` does (S98). Such a job has not failed, and needs no settlement. **Thread** any.
PEERQ_API bool was_cancelled(const Delivery& delivery);

/// As `Queue::kick`, but it accepts an empty list and returns the error of a failed batch unchanged.
/// It adds the messages of each successful batch to `kicked`.
PEERQ_API Result<void> kick_in_batches(const Queue& queue, std::span<const MessageId> ids,
                                       std::uint64_t& kicked);

/// What happened to a message before it was exported.
struct MessagePast {
  std::optional<std::chrono::system_clock::time_point> sent_at = {};
  std::uint32_t receive_count = 0;
  bool parked = false;
  /// A redrive can return a dead letter to `failure.source` if that queue exists and the caller may send to
  /// it.
  bool is_dead_letter = false;
  Failure failure = {};
};

/// As `Queue::send`, with one past for each message. It needs the right to manage the queue too.
/// With `keep_first` and `keep_last`, no deduplication id is derived from the bodies.
PEERQ_API Result<std::vector<Result<Sent>>> send_with_pasts(const Queue& queue,
                                                            std::span<const Message> messages,
                                                            std::span<const MessagePast> pasts,
                                                            const BatchOptions& options);

/// Returns a schedule with its message, or nothing if it does not exist.
PEERQ_API Result<std::optional<ScheduleOptions>> read_schedule(const Queue& queue, std::string_view name);

/// Returns when the queue's retention removes a dead letter, or nothing if it has no retention. A dead letter
/// that has waited out a retry delay in this queue stays longer (S16). **Errors** message_not_found.
PEERQ_API Result<std::optional<std::chrono::system_clock::time_point>> dead_letter_expiry(
    const Queue& queue, const MessageId& id);

/// Checks options that one argument gives to `messages` messages: they cannot share an id or a key (S14).
/// **Errors** invalid_argument.
PEERQ_API Result<void> check_shared_options(const SendOptions& options, std::size_t messages);

// These check what does not depend on a node, as the calls that take the same arguments would. The first also
// gives zones their exact names.
PEERQ_API Result<void> check_queue_options(std::string_view name, QueueOptions& options);
PEERQ_API Result<void> check_schedule_options(std::string_view name, const ScheduleOptions& options);

/// While the result exists, `stop` is stopped if the queue's node loses this access key.
PEERQ_API std::shared_ptr<void> watch_access_key(const Queue& queue, AccessKey key, std::stop_source stop);

/// While the result exists, the node warns before the listener's certificate expires, and includes it in
/// `NodeAccess::certificate_expiry`.
PEERQ_API std::shared_ptr<void> watch_certificate(const QueueService& node,
                                                  std::unique_ptr<port::Listener> listener);

/// This peer's copy of a topic, or of one part of a spread topic.
struct TopicFigures {
  std::string name = {};
  std::uint32_t partition = 0;
  std::size_t subscribers = 0;
  TopicStatistics statistics = {};
};

struct TopicReport {
  /// Sorted by name and partition.
  std::vector<TopicFigures> parts = {};
  /// The number of topics beyond the limit.
  std::uint64_t omitted = 0;
};

/// Reads the first `max_topics` topics, by name, that the user may monitor. It needs no quorum.
/// **Errors** closed, timeout. **Thread** any; it blocks.
PEERQ_API Result<TopicReport> read_topic_figures(const NodeAccess& access, const UserIdentity& user,
                                                 std::size_t max_topics);

/// Whether `Node::open` would find a data directory at the path, and not create one. It is also true if the
/// path cannot be read, so that the open reports why.
PEERQ_API bool has_data_directory(const std::string& path);

/// The transport with which a server would listen at the address. **Errors** invalid_argument.
PEERQ_API Result<std::shared_ptr<port::Transport>> listening_transport(
    const std::vector<std::shared_ptr<port::Transport>>& transports, const std::string& address);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
