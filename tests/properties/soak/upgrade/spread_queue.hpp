#pragma once
// A spread queue during and after an upgrade. All functions throw on a violation.

#include "peerq/client.hpp"

namespace peerq::upgrade {

/// Waits until the queue exists on several shards, and sends numbers to its groups.
void fill_spread_queue(Client client);
/// Each number must be delivered once, and each group in order. Empties the queue.
void check_spread_queue(Client client);

}  // namespace peerq::upgrade
