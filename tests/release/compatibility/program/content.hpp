#pragma once
// A fixed set of queues, messages, schedules, sessions and users that covers everything peerq stores.

#include <cstdlib>
#include <peerq/peerq.hpp>
#include <string>
#include <vector>

namespace compatibility {

/// Sends the batch with a result for each message. Releases up to 0.5.0 name that call `send`.
template <class Queue>
auto send_each(const Queue& queue, const std::vector<peerq::Message>& batch) {
  if constexpr (requires { queue.send_each(batch); }) {
    return queue.send_each(batch);
  } else {
    return queue.send(batch);
  }
}

/// The same, but throws if a message fails.
template <class Queue>
void send_batch(const Queue& queue, const std::vector<peerq::Message>& batch) {
  all_succeeded(send_each(queue, batch)).value();
}

/// Whether the content must leave out what raises the format above the last release's.
inline bool keeps_format() { return std::getenv("COMPATIBILITY_KEEPS_FORMAT") != nullptr; }

/// Creates the content. The names of all its queues and users begin with `prefix`. Throws when a call fails.
void populate(peerq::QueueService& service, const std::string& prefix);

/// Prints what the content does when it is used: its receipts, sessions, deduplication ids and the order of
/// its deliveries. Consumes the content.
void print_behaviour(peerq::QueueService& service, const std::string& prefix);

/// Prints which of the content's users can log in at `address`, and what they may do.
void print_logins(const std::string& address, const std::string& prefix);

}  // namespace compatibility
