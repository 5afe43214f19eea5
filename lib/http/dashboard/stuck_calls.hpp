#pragma once
// The calls about groups that are stuck and jobs that wait for a retry. No index finds these, so each call
// scans for a limited time. **Errors** they throw `BadResult`.

#include <cstdint>

#include "http/dashboard/call_arguments.hpp"
#include "peerq/queue.hpp"

namespace peerq::http::dashboard {

/// Returns `next` and a page of `groups`: the parked ones, the paused ones, those in a retry delay, and then
/// the others. A blocked group has its `first` message. Takes `after`, and a `state` to list only that.
Json groups_page(const Queue& queue, const CallArguments& arguments);

/// Whether `Queue::retry_all_now` would end a delay. True also if the time did not suffice to find out.
bool may_have_retry_delays(const Queue& queue);

/// Ends the retry delay of a message, or all those that hold its FIFO group, and returns their number.
std::uint64_t end_retry_delay(const Queue& queue, const MessageId& id);

}  // namespace peerq::http::dashboard
