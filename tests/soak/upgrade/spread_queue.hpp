#pragma once
// A spread queue before and after the last peer is upgraded. All functions throw on a violation.

#include "peerq/client.hpp"

namespace peerq::upgrade {

/// While a member has not run this version, spread queues and their settings must get `not_supported`.
void check_that_spread_is_refused(Client client);
/// Waits until the queue can be created on several shards, and sends numbers to its groups.
void fill_spread_queue(Client client);
/// Each number must be delivered once, and each group in order.
void check_spread_queue(Client client);

}  // namespace peerq::upgrade
