#pragma once
// The ways to send.

#include <memory>
#include <optional>
#include <vector>

#include "properties/pairs/environment.hpp"

namespace peerq::test::pairs {

/// Creates the queue of a trial, and gets messages into it. A setup that peerq refuses throws `BadResult`.
class Producer {
 public:
  virtual ~Producer() = default;

  /// Returns the error of each message, or `errc::ok` if it was acknowledged.
  virtual std::vector<Error> send(const std::vector<Message>& messages) = 0;
  /// Moves acknowledged messages on towards the queue. Returns whether none is left on the way.
  virtual bool flush() { return true; }

  std::optional<Queue> queue;
  /// Another subscriber of the topic, with default options.
  std::optional<Queue> bystander;
  /// The source of the bridge, in which messages can expire too.
  std::optional<Queue> outbox;
};

std::unique_ptr<Producer> make_producer(const Setup& setup, Environment& environment);

/// The messages that a worker can still get without an operator's help.
std::uint64_t pending_messages(const Queue& queue);

}  // namespace peerq::test::pairs
