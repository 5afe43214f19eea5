#pragma once
// A fixed set of queues, messages, schedules, sessions and users that covers everything peerq stores.

#include <peerq/peerq.hpp>
#include <string>

namespace compatibility {

/// Creates the content. The names of all its queues and users begin with `prefix`. Throws when a call fails.
void populate(peerq::QueueService& service, const std::string& prefix);

/// Prints what the content does when it is used: its receipts, sessions, deduplication ids and the order of
/// its deliveries. Consumes the content.
void print_behaviour(peerq::QueueService& service, const std::string& prefix);

/// Prints which of the content's users can log in at `address`, and what they may do.
void print_logins(const std::string& address, const std::string& prefix);

}  // namespace compatibility
