#pragma once
// The leader's work before and after the engine applies a send to a topic (S99). **Thread** the shard's
// strand.

#include <cstddef>
#include <set>

#include "call/request.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// Prepares the publishes of one request for the engine, which reads no payload, and adds up their copies.
/// The subscribers may still change before the entry is applied, so the sums are estimates.
class PublishPlan {
 public:
  /// `warned_topics` are those for which the log already says that an id has two meanings (S109).
  PublishPlan(ShardRunner& shard, std::set<QueueId>& warned_topics) noexcept
      : shard_(shard), warned_topics_(warned_topics) {}

  /// Sets the subjects and content ids. **Errors** invalid_argument, cross_shard, batch_too_large,
  /// message_too_large.
  Error add(const engine::QueueConfig& topic, Outgoing& sent);
  /// What the disk budget is charged for the copies after each message's first.
  std::size_t copy_bytes() const noexcept { return copy_bytes_; }

 private:
  Error add_message(const engine::QueueConfig& topic, Outgoing& sent, std::size_t index);
  void warn_of_mixed_modes(const engine::QueueConfig& topic, std::string_view unique,
                           std::string_view window);

  ShardRunner& shard_;
  std::set<QueueId>& warned_topics_;
  std::size_t messages_ = 0;
  std::size_t copy_bytes_ = 0;
  /// The bodies and attributes of all copies.
  std::size_t counted_bytes_ = 0;
};

/// Sets the `item_details` of the messages of an applied send that a subscriber has refused.
void name_refusing_subscribers(port::QueueMachine& machine, Request& send);

}  // namespace peerq::node
