#pragma once
// Does the leader's work before and after the engine applies a *publish*, which is a send to a topic (S99).
// **Thread** the shard's strand.

#include <cstddef>
#include <set>

#include "call/request.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Prepares the publishes of one request. The subscribers' filters match on a message's subject, and the
/// engine reads no payload, so this class copies the subject from the payload into the command. It also adds
/// up the sizes of the copies that the subscribers will get. The sums are estimates, because the subscribers
/// may change before the entry is applied.
class PublishPlan {
 public:
  /// The plan logs a warning if a topic's subscribers treat a deduplication id differently (S109): one uses
  /// the id as the key of a unique job, and another drops duplicates only within its deduplication window.
  /// Each topic gets this warning only once, and `warned_topics` holds the topics that have had it.
  PublishPlan(ShardRunner& shard, std::set<QueueId>& warned_topics) noexcept
      : shard_(shard), warned_topics_(warned_topics) {}

  /// Sets the subject of each message in `sent`. If a subscriber deduplicates by content, also sets the
  /// message's content id, which is a digest of its body.
  /// **Errors** invalid_argument, cross_shard, batch_too_large, message_too_large.
  Error add(const engine::QueueConfig& topic, Outgoing& sent);
  /// Returns the bytes to charge to the disk budget for the copies, not counting the first copy of each
  /// message.
  std::size_t copy_bytes() const noexcept { return copy_bytes_; }

 private:
  Error add_message(const engine::QueueConfig& topic, Outgoing& sent, std::size_t index);
  void warn_of_mixed_modes(const engine::QueueConfig& topic, std::string_view unique,
                           std::string_view window);

  ShardRunner& shard_;
  std::set<QueueId>& warned_topics_;
  std::size_t messages_ = 0;
  std::size_t copy_bytes_ = 0;
  /// The total size of the bodies and attributes of all copies.
  std::size_t counted_bytes_ = 0;
};

/// Call it after a publish is applied. For each message that a subscriber has refused, writes an error text
/// into `item_details`. The text names the subscriber.
void name_refusing_subscribers(port::QueueMachine& machine, Request& send);

}  // namespace peerq::node
