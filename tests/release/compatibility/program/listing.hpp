#pragma once
// Prints what a node holds, as text that is the same for every version that reads it correctly.

#include <chrono>
#include <peerq/peerq.hpp>
#include <string>
#include <string_view>

namespace compatibility {

/// Prints the queues and users whose names begin with `prefix`, and changes nothing. Ids and times differ
/// from run to run, so they are printed only for messages sent before `exact_before`.
void print_listing(peerq::QueueService& service, const std::string& prefix,
                   std::chrono::system_clock::time_point exact_before = {});

/// Printable text as it is; anything long or binary as its size and hash.
std::string printable(std::string_view bytes);

}  // namespace compatibility
