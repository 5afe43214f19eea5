#pragma once
// How a recorded run ends: leases and delays are waited out, everything is listed, then drained.
// All throw std::runtime_error when a call fails.

#include <cstdint>
#include <vector>

#include "harness/crash/recorded_calls.hpp"

namespace peerq::crash {

/// Waits until no message is leased, delayed or moving to another queue any more.
void wait_until_quiet(const std::vector<RecordedCalls*>& queues);
/// Records where each message is, under the number of this dump.
void dump(const std::vector<RecordedCalls*>& queues, std::uint32_t number);
void kick_parked(RecordedCalls& calls);
/// Receives and deletes in batches of `max_messages` until three polls are empty.
void drain(RecordedCalls& calls, std::uint32_t max_messages = 100);

}  // namespace peerq::crash
