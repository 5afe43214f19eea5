#pragma once
// The queue or topic that a bridge sends to, as the server last described it.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "bridge/destination.hpp"
#include "peerq/engine/commands/topic_role.hpp"
#include "peerq/topic.hpp"

namespace peerq::detail::bridging {

struct TargetSendOptions {
  Milliseconds timeout{0};
  /// See `BridgeOptions::device`.
  std::string_view device = {};
  /// The batch is a single message that the server has just refused, so it may still have its body.
  bool is_repeat = false;
};

class Target {
 public:
  /// Blocks. **Errors** not_supported: the target cannot keep the guarantee (S105); queue_not_found, also for
  /// a topic without subscribers; those of the client's calls.
  static Result<Target> open(Client& client, const std::string& name, const Queue& source,
                             Milliseconds timeout);

  const DestinationLimits& current_limits() const noexcept { return limits_; }
  /// How long the first call of `open` took.
  std::chrono::nanoseconds round_trip() const noexcept { return round_trip_; }
  /// Whether the description says that some queue takes the message.
  bool accepts(const BridgeMessage& message) const;
  /// Sends the messages that it `accepts`, and answers for all. Does not block.
  void send(std::vector<BridgeMessage> batch, const TargetSendOptions& options,
            Destination::Answer answer) const;

 private:
  Error describe_queue(Client& client, Milliseconds timeout);
  Error describe_topic(Client& client);
  /// The size of the largest message with this subject; empty if no queue would get it.
  std::optional<std::uint64_t> size_limit(std::string_view subject) const;
  /// Why the target does not accept a message.
  Confirmation objection_to(const BridgeMessage& message) const;
  std::optional<Milliseconds> time_to_live_of(const BridgeMessage& message) const;
  Message outgoing(BridgeMessage message, std::string_view device) const;

  std::string name_;
  /// Exactly one of these is set. The topic has `QueueHandle::limits_time_to_live`.
  std::optional<Queue> queue_;
  std::optional<Topic> topic_;
  bool is_fifo_ = false;
  /// The queues that store the messages. A target queue is its own only subscriber.
  std::vector<Subscription> subscribers_;
  /// One for each subscriber.
  std::vector<engine::SubjectFilter> filters_;
  DestinationLimits limits_;
  std::chrono::nanoseconds round_trip_{0};
  std::string source_name_;
  bool is_source_fifo_ = false;
};

}  // namespace peerq::detail::bridging
