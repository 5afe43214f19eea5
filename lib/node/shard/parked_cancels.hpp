#pragma once
// Makes a bulk delete spare the messages that are no longer parked (S108). The leader decides this as it
// builds the entry, so the log has a plain `Cancel`, which every release applies alike.

#include "node/shard/replica.hpp"

namespace peerq::node {

/// If `request` cancels only parked messages, blanks the ids of those that may not be parked when it is
/// applied. `entry` has the requests that precede it in the entry that is being built.
/// **Thread** the shard's strand.
void spare_unparked_messages(CommandRequest& request, const Replica& replica, const InFlightEntry& entry);

}  // namespace peerq::node
